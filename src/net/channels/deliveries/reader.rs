//! The program's side of the queues of deliveries.

use core::sync::atomic::Ordering::{Acquire, Relaxed, SeqCst};
use core::time::Duration;
use std::sync::Arc;

use super::queue::Queue;
use super::record::{self, Marker};
use crate::net::lock_free::atomic::AtomicUsize;
use crate::net::lock_free::ring::Record;
use crate::net::values::delivery::Delivery;
use crate::net::wakeups::doorbell::{Doorbell, Source};
use crate::net::wakeups::mailbox::{NoItem, sleep_for_item};
use crate::net::wakeups::reader_backoff;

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
