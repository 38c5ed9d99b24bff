//! Queues of fixed capacity. A push into a full queue is refused, and the caller counts it.

use super::{Marks, Slot};

/// A first-in, first-out queue of at most `capacity` items of a `Copy` type.
///
/// Unlike `VecDeque`, it writes a new item in place. So a short variant of a large enum costs only its own bytes.
#[derive(Debug)]
pub struct Ring<T: Copy> {
    /// All positions that have ever held an item. There is room for `capacity` items from the start, so the vector is
    /// never moved.
    items: Vec<T>,
    capacity: usize,
    /// The position of the oldest item.
    front: usize,
    len: usize,
}

impl<T: Copy> Ring<T> {
    /// Creates an empty queue. Memory that never holds an item is never touched, so the system does not have to provide
    /// it.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self { items: Vec::with_capacity(capacity), capacity, front: 0, len: 0 }
    }

    /// Returns the number of bytes that [`Ring::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(capacity: usize) -> usize {
        capacity * size_of::<T>()
    }

    /// Returns the number of items.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether the queue is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Appends an item. Returns `false` and changes nothing if the queue is full.
    #[must_use]
    pub fn push(&mut self, item: T) -> bool {
        if self.len == self.capacity {
            return false;
        }
        let position = self.position(self.len);
        match self.items.get_mut(position) {
            Some(free) => *free = item,
            None => self.push_at_new_position(item),
        }
        self.len += 1;
        true
    }

    fn push_at_new_position(&mut self, item: T) {
        debug_assert!(self.position(self.len) == self.items.len() && self.items.len() < self.items.capacity());
        self.items.push(item);
    }

    /// Returns the position of the item at index `nth`, which is at most the capacity.
    const fn position(&self, nth: usize) -> usize {
        let position = self.front + nth;
        if position >= self.capacity { position - self.capacity } else { position }
    }

    /// Returns the item at index `nth`, counted from the front.
    #[must_use]
    pub fn nth(&self, nth: usize) -> Option<T> {
        (nth < self.len).then(|| self.items[self.position(nth)])
    }

    /// Removes and returns the item at index `nth`. Moves the items in front of it or those behind it, whichever are
    /// fewer.
    pub(crate) fn remove(&mut self, nth: usize) -> Option<T> {
        let item = self.nth(nth)?;
        if nth <= self.len / 2 {
            (0..nth).rev().for_each(|from| self.copy(from, from + 1));
            self.pop();
        } else {
            (nth + 1..self.len).for_each(|from| self.copy(from, from - 1));
            self.len -= 1;
        }
        Some(item)
    }

    fn copy(&mut self, from: usize, to: usize) {
        let (from, to) = (self.position(from), self.position(to));
        self.items[to] = self.items[from];
    }

    /// Removes and returns the oldest item.
    pub fn pop(&mut self) -> Option<T> {
        self.len = self.len.checked_sub(1)?;
        let oldest = self.front;
        // An empty queue starts again at the first position. So a queue that is emptied after each use stays in the
        // same few cache lines.
        self.front = if self.len == 0 { 0 } else { self.position(1) };
        self.items.get(oldest).copied()
    }
}

/// A first-in, first-out queue of slots. A slot that already waits keeps its position when it is pushed again.
///
/// A push does not touch the data that the caller keeps for the slot.
#[derive(Debug)]
pub struct SetQueue<S: Slot = u32> {
    waiting: Marks<S>,
    /// The slots that wait, the oldest first.
    order: Ring<S>,
}

impl SetQueue {
    /// Returns the number of bytes that [`SetQueue::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(slots: usize) -> usize {
        Marks::memory_bytes(slots) + Ring::<u32>::memory_bytes(slots)
    }
}

impl<S: Slot> SetQueue<S> {
    /// Creates an empty queue for the slots `0..slots`.
    #[must_use]
    pub fn new(slots: usize) -> Self {
        Self { waiting: Marks::new(slots), order: Ring::new(slots) }
    }

    /// Whether the queue is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    /// Returns the number of slots that wait.
    #[must_use]
    pub fn len(&self) -> usize {
        self.order.len()
    }

    /// Appends a slot unless it already waits. Returns whether it was appended.
    pub fn push(&mut self, slot: S) -> bool {
        let new = !self.waiting.contains(slot);
        if new {
            self.waiting.insert(slot);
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
        debug_assert!(self.waiting.contains(slot), "each slot waits once");
        self.waiting.remove(slot);
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_a_plain_queue() {
        let mut rng = crate::types::Rng::from_seed(1);
        let (mut ring, mut model) = (Ring::new(5), std::collections::VecDeque::new());
        for item in 0..5_000 {
            let nth = rng.below(6) as usize;
            if rng.below(4) == 0 {
                assert_eq!(ring.pop(), model.pop_front());
            } else if rng.below(3) == 0 {
                assert_eq!(ring.remove(nth), model.remove(nth));
            } else if ring.push(item) {
                model.push_back(item);
            } else {
                assert_eq!(model.len(), 5);
            }
            assert!((0..7).all(|nth| ring.nth(nth) == model.get(nth).copied()));
        }
    }

    #[test]
    fn wraps_around_and_refuses_when_full() {
        let mut ring = Ring::new(3);
        for round in 0..10 {
            assert!(ring.push(round) && ring.push(round + 1) && ring.push(round + 2));
            assert!(!ring.push(99), "three fill the ring");
            assert_eq!(
                [ring.pop(), ring.pop(), ring.pop(), ring.pop()],
                [Some(round), Some(round + 1), Some(round + 2), None]
            );
        }
    }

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
