//! One bit for each slot of a table.

use core::marker::PhantomData;

use super::{Slot, boxed_slice};

/// A set of slots that one step of an algorithm has marked.
#[derive(Debug)]
pub struct Marks<S = u32>(Box<[u64]>, PhantomData<S>);

impl<S> Default for Marks<S> {
    fn default() -> Self {
        Self(Box::default(), PhantomData)
    }
}

impl Marks {
    pub const fn memory_bytes(slots: usize) -> usize {
        slots.div_ceil(64) * size_of::<u64>()
    }
}

impl<S: Slot> Marks<S> {
    /// Creates an empty set for this many slots.
    pub fn new(slots: usize) -> Self {
        Self(boxed_slice(slots.div_ceil(64), 0), PhantomData)
    }

    pub fn clear(&mut self) {
        self.0.fill(0);
    }

    pub fn insert(&mut self, slot: S) {
        self.0[slot.to_number() as usize / 64] |= 1 << (slot.to_number() % 64);
    }

    pub fn remove(&mut self, slot: S) {
        self.0[slot.to_number() as usize / 64] &= !(1 << (slot.to_number() % 64));
    }

    pub fn contains(&self, slot: S) -> bool {
        self.0[slot.to_number() as usize / 64] & 1 << (slot.to_number() % 64) != 0
    }
}
