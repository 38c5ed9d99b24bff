//! The receive window of one origin: a watermark, and a sliding bitmap for the sequence numbers above it. The watermark
//! never skips a number that is still missing (rule R8 in `CONTRIBUTING.md`).

use crate::bounded::{OriginSlot, boxed_slice};

/// The sequence numbers of one origin that have arrived.
///
/// The *watermark* is the number up to which all rumors have arrived or were given up. The caller keeps the bitmap for
/// the numbers above it, and passes it to each method. Number `n` has the bit `n` modulo the length of the bitmap. The
/// bits of numbers up to the watermark are clear.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SequenceWindow {
    /// The sequence number up to which all rumors have arrived or were given up (the watermark).
    complete: u64,
    /// The highest sequence number that the origin is known to have used.
    highest: u64,
}

impl SequenceWindow {
    /// Creates a window in which all sequence numbers up to `complete` count as arrived.
    #[must_use]
    pub const fn starting_after(complete: u64) -> Self {
        Self { complete, highest: complete }
    }

    /// Returns the watermark: the sequence number up to which all rumors have arrived or were given up. 0 if the first
    /// one is missing.
    #[must_use]
    pub const fn complete(&self) -> u64 {
        self.complete
    }

    /// Returns the highest sequence number that the origin is known to have used.
    #[must_use]
    pub const fn highest(&self) -> u64 {
        self.highest
    }

    /// Whether a rumor is missing: a sequence number up to the highest known one has not arrived.
    #[must_use]
    pub const fn has_gap(&self) -> bool {
        self.complete < self.highest
    }

    /// Whether the rumor with this sequence number has arrived or was given up.
    #[must_use]
    pub fn has(&self, bits: &[u64], n: u64) -> bool {
        // Most rumors come in order. Then `n` is above `highest`, and the bitmap need not be read.
        n <= self.complete || n <= self.highest && n - self.complete <= span(bits) && get(bits, n)
    }

    /// Returns whether the rumor `first` has arrived or was given up, and the last number up to `last` to which the same holds.
    #[must_use]
    pub fn run_from(&self, bits: &[u64], first: u64, last: u64) -> (bool, u64) {
        if first <= self.complete {
            return (true, last.min(self.complete));
        }
        let (has_arrived, covered_to) = (self.has(bits, first), last.min(self.highest).min(self.complete + span(bits)));
        let mut next = first;
        while next <= covered_to {
            match run_at(bits, next, covered_to) {
                (is_set, len) if is_set == has_arrived => next += len,
                _ => return (has_arrived, next - 1),
            }
        }
        (has_arrived, if has_arrived { covered_to } else { last })
    }

    /// Marks the rumors `first..=last` as received. None may have arrived, and the bitmap must cover them.
    pub fn mark(&mut self, bits: &mut [u64], first: u64, last: u64) {
        debug_assert!(self.run_from(bits, first, last) == (false, last) && last - self.complete <= span(bits));
        self.highest = self.highest.max(last);
        if first == self.complete + 1 {
            self.complete = last;
            return self.advance(bits);
        }
        let mut next = first;
        while next <= last {
            let len = (64 - next % 64).min(last - next + 1);
            bits[word_of(bits, next)] |= u64::MAX >> (64 - len) << (next % 64);
            next += len;
        }
    }

    /// Returns the last sequence number before `n` that has arrived or was given up.
    #[must_use]
    pub fn arrived_before(&self, bits: &[u64], n: u64) -> u64 {
        let mut last = (n - 1).min(self.complete + span(bits));
        while last > self.complete {
            match bits[word_of(bits, last)] << (63 - last % 64) {
                0 => last = last.saturating_sub(last % 64 + 1),
                word => return (last - u64::from(word.leading_zeros())).max(self.complete),
            }
        }
        self.complete
    }

    /// Notes that the origin has used this sequence number. The rumor with this number need not have arrived.
    pub fn note_used(&mut self, n: u64) {
        self.highest = self.highest.max(n);
    }

    /// Advances the watermark to at least `to`. `lost` is called with the first and last number of each range of
    /// missing rumors that this skips.
    pub fn give_up(&mut self, bits: &mut [u64], to: u64, mut lost: impl FnMut(u64, u64)) {
        if to <= self.complete {
            return;
        }
        let covered_to = to.min(self.complete + span(bits));
        let mut missing_from = None;
        let mut n = self.complete + 1;
        while n <= covered_to {
            let (has_arrived, len) = take_run(bits, n, covered_to);
            if !has_arrived {
                missing_from = missing_from.or(Some(n));
            } else if let Some(from) = missing_from.take() {
                lost(from, n - 1);
            }
            n += len;
        }
        // No rumor beyond the bitmap has arrived, so all rumors between the end of the bitmap and `to` are missing.
        let missing_from = missing_from.or((to > covered_to).then_some(covered_to + 1));
        if let Some(from) = missing_from {
            lost(from, to);
        }
        self.complete = to;
        self.highest = self.highest.max(to);
        self.advance(bits);
    }

    /// Returns the sequence number at which the first `runs` runs of arrived rumors have ended, but at most `to`. A run
    /// also ends with a word of the bitmap.
    #[must_use]
    pub fn end_of_runs(&self, bits: &[u64], mut runs: u32, to: u64) -> u64 {
        let (mut end, covered_to) = (self.complete, to.min(self.complete + span(bits)));
        while end < covered_to {
            let (has_arrived, len) = run_at(bits, end + 1, covered_to);
            (end, runs) = (end + len, runs - u32::from(has_arrived));
            if runs == 0 {
                return end;
            }
        }
        to
    }

    /// Raises the watermark for as long as the rumor with the next number has arrived.
    fn advance(&mut self, bits: &mut [u64]) {
        while self.complete < self.highest && get(bits, self.complete + 1) {
            self.complete += take_run(bits, self.complete + 1, self.highest).1;
        }
        debug_assert!(self.complete <= self.highest, "nothing beyond the highest known number has arrived");
    }

    /// Returns which of the 64 rumors after `base` have arrived or were given up, as a bitmap. The lowest bit stands
    /// for the sequence number `base + 1`.
    #[must_use]
    pub fn arrived_after(&self, bits: &[u64], base: u64) -> u64 {
        if self.complete == self.highest && base >= self.complete {
            return 0;
        }
        (0..64).fold(0, |seen, i| seen | u64::from(self.has(bits, base + 1 + i)) << i)
    }

    /// Returns the ranges of missing rumors after the sequence number `after`, up to `last`. Each is the number before its
    /// first rumor, and their count.
    pub fn missing(&self, bits: &[u64], after: u64, last: u64) -> impl Iterator<Item = (u64, u32)> {
        let (mut base, last) = (after.max(self.complete), last.min(self.highest));
        core::iter::from_fn(move || {
            while base < last {
                let (has_arrived, end) = self.run_from(bits, base + 1, last);
                let before = core::mem::replace(&mut base, end);
                if !has_arrived {
                    return Some((before, u32::try_from(end - before).unwrap_or(u32::MAX)));
                }
            }
            None
        })
    }
}

/// Returns how many sequence numbers the bitmap covers.
const fn span(bits: &[u64]) -> u64 {
    bits.len() as u64 * 64
}

fn word_of(bits: &[u64], n: u64) -> usize {
    (n / 64 % bits.len() as u64) as usize
}

fn get(bits: &[u64], n: u64) -> bool {
    bits[word_of(bits, n)] >> (n % 64) & 1 == 1
}

/// Returns the value and the count of the equal bits from that of `first` on, up to that of `last` or the end of the word.
fn run_at(bits: &[u64], first: u64, last: u64) -> (bool, u64) {
    let rest = bits[word_of(bits, first)] >> (first % 64);
    let len = u64::from(if rest & 1 == 1 { rest.trailing_ones() } else { rest.trailing_zeros() });
    (rest & 1 == 1, len.min(64 - first % 64).min(last - first + 1))
}

/// Like [`run_at`], and clears these bits.
fn take_run(bits: &mut [u64], first: u64, last: u64) -> (bool, u64) {
    let (is_set, len) = run_at(bits, first, last);
    bits[word_of(bits, first)] &= !(u64::MAX >> (64 - len) << (first % 64));
    (is_set, len)
}

/// The most wide bitmaps that one search for a free one looks at.
const LOOKS_MAX: usize = 64;

/// The bitmaps of all origins.
///
/// Each origin has one word, which is enough until a rumor arrives more than 64 numbers after a missing one. It then
/// borrows a bitmap of the whole window from a pool.
#[derive(Debug)]
pub(super) struct Bitmaps {
    /// The word of each origin. It is 0 while the origin has a wide bitmap.
    narrow: Box<[u64]>,
    /// For each origin, the number of its wide bitmap plus one, or 0.
    borrowed: Box<[u32]>,
    /// The wide bitmaps, of `words` words each.
    wide: Box<[u64]>,
    words: usize,
    /// The origin that has each wide bitmap.
    holders: Box<[Option<OriginSlot>]>,
    /// The wide bitmap at which the last search has ended.
    cursor: usize,
}

impl Bitmaps {
    pub fn new(origins: usize, wide: usize, window: usize) -> Self {
        assert!(window > 0 && window.is_multiple_of(64), "a bitmap has whole words");
        let words = window / 64;
        let (narrow, borrowed) = (boxed_slice(origins, 0), boxed_slice(origins, 0));
        Self {
            narrow,
            borrowed,
            wide: boxed_slice(wide * words, 0),
            words,
            holders: boxed_slice(wide, None),
            cursor: 0,
        }
    }

    pub const fn memory_bytes(origins: usize, wide: usize, window: usize) -> usize {
        origins * (size_of::<u64>() + size_of::<u32>()) + wide * (window / 8 + size_of::<Option<OriginSlot>>())
    }

    pub fn get(&self, slot: OriginSlot) -> &[u64] {
        match self.borrowed[slot.index()].checked_sub(1) {
            None => core::slice::from_ref(&self.narrow[slot.index()]),
            Some(nth) => &self.wide[nth as usize * self.words..][..self.words],
        }
    }

    pub fn get_mut(&mut self, slot: OriginSlot) -> &mut [u64] {
        match self.borrowed[slot.index()].checked_sub(1) {
            None => core::slice::from_mut(&mut self.narrow[slot.index()]),
            Some(nth) => &mut self.wide[nth as usize * self.words..][..self.words],
        }
    }

    /// Lends a wide bitmap to an origin with the watermark `complete`, if a sequence number needs one. It comes from an
    /// origin for which `has_gap` is false, so its bits are clear. Returns `false` if there is none.
    pub fn widen_for(
        &mut self,
        slot: OriginSlot,
        complete: u64,
        sequence: u64,
        has_gap: impl Fn(OriginSlot) -> bool,
    ) -> bool {
        let has_whole_window = self.words == 1 || self.borrowed[slot.index()] != 0;
        if sequence <= complete + 64 || has_whole_window {
            return true;
        }
        let is_found = (0..LOOKS_MAX.min(self.holders.len())).any(|_| {
            self.cursor = (self.cursor + 1) % self.holders.len();
            !self.holders[self.cursor].is_some_and(&has_gap)
        });
        if !is_found {
            return false;
        }
        if let Some(former) = self.holders[self.cursor].replace(slot) {
            self.borrowed[former.index()] = 0;
        }
        self.borrowed[slot.index()] = self.cursor as u32 + 1;
        // The numbers after the watermark lie in two words. The lower bits of the narrow word belong to the second.
        let (word, first) = (core::mem::take(&mut self.narrow[slot.index()]), complete + 1);
        let (at, upper) = ((first / 64 % self.words as u64) as usize, u64::MAX << (first % 64));
        let wide = self.get_mut(slot);
        debug_assert!(wide.iter().all(|word| *word == 0), "without a gap, no bit is set");
        (wide[at], wide[(at + 1) % wide.len()]) = (word & upper, word & !upper);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::rumors::origins::SequenceWindow;
    use crate::types::Rng;

    #[test]
    fn matches_a_plain_set() {
        let mut rng = Rng::from_seed(4);
        for words in [1, 3] {
            let (mut window, mut bits) = (SequenceWindow::default(), vec![0_u64; words]);
            let (mut come, mut given_up) = (BTreeSet::new(), BTreeSet::new());
            let mut front = 1_u64;
            for step in 0..40_000_u32 {
                let jump = if rng.below(500) == 0 { 400 } else { 20 };
                let n = front.saturating_sub(u64::from(rng.below(60))).max(1) + u64::from(rng.below(jump));
                if step % 7 == 0 {
                    window.note_used(n);
                } else {
                    let end = n + u64::from(rng.below(8));
                    window.give_up(&mut bits, end.saturating_sub(64 * words as u64), |a, b| {
                        (a..=b).for_each(|n| assert!(!come.contains(&n) && given_up.insert(n), "{n} twice"));
                    });
                    let is_known = |n: &u64| come.contains(n) || given_up.contains(n);
                    let (has, last) = window.run_from(&bits, n, end);
                    assert!((n..=last).all(|n| is_known(&n) == has), "{n} to {last}");
                    assert!(last == end || is_known(&(last + 1)) != has, "{n} to {last}");
                    if !has {
                        assert_eq!(window.arrived_before(&bits, n), (1..n).rfind(is_known).unwrap_or(0));
                        window.mark(&mut bits, n, last);
                        come.extend(n..=last);
                    }
                }
                if rng.below(100) == 0 {
                    let to = window.complete() + u64::from(rng.below(100));
                    window
                        .give_up(&mut bits, to, |a, b| (a..=b).for_each(|n| assert!(given_up.insert(n), "{n} twice")));
                    assert!(window.complete() >= to);
                }
                front = front.max(window.highest());
                let complete = window.complete();
                assert!(complete == 0 || come.contains(&complete) || given_up.contains(&complete));
                assert!(!come.contains(&(complete + 1)), "the watermark stands before a gap");
                let seen = window.arrived_after(&bits, complete);
                for i in 0..64 {
                    let n = complete + 1 + i;
                    assert_eq!(seen >> i & 1 == 1, come.contains(&n), "{n} beyond {complete}");
                }
            }
            let all = window.complete();
            let settled = (1..=all).filter(|n| come.contains(n) != given_up.contains(n)).count() as u64;
            assert_eq!(settled, all, "each number came or was given up, and never both");
        }
    }

    #[test]
    fn large_jumps_give_up_older_gaps() {
        let (mut window, mut bits) = (SequenceWindow::default(), vec![0_u64; 2]);
        let mut lost = Vec::new();
        for n in [1, 2, 5] {
            window.mark(&mut bits, n, n);
        }
        assert!(window.missing(&bits, 0, 9).eq([(2, 2)]));
        window.give_up(&mut bits, 1_000_000 - 128, |a, b| lost.push((a, b)));
        window.mark(&mut bits, 1_000_000, 1_000_000);
        assert_eq!(lost, [(3, 4), (6, 1_000_000 - 128)]);
        assert_eq!((window.complete(), window.highest()), (1_000_000 - 128, 1_000_000));
        assert!(window.has(&bits, 1_000_000) && !window.has(&bits, 999_999));
    }

    #[test]
    fn a_wide_bitmap_keeps_the_arrivals_and_returns_with_the_gap() {
        let [a, b] = [0, 1].map(OriginSlot::new);
        for complete in [0, 1, 63, 64, 100, 255] {
            let (mut bitmaps, mut window) = (Bitmaps::new(2, 1, 256), SequenceWindow::starting_after(complete));
            let arrived = [2, 30, 64, 65, 200].map(|n| complete + n);
            for n in arrived {
                assert!(bitmaps.widen_for(a, complete, n, |_| true));
                window.mark(bitmaps.get_mut(a), n, n);
            }
            assert!(
                (complete + 1..complete + 300).filter(|n| window.has(bitmaps.get(a), *n)).eq(arrived),
                "{complete}"
            );
            assert!(bitmaps.widen_for(b, 0, 64, |_| true) && !bitmaps.widen_for(b, 0, 65, |_| true));
            window.give_up(bitmaps.get_mut(a), complete + 200, |_, _| ());
            assert!(bitmaps.widen_for(b, 0, 65, |_| false) && bitmaps.get(a).len() == 1);
        }
    }
}
