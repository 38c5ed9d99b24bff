//! Read access to a node for the program that embeds it: members, counters, fingerprints and the use of each capacity.

use core::net::SocketAddr;

use crate::bounded::{Deadlines, Ring, SlotSet};
use crate::config::Params;
use crate::event::MemberRef;
use crate::id::{BootId, ClusterKey, Incarnation, Name, NodeId};
use crate::measure::{Counters, Histogram, NodeHistograms, Refused};
use crate::membership::{
    Differences, Fingerprint, ForgottenMembers, JoinTargets, LOCAL_SLOT, Paths, Probes, Relays, Roster, StrangerBudget,
    Suspicions, Table, Tags, UpdateQueue, Zones,
};
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::{Node, Phase};
use crate::notice::Notice;
use crate::time::{Instant, Span};
use crate::wire::State;

/// A member as this node sees it now.
#[derive(Clone, Copy, Debug)]
pub struct MemberView<'a> {
    /// The id of the member: the hash of its name.
    pub id: NodeId,
    /// The boot id of the member, drawn at random each time its process starts.
    pub boot: BootId,
    /// The last known incarnation of the member.
    pub incarnation: Incarnation,
    /// The state of the member, as far as this node knows. Members of an unreachable zone are [`State::Dead`] until the
    /// zone answers again. [`Node::is_unreachable`] tells them from other dead members.
    pub state: State,
    /// The address at which the member listens.
    pub addr: SocketAddr,
    /// The name of the member.
    pub name: &'a str,
    /// The zone of the member; may be empty.
    pub zone: &'a str,
    /// The tags in their encoded form; [`MemberView::tags`] decodes them.
    pub raw_tags: &'a [u8],
    /// The smoothed round-trip time to the member; `None` until it has answered a ping of this node.
    pub rtt: Option<Span>,
    /// Whether this instance of the member has acked a ping of this node.
    pub verified: bool,
    /// Whether this is the node itself.
    pub is_self: bool,
}

impl<'a> MemberView<'a> {
    /// Returns the tags as pairs of key and value.
    pub fn tags(&self) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        Tags::new(self.raw_tags)
    }
}

/// An entry of the member table, for the copies that the event loop and the simulator keep.
#[cfg(any(feature = "net", feature = "sim"))]
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberEntry<'a> {
    /// The member, with the state that it has in the protocol even if it is unreachable.
    pub member: MemberView<'a>,
    /// The highest packet counter of the member.
    pub counter: u64,
    /// Whether the member is in a zone that cannot be reached.
    #[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only handles need it"))]
    pub is_unreachable: bool,
    /// The newest version of the protocol that the member speaks.
    #[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only handles need it"))]
    pub protocol: u8,
}

impl Members {
    /// Returns the member at a slot, in the form for the embedder.
    pub(super) fn view(&self, slot: u32) -> MemberView<'_> {
        MemberView { state: self.shown_state(slot), ..self.entry(slot) }
    }

    /// Does the same as [`Self::view`], with the state that the member has in the protocol.
    fn entry(&self, slot: u32) -> MemberView<'_> {
        let m = self.table.get(slot);
        let (name, zone, raw_tags) = self.table.texts(slot);
        MemberView {
            id: m.id,
            boot: m.boot,
            incarnation: m.incarnation,
            state: m.state,
            addr: self.table.addr(slot),
            name,
            zone,
            raw_tags,
            rtt: self.table.contact(slot).rtt.smoothed(),
            verified: m.has_acked,
            is_self: slot == LOCAL_SLOT,
        }
    }

    /// Returns the member at a slot, in the form that events contain.
    pub(super) fn member_ref(&self, cx: &Context, slot: u32) -> MemberRef {
        let m = self.table.get(slot);
        let name = Name::accepted(self.table.name(slot));
        MemberRef {
            id: m.id,
            name: name.unwrap_or(cx.me.name),
            addr: self.table.addr(slot),
            boot: m.boot,
            incarnation: m.incarnation,
        }
    }
}

impl Node {
    /// Returns the parameters of the node.
    #[must_use]
    pub fn params(&self) -> &Params {
        &self.cx.params
    }

    /// Returns the key of the cluster: the hash of the cluster's label. The key is part of every checksum, so datagrams
    /// of other clusters are rejected.
    #[must_use]
    pub const fn cluster(&self) -> ClusterKey {
        self.cx.me.cluster
    }

    /// Returns the unread notices, the oldest first.
    pub fn notices(&self) -> impl Iterator<Item = Notice> + '_ {
        (0..self.cx.notices.len()).filter_map(|nth| self.cx.notices.nth(nth))
    }

    /// Returns whether this node is idle, joining, a member, leaving, or has left.
    #[must_use]
    pub const fn phase(&self) -> Phase {
        self.cx.phase
    }

    /// Returns this node in the form in which other members are shown. Its incarnation is 0 until it has joined.
    #[must_use]
    pub fn me(&self) -> MemberView<'_> {
        self.members.view(LOCAL_SLOT)
    }

    /// Returns every member in the table, this node first.
    pub fn members(&self) -> impl Iterator<Item = MemberView<'_>> {
        self.members.table.slots().map(|slot| self.members.view(slot))
    }

    /// Returns the member with this id, if the table holds it.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<MemberView<'_>> {
        self.members.table.find(id).map(|slot| self.members.view(slot))
    }

    /// Returns the time of the last proof that a member is alive: an authentic datagram of its present instance, or the
    /// report of a helper that the member has acked a ping. Returns `None` if there was none yet, for this node itself,
    /// and if the table does not hold the member.
    #[must_use]
    pub fn last_heard(&self, id: NodeId) -> Option<Instant> {
        let slot = self.members.table.find(id).filter(|slot| *slot != LOCAL_SLOT)?;
        Some(self.members.table.get(slot).heard_at).filter(|at| *at != Instant::ZERO)
    }

    /// Returns the members that accuse a suspected member, as far as the table holds them. Returns none if the member
    /// is not suspected.
    pub fn accusers(&self, id: NodeId) -> impl Iterator<Item = MemberView<'_>> {
        let slot = self.members.table.find(id).filter(|slot| self.members.shown_state(*slot) == State::Suspect);
        let tags = slot.map_or(&[][..], |slot| self.members.suspicion(slot).accusers());
        tags.iter().filter_map(|tag| self.members.table.by_tag(*tag)).map(|slot| self.members.view(slot))
    }

    /// Returns the next slot of the member table that has changed since it was last returned, with the member that is
    /// there now. The member is `None` if the slot is free now. Returns `None` when there are no more changes.
    ///
    /// A program can keep a copy of the table up to date with this method. The cost depends on the number of changes,
    /// not on the size of the table. Slots are below [`Limits::members`](crate::Limits::members).
    pub fn poll_changed(&mut self) -> Option<(u32, Option<MemberView<'_>>)> {
        self.poll_changed_record().map(|(slot, record)| (slot, record.map(|(member, _)| member)))
    }

    /// Does the same as [`Node::poll_changed`], and also returns the highest packet counter of the member.
    #[doc(hidden)]
    pub fn poll_changed_record(&mut self) -> Option<(u32, Option<(MemberView<'_>, u64)>)> {
        let slot = self.members.changed.pop()?;
        let member = self.members.table.at(slot);
        Some((slot, member.map(|member| (self.members.view(slot), member.counter))))
    }

    /// Does the same as [`Node::poll_changed`], and returns the whole entry.
    #[cfg(any(feature = "net", feature = "sim"))]
    pub(crate) fn poll_changed_entry(&mut self) -> Option<(u32, Option<MemberEntry<'_>>)> {
        let slot = self.members.changed.pop()?;
        let members = &self.members;
        let entry = members.table.at(slot).map(|member| MemberEntry {
            member: members.entry(slot),
            counter: member.counter,
            is_unreachable: members.is_unreachable(slot),
            protocol: member.protocol.1,
        });
        Some((slot, entry))
    }

    /// Returns the counters of this node, such as the numbers of datagrams that it has sent and dropped.
    #[must_use]
    pub const fn counters(&self) -> &Counters {
        &self.cx.counters
    }

    /// Returns what this node has refused because senders asked for too much.
    #[must_use]
    pub const fn refused(&self) -> Refused {
        self.cx.refused
    }

    /// Returns the histograms of this node: the round-trip times of pings, the delays of its timers, and the ages of
    /// rumors at their arrival.
    #[must_use]
    pub const fn histograms(&self) -> &NodeHistograms {
        &self.cx.histograms
    }

    /// Returns how old changes of keys were when they arrived.
    ///
    /// An age is the sum of the times for which each node on the way has held the change, and of half a round trip for
    /// each hop. A change that arrives only when nodes compare their state can be older than that. Changes from before
    /// this node joined are left out.
    #[must_use]
    pub const fn change_age(&self) -> &Histogram {
        &self.cx.change_age
    }

    /// Returns the fingerprint of the membership. It is equal at two nodes that have the same members up, in the same
    /// incarnations. It only includes changes that are old enough to have reached all members.
    #[must_use]
    pub const fn membership_fingerprint(&self) -> u64 {
        self.members.fingerprint.root()
    }

    /// Returns the local health score of Lifeguard. A healthy node has 0; the maximum is
    /// [`Config::health_max`](crate::Config::health_max).
    #[must_use]
    pub const fn health(&self) -> u32 {
        self.members.health.score()
    }

    /// Returns the number of members that this node knows to be up, itself included. Members of an unreachable zone
    /// are not up.
    #[must_use]
    pub fn members_up(&self) -> u32 {
        self.members.reachable_count()
    }

    /// Returns the use of each capacity: its name in [`Limits`](crate::Limits), the amount in use, and the limit.
    ///
    /// For `text_bytes`, both numbers are totals for all members. If several members write at the same time, a node can
    /// hold more replicated state than its limits permit. In this case the amount in use is also returned as the limit.
    #[must_use]
    pub fn usage(&self) -> [(&'static str, u32, u32); 18] {
        let limits = &self.cx.params.limits;
        let (text_bytes, text_bytes_max) = self.members.table.text_bytes();
        let (state_keys, state_owners, state_bytes) = self.state_used();
        [
            ("members", self.members.table.len(), limits.members),
            ("text_bytes", text_bytes, text_bytes_max),
            ("suspects", self.members.suspicions.len(), limits.suspects),
            ("probes", self.members.probes.len(), limits.probes),
            ("relays", self.members.relays.len(), limits.relays),
            ("outbox", self.cx.outbox.len() as u32, limits.outbox),
            ("events", self.cx.events.len() as u32, limits.events),
            ("seeds", self.members.join.targets.len(), limits.seeds),
            ("book", self.members.forgotten.len(), limits.book),
            ("origins", self.rumors.origins.len(), limits.origins),
            ("rumors", self.rumors.store.len(), limits.rumors),
            ("rumor_bytes", self.rumors.store.bytes_used(), limits.rumor_bytes),
            ("topics", self.rumors.subscriptions.len(), limits.topics),
            ("state_owners", state_owners, limits.state_owners.max(state_owners)),
            ("state_keys", state_keys, limits.state_keys.max(state_keys)),
            ("state_bytes", state_bytes as u32, limits.state_bytes.max(state_bytes as u32)),
            ("watches", self.states.watches.len(), limits.watches),
            ("averages", self.averaging.averages_used(), limits.averages),
        ]
    }

    /// Returns the number of bytes that [`Node::new`] allocates with these parameters.
    #[must_use]
    pub fn memory_bytes(params: &Params) -> usize {
        let limits = &params.limits;
        let members = limits.members as usize;
        let keys = crate::node::timers::TimerKeys::new(limits);
        Table::memory_bytes(limits)
            + Roster::memory_bytes(members)
            + Zones::memory_bytes(members)
            + Suspicions::memory_bytes(limits.suspects as usize, members)
            + Probes::memory_bytes(limits.probes as usize)
            + Relays::memory_bytes(limits.relays as usize)
            + Paths::memory_bytes(members, params.max_datagram)
            + UpdateQueue::memory_bytes(members)
            + Fingerprint::memory_bytes(members)
            + ForgottenMembers::memory_bytes(limits.book as usize)
            + JoinTargets::memory_bytes(limits.seeds as usize)
            + super::members::Absences::memory_bytes(limits)
            + super::members::Repair::memory_bytes()
            + Differences::memory_bytes()
            + 3 * StrangerBudget::memory_bytes()
            + Deadlines::memory_bytes(keys.count())
            + Ring::<crate::node::outbox::Outgoing>::memory_bytes(limits.outbox as usize)
            + crate::node::events::Events::memory_bytes(limits.events as usize)
            + Ring::<Notice>::memory_bytes(Notice::QUEUED)
            + crate::node::eager_peers::EagerPeers::memory_bytes()
            + crate::node::rumors::Rumors::memory_bytes(limits)
            + crate::node::state::States::memory_bytes(limits)
            + crate::node::averaging::Averaging::memory_bytes(limits)
            + crate::node::fences::Fences::memory_bytes(params)
            + crate::node::sealing::Sealer::memory_bytes(params)
            + SlotSet::memory_bytes(members)
            + (NodeHistograms::COUNT + 1) * Histogram::memory_bytes()
            // Nodes may share the parameters in an `Arc`, which also contains two reference counts.
            + 2 * size_of::<usize>()
            + size_of::<Params>()
            + params.zone_links.memory_bytes()
    }
}

impl Counters {
    /// Returns the number of datagrams dropped, for all reasons together.
    #[must_use]
    pub fn dropped_total(&self) -> u64 {
        crate::DropReason::ALL.iter().map(|reason| self.dropped(*reason)).sum()
    }
}
