//! Changes single bits of the store, as a memory error would.

use super::{Entry, Store};
use crate::bounded::EntrySlot;

/// The number of bits of an entry that its hash protects, not counting the bits of its key and value.
pub const PROTECTED_BITS: usize = 64 + 8 + Entry::PROTECTED_BITS;

impl Store {
    /// Flips one bit of an entry, as a memory error would. The bits up to [`PROTECTED_BITS`] are those of the entry
    /// itself, and the bits of its key and value follow.
    pub fn flip(&mut self, slot: EntrySlot, bit: usize) {
        let entry = &mut self.records.entries[slot.index()];
        match bit {
            0..64 => entry.check ^= 1 << bit,
            64..72 => entry.key_len ^= 1 << (bit - 64),
            72..PROTECTED_BITS => entry.flip(bit - 72),
            _ => self.records.arena.flip(entry.text_offset, bit - PROTECTED_BITS),
        }
    }
}
