//! A bounded queue from event loops to threads that sleep until it has an item. A loop never waits for these threads.

use core::ops::Deref;
use core::sync::atomic::Ordering::{Acquire, Release};
use core::time::Duration;
use std::sync::{Arc, Mutex};

use super::doorbell::{Doorbell, Source, sleep_until};
use crate::net::lock::Lock;
use crate::net::lock_free::atomic::AtomicBool;
use crate::net::lock_free::queue::{Queue, ready_mutex};

/// The reason why a reader has got no item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoItem {
    /// None waits, but one may still come.
    Empty,
    /// The sender is gone, and all items are read.
    Ended,
}

/// A queue with a doorbell. Any number of threads may put and take items.
#[derive(Debug)]
pub(crate) struct Mailbox<T> {
    queue: Queue<T>,
    doorbell: Doorbell,
    has_ended: AtomicBool,
    /// The item after all others. Readers lock it only after the end, so no loop waits for them.
    last: Mutex<Option<T>>,
}

impl<T> Mailbox<T> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            queue: Queue::new(capacity),
            doorbell: Doorbell::default(),
            has_ended: AtomicBool::new(false),
            last: ready_mutex(None),
        }
    }

    /// Returns the number of bytes that [`Mailbox::new`] allocates.
    pub(crate) const fn memory_bytes(capacity: usize) -> usize {
        Queue::<T>::memory_bytes(capacity)
    }

    /// Queues an item, and wakes a reader. Returns `false` if there is no room.
    pub(crate) fn put(&self, item: T) -> bool {
        let is_queued = self.queue.push(|_| item).is_ok();
        if is_queued {
            self.doorbell.notify();
        }
        is_queued
    }

    /// Returns the number of items, including those that are being queued.
    pub(crate) fn len(&self) -> usize {
        self.queue.claimed().saturating_sub(self.queue.taken()) as usize
    }

    /// Whether no item can be taken now.
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Takes the next item, if one waits.
    pub(crate) fn try_take(&self) -> Result<T, NoItem> {
        // The sender may queue its last items just before it ends, so this is read first.
        let has_ended = self.has_ended.load(Acquire);
        match self.queue.pop_contended() {
            None if has_ended => self.last.locked().take().ok_or(NoItem::Ended),
            item => item.ok_or(NoItem::Empty),
        }
    }

    /// Takes the next item. Sleeps up to `timeout` for it, and never yields.
    pub(crate) fn sleep_for(&self, timeout: Duration) -> Result<T, NoItem> {
        sleep_for_item([self], timeout, || self.try_take())
    }
}

impl<T> Source for Mailbox<T> {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    fn is_ready(&self) -> bool {
        !self.is_empty() || self.has_ended.load(Acquire)
    }
}

/// Calls `take` until it finds an item or the end, or the time `timeout` is over. Sleeps in between.
pub(crate) fn sleep_for_item<T, const N: usize>(
    sources: [&dyn Source; N],
    timeout: Duration,
    mut take: impl FnMut() -> Result<T, NoItem>,
) -> Result<T, NoItem> {
    let look = || Some(take()).filter(|taken| !matches!(taken, Err(NoItem::Empty)));
    sleep_until(sources, timeout, look).unwrap_or(Err(NoItem::Empty))
}

/// The event loop's end of a mailbox. Dropping it tells the readers that no further item will come.
#[derive(Debug)]
pub(crate) struct Sender<T>(Arc<Mailbox<T>>);

impl<T> Sender<T> {
    /// Replaces the item that readers get just before the end. It needs no room in the queue.
    pub(crate) fn end_with(&self, replace: impl FnOnce(Option<T>) -> T) {
        let mut last = self.last.locked();
        *last = Some(replace(last.take()));
    }
}

impl<T> Deref for Sender<T> {
    type Target = Mailbox<T>;

    fn deref(&self) -> &Mailbox<T> {
        &self.0
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.has_ended.store(true, Release);
        self.doorbell.notify_all();
    }
}

/// The readers' end of a mailbox.
pub(crate) type Receiver<T> = Arc<Mailbox<T>>;

/// Allocates a mailbox, and returns the event loop's end and the readers'.
pub(crate) fn from_loop<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let mailbox = Arc::new(Mailbox::new(capacity));
    (Sender(Arc::clone(&mailbox)), mailbox)
}
