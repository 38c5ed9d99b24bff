//! One bit for each slot of a table.

use super::boxed_slice;

/// A set of slots that one step of an algorithm has marked.
#[derive(Debug, Default)]
pub struct Marks(Box<[u64]>);

impl Marks {
    /// Creates an empty set for this many slots.
    pub fn new(slots: usize) -> Self {
        Self(boxed_slice(slots.div_ceil(64), 0))
    }

    pub const fn memory_bytes(slots: usize) -> usize {
        slots.div_ceil(64) * size_of::<u64>()
    }

    pub fn clear(&mut self) {
        self.0.fill(0);
    }

    pub const fn insert(&mut self, slot: u32) {
        self.0[slot as usize / 64] |= 1 << (slot % 64);
    }

    pub const fn remove(&mut self, slot: u32) {
        self.0[slot as usize / 64] &= !(1 << (slot % 64));
    }

    pub const fn contains(&self, slot: u32) -> bool {
        self.0[slot as usize / 64] & 1 << (slot % 64) != 0
    }
}
