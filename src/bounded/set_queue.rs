//! A queue of slots (indexes in a table of the caller) that holds each slot at most once.
//!
//! It has one bit for each slot, and a ring of the slots that wait. So a push does not touch the data that the caller
//! keeps for the slot.

use super::ring::Ring;
use super::{Slot, boxed_slice};

/// A first-in, first-out queue of slots. A slot that already waits keeps its position when it is pushed again.
#[derive(Debug)]
pub struct SetQueue<S: Slot = u32> {
    /// One bit for each slot. It is set while the slot waits.
    waiting_bits: Box<[u64]>,
    /// The slots that wait, the oldest first.
    order: Ring<S>,
}

impl SetQueue {
    /// Returns the number of bytes that [`SetQueue::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(slots: usize) -> usize {
        slots.div_ceil(64) * size_of::<u64>() + Ring::<u32>::memory_bytes(slots)
    }
}

impl<S: Slot> SetQueue<S> {
    /// Creates an empty queue for the slots `0..slots`.
    #[must_use]
    pub fn new(slots: usize) -> Self {
        Self { waiting_bits: boxed_slice(slots.div_ceil(64), 0), order: Ring::new(slots) }
    }

    /// Whether the queue is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// Returns the number of slots that wait.
    #[cfg(feature = "net")]
    #[must_use]
    pub fn len(&self) -> usize {
        self.order.len()
    }

    /// Appends a slot unless it already waits. Returns whether it was appended.
    pub fn push(&mut self, slot: S) -> bool {
        let (word, bit) = (slot.to_number() as usize / 64, 1 << (slot.to_number() % 64));
        let new = self.waiting_bits[word] & bit == 0;
        if new {
            self.waiting_bits[word] |= bit;
            let pushed = self.order.push(slot);
            debug_assert!(pushed, "there is room for each slot");
        }
        new
    }

    /// Returns the slot at index `nth`, counted from the front.
    #[must_use]
    pub fn nth(&self, nth: usize) -> Option<S> {
        self.order.nth(nth)
    }

    /// Removes and returns the slot that has waited longest.
    pub fn pop(&mut self) -> Option<S> {
        let slot = self.order.pop()?;
        let (word, bit) = (slot.to_number() as usize / 64, 1 << (slot.to_number() % 64));
        debug_assert_ne!(self.waiting_bits[word] & bit, 0, "each slot waits once");
        self.waiting_bits[word] &= !bit;
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_pushes_keep_the_position() {
        let mut queue = SetQueue::new(130);
        for slot in [129, 0, 64, 129, 0, 63] {
            queue.push(slot);
        }
        assert_eq!((queue.nth(0), queue.nth(4)), (Some(129), None));
        let order: Vec<u32> = core::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, [129, 0, 64, 63]);
        for round in 0..500 {
            queue.push(round % 130);
            assert_eq!(queue.pop(), Some(round % 130));
        }
        assert!(queue.is_empty());
    }
}
