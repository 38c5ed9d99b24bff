//! Changes single bits of the store, as a memory error would.

use super::{Entry, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::wire::state_bucket_of;

/// The number of bits of an entry that its hash protects, not counting the bits of its key and value.
pub const PROTECTED_BITS: usize = 64 + 8 + Entry::PROTECTED_BITS;

impl Store {
    /// Flips one bit in one of the stored sums, as a memory error would. The sums have 64 bits each, in this order: the
    /// state fingerprint, the sum of the log's bucket, and the two sums of the log.
    pub fn flip_sum(&mut self, log: LogSlot, bit: usize) {
        let record = &mut self.records.logs[log.index()];
        let sum = match bit / 64 {
            0 => &mut self.root,
            1 => &mut self.bucket_sums[state_bucket_of(record.owner)],
            2 => &mut record.sum,
            _ => &mut record.ephemeral_sum,
        };
        *sum ^= 1 << (bit % 64);
    }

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
