//! The queue of deliveries of one event loop: its memory, the loop's side of it, and the program's side.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use core::time::Duration;
use std::sync::Arc;

use arrayvec::ArrayVec;

use super::record::{self, Marker};
use crate::RumorRef;
use crate::net::lock_free::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use crate::net::lock_free::ring::{Cursor, Record, Ring};
use crate::net::values::Delivery;
use crate::net::wakeups::doorbell::{Doorbell, Source};
use crate::net::wakeups::mailbox::{NoItem, sleep_for_item};
use crate::net::wakeups::reader_backoff;
use crate::net::wakeups::readiness::Signal;

/// The memory through which one event loop passes deliveries to its readers.
#[derive(Debug)]
pub(super) struct Queue {
    ring: Ring,
    /// Whether the event loop has ended.
    is_closed: AtomicBool,
    /// The number of lost deliveries for whose marker there was no room when the event loop ended.
    lost_at_end: AtomicU64,
    /// Whether the event loop has paused delivering retained rumors, because too many deliveries wait. When the reader
    /// has read enough of them, it has to wake the event loop.
    is_reread_paused: AtomicBool,
}

impl Queue {
    /// Makes room for `capacity` deliveries, with payloads of at most `len_max` bytes.
    pub(super) fn new(capacity: usize, len_max: usize) -> Self {
        Self {
            ring: Ring::new(capacity, len_max),
            is_closed: AtomicBool::new(false),
            lost_at_end: AtomicU64::new(0),
            is_reread_paused: AtomicBool::new(false),
        }
    }

    /// Whether at most half of the queue is in use. Only then does the event loop go on delivering old rumors again.
    fn is_half_empty(&self) -> bool {
        self.ring.len() <= self.ring.capacity() / 2
    }
}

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

/// A reader of several queues takes at most this many deliveries from one of them before it turns to the next.
pub(super) const TURN_LEN: usize = 64;

/// Reads the deliveries of one event loop or of several. Any number of threads may use it at the same time.
#[derive(Debug)]
pub(crate) struct Reader {
    queues: Box<[Arc<Queue>]>,
    doorbell: Arc<Doorbell>,
    /// The index of the queue whose turn it is, times [`TURN_LEN`], plus the number of deliveries taken in this turn.
    turn: AtomicUsize,
    /// Whether the event loop spins. Then it competes with the reader for a core, and the two take turns by yielding.
    pub loop_spins: bool,
}

impl Clone for Reader {
    fn clone(&self) -> Self {
        Self { loop_spins: self.loop_spins, ..Self::new(self.queues.clone(), Arc::clone(&self.doorbell)) }
    }
}

impl Source for Reader {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    fn is_ready(&self) -> bool {
        self.queues.iter().any(|queue| !queue.ring.is_empty()) || self.have_all_ended()
    }
}

impl Reader {
    pub(super) fn new(queues: Box<[Arc<Queue>]>, doorbell: Arc<Doorbell>) -> Self {
        Self { queues, doorbell, turn: AtomicUsize::new(0), loop_spins: false }
    }

    /// Returns the next delivery. Waits up to `timeout` for it. The payload reuses the allocation of `spare`.
    pub(crate) fn next(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        if timeout == Duration::ZERO {
            return self.try_read(spare).ok();
        }
        let read = || self.try_read(spare);
        match if self.loop_spins { reader_backoff::spin_and_always_yield(read) } else { reader_backoff::spin(read) } {
            Ok(delivery) => Some(delivery),
            Err(NoItem::Empty) => self.sleep_for_next(timeout, spare),
            Err(NoItem::Ended) => None,
        }
    }

    /// Like [`Reader::next`], but does not spin first.
    pub(super) fn sleep_for_next(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        sleep_for_item([self], timeout, || self.try_read(spare)).ok()
    }

    /// Returns the next delivery if one waits. The error is [`NoItem::Ended`] if the event loops have
    /// ended and everything is read. The payload reuses the allocation of `spare`.
    pub(crate) fn try_read(&self, spare: &mut Vec<u8>) -> Result<Delivery, NoItem> {
        let record = match self.pop(spare) {
            Some(record) => record,
            // An event loop may have written its last deliveries just before it ended.
            None if self.have_all_ended() => self.pop(spare).or_else(|| self.last_marker()).ok_or(NoItem::Ended)?,
            None => return Err(NoItem::Empty),
        };
        Ok(record::delivery(record, spare))
    }

    /// Whether the reader has to wake the event loops now. This is the case if one of them has paused delivering old
    /// rumors again because its queue was too full, and the reader has made enough room.
    pub(crate) fn lets_reread(&self) -> bool {
        let lets = |queue: &Queue| {
            queue.is_reread_paused.load(SeqCst) && queue.is_half_empty() && queue.is_reread_paused.swap(false, SeqCst)
        };
        self.queues.iter().any(|queue| lets(queue))
    }

    /// Takes the report of the losses that the event loops could not queue before they ended.
    fn last_marker(&self) -> Option<Record> {
        let lost = self.queues.iter().map(|queue| queue.lost_at_end.swap(0, Relaxed)).sum();
        (lost > 0).then(|| record::of_marker(Marker::Resync { lost }))
    }

    fn have_all_ended(&self) -> bool {
        self.queues.iter().all(|queue| queue.is_closed.load(Acquire))
    }

    fn pop(&self, payload: &mut Vec<u8>) -> Option<Record> {
        match &*self.queues {
            [only] => only.ring.pop(payload),
            _ => self.pop_in_turn(payload),
        }
    }

    /// Takes an item from the queue whose turn it is. If that queue is empty, the turn passes to the next one.
    fn pop_in_turn(&self, payload: &mut Vec<u8>) -> Option<Record> {
        let mut turn = self.turn.load(Relaxed);
        for _ in 0..self.queues.len() {
            if turn / TURN_LEN == self.queues.len() {
                turn = 0;
            }
            if let Some(record) = self.queues[turn / TURN_LEN].ring.pop(payload) {
                self.turn.store(turn + 1, Relaxed);
                return Some(record);
            }
            turn = (turn + 1).next_multiple_of(TURN_LEN);
        }
        None
    }
}
