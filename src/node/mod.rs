//! The protocol node: takes one input, and returns datagrams to send, events and a deadline.
//!
//! This file defines [`Node`], its inputs and the calls that drive it. The node connects its components. Each component
//! owns its data. A component that needs the members gets read access to them as an argument.
//!
//! The components:
//! - `members`: membership, failure detection, joining and leaving.
//! - `rumors`: publication, dissemination, repair and delivery of rumors.
//! - `state`: the replicated keys and values.
//! - `averaging`: averages and aggregates over the numbers of all members.
//! - `fences`: shows whether this node belongs to the majority of the voters.
//!
//! Starting and stopping:
//! - `readiness`: decides when a new member holds the state of its cluster.
//! - `handover`: makes sure that others hold the state before this node stops.
//! - `snapshot`: hands out the data that survives a restart, and takes it back.
//!
//! Receiving and sending:
//! - `receive`: checks a datagram and passes each section to its component.
//! - `messages`: the table of all messages: what each contains, and which function writes it.
//! - `extensions`: the messages that earlier builds do not know. Each has a file of its own.
//! - `outbox`: the messages that wait to be sent.
//! - `transmit`: writes a message as a datagram.
//! - `packing`: fills the rest of each datagram with updates, rumors and state, and runs the gossip rounds.
//! - `bridges`: sends this node's writes to the other zones.
//! - `labels`: changes the label of the cluster.
//! - `sealing`: encrypts and authenticates datagrams, if this node has keys.
//!
//! Shared by the components:
//! - `context`: the parameters, randomness, timers, budgets and counters.
//! - `timers`: the kinds of timers, and what each one does when it is due.
//! - `commands`: one call for each input, with the result that belongs to it.
//! - `changes`: reports membership changes to the other components.
//! - `division`: lets several event loops work for one node.
//! - `eager_peers`: selects the peers to which urgent rumors and keys are forwarded at once.
//! - `events`: the queue of events for the embedder.
//! - `implausible`: reports members that send something that cannot be true.
//! - `setting_reports`: reports settings that are too small for the data of the cluster.
//! - `view`: read access to the node for the embedder.
//! - `zone_view`: read access to the zones.

mod averaging;
mod bridges;
mod changes;
mod commands;
mod context;
mod division;
mod eager_peers;
mod events;
pub mod extensions;
mod fences;
mod handover;
mod implausible;
mod labels;
mod members;
mod messages;
mod outbox;
mod packing;
mod readiness;
mod receive;
mod rumors;
mod sealing;
mod setting_reports;
mod snapshot;
mod state;
mod timers;
mod transmit;
mod view;
mod zone_view;

use core::net::SocketAddr;
use std::sync::Arc;

pub use averaging::Estimate;
pub use handover::Handover;
#[cfg(feature = "sim")]
pub(crate) use members::OLDER_PASSED_MAX;
#[cfg(feature = "plan")]
pub(crate) use members::{ONE_ACCUSER_AFTER, RANDOM_ONE_IN, TWO_ACCUSERS_FROM};
pub use snapshot::{RestoreError, SnapshotPart, SnapshotStatus};
pub use state::{
    Coverage, Folding, Inability, SharedContribution, SharedOp, SharedValue, SharedWrite, StateView, Write,
};
#[cfg(feature = "net")]
pub(crate) use view::MemberEntry;
pub use view::MemberView;
pub use zone_view::ZoneView;

use crate::bounded::boxed_slice;
use crate::class::Class;
use crate::config::Params;
use crate::error::{ConfigError, Refusal};
use crate::event::Event;
use crate::excerpt::debug_with_excerpt;
use crate::id::Topic;
use crate::id::{BootId, ClusterKey, Incarnation, Name, NodeId};
use crate::membership::{CookieIssuer, LOCAL_SLOT, TagsError, encode_tags, protocols};
use crate::notice::Notice;
use crate::rng::Rng;
use crate::rumor::Order;
use crate::state::Stamp;
use crate::time::Instant;
use crate::wire::{Claim, Profile, State};
#[cfg(feature = "plan")]
pub(crate) use context::CLAIMS_BURST;
use context::{Context, Me};
use members::{Joining, Members, UnpushedUpdates};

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
    /// Leave the cluster: inform the other members, then stop.
    Leave,
    /// Remove a member that is dead or in an unreachable zone. To all members, it then counts as having left.
    Remove(NodeId),
    /// Publish a rumor to all members. [`Node::published`] returns its id.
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
    /// Ask all members how many writes of one owner they hold. Replaces the previous survey.
    ///
    /// [`Node::coverage`] returns how many members hold all writes up to a version. [`Node::surveyed`] returns the
    /// answer of each member.
    Survey {
        /// The owner of the writes.
        owner: NodeId,
        /// The generation of the owner in which it made the writes.
        life: u32,
        /// The version up to which the members should hold all writes.
        version: u64,
    },
    /// End the survey. Without this input, the node repeats the question for up to 600 gossip intervals. It only asks
    /// the members that have not answered, or do not hold the version yet.
    EndSurvey,
    /// Rebuild the replicated state of the whole cluster. Every member forgets the keys of the others, and every owner
    /// sends its own again.
    ///
    /// The durable keys of owners that have died or left are lost. Shared keys are kept.
    ResetState,
    /// Contribute a number to an average over all members, or withdraw it. [`Node::estimate`] returns the result.
    ///
    /// As long as any member contributes to any average, this costs each member 2 datagrams per gossip interval, and up
    /// to 6 under heavy loss.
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

/// A rumor to be published.
#[derive(Clone, Copy)]
pub struct Publication<'a> {
    /// The topic of the rumor.
    pub topic: Topic,
    /// The priority of the rumor.
    pub class: Class,
    /// The content: at most [`Limits::rumor_payload`](crate::Limits::rumor_payload) bytes.
    pub payload: &'a [u8],
}

debug_with_excerpt! { Publication<'_>, "Publication" { topic, class; payload } }

/// A datagram to send: the first `len` bytes of the buffer that was passed to [`Node::poll_transmit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Transmit {
    /// The address of the receiver.
    pub to: SocketAddr,
    /// The length of the datagram in bytes.
    pub len: usize,
}

/// The identity of a node, and the data about it that all members can read.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// The name of the node. It must be unique in the cluster and the same at each start.
    pub name: Name,
    /// The label of the cluster. Datagrams of clusters with another label are dropped.
    pub cluster: &'a str,
    /// The address and port at which the other members reach the node.
    pub addr: SocketAddr,
    /// The id of this instance, which is one run of the process. Take a new one from [`BootId::random`] for each node.
    ///
    /// **Never use one twice**, not even after a restart: it is the nonce of the cipher if the node has keys.
    pub boot: BootId,
    /// The zone of the node; may be empty.
    pub zone: &'a str,
    /// Pairs of key and value that all members can read.
    pub tags: &'a [(&'a str, &'a str)],
}

/// The phase of a node between its creation and its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// The node was created, and has received no [`Input::Join`] yet.
    Idle,
    /// The node is trying to join. The members do not see it yet.
    Joining,
    /// The node is a member.
    Joined,
    /// The node is informing the others that it leaves.
    Leaving,
    /// The node has left.
    Left,
}

impl Phase {
    /// Returns the name under which the phase is printed.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Joining => "joining",
            Self::Joined => "joined",
            Self::Leaving => "leaving",
            Self::Left => "left",
        }
    }
}

/// One node of a cluster. The [crate] documentation explains the calls that drive it, and their order.
// The fields that every tick and every datagram read are adjacent, so that they share cache lines. If many nodes run on
// one processor, few lines of this node are still in the cache when its turn comes.
#[repr(C, align(64))]
pub struct Node {
    /// The members to which this node has recently sent datagrams. When the kernel reports an unreachable port, it
    /// gives only the address. This list shows which member has the address.
    recent_receivers: outbox::RecentReceivers,
    /// Whether the last datagram written must be sent without IP fragmentation.
    stays_whole: bool,
    members: Members,
    cx: Context,
    rumors: rumors::Rumors,
    states: state::States,
    averaging: averaging::Averaging,
    /// Finds out whether this node belongs to the majority of the voters. `None` if no voters are declared.
    fences: Option<Box<fences::Fences>>,
    readiness: readiness::Readiness,
    /// The last handover, if there was one.
    handing: Option<handover::Handing>,
    /// `None` unless [`Node::keep_snapshots`] was called.
    snapshots: Option<Box<snapshot::Snapshots>>,
}

impl Node {
    /// Creates a node and allocates all memory that it will ever need.
    ///
    /// `seed` initializes the random number generator. `now` is the time on the driver's clock. Outside of tests, also
    /// call [`Node::set_secret`].
    ///
    /// # Errors
    /// Returns an error if other nodes cannot send to the address, if the zone or a tag is too long or contains a
    /// control character, or if all texts together are longer than
    /// [`Limits::profile_bytes`](crate::Limits::profile_bytes).
    pub fn new(
        params: impl Into<Arc<Params>>,
        identity: &Identity<'_>,
        seed: u64,
        now: Instant,
    ) -> Result<Self, ConfigError> {
        let mut params = params.into();
        if params.sealing.is_some() {
            // Take a copy if the parameters are shared, so that `set_sealing` can remove keys from them.
            Arc::make_mut(&mut params);
        }
        let limits = params.limits.clone();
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
        let secret = (rng.next_u64(), rng.next_u64());
        let join = Joining::new(limits.seeds as usize, secret, now);
        let rumors = rumors::Rumors::new(&limits, now);
        let (states, averaging) = (state::States::new(&limits, now), averaging::Averaging::new(&limits, now));
        let members = Members::new(&params, first_sequence, join, me.id, now);
        let fences = fences::Fences::new(&params, now);
        // Every tick uses the context. It is created last, so that its parts lie close together in memory.
        let cx = Context::new(params, me, rng, secret);
        let recent_receivers = outbox::RecentReceivers::new();
        let mut node = Self {
            recent_receivers,
            stays_whole: false,
            members,
            cx,
            rumors,
            states,
            averaging,
            fences,
            readiness: readiness::Readiness::default(),
            handing: None,
            snapshots: None,
        };
        node.add_self(identity)?;
        node.cx.check_boot_id();
        node.count_voters();
        Ok(node)
    }

    /// Gives this node 128 random bits that nobody else can know. Call this once, before the node handles any input.
    ///
    /// From these bits, the node computes the cookies by which nodes that are not members prove their addresses. Without
    /// the call, it takes them from its random number generator. Somebody who sees the datagrams of the node can then predict
    /// the cookies, and make the node send answers to a forged address.
    pub fn set_secret(&mut self, secret: u128) {
        let secret = ((secret >> 64) as u64, secret as u64);
        self.members.join.cookies = CookieIssuer::new(secret);
        self.cx.set_secret(secret);
    }

    /// Adds this node to the member table, after checking its address and texts.
    fn add_self(&mut self, identity: &Identity<'_>) -> Result<(), ConfigError> {
        let addr = crate::wire::usable(identity.addr).ok_or(ConfigError::UnusableAddress(identity.addr))?;
        if identity.zone.len() > usize::from(u8::MAX) || identity.zone.chars().any(char::is_control) {
            return Err(ConfigError::BadText("the zone"));
        }
        let others = self.cx.me.name.as_str().len() + identity.zone.len();
        let max = self.cx.params.limits.profile_bytes as usize;
        let tags = encode_tags(identity.tags.iter().copied(), others, max).map_err(|error| match error {
            TagsError::ProfileTooLong { got, max, .. } => ConfigError::ProfileTooLong { got, max },
            TagsError::TextTooLong { .. }
            | TagsError::ControlCharacter { .. }
            | TagsError::TableFull { .. }
            | TagsError::Voter { .. } => ConfigError::BadText("a tag"),
        })?;
        let profile = Profile {
            claim: Claim {
                subject: self.cx.me.id,
                incarnation: Incarnation::default(),
                state: State::Alive,
                accuser: 0,
                boot: self.cx.me.boot.short(),
            },
            boot: self.cx.me.boot,
            addr,
            protocol: protocols(self.cx.params.newest_protocol, identity.zone),
            name: self.cx.me.name.as_str(),
            zone: identity.zone,
            tags: &tags,
        };
        if profile.text_len() > max {
            return Err(ConfigError::ProfileTooLong { got: profile.text_len(), max });
        }
        // The table is empty, so its first slot is free. That slot is `LOCAL_SLOT`.
        let slot = self.members.table.insert(&profile);
        debug_assert_eq!(slot, Ok(LOCAL_SLOT));
        self.members.update_cluster_timing(&mut self.cx);
        self.cx.eager.note_change(self.cx.me.id, false, true);
        self.members.update_zone(&mut self.cx, LOCAL_SLOT, true);
        self.members.table.set_own_addr(addr);
        self.members.table.get_mut(LOCAL_SLOT).has_acked = true;
        // This node counts as changed, so that `Node::poll_changed` reports it too.
        self.members.note_changed(LOCAL_SLOT);
        Ok(())
    }

    /// Processes one input. Never blocks, never allocates, never reads a clock.
    ///
    /// # Errors
    /// Returns a [`Refusal`] if a command cannot be carried out now. Datagrams never cause an error: invalid ones are
    /// dropped and counted.
    pub fn handle_input(&mut self, now: Instant, input: Input<'_>) -> Result<(), Refusal> {
        self.cx.now = now;
        let result = self.on_input(input);
        self.report_changes();
        debug_assert!(self.cx.requests.is_empty(), "requests are carried out as soon as they are made");
        result
    }

    /// Passes an input to its component.
    fn on_input(&mut self, input: Input<'_>) -> Result<(), Refusal> {
        match input {
            Input::Datagram { from, bytes } => {
                self.on_received(from, bytes);
                Ok(())
            }
            Input::Unreachable { to } => {
                self.on_unreachable(to);
                Ok(())
            }
            Input::Tick => {
                self.on_tick();
                Ok(())
            }
            Input::Join(seeds) => self.on_join(seeds),
            Input::Leave => self.members.on_leave_command(&mut self.cx),
            Input::Remove(id) => self.on_remove_command(id),
            Input::Publish(publication) => self.rumors.on_publish(&mut self.cx, &self.members, &publication),
            Input::Subscribe { topic, order } => self.rumors.on_subscribe(&mut self.cx, topic, order),
            Input::Unsubscribe { topic } => {
                self.rumors.subscriptions.remove(topic);
                Ok(())
            }
            Input::Write(write) => self.states.on_write(&mut self.cx, &self.members, &write),
            Input::WriteShared(write) => self.states.on_write_shared(&mut self.cx, &self.members, &write, None),
            Input::ResetState => self.states.on_reset_command(&mut self.cx, &self.members),
            Input::Survey { owner, life, version } => {
                self.states.on_survey_command(&mut self.cx, &self.members, Stamp { owner, life, version }, false)
            }
            Input::EndSurvey => {
                self.states.on_end_survey(&mut self.cx);
                Ok(())
            }
            Input::Contribute { name, value } => self.averaging.on_contribute(&mut self.cx, name, value),
            Input::Watch(prefix) => self.states.on_watch(&mut self.cx, prefix),
            Input::Unwatch(prefix) => {
                self.states.watches.remove(prefix);
                Ok(())
            }
        }
    }

    /// Writes the next datagram into `buf`, and returns its length and its destination. Returns `None` when there is
    /// nothing left to send.
    ///
    /// `buf` must have at least [`Params::max_datagram`] bytes.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant, buf: &mut [u8]) -> Option<Transmit> {
        self.cx.now = now;
        if self.has_nothing_to_send() { None } else { self.next_transmit(buf) }
    }

    /// Whether [`Self::next_transmit`] would do nothing. Drivers poll until they get `None`, so this case is frequent.
    fn has_nothing_to_send(&self) -> bool {
        self.cx.outbox.is_empty()
            && self.rumors.collects()
            && !self.members.has_updates_to_push()
            && !self.states.has_state_to_push()
    }

    /// Whether [`Node::poll_transmit`] may write a datagram.
    #[cfg(feature = "net")]
    pub(crate) fn may_transmit(&self) -> bool {
        !self.has_nothing_to_send()
    }

    /// Writes the next datagram: first new rumors, then the messages in the outbox.
    fn next_transmit(&mut self, buf: &mut [u8]) -> Option<Transmit> {
        if !self.cx.congested {
            if self.members.has_updates_to_push() || self.states.has_state_to_push() {
                self.push_updates_and_state();
            }
            if let Some(transmit) = self.push_rumors(buf) {
                return Some(transmit);
            }
        }
        while let Some(outgoing) = &self.cx.next_outgoing() {
            let transmit = self.write_datagram(outgoing, buf);
            if transmit.is_some() {
                return transmit;
            }
        }
        None
    }

    /// Queues the datagrams for new updates and state that do not wait for a gossip round, and for requested pages.
    fn push_updates_and_state(&mut self) {
        self.members.push_new_updates(&mut self.cx);
        self.states.push_urgent_state_and_pages(&mut self.cx, &self.members);
        if !self.states.own_writes.unsent.is_empty() {
            self.send_writes_to_bridges();
        }
    }

    /// Returns the next unread event.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event> {
        self.cx.events.pop()
    }

    /// Returns the next unread notice.
    #[must_use]
    pub fn poll_notice(&mut self) -> Option<Notice> {
        self.cx.notices.pop().or_else(|| self.states.poll_dropped_write())
    }

    /// Does the same as [`Node::poll_notice`], but leaves the notices about dropped writes in the node. These may be
    /// many, and are not repeated.
    #[cfg(feature = "net")]
    pub(crate) fn poll_other_notice(&mut self) -> Option<Notice> {
        self.cx.notices.pop()
    }

    /// Returns the time at which the next [`Input::Tick`] is due, or `None` if no timer is running.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.cx.timers.first().map(|(due, _)| due)
    }
}

/// Allocates memory for `n` values, each of them a copy of `value`.
fn buffer<T: Clone>(n: usize, value: T) -> Box<[T]> {
    boxed_slice(n, value)
}
