//! Carries publications from the program into the event loop: a queue, and slots for the payloads. Both are allocated
//! at start. The publisher copies its payload into a slot, and the loop copies it out.

use std::sync::{Arc, OnceLock};

use super::lent::Lent;
use crate::net::error::CommandError;
use crate::net::lock_free::payloads::Payloads;
use crate::net::lock_free::queue::{Outlet, Queue, Rejected, to_loop};
use crate::net::wakeups::loop_waker::WakeFlag;
use crate::net::wakeups::mailbox::Mailbox;
use crate::rumors::Publication;
use crate::types::{Class, Refusal, RumorId, Topic};

/// The highest number of rumors that a node takes from its handles for publication in one round of the event loop.
pub(crate) const PUBLICATIONS_PER_ROUND: usize = 256;

/// The way back to a publisher that waits for its answer.
#[derive(Debug)]
pub(crate) struct Reply {
    pub answers: Mailbox<Result<RumorId, Refusal>>,
    /// Shared by publications that must not overtake each other. Once the node has had no room for one of them, it has
    /// that refusal, and the later ones get it too.
    pub halt: Option<OnceLock<Refusal>>,
}

#[derive(Debug)]
struct Queued {
    topic: Topic,
    class: Class,
    len: usize,
    reply: Option<Arc<Reply>>,
}

/// The memory through which handles pass rumors to the event loop for publication.
#[derive(Debug)]
struct Common {
    payloads: Payloads,
    woken: WakeFlag,
    lent: Lent<Reply>,
}

/// The handles' side of the queue of rumors to publish.
#[derive(Debug)]
pub(crate) struct Publisher {
    common: Arc<Common>,
    queue: Arc<Queue<Queued>>,
    len_max: usize,
}

/// The event loop's side of the queue of rumors to publish.
#[derive(Debug)]
pub(crate) struct Publications {
    common: Arc<Common>,
    queue: Outlet<Queued>,
    payload: Box<[u8]>,
}

/// Makes a queue for `slots` publications, with payloads of at most `len_max` bytes.
pub(crate) fn publications(slots: usize, len_max: usize) -> (Publisher, Publications) {
    let payloads = Payloads::new(slots, len_max);
    let common = Arc::new(Common { payloads, woken: WakeFlag::default(), lent: Lent::default() });
    let (sender, queue) = to_loop(slots);
    let publisher = Publisher { common: Arc::clone(&common), queue: sender, len_max };
    (publisher, Publications { common, queue, payload: vec![0; len_max].into_boxed_slice() })
}

impl Publisher {
    /// Queues a publication. It does not wake the event loop: see [`Publisher::claim_wake_up`].
    pub(crate) fn put(&self, publication: &Publication<'_>, reply: Option<Arc<Reply>>) -> Result<(), CommandError> {
        let Publication { topic, class, payload } = *publication;
        if payload.len() > self.len_max {
            return Err(CommandError::Refused(Refusal::PayloadTooLong { got: payload.len(), max: self.len_max }));
        }
        let queued =
            self.queue.push(|slot| Queued { topic, class, len: self.common.payloads.put(slot, payload), reply });
        queued.map_err(|rejected| match rejected {
            Rejected::Full => CommandError::QueueFull,
            Rejected::Closed => CommandError::Stopped,
        })
    }

    /// Frees a reply for which its publisher waits no longer, as soon as the event loop has dropped it.
    pub(crate) fn free_when_returned(&self, reply: Arc<Reply>) {
        self.common.lent.free_when_returned(reply);
    }

    /// Notes that the event loop is woken for the queued publications. If it returns `true`, the caller must wake the
    /// loop. Otherwise another publisher has done so already.
    pub(crate) fn claim_wake_up(&self) -> bool {
        self.common.woken.set()
    }
}

impl Publications {
    pub(crate) const fn memory_bytes(slots: usize, len_max: usize) -> usize {
        Payloads::memory_bytes(slots, len_max) + Queue::<Queued>::memory_bytes(slots) + len_max
    }

    /// Whether no publication waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Returns the number of publications that wait.
    pub(crate) fn len(&self) -> u32 {
        (self.end() - self.queue.taken()) as u32
    }

    /// Returns the position after the last publication that a handle has begun to queue.
    pub(crate) fn end(&self) -> u64 {
        self.queue.claimed()
    }

    /// Whether all publications before this position were taken.
    pub(crate) fn has_taken(&self, end: u64) -> bool {
        self.queue.taken() >= end
    }

    /// Begins to take publications. Returns whether any wait. The next publication that is queued after this call wakes
    /// the event loop again.
    pub(crate) fn begin(&self) -> bool {
        self.common.woken.clear();
        !self.is_empty()
    }

    /// Takes the next publication, with the way back for its answer.
    pub(crate) fn next(&mut self) -> Option<(Publication<'_>, Option<Arc<Reply>>)> {
        let Queued { topic, class, len, reply } = self.queue.pop_with(|slot, queued| {
            self.common.payloads.take(slot, &mut self.payload[..queued.len]);
            queued
        })?;
        Some((Publication { topic, class, payload: &self.payload[..len] }, reply))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publication(payload: &[u8]) -> Publication<'_> {
        Publication { topic: Topic::from_u64(payload.len() as u64), class: Class::Bulk, payload }
    }

    /// Queues a publication. Returns whether the event loop has to be woken.
    fn publish(publisher: &Publisher, payload: &[u8]) -> Result<bool, CommandError> {
        publisher.put(&publication(payload), None).map(|()| publisher.claim_wake_up())
    }

    #[test]
    fn one_wakeup_announces_several_publications() {
        let (publisher, mut publications) = publications(2, 10);
        assert_eq!(publish(&publisher, b"one"), Ok(true));
        assert_eq!(publish(&publisher, b"second"), Ok(false), "it has been called");
        assert_eq!(publisher.put(&publication(b""), None), Err(CommandError::QueueFull));
        assert_eq!(
            publisher.put(&publication(&[0; 11]), None),
            Err(CommandError::Refused(Refusal::PayloadTooLong { got: 11, max: 10 }))
        );
        assert!(publications.begin());
        for expected in [&b"one"[..], b"second"] {
            let (taken, _) = publications.next().expect("one waits");
            assert_eq!((taken.payload, taken.topic.as_u64()), (expected, expected.len() as u64));
        }
        assert!(publications.next().is_none() && publications.is_empty());
        assert_eq!(publish(&publisher, b"x"), Ok(true));
        drop(publications);
        for _ in 0..3 {
            assert_eq!(publisher.put(&publication(b"x"), None), Err(CommandError::Stopped), "and no slot is lost");
        }
    }

    #[test]
    fn a_publisher_frees_the_reply_that_the_loop_has_dropped_last() {
        let (publisher, mut publications) = publications(2, 10);
        let [first, second] = [(); 2].map(|()| Arc::new(Reply { answers: Mailbox::new(1), halt: None }));
        let watched = Arc::downgrade(&first);
        assert_eq!(publisher.put(&publication(b""), Some(Arc::clone(&first))), Ok(()));
        publisher.free_when_returned(first);
        drop(publications.next());
        assert_eq!(watched.strong_count(), 1);
        publisher.free_when_returned(second);
        assert_eq!(watched.strong_count(), 0);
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
