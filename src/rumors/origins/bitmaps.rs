//! The bitmaps of the [receive windows](super::window).
//!
//! Each origin has one word, which is enough until a rumor arrives more than 64 numbers after a missing one. It then
//! borrows a bitmap of the whole window from a pool.

use crate::bounded::{OriginSlot, boxed_slice};

/// The most wide bitmaps that one search for a free one looks at.
const LOOKS_MAX: usize = 64;

/// The bitmaps of all origins.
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
        if sequence <= complete + 64 || self.words == 1 || self.borrowed[slot.index()] != 0 {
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
    use super::*;
    use crate::rumors::origins::SequenceWindow;

    #[test]
    fn a_wide_bitmap_keeps_the_arrivals_and_returns_with_the_gap() {
        let [a, b] = [0, 1].map(OriginSlot::new);
        for complete in [0, 1, 63, 64, 100, 255] {
            let (mut bitmaps, mut window) = (Bitmaps::new(2, 1, 256), SequenceWindow::starting_after(complete));
            let arrived = [2, 30, 64, 65, 200].map(|n| complete + n);
            for n in arrived {
                assert!(bitmaps.widen_for(a, complete, n, |_| true));
                window.mark(bitmaps.get_mut(a), n, |_, _| unreachable!("the window does not move"));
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
