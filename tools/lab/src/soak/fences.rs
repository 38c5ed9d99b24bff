//! Checks that agents on different sides of a cut never have valid fences at the same time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::cut::{Cut, Shape};
use super::fleet::FENCE_TTL;

/// An agent's answer that its fence is valid.
#[derive(Clone, Copy, Debug)]
pub struct Promise {
    pub seat: usize,
    pub asked: Duration,
    pub answered: Duration,
    /// The time for which the fence stays valid in any case.
    pub remaining: Duration,
}

/// The check of the fences.
#[derive(Debug, Default)]
pub struct Fences {
    /// For each seat, the time until which its fence is certainly valid, as far as answers during cuts have shown.
    valid_until: BTreeMap<usize, Duration>,
    /// How many valid fences were seen while the network had sides.
    pub seen: u64,
    /// A sentence for each time that fences were valid on both sides.
    pub overlaps: Vec<String>,
}

impl Fences {
    /// Compares a promise with the earlier ones. Fences from before the cut may last for `fence_ttl`.
    pub fn note(&mut self, promise: Promise, cut: &Cut) {
        let Promise { seat, asked, answered, remaining } = promise;
        let has_sides = !matches!(cut.shape, Shape::Partial(..));
        if !has_sides || asked < cut.from + FENCE_TTL || answered > cut.to {
            return;
        }
        self.seen += 1;
        let rival =
            self.valid_until.iter().find(|(other, until)| cut.shape.separates(seat, **other) && **until > answered);
        if let Some((other, _)) = rival {
            self.overlaps.push(format!(
                "the agents at the seats {other} and {seat} had valid fences after {answered:.1?}, during {:?}",
                cut.shape
            ));
        }
        self.valid_until.insert(seat, asked + remaining);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fences_must_not_overlap_across_a_cut() {
        let s = Duration::from_secs;
        let split = || Shape::Split([0, 1].into());
        let cases = [
            (split(), [(0, 20), (2, 21)], 1, "both sides"),
            (Shape::Deaf([0].into()), [(0, 20), (2, 21)], 1, "both sides of a cut in one direction"),
            (split(), [(0, 20), (1, 21)], 0, "the same side"),
            (split(), [(0, 20), (2, 22)], 0, "one after the other"),
            (split(), [(0, 12), (2, 13)], 0, "a fence from before the cut"),
            (split(), [(0, 30), (2, 31)], 0, "a fence from after the cut"),
            (Shape::Partial([0].into(), [2].into()), [(0, 20), (2, 21)], 0, "both may reach a majority"),
        ];
        for (shape, promises, overlaps, why) in cases {
            let (cut, mut fences) = (Cut { shape, from: s(10), to: s(30) }, Fences::default());
            for (seat, at) in promises {
                fences.note(Promise { seat, asked: s(at), answered: s(at), remaining: s(2) }, &cut);
            }
            assert_eq!(fences.overlaps.len(), overlaps, "{why}");
        }
    }
}
