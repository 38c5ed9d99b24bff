//! The event loop's end of the queues for events, notices and changes of keys. A full queue loses the newest items, and its
//! reader learns how many.

use std::sync::Arc;

use crate::events::{Event, Notice};
use crate::net::values::keys::Change;
use crate::net::wakeups::mailbox::{Receiver, Sender, from_loop};

/// An item that can stand for lost ones.
pub(crate) trait Item {
    fn marker(lost: u64) -> Self;
    /// Returns the number of items for which this one stands.
    fn count(&self) -> u64;
}

impl Item for Event {
    fn marker(lost: u64) -> Self {
        Self::Resync { lost }
    }

    fn count(&self) -> u64 {
        if let Self::Resync { lost } = self { *lost } else { 1 }
    }
}

impl Item for Notice {
    fn marker(count: u64) -> Self {
        Self::NoticesLost { count }
    }

    fn count(&self) -> u64 {
        if let Self::NoticesLost { count } = self { *count } else { 1 }
    }
}

impl Item for Change {
    fn marker(lost: u64) -> Self {
        Self::Resync { lost }
    }

    fn count(&self) -> u64 {
        if let Self::Resync { lost } = self { *lost } else { 1 }
    }
}

/// The end of a queue at one event loop.
#[derive(Debug)]
pub(crate) struct LossyWriter<T: Item> {
    items: Arc<Sender<T>>,
    /// The number of lost items that the reader has not been told of yet.
    lost: u64,
}

/// Allocates a queue with room for `capacity` items.
pub(crate) fn queue<T: Item>(capacity: usize) -> (LossyWriter<T>, Receiver<T>) {
    let (items, reader) = from_loop(capacity);
    (LossyWriter { items: Arc::new(items), lost: 0 }, reader)
}

impl<T: Item> LossyWriter<T> {
    /// Returns an end of the same queue for another event loop.
    pub(crate) fn share(&self) -> Self {
        Self { items: Arc::clone(&self.items), lost: 0 }
    }

    /// Puts an item into the queue. If the queue is full, the item is lost and counted. As soon as there is room, a marker
    /// with the number of lost items comes before the next one. Returns the number of items lost.
    pub(crate) fn put(&mut self, item: T) -> u64 {
        let lost = item.count();
        if self.report_lost_items() && self.items.put(item) {
            return 0;
        }
        self.lost += lost;
        lost
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// If the reader has lost items, queues a marker with their number. Returns `false` if the queue has no room for the
    /// marker yet.
    pub(crate) fn report_lost_items(&mut self) -> bool {
        if self.lost > 0 && self.items.put(T::marker(self.lost)) {
            self.lost = 0;
        }
        self.lost == 0
    }
}

impl<T: Item> Drop for LossyWriter<T> {
    fn drop(&mut self) {
        if self.lost > 0 {
            self.items.end_with(|former| T::marker(self.lost + former.as_ref().map_or(0, T::count)));
        }
    }
}
