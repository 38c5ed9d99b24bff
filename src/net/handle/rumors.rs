//! The calls that publish rumors, subscribe to them, and read them, also with a thread for each event loop.

use core::fmt;
use core::time::Duration;

use super::Handle;
use crate::net::channels::deliveries::Reader;
use crate::net::error::CommandError;
use crate::net::values::Delivery;
use crate::node::Input;
use crate::rumors::publish::refusal_in;
use crate::rumors::{Order, Publication};
use crate::types::{Class, Name, NodeId, Part, Phase, Refusal, RumorId, Topic};

/// # Rumors: messages to all members
impl Handle {
    /// Publishes a rumor to all members that have subscribed to the topic. Returns the id by which the whole cluster knows it.
    ///
    /// The call only queues the rumor, and allocates no memory. If rumors come faster than the node can send them, it waits
    /// for room. A node that leaves first sends what is queued.
    ///
    /// # Errors
    /// When the payload is too long, the node has not [joined](Handle::wait_joined) yet or has left, or the event loop hangs.
    pub fn publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<RumorId, CommandError> {
        let publication = Publication { topic, class, payload };
        if self.0.shared.vitals.phase() == Phase::Joined
            && let Some(queued) = self.0.publisher.try_put(&publication)
        {
            return self.hand_to_loop(queued?);
        }
        let has_ended = |result: &Result<_, _>| *result != Err(CommandError::QueueFull);
        let attempt = |timeout| Some(self.publish_within(&publication, timeout)).filter(has_ended);
        self.0.shared.while_running(attempt).unwrap_or(Err(CommandError::QueueFull))
    }

    /// Like [`Handle::publish`], but never waits. If the node has not begun to run yet, it keeps the rumor until it has joined.
    ///
    /// # Errors
    /// [`CommandError::QueueFull`] when rumors come faster than the node can send them. Otherwise as [`Handle::publish`].
    pub fn try_publish(&self, topic: Topic, class: Class, payload: &[u8]) -> Result<RumorId, CommandError> {
        self.publish_within(&Publication { topic, class, payload }, Duration::ZERO)
    }

    /// Like [`Handle::publish`], but waits for room only up to `timeout`.
    ///
    /// # Errors
    /// As [`Handle::try_publish`].
    #[doc(hidden)]
    pub fn publish_within(&self, publication: &Publication<'_>, timeout: Duration) -> Result<RumorId, CommandError> {
        let (shared, publisher) = (&*self.0.shared, &self.0.publisher);
        publisher.check(publication.payload)?;
        let phase = match shared.vitals.phase() {
            Phase::Joined => Phase::Joined,
            _ if shared.has_stopped() => return Err(CommandError::Stopped),
            // The node may have joined in a round that has not ended, or may found its cluster in its first one.
            Phase::Idle | Phase::Joining if timeout > Duration::ZERO => {
                self.0.commands.call(|turn| turn.node.phase())?
            }
            Phase::Idle => Phase::Joined,
            phase @ (Phase::Joining | Phase::Leaving | Phase::Left) => phase,
        };
        if phase != Phase::Joined {
            return Err(CommandError::Refused(refusal_in(phase)));
        }
        self.hand_to_loop(publisher.put(publication, timeout)?)
    }

    /// Wakes the event loop for a publication that is queued, and returns its id.
    #[inline]
    fn hand_to_loop(&self, sequence: u64) -> Result<RumorId, CommandError> {
        let (shared, publisher) = (&*self.0.shared, &self.0.publisher);
        if publisher.claim_wake_up() {
            shared.wake();
        }
        if matches!(shared.vitals.phase(), Phase::Leaving | Phase::Left) && !publisher.is_taken(sequence) {
            return Err(CommandError::Refused(Refusal::NotRunning));
        }
        Ok(RumorId { origin: self.id(), boot: self.boot().tag(), sequence })
    }

    /// Returns the cause of [`CommandError::QueueFull`] for a rumor of this class, with its numbers.
    #[doc(hidden)]
    #[must_use]
    pub fn why_rumors_wait(&self, class: Class) -> CommandError {
        match self.0.commands.call(|turn| turn.node.unconfirmed_rumors()) {
            Ok(retained) => CommandError::Refused(Refusal::RumorsWait { class, retained }),
            Err(error) => error,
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
        self.next_rumor_reusing(timeout, &mut Vec::new())
    }

    /// Like [`Handle::next_rumor`], but allocates no memory: the payload takes the memory of `spare`, as with
    /// [`Handle::next_reusing`]. This is the fastest way to read many rumors.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn next_rumor_reusing(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        self.0.rumors().next(timeout, spare)
    }

    /// Delivers the retained rumors of an origin again, on all topics and in order, from the sequence number `from` on.
    /// `boot` is the low half of the boot id under which the origin published them. [`Delivery::Reread`] marks the end.
    /// Meanwhile new rumors are delivered as they arrive.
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

/// Reads the rumors that one event loop of a node delivers. [`Handle::rumor_readers`] returns one for each event loop.
///
/// One event loop delivers all rumors of a publisher, and all reports about them. So each reader sees the rumors of its
/// publishers in the order that the subscription asks for. A [`Delivery::Resync`] counts only the losses in this event
/// loop's queue.
///
/// A reader does not keep the node from ending.
pub struct RumorReader {
    reader: Reader,
    name: Name,
}

/// # Reading rumors on several threads
impl Handle {
    /// Returns a reader for each [event loop](crate::net::Loops) of the node, in the order of the loops.
    ///
    /// The readers share no memory. So with a thread for each, the number of rumors that a program can read grows with
    /// the number of cores. [`Handle::next_rumor`] and [`Handle::next`] take from the same queues, and each delivery
    /// goes to only one caller.
    ///
    /// ```no_run
    /// use std::time::Duration;
    ///
    /// use bruit::Order;
    /// use bruit::net::{Builder, Loops};
    /// # fn main() -> Result<(), Box<dyn core::error::Error>> {
    /// let node = Builder::new("alpha")?.bind("127.0.0.1:0".parse()?).loops(Loops::one_for_each_core()).start()?;
    /// node.subscribe(None, Order::Arrival)?;
    /// for reader in node.rumor_readers() {
    ///     std::thread::spawn(move || {
    ///         // This loop ends when the node has ended.
    ///         while let Some(delivery) = reader.next(Duration::MAX) {
    ///             println!("{delivery}");
    ///         }
    ///     });
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn rumor_readers(&self) -> Vec<RumorReader> {
        let loops = [self].into_iter().chain(self.0.rumor_loops());
        loops.map(|one| RumorReader { reader: one.0.own_rumors.clone(), name: self.name() }).collect()
    }
}

impl RumorReader {
    /// Returns the next delivery of this event loop. Waits up to `timeout` for it, and not at all if that is zero.
    ///
    /// Returns `None` if nothing comes in time. If the node has ended and everything is read, returns `None` at once.
    #[must_use]
    pub fn next(&self, timeout: Duration) -> Option<Delivery> {
        self.next_reusing(timeout, &mut Vec::new())
    }

    /// Like [`RumorReader::next`], but allocates no memory for the payload: it takes the memory of `spare`, as with
    /// [`Handle::next_reusing`].
    #[must_use]
    pub fn next_reusing(&self, timeout: Duration, spare: &mut Vec<u8>) -> Option<Delivery> {
        self.reader.next(timeout, spare)
    }
}

impl fmt::Debug for RumorReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RumorReader").field("node", &self.name).finish_non_exhaustive()
    }
}
