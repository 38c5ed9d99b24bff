//! A set of positions in the list of a view's members, which takes no memory from the heap in all but the largest clusters.

use smallvec::SmallVec;

/// A bit for each position.
#[derive(Clone)]
pub(super) struct Positions(SmallVec<u64, 64>);

/// Returns the positions of the bits in the word with this index.
fn bits_of((index, &word): (usize, &u64)) -> impl Iterator<Item = usize> + use<> {
    let words = core::iter::successors(Some(word), |word| Some(word & word.wrapping_sub(1)));
    words.take_while(|word| *word != 0).map(move |word| 64 * index + word.trailing_zeros() as usize)
}

impl Positions {
    /// Returns the positions of the items that are wanted.
    pub(super) fn of<T>(items: &[T], is_wanted: impl Fn(&T) -> bool) -> Self {
        let word = |some: &[T]| some.iter().rev().fold(0, |word, item| word << 1 | u64::from(is_wanted(item)));
        Self(items.chunks(64).map(word).collect())
    }

    pub(super) fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// Returns the positions in ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().flat_map(bits_of)
    }

    /// Returns the same as `self.iter().nth(nth)`, and skips whole words.
    pub(super) fn nth(&self, mut nth: usize) -> Option<usize> {
        for (index, word) in self.0.iter().enumerate() {
            match nth.checked_sub(word.count_ones() as usize) {
                Some(rest) => nth = rest,
                None => return bits_of((index, word)).nth(nth),
            }
        }
        None
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(usize) -> bool) {
        for (index, word) in self.0.iter_mut().enumerate() {
            for at in bits_of((index, word)).filter(|at| !keep(*at)) {
                *word &= !(1 << (at % 64));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_match_a_list() {
        for len in [0, 1, 63, 64, 65, 200, 5_000] {
            let all: Vec<usize> = (0..len).collect();
            let mut positions = Positions::of(&all, |at| at % 3 != 1);
            positions.retain(|at| at % 5 != 0 && at / 64 != 1);
            let left: Vec<_> = all.into_iter().filter(|at| at % 3 != 1 && at % 5 != 0 && at / 64 != 1).collect();
            assert_eq!((positions.iter().collect::<Vec<_>>(), positions.len()), (left.clone(), left.len()));
            assert!((0..=left.len()).all(|nth| positions.nth(nth) == left.get(nth).copied()));
        }
    }
}
