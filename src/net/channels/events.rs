//! The queues for events, notices and changes of keys. A full queue loses the newest items, and its reader learns how many.
//!
//! The program reads one queue of each kind. A second reader, the *tap*, gets copies of events and notices, and the
//! changes of the keys that it watches. It allocates its queues when it first comes.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::Acquire;
use core::time::Duration;
use std::sync::Arc;

use crate::events::{Event, Notice};
use crate::net::values::Change;
use crate::net::wakeups::mailbox::{Mailbox, Receiver, Sender, from_loop};
use crate::net::wakeups::reader_backoff::take_within;
use crate::node::Node;
use crate::state::TappedKeys;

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

/// The capacities of the queues.
const EVENTS_MAX: usize = 1_024;
const NOTICES_MAX: usize = 256;
const CHANGES_MAX: usize = 512;
/// The most prefixes that the reader can watch.
pub(crate) const WATCHES_MAX: u32 = 64;

/// A bounded queue. `None` in it only wakes the reader.
#[derive(Debug)]
pub(crate) struct TapQueue<T>(Mailbox<Option<T>>);

impl<T: Item> TapQueue<T> {
    /// Puts an item behind the marker for the `lost` items before it. Without room, it is lost too.
    fn put_after_loss(&self, item: T, lost: &mut u64) {
        let count = item.count();
        if !self.report_loss(lost) || !self.put(Some(item)) {
            *lost += count;
        }
    }

    /// Puts the marker for the `lost` items, if there are any. Returns `false` if it has no room yet.
    fn report_loss(&self, lost: &mut u64) -> bool {
        if *lost > 0 && self.put(Some(T::marker(*lost))) {
            *lost = 0;
        }
        *lost == 0
    }
}

impl<T> TapQueue<T> {
    fn new(capacity: usize) -> Self {
        Self(Mailbox::new(capacity))
    }

    /// Returns whether the queue had room.
    fn put(&self, item: Option<T>) -> bool {
        self.0.put(item)
    }

    pub(crate) fn take(&self, timeout: Duration) -> Option<T> {
        take_within(&self.0, timeout).ok().flatten()
    }

    fn clear(&self) {
        while self.0.try_take().is_ok() {}
    }
}

/// The memory that the event loop shares with the second reader.
#[derive(Debug)]
pub(crate) struct TapQueues {
    /// Whether there is a reader.
    pub is_open: AtomicBool,
    pub events: TapQueue<Event>,
    pub notices: TapQueue<Notice>,
    pub changes: TapQueue<Change>,
    /// The memory for the reader's watches, until the node has taken it.
    keys: TapQueue<Box<TappedKeys>>,
}

impl TapQueues {
    pub(crate) fn new() -> Self {
        let keys = TapQueue::new(1);
        keys.put(Some(TappedKeys::new(WATCHES_MAX as usize)));
        Self {
            is_open: AtomicBool::new(false),
            events: TapQueue::new(EVENTS_MAX),
            notices: TapQueue::new(NOTICES_MAX),
            changes: TapQueue::new(CHANGES_MAX),
            keys,
        }
    }

    /// Makes the threads that wait at the queues return. No thread waits at a full queue.
    pub(crate) fn wake_readers(&self) {
        self.events.put(None);
        self.notices.put(None);
        self.changes.put(None);
    }

    /// Drops the items that an earlier reader has left.
    pub(crate) fn clear(&self) {
        self.events.clear();
        self.notices.clear();
        self.changes.clear();
    }

    /// Returns the reader's watches in the node, and gives the node their memory the first time.
    pub(crate) fn keys_in<'n>(&self, node: &'n mut Node) -> Option<&'n mut TappedKeys> {
        let keys = node.tapped_keys();
        if keys.is_none() {
            *keys = self.keys.0.try_take().ok().flatten();
        }
        keys.as_deref_mut()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Acquire)
    }
}

/// The event loop's side of the queues: the numbers of lost items that the reader has not been told of yet.
#[derive(Debug, Default)]
pub(crate) struct TapWriter {
    events_lost: u64,
    notices_lost: u64,
    pub changes_lost: u64,
}

impl TapWriter {
    /// Copies an event of the membership.
    pub(crate) fn copy_event(&mut self, tap: &TapQueues, event: Event) {
        tap.events.put_after_loss(event, &mut self.events_lost);
    }

    pub(crate) fn copy_notice(&mut self, tap: &TapQueues, notice: Notice) {
        tap.notices.put_after_loss(notice, &mut self.notices_lost);
    }

    /// Copies a change or a conflict.
    pub(crate) fn copy_change(&mut self, tap: &TapQueues, change: Change) {
        tap.changes.put_after_loss(change, &mut self.changes_lost);
    }

    /// Queues the markers for lost items, where there is room.
    pub(crate) fn report_lost_items(&mut self, tap: &TapQueues) {
        tap.events.report_loss(&mut self.events_lost);
        tap.notices.report_loss(&mut self.notices_lost);
        tap.changes.report_loss(&mut self.changes_lost);
    }
}
