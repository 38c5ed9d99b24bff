//! The membership component: joins the cluster, and finds out which members are up.
//!
//! This is SWIM with the extensions of Lifeguard. `Members` holds the member table and all that belongs to it. Each
//! file adds the methods for one task:
//!
//! Joining and leaving:
//! - `join`: sends hellos to seeds and answers them, founds a cluster, becomes a member.
//! - `join_walk`: fetches the list of all members page by page.
//! - `pages`: sends these pages.
//! - `unopened`: notices that the cluster exists although this node cannot open its datagrams.
//! - `other_clusters`: ignores nodes of other clusters that answer at the addresses of lost members.
//! - `recall`: finds the cluster again through the members that a snapshot remembers.
//! - `name_conflicts`: decides which of two live nodes keeps a name.
//! - `admission`: leaves again if the other members have no slot for this node.
//! - `leave`: leaves the cluster.
//! - `removal`: removes dead members and lost zones on command.
//! - `own_tags`: changes the tags of this node.
//! - `copies`: copies the members from the first event loop of this node to another one.
//!
//! Failure detection:
//! - `ring_watch`: chooses the members to probe, so that each is watched by its neighbours.
//! - `further_watch`: watches the members that zones or older members would leave without two watchers.
//! - `probes`: sends direct pings, then asks helpers for indirect ones.
//! - `indirect_probes`: sends pings for other members.
//! - `families`: spares members to whose address family this node cannot send.
//! - `zone_helpers`: chooses helpers in other zones.
//! - `zone_contacts`: pings the other zones, and finds out whether they can be reached.
//! - `silent_zones`: holds back verdicts on members of other zones that may rest on bad routes.
//! - `unreachable`: treats the members of an unreachable zone as down, at this node only.
//! - `suspicions`: declares suspects dead, and refutes claims about this node.
//! - `reachability`: checks the address that this node advertises.
//!
//! Spreading and repair:
//! - `updates`: applies claims and profiles to the table.
//! - `announcements`: queues updates for gossip.
//! - `table_room`: forgets members that are down, and refuses newcomers if the table is full.
//! - `absences`: knows which processes may still run although they are not up.
//! - `fingerprint`: keeps the fingerprint of the membership.
//! - `anti_entropy`: finds and repairs differences between member tables.
//! - `introductions`: exchanges profiles with nodes that do not know each other.
//! - `far_round_trips`: measures the round-trip time to each other zone.
//! - `reconnect`: tries dead members, forgotten members and seeds again.
//! - `path_mtu`: finds the longest datagram that reaches a member.
//! - `write_messages`: writes the content of the membership messages that have no file of their own.
//! - `zones`: selects the members through which this node reaches other zones.

mod absences;
mod admission;
mod announcements;
mod anti_entropy;
mod copies;
mod families;
mod far_round_trips;
mod fingerprint;
mod further_watch;
mod indirect_probes;
mod introductions;
mod join;
mod join_walk;
mod leave;
mod name_conflicts;
mod other_clusters;
mod own_tags;
mod pages;
mod path_mtu;
mod probes;
mod reachability;
mod recall;
mod reconnect;
mod removal;
mod ring_watch;
mod silent_zones;
mod suspicions;
mod table_room;
mod unopened;
mod unreachable;
mod updates;
mod write_messages;
mod zone_contacts;
mod zone_helpers;
mod zones;

pub(in crate::node) use absences::Absences;
pub(in crate::node) use anti_entropy::{Repair, listing_room};
#[cfg(feature = "sim")]
pub(crate) use further_watch::OLDER_PASSED_MAX;
pub(in crate::node) use join_walk::SHOWS_STATE_VERSION;
pub(in crate::node) use recall::{Known, KnownCursor, Presence};
#[cfg(feature = "plan")]
pub(crate) use ring_watch::RANDOM_ONE_IN;
#[cfg(feature = "plan")]
pub(crate) use suspicions::{ONE_ACCUSER_AFTER, TWO_ACCUSERS_FROM};
pub(in crate::node) use unopened::Unopened;
pub(in crate::node) use updates::UpdateSource;
pub(in crate::node) use zones::Bridges;

use core::net::SocketAddr;

use crate::bounded::SlotSet;
use crate::config::Params;
use crate::id::{BootId, Incarnation, NodeId};
use crate::membership::{
    CookieIssuer, Fingerprint, ForgottenMembers, Greetings, Health, JoinTargets, LOCAL_SLOT, MemberListWalk,
    PastInstances, Paths, PingMargin, ProbePhase, Probes, Relays, Roster, Spread, Suspicions, Table, UpdateQueue,
    Zones,
};
use crate::node::changes::Changes;
use crate::node::members::updates::ClusterTiming;
use crate::node::messages::Message;
use crate::node::outbox::{Outgoing, Receiver};
use crate::time::{Instant, Span};
#[cfg(feature = "sim")]
use crate::wire::State;

/// Each member forwards the profile of a new member in full at least this many times, or as often as the fanout says if
/// that is more. Then nearly all members have the profile, and short claims are enough.
const PROFILE_SENDS_MIN: u32 = 3;

/// The membership as this node sees it.
#[derive(Debug)]
pub(in crate::node) struct Members {
    pub fingerprint: Fingerprint,
    absences: Absences,
    /// Probe rounds begin at multiples of this duration. With zero, they may begin at any time.
    pub probe_grid: Span,
    pub probe_phase: ProbePhase,
    ping_margin: PingMargin,
    pub health: Health,
    /// Set if there are new updates that were not pushed to other members yet.
    pub unpushed: Option<UnpushedUpdates>,
    /// Whether any new update that was not pushed yet must also be forwarded to other zones.
    pub has_updates_for_zones: bool,
    /// The number of attempts so far to reach a dead member, a forgotten member or a seed again.
    pub reconnect_attempts: u32,
    /// The time until which this node declares no member dead, because its own timers fired late.
    pub grace_until: Instant,
    /// The time until which received datagrams may be old, because they have waited in the socket during a long pause
    /// of this node.
    pub reads_old_until: Instant,
    /// The time at which the last authentic datagram from any member arrived.
    pub heard_anybody_at: Instant,
    /// Until this time, there is no rate limit for datagrams that are only sent to spread claims. The reason is that a
    /// member has joined, has left or has refuted its death.
    pub claims_unlimited_until: Instant,
    pub admission: admission::Admission,
    pub probes: Probes,
    /// The member that was probed last, and the slot that it had when it was probed.
    pub last_probed: (NodeId, u32),
    /// The members that are up and those that are down, as lists of slots.
    pub roster: Roster,
    /// The slots of the members that have changed since the embedder last read them.
    pub changed: SlotSet,
    /// The parameters that decide how updates spread. `timing` is computed from them.
    pub spread: Spread,
    pub table: Table,
    pub timing: ClusterTiming,
    /// The updates about members that wait to be sent.
    pub gossip: UpdateQueue,
    /// The membership changes of which the other components of this node, such as `Rumors`, were not informed yet.
    pub changes: Changes,
    /// The length of the longest datagram that is known to reach each member.
    pub paths: Paths,
    pub repair: anti_entropy::Repair,
    pub join: Joining,
    pub unopened: Unopened,
    pub reachability: reachability::ReachabilityChecks,
    pub farewell: leave::Farewell,
    /// The pings that this node sends for other members.
    pub relays: Relays,
    pub suspicions: Suspicions,
    /// The former members that are no longer in the table.
    pub forgotten: ForgottenMembers,
    /// The members of a snapshot that this node has not met since its restart.
    recall: recall::Recall,
    /// The addresses of members that have just gone.
    pub greetings: Greetings,
    pub past_instances: PastInstances,
    pub zones: Zones,
}

/// The data for joining, for letting others join, and for resolving name conflicts.
#[derive(Debug)]
pub(in crate::node) struct Joining {
    pub step: JoinStep,
    pub targets: JoinTargets,
    /// Makes and checks the cookies of nodes that join through this one.
    pub cookies: CookieIssuer,
    /// The highest incarnation of this node's name in the member tables of other nodes, as far as this node knows.
    pub highest_held: Option<Incarnation>,
    /// The address and the boot id of another instance with this node's name, if such an instance is up according to
    /// other members.
    pub namesake: Option<(SocketAddr, BootId)>,
    /// The time at which this node last began to join.
    pub started_at: Instant,
    /// The time of the next notice that no seed answers; `None` before the first one.
    pub silence_notice_at: Option<Instant>,
    /// The number of rounds of hellos since the interval between the rounds was last reset. In each round, a joining
    /// node sends hellos to all its join targets, and a member only to seeds at which it has found no member yet.
    pub hello_rounds: u32,
    /// The last name conflict that was reported: the boot id of the other instance with this node's name, and whether
    /// this node keeps the name.
    pub reported_conflict: Option<(BootId, bool)>,
    /// Whether any node from which a datagram has arrived holds replicated state.
    pub cluster_has_state: bool,
    /// The time from which on all members should know that this node is a member.
    pub known_from: Instant,
    pub predecessors: introductions::Predecessors,
    pub successors: other_clusters::Successors,
}

/// The present step of joining. A node that is a member already takes the same steps to find the other half of a
/// partitioned cluster.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) enum JoinStep {
    /// Sends hellos to the seeds and to other joining nodes, and waits for a member to answer.
    Hellos {
        /// The time since which this node has known that other nodes are joining too.
        other_joiner_since: Option<Instant>,
    },
    /// Fetches the list of all members, page by page.
    Walk(MemberListWalk),
    /// Sends hellos to another instance with this node's name. If that instance has not answered by the time `until`,
    /// this node becomes a member under the name.
    CheckNamesake { until: Instant },
}

impl JoinStep {
    /// The first step of joining, while this node knows of no other joining node.
    pub const HELLOS: Self = Self::Hellos { other_joiner_since: None };
}

/// New updates that this node has not pushed to other members yet. They wait in the queue of updates.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct UnpushedUpdates {
    /// The slot of the member that sent the updates, which does not need them. `None` if they are this node's own, or
    /// came from several members.
    pub from: Option<u32>,
    /// Whether one of the updates says that a member is dead or has left.
    pub has_down_member: bool,
}

impl Members {
    pub(in crate::node) fn new(params: &Params, first_sequence: u32, join: Joining, id: NodeId, now: Instant) -> Self {
        let limits = &params.limits;
        let members = limits.members as usize;
        Self {
            spread: Spread {
                fanout: params.fanout as u32,
                loss_permille: params.expected_loss_permille,
                one_miss_in: params.one_miss_in,
                interval: params.gossip_interval,
            },
            timing: ClusterTiming::default(),
            table: Table::new(limits),
            suspicions: Suspicions::new(limits.suspects as usize, members),
            relays: Relays::new(limits.relays as usize),
            health: Health::new(params.health_max),
            gossip: UpdateQueue::new(members, (params.fanout as u32).max(PROFILE_SENDS_MIN)),
            fingerprint: Fingerprint::new(members),
            forgotten: ForgottenMembers::new(limits.book as usize),
            recall: recall::Recall::default(),
            absences: Absences::new(limits),
            greetings: Greetings::default(),
            past_instances: PastInstances::default(),
            join,
            unopened: Unopened::default(),
            reachability: reachability::ReachabilityChecks::new(now),
            farewell: leave::Farewell::default(),
            paths: Paths::new(members, params.max_datagram),
            repair: anti_entropy::Repair::new(now),
            changes: Changes::default(),
            unpushed: None,
            has_updates_for_zones: false,
            zones: Zones::new(members),
            last_probed: (id, LOCAL_SLOT),
            claims_unlimited_until: now,
            grace_until: now,
            reads_old_until: now,
            probe_grid: Span::ZERO,
            probe_phase: ProbePhase::ALONE,
            ping_margin: PingMargin::UNMEASURED,
            heard_anybody_at: now,
            reconnect_attempts: 0,
            admission: admission::Admission::default(),
            changed: SlotSet::new(members),
            roster: Roster::new(members),
            probes: Probes::new(limits.probes as usize, first_sequence),
        }
    }

    /// Addresses a message to the member at a slot.
    pub(in crate::node) fn outgoing(&self, slot: u32, message: Message) -> Outgoing {
        debug_assert_ne!(slot, LOCAL_SLOT, "no node sends to itself");
        Outgoing { to: self.table.addr(slot), receiver: Receiver::Member(slot, self.table.get(slot).boot), message }
    }

    /// Returns the number of members that are up, including this node.
    pub(in crate::node) fn up_count(&self) -> u32 {
        self.roster.up_len() + 1
    }

    /// Checks that the roster, the suspicions, the probes and the fingerprint agree with the member table.
    #[cfg(feature = "sim")]
    pub(in crate::node) fn check_invariants(&self) {
        let members = || self.table.slots().map(|slot| (slot, self.table.get(slot)));
        self.table.check_invariants();
        self.roster.check_invariants(|slot| self.table.get(slot).settles_or_down_at);
        self.suspicions.check_invariants();
        self.gossip.check_invariants();
        self.fingerprint.check_invariants(members().map(|(_, m)| (m.id, m.incarnation, m.inclusion)));
        assert!(
            (0..self.table.capacity()).all(|slot| self.gossip.get(slot).is_none() || self.table.at(slot).is_some())
        );
        for (slot, member) in members().filter(|(slot, _)| *slot != LOCAL_SLOT) {
            assert_eq!(self.forgotten.get(member.id), None, "a member is either in the table or forgotten");
            assert_eq!(self.roster.is_up(slot), member.state.is_up(), "{slot}");
            assert_eq!(self.zones.is_entered(slot), member.state.is_up(), "{slot}");
            let probed = member.probe.map(|index| self.probes.get(index.into()).map(|probe| probe.target));
            assert!(probed.is_none_or(|target| target == Some(slot)), "{slot} has the probe of {probed:?}");
            let suspected = member.suspicion.map(|record| self.suspicions.get(Some(record)).slot());
            assert!(suspected.is_none_or(|suspect| suspect == slot && member.state == State::Suspect), "{slot}");
        }
        assert_eq!(members().filter(|(_, member)| member.probe.is_some()).count(), self.probes.len() as usize);
        assert_eq!(members().filter(|(_, member)| member.suspicion.is_some()).count(), self.suspicions.len() as usize);
    }
}

impl Joining {
    /// Returns the progress of fetching the member list, if this node is fetching it.
    pub(in crate::node) const fn walk(&self) -> Option<&MemberListWalk> {
        if let JoinStep::Walk(walk) = &self.step { Some(walk) } else { None }
    }

    /// Returns the progress of fetching the member list, and stops fetching it. Returns `None` if this node is not
    /// fetching it.
    pub(in crate::node) fn take_walk(&mut self) -> Option<MemberListWalk> {
        let walk = *self.walk()?;
        self.step = JoinStep::HELLOS;
        Some(walk)
    }

    /// Returns the time since which this node has known that other nodes are joining too.
    pub(in crate::node) const fn other_joiner_since(&self) -> Option<Instant> {
        if let JoinStep::Hellos { other_joiner_since } = self.step { other_joiner_since } else { None }
    }

    /// Sets the time since which this node has known that other nodes are joining too. Does nothing unless this node is
    /// at the step `Hellos`.
    pub(in crate::node) const fn note_other_joiner(&mut self, since: Option<Instant>) {
        if let JoinStep::Hellos { other_joiner_since } = &mut self.step {
            *other_joiner_since = since;
        }
    }

    pub(in crate::node) fn new(targets: usize, secret: (u64, u64), now: Instant) -> Self {
        Self {
            targets: JoinTargets::new(targets),
            cookies: CookieIssuer::new(secret),
            step: JoinStep::HELLOS,
            highest_held: None,
            namesake: None,
            started_at: now,
            silence_notice_at: None,
            hello_rounds: 0,
            known_from: now,
            reported_conflict: None,
            cluster_has_state: false,
            predecessors: introductions::Predecessors::default(),
            successors: other_clusters::Successors::default(),
        }
    }
}
