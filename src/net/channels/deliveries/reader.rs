//! Reads the rumors of the node's own subscriptions. Any number of threads may do that, so they take turns with a lock that the
//! event loop never touches.

use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicBool, AtomicUsize};
use core::time::Duration;
use std::sync::{Arc, Mutex};

use super::queue::Inbox;
use crate::net::lock::Lock;
use crate::net::values::Delivery;
use crate::net::wakeups::doorbell::{Doorbell, Source};
use crate::net::wakeups::mailbox::{NoItem, sleep_for_item};
use crate::net::wakeups::reader_backoff;

/// Reads the queue of one event loop, or those of several.
#[derive(Debug)]
pub(crate) struct Reader {
    inboxes: Box<[Arc<Mutex<Inbox>>]>,
    doorbell: Arc<Doorbell>,
    /// The index of the queue that was read last.
    turn: AtomicUsize,
    /// Whether this reader has left a part of a batch in that queue.
    is_amid_batch: AtomicBool,
    /// Whether the event loop spins. Then it competes with the reader for a core, and the two take turns by yielding.
    loop_spins: bool,
}

impl Clone for Reader {
    fn clone(&self) -> Self {
        Self::of_all([self], Arc::clone(&self.doorbell))
    }
}

impl Source for Reader {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    fn is_ready(&self) -> bool {
        let states = || self.inboxes.iter().map(|inbox| inbox.locked().fill());
        states().any(|state| state.is_ok()) || states().all(|state| state != Err(NoItem::Empty))
    }
}

impl Reader {
    pub(crate) fn new(inbox: Inbox, doorbell: Arc<Doorbell>, loop_spins: bool) -> Self {
        Self::with([Arc::new(Mutex::new(inbox))].into(), doorbell, loop_spins)
    }

    const fn with(inboxes: Box<[Arc<Mutex<Inbox>>]>, doorbell: Arc<Doorbell>, loop_spins: bool) -> Self {
        Self { inboxes, doorbell, turn: AtomicUsize::new(0), is_amid_batch: AtomicBool::new(false), loop_spins }
    }

    /// Returns one reader for the queues of several, which sleeps at `doorbell`.
    pub(crate) fn of_all<'a>(readers: impl IntoIterator<Item = &'a Self>, doorbell: Arc<Doorbell>) -> Self {
        let (mut inboxes, mut loop_spins) = (Vec::new(), false);
        for reader in readers {
            inboxes.extend(reader.inboxes.iter().cloned());
            loop_spins |= reader.loop_spins;
        }
        Self::with(inboxes.into(), doorbell, loop_spins)
    }

    /// Returns the next delivery. Waits up to `timeout` for it. The payload reuses the allocation of `spare`.
    #[inline]
    pub(crate) fn next(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        self.next_of_batch(spare).or_else(|| self.next_in_turn(timeout, spare))
    }

    /// Returns the next rumor of the batch that this reader has begun. Most rumors of a stream take this short way.
    #[inline]
    pub(crate) fn next_of_batch(&self, spare: &mut Vec<u8>) -> Option<Delivery> {
        if !self.is_amid_batch.load(Relaxed) {
            return None;
        }
        let mut inbox = self.inboxes[self.turn.load(Relaxed)].locked();
        let delivery = inbox.is_amid_batch().then(|| inbox.take().copied_into(spare));
        self.is_amid_batch.store(inbox.is_amid_batch(), Relaxed);
        delivery
    }

    fn next_in_turn(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        if timeout == Duration::ZERO {
            return self.try_read(spare).ok();
        }
        let read = || self.try_read(spare);
        match if self.loop_spins { reader_backoff::spin_and_always_yield(read) } else { reader_backoff::spin(read) } {
            Err(NoItem::Empty) => sleep_for_item([self], timeout, || self.try_read(spare)).ok(),
            read => read.ok(),
        }
    }

    /// Returns the next delivery if one waits. The error is [`NoItem::Ended`] if the event loops have ended and everything is
    /// read. The payload reuses the allocation of `spare`.
    pub(crate) fn try_read(&self, spare: &mut Vec<u8>) -> Result<Delivery, NoItem> {
        let (last, mut nothing) = (self.turn.load(Relaxed), NoItem::Ended);
        for turn in (last + 1..self.inboxes.len()).chain(0..=last) {
            let mut inbox = self.inboxes[turn].locked();
            match inbox.fill() {
                Ok(()) => {
                    let delivery = inbox.take().copied_into(spare);
                    self.turn.store(turn, Relaxed);
                    self.is_amid_batch.store(inbox.is_amid_batch(), Relaxed);
                    return Ok(delivery);
                }
                Err(NoItem::Empty) => nothing = NoItem::Empty,
                Err(NoItem::Ended) => {}
            }
        }
        Err(nothing)
    }
}
