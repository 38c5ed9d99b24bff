//! The event loop's side of its queue of deliveries.

use core::sync::atomic::Ordering::{Release, SeqCst};
use std::sync::Arc;

use arrayvec::ArrayVec;

use super::queue::Queue;
use super::record::{self, Marker};
use crate::RumorRef;
use crate::net::lock_free::ring::{Cursor, Record};
use crate::net::wakeups::doorbell::Doorbell;
use crate::net::wakeups::readiness::Signal;

/// Sleeping readers are woken at the latest after this many deliveries, or when a quarter of the queue is filled.
const WAKE_AFTER_MAX: usize = 256;

/// Writes the deliveries of one event loop.
///
/// A reader that is awake finds each delivery at once. One that sleeps waits for [`Deliveries::wake_readers`]. The
/// event loop calls that once for each batch of datagrams. If the reader were woken for each rumor, and shared a core
/// with the event loop, most of the time would go into switches between the two threads.
#[derive(Debug)]
pub(crate) struct Deliveries {
    queue: Arc<Queue>,
    cursor: Cursor,
    /// The doorbell for the readers of this queue, and the one for the readers of all queues of the node.
    doorbells: ArrayVec<Arc<Doorbell>, 2>,
    /// Wakes a reader that sleeps on the node's file descriptor.
    signal: Option<Arc<Signal>>,
    /// The number of deliveries since the readers were last woken.
    since_wake: usize,
    /// The number of deliveries after which the readers must be woken.
    wake_after: usize,
    /// The number of lost deliveries that the reader has not been told of yet.
    lost: u64,
}

impl Deliveries {
    pub(super) fn new(queue: Arc<Queue>, doorbell: Arc<Doorbell>) -> Self {
        let wake_after = (queue.ring.capacity() / 4).clamp(1, WAKE_AFTER_MAX);
        let doorbells = [doorbell].into_iter().collect();
        Self { queue, cursor: Cursor::default(), doorbells, signal: None, since_wake: 0, wake_after, lost: 0 }
    }

    /// Makes the writer raise this signal whenever it wakes the readers.
    pub(crate) fn set_signal(&mut self, signal: &Arc<Signal>) {
        self.signal = Some(Arc::clone(signal));
    }

    /// Returns the queue for a second reader, which sleeps at `doorbell`.
    pub(super) fn add_reader(&mut self, doorbell: Arc<Doorbell>) -> Arc<Queue> {
        self.doorbells.push(doorbell);
        Arc::clone(&self.queue)
    }

    /// Delivers a rumor. A rumor that is no longer retained has no payload and is lost. Returns the number of
    /// deliveries lost.
    pub(crate) fn rumor(&mut self, rumor: &RumorRef, payload: Option<&[u8]>) -> u64 {
        let is_queued =
            payload.is_some_and(|payload| self.report_lost_items() && self.push(record::of_rumor(rumor), payload));
        if is_queued { 0 } else { self.lose(1) }
    }

    /// Queues a report for the reader, for example that rumors were lost. Returns the number of deliveries lost.
    pub(crate) fn marker(&mut self, marker: Marker) -> u64 {
        if let Marker::Resync { lost } = marker {
            return self.lose(lost);
        }
        let is_queued = self.report_lost_items() && self.push(record::of_marker(marker), &[]);
        if is_queued { 0 } else { self.lose(marker.stands_for()) }
    }

    /// Queues a marker with the number of lost deliveries, if there were any. Returns `false` if the queue has no room
    /// for the marker yet.
    pub(crate) fn report_lost_items(&mut self) -> bool {
        if self.lost > 0 && self.push(record::of_marker(Marker::Resync { lost: self.lost }), &[]) {
            self.lost = 0;
        }
        self.lost == 0
    }

    /// Wakes the readers that sleep, if anything was delivered since the last call.
    pub(crate) fn wake_readers(&mut self) {
        if core::mem::take(&mut self.since_wake) > 0 {
            self.doorbells.iter().for_each(|doorbell| doorbell.notify());
            if let Some(signal) = &self.signal {
                signal.raise();
            }
        }
    }

    /// Returns how many of the deliveries that wait in the node fit now. They fill the queue to three quarters, and the
    /// reader asks for more at one half. So it does not wake the event loop for each one.
    pub(crate) fn room_for_waiting(&self) -> usize {
        let capacity = self.queue.ring.capacity();
        (capacity / 2 + capacity.div_ceil(4)).saturating_sub(self.queue.ring.len())
    }

    /// Whether the event loop may now go on with a [reread](crate::net::Handle::reread), or with deliveries that wait in
    /// the node. If not, too many wait for the reader. The reader then wakes the event loop when it has read enough of them.
    pub(crate) fn may_reread(&self) -> bool {
        self.queue.is_half_empty() || {
            self.queue.is_reread_paused.store(true, SeqCst);
            // The reader may have read enough deliveries before it could see `is_reread_paused`, so check again.
            self.queue.is_half_empty()
        }
    }

    fn push(&mut self, record: Record, payload: &[u8]) -> bool {
        let is_queued = self.queue.ring.push(&mut self.cursor, record, payload);
        self.since_wake += usize::from(is_queued);
        if self.since_wake >= self.wake_after {
            self.wake_readers();
        }
        is_queued
    }

    /// Notes that `n` deliveries are lost, and returns `n`. If no reader is left, nothing counts as lost.
    fn lose(&mut self, n: u64) -> u64 {
        let lost = if Arc::strong_count(&self.queue) > 1 { n } else { 0 };
        self.lost += lost;
        lost
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        if self.lost > 0 {
            self.queue.lost_at_end.store(self.lost, Release);
        }
        self.queue.is_closed.store(true, Release);
        self.doorbells.iter().for_each(|doorbell| doorbell.notify_all());
    }
}
