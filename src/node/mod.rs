//! The protocol node: takes one input, and returns datagrams to send, events and a deadline.
//!
//! The node only connects its components: members, rumors, state, averaging, fences and questions. Each has a folder of
//! its own and owns its data. They never call each other, except that all can read the members.
//!
//! This file defines [`Node`], its inputs and the calls that drive it. `receive` handles incoming datagrams, `transmit`
//! outgoing ones, and `api` has the other public methods.

mod api;
mod changes;
pub mod extensions;
mod lifecycle;
mod receive;
mod snapshots;
mod timers;
pub(crate) mod transmit;

pub use crate::life::handover::Handover;
#[cfg(feature = "net")]
pub use api::removals::Removal;
pub use snapshots::SnapshotStatus;
pub use snapshots::expected::ExpectedMember;
pub use snapshots::write::SnapshotPart;

use core::net::SocketAddr;
use std::sync::Arc;

use crate::averaging::rounds::Averaging;
use crate::bounded::MemberSlot;
use crate::config::{Identity, Params};
use crate::context::{Context, Me, NodeAccess};
use crate::events::{Event, Notice};
use crate::fences::Fences;
use crate::life::Life;
use crate::members::Members;
use crate::members::join::hellos::CookieIssuer;
use crate::members::suspicion::isolation::CutOff;
use crate::questions::Questions;
use crate::rumors::{Closing, Order, Publication, Rumors};
use crate::seal::SealDrops;
use crate::state::{SharedWrite, Stamp, States, Write};
use crate::types::{ClusterKey, ConfigError, HashKey, Instant, NodeId, Phase, Refusal, Rng, Span, Topic};
use snapshots::Snapshots;
use transmit::RecentReceivers;

/// An input of a node: a datagram, a timeout or a command.
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A datagram has arrived.
    Datagram {
        /// The address from which the datagram came.
        from: SocketAddr,
        /// The UDP payload, exactly as received.
        bytes: &'a [u8],
    },
    /// The kernel has reported an ICMP port unreachable: nothing listens at an address to which this node has sent.
    Unreachable {
        /// The address at which nothing listens.
        to: SocketAddr,
    },
    /// The time that [`Node::poll_timeout`] returned has come. A tick at any other time is harmless.
    ///
    /// If datagrams have arrived by then, hand them in first: one of them may be the answer that the timeout is waiting
    /// for.
    Tick,
    /// Join the cluster through these addresses. The first `Join` starts the node. If the first `Join` has no
    /// addresses, the node founds a new cluster. Each later `Join` adds more addresses.
    Join(&'a [SocketAddr]),
    /// Leave the cluster: hand the keys and rumors over, inform the other members, then stop. See [`Node::leave`].
    Leave,
    /// Like [`Input::Leave`], but without a handover. Call [`Node::hand_over`] first, or keys and unsent rumors may end with
    /// this node.
    LeaveAtOnce,
    /// Remove a member that is dead or in an unreachable zone. To all members, it then counts as having left.
    Remove(NodeId),
    /// Publish a rumor to all members. [`Node::publish`] also returns its id.
    ///
    /// Rumors that are published before the next call of [`Node::poll_transmit`] can share datagrams.
    Publish(Publication<'a>),
    /// Subscribe to a topic. Its rumors are delivered as [`Event::Rumor`].
    Subscribe {
        /// The topic; `None` for all topics.
        topic: Option<Topic>,
        /// The order of delivery.
        order: Order,
    },
    /// End a subscription.
    Unsubscribe {
        /// The topic, or `None`, as in the subscription.
        topic: Option<Topic>,
    },
    /// Write a key of this node's own map. All members hold a copy of the map.
    Write(Write<'a>),
    /// Write a shared key. Every member can write it.
    WriteShared(SharedWrite<'a>),
    /// Start a *survey*: ask all members up to which version they hold one owner's writes. Replaces the previous
    /// survey.
    ///
    /// [`Node::coverage`] returns how many members hold all writes up to a version.
    Survey {
        /// The owner of the writes.
        owner: NodeId,
        /// The generation of the owner in which it made the writes. Each restart begins a new generation.
        life: u32,
        /// The version up to which the members should hold all writes.
        version: u64,
    },
    /// End the survey of which members hold a write. Otherwise the node keeps asking the members that have not
    /// confirmed it, for up to 600 gossip intervals.
    EndSurvey,
    /// Rebuild the replicated state of the whole cluster. Every member forgets the keys of the others, and every owner
    /// sends its own again.
    ///
    /// Shared keys and durable attributes are kept.
    ResetState,
    /// Contribute a number to an average over all members, or withdraw it. [`Node::estimate`] returns the result.
    ///
    /// As long as any member contributes to any average, this costs each member 2 datagrams per gossip interval, and up
    /// to 6 under heavy loss.
    #[doc(hidden)]
    Contribute {
        /// The name of the average: 1 to [`KEY_MAX`](crate::KEY_MAX) bytes.
        name: &'a [u8],
        /// The number, at most 1e30 in magnitude. `None` withdraws it.
        value: Option<f64>,
    },
    /// Report changes of all keys with this prefix, as [`Event::Changed`]. The empty prefix stands for all keys.
    Watch(&'a [u8]),
    /// End the reports for this prefix.
    Unwatch(&'a [u8]),
}

/// A datagram to send: the first `len` bytes of the buffer that was passed to [`Node::poll_transmit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Transmit {
    /// The address of the receiver.
    pub to: SocketAddr,
    /// The length of the datagram in bytes.
    pub len: usize,
}

/// One node of a cluster. The [crate] documentation explains the calls that drive it, and their order.
// The alignment is part of the public interface.
#[repr(C, align(64))]
pub struct Node {
    /// Maps the address in an ICMP error back to a member.
    recent_receivers: RecentReceivers,
    /// Whether the last datagram written must be sent without IP fragmentation.
    stays_whole: bool,
    /// Whether this node has left, and has emitted [`Event::LeaveDone`].
    is_closed: bool,
    /// Whether the node has stopped with [`Notice::RestoredCopy`].
    pub(crate) is_copy: bool,
    expected: snapshots::expected::ExpectedMembers,
    closing: Closing,
    /// The next slot to free while this node empties its member table to join again.
    emptying: Option<MemberSlot>,
    /// The last time at which a tick has left timers to the next one. They are not late by the fault of the driver.
    yielded_at: Instant,
    seal_drops: SealDrops,
    cx: Context,
    access: NodeAccess,
    members: Members,
    cut_off: CutOff,
    rumors: Rumors,
    states: States,
    averaging: Averaging,
    /// `None` if no voters are declared.
    fences: Option<Box<Fences>>,
    questions: Questions,
    /// `None` unless [`Node::keep_snapshots`] was called.
    snapshots: Option<Box<Snapshots>>,
    reminders: Reminders,
}

impl Node {
    /// Creates a node and allocates all memory that it will ever need.
    ///
    /// `seed` initializes the random number generator. `now` is the time on the driver's clock. The node is idle
    /// until [`Node::join`]. If that call is still missing after a second, it reports [`Notice::JoinMissing`].
    ///
    /// The parameters need a key, from `Params::with_default_key` or [`Params::with_sealing`], or else the choice
    /// [`Params::unsealed`].
    ///
    /// # Errors
    /// Returns an error if there is no key, if other nodes cannot send to the address, if a text is too long or contains
    /// a control character, if name, zone and tags together are longer than
    /// [`Limits::profile_bytes`](crate::Limits::profile_bytes), or if the system refuses the memory.
    pub fn new(
        params: impl Into<Arc<Params>>,
        identity: &Identity<'_>,
        seed: u64,
        now: Instant,
    ) -> Result<Self, ConfigError> {
        let params = params.into();
        if params.lacks_key() {
            return Err(ConfigError::NoKey);
        }
        let mut node = Self::create(params, identity, seed, now)?;
        node.reminders = Reminders::new(now);
        if let Some(sealing) = &node.cx.params.sealing {
            node.set_secret(sealing.keys().first().secret_of(identity.boot.as_u64()));
        }
        Ok(node)
    }

    /// Creates a node for the simulator: it needs no key, has its secret from `seed`, and reports no missing call.
    pub(crate) fn create(
        mut params: Arc<Params>,
        identity: &Identity<'_>,
        seed: u64,
        now: Instant,
    ) -> Result<Self, ConfigError> {
        Self::check_memory(&params, 0, 0)?;
        if params.sealing.is_some() {
            // Copy the parameters if they are shared, so that `set_sealing` can remove encryption keys from them.
            Arc::make_mut(&mut params);
        }
        let mut rng = Rng::from_seed(seed);
        let me = Me {
            name: identity.name,
            id: identity.name.id(),
            boot: identity.boot,
            cluster: ClusterKey::from_label(identity.cluster),
            started_at: now,
            counter: 0,
            also_accepted: params.accepted_cluster,
        };
        let first_sequence = rng.next_u32();
        let secret = HashKey::random(&mut rng);
        let (cx, access, phase_access) = Context::new(params, me, rng, secret);
        let (params, limits) = (&cx.params, &cx.params.limits);
        let mut node = Self {
            recent_receivers: RecentReceivers::new(),
            stays_whole: false,
            is_closed: false,
            is_copy: false,
            expected: Default::default(),
            closing: Closing::default(),
            emptying: None,
            yielded_at: Instant::ZERO,
            seal_drops: SealDrops::default(),
            members: Members::new(&cx, phase_access, first_sequence, secret),
            cut_off: CutOff::default(),
            rumors: Rumors::new(params, now),
            states: States::new(limits, now),
            averaging: Averaging::new(limits, now),
            fences: Fences::new(params, cx.me.id, cx.me.boot, now),
            questions: Questions::new(params),
            cx,
            access,
            snapshots: None,
            reminders: Reminders::default(),
        };
        node.members.add_self(&mut node.cx, identity)?;
        node.members.check_boot_id(&mut node.cx);
        if node.cx.params.has_made_key {
            node.cx.notify(Notice::KeyMade);
        }
        node.count_voters();
        Ok(node)
    }

    /// Gives this node 128 secret random bits. Only an [unsealed](Params::unsealed) node needs this call, before it
    /// handles any input. A node with keys derives its secret from them.
    ///
    /// The secret keys the cookies that validate the addresses of non-members. An eavesdropper who can predict cookies
    /// can direct answers to a forged address. So a node that joins without a secret reports [`Notice::SecretMissing`].
    pub fn set_secret(&mut self, secret: u128) {
        self.reminders.note_secret();
        let secret = HashKey(secret);
        self.members.join.cookies = CookieIssuer::new(secret);
        self.cx.set_secret(secret);
    }

    /// Processes one input. Never blocks, never allocates, never reads a clock.
    ///
    /// # Errors
    /// Returns a [`Refusal`] if a command cannot be carried out now. Datagrams never cause an error: invalid ones are
    /// dropped and counted.
    pub fn handle_input(&mut self, now: Instant, input: Input<'_>) -> Result<(), Refusal> {
        self.set_now(now);
        let result = self.on_input(input);
        self.report_changes();
        debug_assert!(self.states.requests.is_empty(), "requests are carried out as soon as they are made");
        result
    }

    /// Passes an input to its component.
    fn on_input(&mut self, input: Input<'_>) -> Result<(), Refusal> {
        match input {
            Input::Datagram { from, bytes } => {
                self.on_received(from, bytes);
                Ok(())
            }
            Input::Unreachable { .. } if self.emptying.is_some() => Ok(()),
            Input::Unreachable { to } => {
                self.on_unreachable(to);
                Ok(())
            }
            Input::Tick => {
                self.reminders.on_tick(&mut self.cx);
                self.on_tick();
                self.leave_if_handed_over();
                Ok(())
            }
            Input::Join(seeds) => {
                self.reminders.on_join(&mut self.cx);
                self.on_join(seeds)
            }
            Input::Leave => self.on_leave(),
            Input::LeaveAtOnce => self.leave_at_once(),
            Input::Remove(id) => self.on_remove_command(id),
            Input::Publish(_) if self.leaves_after_handover() => Err(Refusal::NotRunning),
            Input::Publish(publication) => self.rumors.on_publish(&mut self.cx, &self.members, &publication),
            Input::Subscribe { topic, order } => self.change_interest(topic, |interest| interest.own = Some(order)),
            Input::Unsubscribe { topic } => self.change_interest(topic, |interest| interest.own = None),
            Input::Write(write) => {
                write.check_not_reserved()?;
                self.states.on_write(&mut self.cx, &self.members, &write)
            }
            Input::WriteShared(write) => {
                write.check_not_reserved()?;
                write.apply(&mut self.states, &mut self.cx, &self.members, None)
            }
            Input::ResetState => {
                let begun = self.states.on_reset_command(&mut self.cx, &self.members);
                self.states.work_ahead(&mut self.cx, &self.members);
                begun
            }
            Input::Survey { owner, life: generation, version } => self.states.on_survey_command(
                &mut self.cx,
                &self.members,
                Stamp { owner, life: generation, version },
                false,
            ),
            Input::EndSurvey => {
                self.states.end_survey(&mut self.cx);
                Ok(())
            }
            Input::Contribute { name, value } => self.averaging.on_contribute(&mut self.cx, name, value),
            Input::Watch(prefix) => self.states.listeners.watches.watch(&self.cx, prefix),
            Input::Unwatch(prefix) => {
                self.states.listeners.watches.remove(prefix);
                Ok(())
            }
        }
    }

    /// Writes the next datagram into `buf`, and returns its length and its destination. Returns `None` when there is
    /// nothing left to send.
    ///
    /// # Panics
    /// If `buf` has fewer than [`Params::max_datagram`] bytes, also while there is nothing to send.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut [u8]) -> Option<Transmit> {
        let (len, needed) = (buf.len(), self.cx.params.max_datagram);
        assert!(
            len >= needed,
            "the buffer for poll_transmit has {len} bytes; give it Params::max_datagram(), which is {needed}"
        );
        self.set_now(now);
        if self.has_nothing_to_send() { None } else { self.next_transmit(buf) }
    }

    /// Whether a message waits in the outbox.
    #[cfg(feature = "net")]
    pub(crate) fn has_messages(&self) -> bool {
        !self.cx.outbox.is_empty()
    }

    /// Returns the next unread event.
    ///
    /// Once the node has left, these calls also report the rumors that it still misses as lost, and deliver those that
    /// it has held back. [`Event::LeaveDone`] follows them.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        let event = self.poll_queued_event().or_else(|| self.poll_waiting_delivery());
        if event.is_none() && self.is_closing() { self.poll_closing_event() } else { event }
    }

    /// Returns the next event of the queue.
    #[inline]
    pub(crate) fn poll_queued_event(&mut self) -> Option<Event> {
        let mut event = self.cx.events.pop();
        if let Some(Event::Changed(changed @ crate::events::StateRef { shared: true, .. })) = &mut event {
            // One write comes or goes, but all of them together decide whether a shared key has a value.
            changed.removed = !self.states.reader().has_shared_value(changed.key.as_bytes());
        }
        event
    }

    /// Returns the next rumor, or report of lost ones.
    pub(crate) fn poll_waiting_delivery(&mut self) -> Option<Event> {
        if self.cx.deliveries.is_empty() { None } else { self.rumors.next_event(&mut self.cx) }
    }

    /// Returns the next unread notice.
    #[must_use]
    pub fn poll_notice(&mut self) -> Option<Notice> {
        self.cx.next_notice().or_else(|| self.states.folds.dropped.pop())
    }

    /// Like [`Node::poll_notice`], but leaves the notices about dropped writes in the node. There may be many of these,
    /// and they are never repeated, so they must not be lost in a full queue of the driver.
    #[cfg(feature = "net")]
    pub(crate) fn poll_other_notice(&mut self) -> Option<Notice> {
        self.cx.next_notice()
    }

    /// Returns the notices that [`Node::poll_other_notice`] leaves.
    #[cfg(feature = "net")]
    pub(crate) const fn dropped_writes(&mut self) -> &mut crate::state::Dropped {
        &mut self.states.folds.dropped
    }

    /// Queues a notice of the driver.
    #[cfg(feature = "net")]
    pub(crate) fn notify(&mut self, notice: Notice) {
        self.cx.notify(notice);
    }

    /// Returns the time at which the next [`Input::Tick`] is due, or `None` if no timer is running.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.cx.next_due().or_else(|| self.reminders.due(&self.cx))
    }

    /// Makes the node report no missing call, since one of our event loops drives it.
    #[cfg(feature = "net")]
    pub(crate) fn drop_reminders(&mut self) {
        self.reminders = Reminders::default();
    }

    /// Sets the current time. Every public call that takes `now` does this first.
    const fn set_now(&mut self, now: Instant) {
        self.cx.set_now(&self.access, now);
    }

    const fn life(&mut self) -> &mut Life {
        self.cx.life.get_mut(&self.access)
    }

    /// Calls `call` if this node has declared voters.
    fn with_fences(&mut self, call: impl FnOnce(&mut Fences, &mut Context, &Members)) {
        if let Some(fences) = &mut self.fences {
            call(fences, &mut self.cx, &self.members);
        }
    }
}

/// A node that is idle for this long reports it.
const JOIN_WITHIN: Span = Span::secs(1);

/// The calls that the node still expects. The default expects none.
#[derive(Clone, Copy, Debug, Default)]
struct Reminders {
    /// The time at which an idle node reports that it was not told to join.
    join_by: Option<Instant>,
    lacks_secret: bool,
}

impl Reminders {
    /// Expects a secret and a join.
    fn new(now: Instant) -> Self {
        Self { join_by: Some(now + JOIN_WITHIN), lacks_secret: true }
    }

    const fn note_secret(&mut self) {
        self.lacks_secret = false;
    }

    /// Returns the time at which a tick is needed. An idle node has no timer, so its loop would sleep for ever.
    fn due(&self, cx: &Context) -> Option<Instant> {
        if cx.phase() == Phase::Idle { self.join_by } else { None }
    }

    fn on_tick(&mut self, cx: &mut Context) {
        if self.due(cx).is_some_and(|due| due <= cx.now()) {
            self.join_by = None;
            cx.notify(Notice::JoinMissing);
        }
    }

    fn on_join(&mut self, cx: &mut Context) {
        if core::mem::take(&mut self.lacks_secret) {
            cx.notify(Notice::SecretMissing);
        }
    }
}
