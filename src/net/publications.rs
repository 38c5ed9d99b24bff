//! Carries publications from the embedder into the event loop: a queue, and slots for the payloads. Both are allocated
//! at start. The publisher copies its payload into a slot and queues a ticket for this slot. The loop copies the
//! payload out.

use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::{AcqRel, Relaxed, SeqCst};
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};

use super::payloads::{Payloads, Ticket};
use crate::class::Class;
use crate::error::Refusal;
use crate::id::{RumorId, Topic};
use crate::node::Publication;

/// The channel for the answer, if the publisher waits for one.
pub(super) type Reply = Option<Sender<Result<RumorId, Refusal>>>;

#[derive(Debug)]
struct Queued {
    topic: Topic,
    class: Class,
    ticket: Ticket,
    reply: Reply,
}

/// The memory through which handles pass rumors to the event loop for publication.
#[derive(Debug)]
struct Passage {
    payloads: Payloads,
    /// Whether a publisher has woken the event loop since the loop last began to take publications. If so, further
    /// publishers need not wake it.
    called: AtomicBool,
}

/// The handles' side of the queue of rumors to publish.
#[derive(Debug)]
pub(super) struct Publisher {
    passage: Arc<Passage>,
    queue: Sender<Queued>,
    len_max: usize,
}

/// The event loop's side of the queue of rumors to publish.
#[derive(Debug)]
pub(super) struct Publications {
    passage: Arc<Passage>,
    queue: Receiver<Queued>,
    payload: Box<[u8]>,
}

/// The reason why a publication did not get into the queue.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NotQueued {
    TooLong { max: usize },
    Full,
    Stopped,
}

/// Makes a queue for `places` publications, with payloads of at most `len_max` bytes.
pub(super) fn publications(places: usize, len_max: usize) -> (Publisher, Publications) {
    let passage = Arc::new(Passage { payloads: Payloads::new(places, len_max), called: AtomicBool::new(false) });
    let (sender, queue) = crossbeam_channel::bounded(places);
    let publisher = Publisher { passage: Arc::clone(&passage), queue: sender, len_max };
    (publisher, Publications { passage, queue, payload: vec![0; len_max].into_boxed_slice() })
}

impl Publisher {
    /// Queues a publication. It does not wake the event loop: see [`Publisher::claim_wake_up`].
    pub(super) fn put(&self, publication: &Publication<'_>, reply: Reply) -> Result<(), NotQueued> {
        let Publication { topic, class, payload } = *publication;
        if payload.len() > self.len_max {
            return Err(NotQueued::TooLong { max: self.len_max });
        }
        let ticket = self.passage.payloads.put(payload).ok_or(NotQueued::Full)?;
        // This fails only when the event loop has ended.
        if let Err(error) = self.queue.try_send(Queued { topic, class, ticket, reply }) {
            debug_assert!(!error.is_full(), "the queue has a slot for each payload");
            self.passage.payloads.discard(error.into_inner().ticket);
            return Err(NotQueued::Stopped);
        }
        Ok(())
    }

    /// Notes that the event loop is woken for the queued publications. If it returns `true`, the caller must wake the
    /// loop. Otherwise another publisher has done so already.
    pub(super) fn claim_wake_up(&self) -> bool {
        !self.passage.called.swap(true, SeqCst)
    }
}

impl Publications {
    pub(super) const fn memory_bytes(places: usize, len_max: usize) -> usize {
        Payloads::memory_bytes(places, len_max) + places * (size_of::<Queued>() + size_of::<usize>()) + len_max
    }

    /// Whether no publication waits.
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Begins to take publications. Returns whether any wait. The next publication that is queued after this call wakes
    /// the event loop again.
    pub(super) fn begin(&self) -> bool {
        // Reset `called` even if no publication waits. A publisher queues its publication before it sets `called`. If
        // the event loop takes the publication in between, `called` is set although nothing waits. Later publishers
        // would then believe that the loop is awake, and would not wake it.
        if self.passage.called.load(Relaxed) {
            self.passage.called.swap(false, AcqRel);
        }
        !self.is_empty()
    }

    /// Takes the next publication, with the channel for its answer.
    pub(super) fn next(&mut self) -> Option<(Publication<'_>, Reply)> {
        let Queued { topic, class, ticket, reply } = self.queue.try_recv().ok()?;
        let payload = &mut self.payload[..ticket.len()];
        self.passage.payloads.take(ticket, payload);
        Some((Publication { topic, class, payload }, reply))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publication(payload: &[u8]) -> Publication<'_> {
        Publication { topic: Topic::from_u64(payload.len() as u64), class: Class::Bulk, payload }
    }

    /// Queues a publication. Returns whether the event loop has to be woken.
    fn publish(publisher: &Publisher, payload: &[u8]) -> Result<bool, NotQueued> {
        publisher.put(&publication(payload), None).map(|()| publisher.claim_wake_up())
    }

    #[test]
    fn one_wakeup_announces_several_publications() {
        let (publisher, mut publications) = publications(2, 10);
        assert_eq!(publish(&publisher, b"one"), Ok(true));
        assert_eq!(publish(&publisher, b"second"), Ok(false), "it has been called");
        assert_eq!(publisher.put(&publication(b""), None), Err(NotQueued::Full));
        assert_eq!(publisher.put(&publication(&[0; 11]), None), Err(NotQueued::TooLong { max: 10 }));
        assert!(publications.begin());
        for expected in [&b"one"[..], b"second"] {
            let (taken, _) = publications.next().expect("one waits");
            assert_eq!((taken.payload, taken.topic.as_u64()), (expected, expected.len() as u64));
        }
        assert!(publications.next().is_none() && publications.is_empty());
        assert_eq!(publish(&publisher, b"x"), Ok(true));
        drop(publications);
        for _ in 0..3 {
            assert_eq!(publisher.put(&publication(b"x"), None), Err(NotQueued::Stopped), "and no place is lost");
        }
    }

    #[test]
    fn a_late_wakeup_does_not_silence_the_next_one() {
        let (publisher, mut publications) = publications(2, 10);
        // The event loop takes the publication after it was queued, but before its publisher asks whether to wake it.
        assert!(!publications.begin());
        assert_eq!(publish(&publisher, b"early"), Ok(true));
        assert!(publications.next().is_some());
        // The publisher has woken the event loop for a publication that was taken already. So this round finds nothing.
        assert!(!publications.begin());
        assert_eq!(publish(&publisher, b"next"), Ok(true), "the event loop sleeps");
    }
}
