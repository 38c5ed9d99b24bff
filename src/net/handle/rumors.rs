//! The calls that publish rumors, subscribe to them, and read them.

use core::time::Duration;
use std::sync::{Arc, OnceLock};

use super::Handle;
use crate::net::channels::publications::{PUBLICATIONS_PER_ROUND, Reply};
use crate::net::error::CommandError;
use crate::net::values::delivery::Delivery;
use crate::net::wakeups::mailbox::Mailbox;
use crate::net::wakeups::reader_backoff::poll_until;
use crate::node::Input;
use crate::rumors::{Order, Publication};
use crate::types::{Class, NodeId, Part, Refusal, RumorId, Topic};

/// # Rumors: messages to all members
impl Handle {
    /// Publishes a rumor to all members that have subscribed to the topic. Waits until the node has accepted or refused
    /// the rumor. Returns the id by which the whole cluster knows the rumor.
    ///
    /// # Errors
    /// When the node refuses the rumor, for example because it has not joined yet (see [`Handle::wait_joined`]), or the
    /// event loop does not accept or answer the request.
    pub fn publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<RumorId, CommandError> {
        let reply = Arc::new(Reply { answers: Mailbox::new(1), halt: None });
        let answer = self.put_when_room(&Publication { topic, class, payload }, &reply).and_then(|()| {
            self.wake_for_publications();
            self.0.shared.receive(&reply.answers)
        });
        self.0.publisher.free_when_returned(reply);
        answer?.map_err(CommandError::Refused)
    }

    /// Publishes several rumors. Like [`Handle::publish`], but waits for the event loop once and not for each rumor.
    /// Returns one result for each publication, in the order of `publications`.
    pub fn publish_all(&self, publications: &[Publication<'_>]) -> Vec<Result<RumorId, CommandError>> {
        self.publish_batch(publications, None)
    }

    /// Like [`Handle::publish_all`], but stops at the first rumor for which the node has no room. That rumor and the later
    /// ones get [`Refusal::RumorsWait`], unless they are too long, and do not count as refused. So the caller can try them
    /// again later, and they keep their order.
    pub fn publish_until_full(&self, publications: &[Publication<'_>]) -> Vec<Result<RumorId, CommandError>> {
        self.publish_batch(publications, Some(OnceLock::new()))
    }

    fn publish_batch(
        &self,
        publications: &[Publication<'_>],
        halt: Option<OnceLock<Refusal>>,
    ) -> Vec<Result<RumorId, CommandError>> {
        let reply = Arc::new(Reply { answers: Mailbox::new(publications.len().max(1)), halt });
        let mut has_timed_out = false;
        let mut answered = || {
            // A missing answer is a sign that the event loop hangs. In this case, do not wait for the answers to the
            // other publications. If an answer still comes, nobody can tell to which publication it belongs, because it
            // may be the missing one.
            let answer =
                if has_timed_out { Err(CommandError::NoAnswer) } else { self.0.shared.receive(&reply.answers) };
            has_timed_out = answer == Err(CommandError::NoAnswer);
            answer.and_then(|id| id.map_err(CommandError::Refused))
        };
        // `None` stands for a publication whose answer has not been read yet. The answers come in the order of the
        // publications.
        let mut results: Vec<Option<Result<RumorId, CommandError>>> = Vec::with_capacity(publications.len());
        let (mut oldest, mut is_stuck) = (0, false);
        for publication in publications {
            let mut queued = self.0.publisher.put(publication, Some(reply.clone()));
            while queued == Err(CommandError::QueueFull) {
                self.wake_for_publications();
                while results.get(oldest).is_some_and(Option::is_some) {
                    oldest += 1;
                }
                let Some(waiting) = results.get_mut(oldest) else {
                    // The queue is full of the publications of other threads, or the event loop hangs.
                    if !is_stuck {
                        queued = self.put_when_room(publication, &reply);
                        is_stuck = queued == Err(CommandError::QueueFull);
                    }
                    break;
                };
                *waiting = Some(answered());
                queued = self.0.publisher.put(publication, Some(reply.clone()));
            }
            results.push(queued.err().map(Err));
            // Wake the event loop only when it has a whole round of work. If it began earlier, it would send the first
            // rumors in half-empty datagrams.
            if results.len().is_multiple_of(PUBLICATIONS_PER_ROUND) || results.len() == publications.len() {
                self.wake_for_publications();
            }
        }
        let results = results.into_iter().map(|result| result.unwrap_or_else(&mut answered)).collect();
        self.0.publisher.free_when_returned(reply);
        results
    }

    /// Publishes a rumor like [`Handle::publish`], but does not wait for the event loop. A rumor that the node refuses
    /// is reported by [`Notice::RumorsRefused`](crate::Notice::RumorsRefused), and counted as `rumors_refused` in
    /// [`Stats::io`](crate::net::Stats::io).
    ///
    /// # Errors
    /// [`CommandError::QueueFull`] when publications come faster than the loop takes them. Also when the payload is too
    /// long, or the node has ended.
    pub fn try_publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<(), CommandError> {
        self.0.publisher.put(&Publication { topic, class, payload }, None)?;
        self.wake_for_publications();
        Ok(())
    }

    /// Queues a publication. Waits for room unless the event loop hangs.
    fn put_when_room(&self, publication: &Publication<'_>, reply: &Arc<Reply>) -> Result<(), CommandError> {
        let put = || match self.0.publisher.put(publication, Some(reply.clone())) {
            Err(CommandError::QueueFull) if self.0.shared.has_stopped() => Some(Err(CommandError::Stopped)),
            Err(CommandError::QueueFull) => None,
            queued => Some(queued),
        };
        let queued = put().or_else(|| self.0.shared.while_running(|timeout| poll_until(timeout, put)));
        queued.unwrap_or(Err(CommandError::QueueFull))
    }

    fn wake_for_publications(&self) {
        if self.0.publisher.claim_wake_up() {
            self.0.shared.wake();
        }
    }

    /// Subscribes to the rumors of a topic, or of all topics with `None`. Replaces an earlier subscription to the same
    /// topic. A subscription to a named topic takes precedence over the one to all topics. No subscription delivers the
    /// rumors that this node publishes itself.
    ///
    /// # Errors
    /// When the node refuses the request, or the event loop does not accept or answer it.
    pub fn subscribe(&self, topic: Option<Topic>, order: Order) -> Result<(), CommandError> {
        self.command_all(move |turn| turn.input(Input::Subscribe { topic, order }))
    }

    /// Ends the subscription to a topic, or the one to all topics with `None`.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    pub fn unsubscribe(&self, topic: Option<Topic>) -> Result<(), CommandError> {
        self.command_all(move |turn| turn.input(Input::Unsubscribe { topic }))
    }

    /// Returns the next delivery, a rumor or a report about rumors; waits up to `timeout` for it. Returns `None` if
    /// nothing comes in time. If the event loop has ended and everything is read, returns `None` at once. If several
    /// handles read deliveries, each delivery goes to only one of them.
    ///
    /// This call reads the rumors of all event loops of the node. To read them on several cores, use
    /// [`Handle::rumor_readers`].
    #[must_use]
    pub fn next_rumor(&self, timeout: Duration) -> Option<Delivery> {
        self.let_reread(self.0.rumors().next(timeout, &mut Vec::new()))
    }

    /// Returns the next delivery (a rumor, or a report that rumors were lost) if one is waiting, and `None` otherwise.
    #[must_use]
    pub fn try_rumor(&self) -> Option<Delivery> {
        self.try_rumor_reusing(&mut Vec::new())
    }

    /// Like [`Handle::try_rumor`], but allocates no memory: the payload takes the memory of `spare`, as with
    /// [`Handle::try_next_reusing`]. This is the fastest way to read many rumors.
    #[must_use]
    pub fn try_rumor_reusing(&self, spare: &mut Vec<u8>) -> Option<Delivery> {
        self.let_reread(self.0.rumors().try_read(spare).ok())
    }

    /// When too many deliveries wait for the reader, the event loop stops repeating old rumors. If the reader has now
    /// read enough, this call wakes the loop, so that it goes on. Returns `read` unchanged.
    pub(crate) fn let_reread<T>(&self, read: T) -> T {
        if self.0.rumors().lets_reread() {
            self.0.shared.wake();
            self.0.rumor_loops().iter().for_each(|other| other.0.shared.wake());
        }
        read
    }

    /// Delivers the retained rumors of an origin again, on all topics and in order, from the sequence number `from` on.
    /// `boot` is the low half of the boot id under which the origin published them. [`Delivery::Reread`] marks the end.
    /// Meanwhile new rumors are delivered as they arrive.
    ///
    /// If `from` is far too low, no rumor is found. The node looks up one sequence number after the other. It gives up
    /// when more than [`Limits::rumors`](crate::Limits::rumors) plus
    /// [`Limits::rumor_window`](crate::Limits::rumor_window) numbers in a row have no retained rumor.
    ///
    /// # Errors
    /// [`CommandError::TooManyRereads`] when the rumors of 64 origins are being delivered again already. Also when the event
    /// loop does not accept or answer the request.
    pub fn reread(&self, origin: NodeId, boot: u32, from: u64) -> Result<(), CommandError> {
        // Sequences begin at 1.
        let first = RumorId { origin, boot, sequence: from.max(1) };
        let has_begun = self.loop_of(origin).0.commands.call(move |turn| turn.rereading.begin(first))?;
        has_begun.ok_or(CommandError::TooManyRereads)
    }

    /// Returns the event loop that handles the rumors of an origin.
    fn loop_of(&self, origin: NodeId) -> &Self {
        let others = self.0.rumor_loops();
        let part = Part::new(self.id(), 0, others.len() as u8 + 1);
        match part.index_of(origin) {
            0 => self,
            index => &others[usize::from(index) - 1],
        }
    }
}
