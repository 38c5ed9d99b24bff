//! A bounded queue between threads, none of which ever waits for another.
//!
//! A thread first claims a slot, and then fills or empties it. If it is preempted in between, the queue counts as empty
//! or full at that slot. A sender wakes the reader when it has finished. Common channels spin in this case, which never
//! ends if an event loop has real-time priority on the other thread's core. The layout is that of Dmitry Vyukov's
//! bounded queue.

use core::ops::Deref;
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::{Arc, Mutex};

use super::atomic::{AtomicBool, AtomicU64};
use crate::net::lock::Lock;

/// Returns a mutex that an event loop may lock. On macOS, a mutex allocates when it is first locked, so that happens here.
pub(crate) fn ready_mutex<T>(value: T) -> Mutex<T> {
    let mutex = Mutex::new(value);
    drop(mutex.lock());
    mutex
}

/// The reason why an item was not queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rejected {
    Full,
    /// The receiver is gone.
    Closed,
}

/// The slots, and the positions of both ends. Positions count all items since the start.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    slots: Box<[Slot<T>]>,
    /// The position that the next sender claims.
    tail: AtomicU64,
    /// The position of the next item to take.
    head: AtomicU64,
    is_closed: AtomicBool,
}

#[derive(Debug)]
struct Slot<T> {
    /// Twice the position that may use this slot, plus one once its item is there.
    turn: AtomicU64,
    /// Only the thread whose turn it is takes this lock, so none waits for it.
    item: Mutex<Option<T>>,
}

impl<T> Slot<T> {
    fn swap(&self, item: Option<T>) -> Option<T> {
        core::mem::replace(&mut self.item.locked(), item)
    }
}

impl<T> Queue<T> {
    pub(crate) fn new(capacity: usize) -> Self {
        debug_assert!(capacity > 0);
        let slots = (0..capacity as u64).map(|at| Slot { turn: AtomicU64::new(2 * at), item: ready_mutex(None) });
        let (tail, head) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { slots: slots.collect(), tail, head, is_closed: AtomicBool::new(false) }
    }

    pub(crate) const fn memory_bytes(capacity: usize) -> usize {
        capacity * size_of::<Slot<T>>()
    }

    fn slot_at(&self, position: u64) -> (usize, &Slot<T>) {
        let index = (position % self.slots.len() as u64) as usize;
        (index, &self.slots[index])
    }

    /// Queues the item that `make` returns. It gets the index of the slot, which is its own until the item is taken.
    /// Returns the position of the item.
    pub(crate) fn push(&self, make: impl FnOnce(usize) -> T) -> Result<u64, Rejected> {
        if self.is_closed.load(Relaxed) {
            return Err(Rejected::Closed);
        }
        let mut position = self.tail.load(Relaxed);
        // Each repetition follows the success of another sender.
        loop {
            let (index, slot) = self.slot_at(position);
            if slot.turn.load(Acquire) < 2 * position {
                return Err(Rejected::Full);
            }
            if let Err(tail) = self.tail.compare_exchange(position, position + 1, Relaxed, Relaxed) {
                position = tail;
                continue;
            }
            slot.swap(Some(make(index)));
            slot.turn.store(2 * position + 1, Release);
            return Ok(position);
        }
    }

    /// Takes the next item, for the only reader. `read` gets it with the index of its slot, before a sender can use that
    /// again.
    pub(crate) fn pop_with<R>(&self, read: impl FnOnce(usize, T) -> R) -> Option<R> {
        let position = self.oldest()?;
        self.head.store(position + 1, Relaxed);
        self.empty_slot(position, read)
    }

    /// Takes the next item, for the only reader.
    pub(crate) fn pop(&self) -> Option<T> {
        self.pop_with(|_, item| item)
    }

    /// Takes the next item, for one of several readers.
    pub(crate) fn pop_contended(&self) -> Option<T> {
        // Each repetition follows the success of another reader.
        loop {
            let position = self.oldest()?;
            if self.head.compare_exchange(position, position + 1, Relaxed, Relaxed).is_ok() {
                return self.empty_slot(position, |_, item| item);
            }
        }
    }

    /// Returns the position of the next item, if it is there. Another reader may have taken it meanwhile.
    fn oldest(&self) -> Option<u64> {
        let position = self.head.load(Relaxed);
        (self.slot_at(position).1.turn.load(Acquire) > 2 * position).then_some(position)
    }

    /// Passes the item at a position that this thread has claimed to `read`, and then frees its slot.
    fn empty_slot<R>(&self, position: u64, read: impl FnOnce(usize, T) -> R) -> Option<R> {
        let (index, slot) = self.slot_at(position);
        let result = slot.swap(None).map(|item| read(index, item));
        slot.turn.store(2 * (position + self.slots.len() as u64), Release);
        result
    }

    /// Whether no item can be taken now.
    pub(crate) fn is_empty(&self) -> bool {
        self.oldest().is_none()
    }

    /// Returns the number of slots that senders have claimed since the start.
    pub(crate) fn claimed(&self) -> u64 {
        self.tail.load(Relaxed)
    }

    /// Returns the number of items that were taken since the start.
    pub(crate) fn taken(&self) -> u64 {
        self.head.load(Relaxed)
    }
}

/// The event loop's end of a queue. Dropping it closes the queue, and drops the items that wait.
#[derive(Debug)]
pub(crate) struct Outlet<T>(Arc<Queue<T>>);

impl<T> Deref for Outlet<T> {
    type Target = Queue<T>;

    fn deref(&self) -> &Queue<T> {
        &self.0
    }
}

impl<T> Outlet<T> {
    /// Rejects all further items.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }
}

impl<T> Drop for Outlet<T> {
    fn drop(&mut self) {
        self.close();
        while self.pop().is_some() {}
    }
}

/// Allocates a queue, and returns the senders' end and the event loop's.
pub(crate) fn to_loop<T>(capacity: usize) -> (Arc<Queue<T>>, Outlet<T>) {
    let queue = Arc::new(Queue::new(capacity));
    (Arc::clone(&queue), Outlet(queue))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_keep_their_order_up_to_the_capacity() {
        for capacity in 1..=3 {
            let (queue, outlet) = to_loop(capacity);
            for _lap in 0..3 {
                assert!((0..capacity).all(|nth| queue.push(|_| nth).is_ok()));
                assert_eq!(queue.push(|_| capacity), Err(Rejected::Full));
                assert!(core::iter::from_fn(|| outlet.pop()).eq(0..capacity));
            }
            drop(outlet);
            assert_eq!(queue.push(|_| 0), Err(Rejected::Closed));
        }
    }

    #[test]
    fn nobody_waits_for_a_thread_in_the_middle_of_a_slot() {
        let queue = Queue::new(2);
        let slow_sender = |_| {
            assert_eq!(queue.push(|_| "second").map(drop), Ok(()));
            assert!(queue.is_empty() && queue.pop().is_none());
            "first"
        };
        assert_eq!(queue.push(slow_sender).map(drop), Ok(()));
        let slow_receiver = |_, item| (item, queue.push(|_| "third").map(drop));
        assert_eq!(queue.pop_with(slow_receiver), Some(("first", Err(Rejected::Full))));
        assert_eq!(queue.pop(), Some("second"));
    }
}
