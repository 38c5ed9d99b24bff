//! Carries publications from the program into the event loop: a queue, and slots for the payloads. Both are allocated
//! at start. The publisher copies its payload into a slot, and the loop copies it out.
//!
//! The loop refuses nothing that is queued. A publication for which the node has no room stays first in the queue. So the
//! place in the queue is the rumor's sequence number, and a publisher need not wait for the loop.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::sync::Arc;

use crate::net::error::CommandError;
use crate::net::lock_free::payloads::Payloads;
use crate::net::lock_free::queue::{Outlet, Queue, Rejected, to_loop};
use crate::net::wakeups::doorbell::{Doorbell, Source, sleep_until};
use crate::net::wakeups::loop_waker::WakeFlag;
use crate::rumors::Publication;
use crate::types::{Class, Topic};

/// The highest number of rumors that a node takes from its handles for publication in one round of the event loop.
pub(crate) const PUBLICATIONS_PER_ROUND: usize = 256;

#[derive(Clone, Copy, Debug)]
struct Queued {
    topic: Topic,
    class: Class,
    len: usize,
}

/// The memory through which handles pass rumors to the event loop for publication.
#[derive(Debug)]
struct Common {
    payloads: Payloads,
    woken: WakeFlag,
    /// Wakes the publishers that wait for room.
    room: Doorbell,
    /// The sequence number of the last publication that is not bulk.
    last_pressing: AtomicU64,
}

/// The handles' side of the queue of rumors to publish.
#[derive(Debug)]
pub(crate) struct Publisher {
    common: Arc<Common>,
    queue: Arc<Queue<Queued>>,
    slots: u64,
    /// The longest payload.
    pub len_max: usize,
}

/// The event loop's side of the queue of rumors to publish.
#[derive(Debug)]
pub(crate) struct Publications {
    common: Arc<Common>,
    queue: Outlet<Queued>,
    /// The first publication, if it has left its slot. Its payload is in `payload`.
    first: Option<Queued>,
    payload: Box<[u8]>,
}

/// Makes a queue for `slots` publications, with payloads of at most `len_max` bytes.
pub(crate) fn publications(slots: usize, len_max: usize) -> (Publisher, Publications) {
    let (woken, room, last_pressing) = Default::default();
    let common = Arc::new(Common { payloads: Payloads::new(slots, len_max), woken, room, last_pressing });
    let (sender, queue) = to_loop(slots);
    let publisher = Publisher { common: Arc::clone(&common), queue: sender, slots: slots as u64, len_max };
    (publisher, Publications { common, queue, first: None, payload: vec![0; len_max].into_boxed_slice() })
}

impl Publisher {
    /// Queues a publication whose payload has at most `len_max` bytes, and returns its sequence number. Waits up to
    /// `timeout` for room. It does not wake the event loop: see [`Publisher::claim_wake_up`].
    pub(crate) fn put(&self, publication: &Publication<'_>, timeout: Duration) -> Result<u64, CommandError> {
        let Publication { topic, class, payload } = *publication;
        let push =
            || match self.queue.push(|slot| Queued { topic, class, len: self.common.payloads.put(slot, payload) }) {
                Ok(position) => Some(Ok(position + 1)),
                Err(Rejected::Closed) => Some(Err(CommandError::Stopped)),
                Err(Rejected::Full) => None,
            };
        let sequence = push().or_else(|| sleep_until([self], timeout, push)).unwrap_or(Err(CommandError::QueueFull))?;
        if class != Class::Bulk {
            self.common.last_pressing.store(sequence, Relaxed);
        }
        Ok(sequence)
    }

    /// Whether the event loop has taken the publication with this sequence number out of the queue.
    pub(crate) fn is_taken(&self, sequence: u64) -> bool {
        self.queue.taken() >= sequence
    }

    /// Notes that the event loop is woken for the queued publications. If it returns `true`, the caller must wake the
    /// loop. Otherwise another publisher has done so already.
    pub(crate) fn claim_wake_up(&self) -> bool {
        self.common.woken.set()
    }
}

impl Source for Publisher {
    fn doorbell(&self) -> &Doorbell {
        &self.common.room
    }

    fn is_ready(&self) -> bool {
        self.queue.claimed() < self.queue.taken() + self.slots
    }
}

impl Publications {
    pub(crate) const fn memory_bytes(slots: usize, len_max: usize) -> usize {
        Payloads::memory_bytes(slots, len_max) + Queue::<Queued>::memory_bytes(slots) + len_max
    }

    /// Whether no publication waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.first.is_none() && self.queue.is_empty()
    }

    /// Returns the number of publications that wait.
    pub(crate) fn len(&self) -> u32 {
        (self.end() - self.published()) as u32
    }

    /// Returns the sequence number of the last publication that a handle has begun to queue.
    pub(crate) fn end(&self) -> u64 {
        self.queue.claimed()
    }

    /// Returns the sequence number of the last publication that the node has accepted.
    pub(crate) fn published(&self) -> u64 {
        self.queue.taken() - u64::from(self.first.is_some())
    }

    /// Whether a publication waits that is not bulk.
    pub(crate) fn has_pressing(&self) -> bool {
        self.common.last_pressing.load(Relaxed) > self.published()
    }

    /// Begins to take publications. Returns whether any wait. The next publication that is queued after this call wakes
    /// the event loop again.
    pub(crate) fn begin(&self) -> bool {
        self.common.woken.clear();
        !self.is_empty()
    }

    /// Returns the first publication. It stays the first until [`Publications::remove_first`].
    pub(crate) fn first(&mut self) -> Option<Publication<'_>> {
        self.first = self.first.or_else(|| {
            self.queue.pop_with(|slot, queued| {
                self.common.payloads.take(slot, &mut self.payload[..queued.len]);
                queued
            })
        });
        self.first.map(|Queued { topic, class, len }| Publication { topic, class, payload: &self.payload[..len] })
    }

    pub(crate) const fn remove_first(&mut self) {
        self.first = None;
    }

    /// Wakes a publisher that waits for room. It wakes the next one.
    pub(crate) fn offer_room(&self) {
        self.common.room.notify();
    }
}

impl Drop for Publications {
    fn drop(&mut self) {
        self.queue.close();
        self.common.room.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Queues a publication. Returns its sequence number, and whether the event loop has to be woken.
    fn publish(publisher: &Publisher, payload: &[u8]) -> Result<(u64, bool), CommandError> {
        let publication = Publication { topic: Topic::from_u64(payload.len() as u64), class: Class::Bulk, payload };
        publisher.put(&publication, Duration::ZERO).map(|sequence| (sequence, publisher.claim_wake_up()))
    }

    #[test]
    fn one_wakeup_announces_several_publications() {
        let (publisher, mut publications) = publications(2, 10);
        assert_eq!(publish(&publisher, b"one"), Ok((1, true)));
        assert_eq!(publish(&publisher, b"second"), Ok((2, false)), "it has been called");
        assert_eq!(publish(&publisher, b""), Err(CommandError::QueueFull));
        assert!(publications.begin());
        for (published, expected) in [(0, &b"one"[..]), (1, b"second")] {
            for _ in 0..2 {
                let first = publications.first().expect("one waits");
                assert_eq!((first.payload, first.topic.as_u64()), (expected, expected.len() as u64));
                assert_eq!(publications.published(), published);
            }
            publications.remove_first();
        }
        assert!(publications.first().is_none() && publications.is_empty());
        assert_eq!(publish(&publisher, b"x"), Ok((3, true)), "a refusal uses up no number");
        drop(publications);
        for _ in 0..3 {
            assert_eq!(publish(&publisher, b"x"), Err(CommandError::Stopped), "and no slot is lost");
        }
    }

    #[test]
    fn a_late_wakeup_does_not_silence_the_next_one() {
        let (publisher, mut publications) = publications(2, 10);
        // The event loop takes the publication after it was queued, but before its publisher asks whether to wake it.
        assert!(!publications.begin());
        assert_eq!(publish(&publisher, b"early"), Ok((1, true)));
        assert!(publications.first().is_some());
        publications.remove_first();
        // The publisher has woken the event loop for a publication that was taken already. So this round finds nothing.
        assert!(!publications.begin());
        assert_eq!(publish(&publisher, b"next"), Ok((2, true)), "the event loop sleeps");
    }
}
