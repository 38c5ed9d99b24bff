//! The members of the cluster: who they are, and which of them are up. This is SWIM (Das, Gupta, Motivala, DSN 2002)
//! with the refinements of Lifeguard (Dadgar, Phillips, Currey, DSN-W 2018) and some of bruit's own.
//!
//! [`Members`] holds the mechanisms. Those in `join`, `names`, `admission`, `leave`, `away`, `repair`, `paths` and
//! `sealing` own their data, and read the table as an argument. Beside each are the methods of `Members` that connect it
//! to the others.
//! Probes, suspicion, updates and zones depend on each other, and are mostly methods of `Members`.
//! Other components can read the members, but not change them.
//!
//! Terms in this folder:
//! - An *instance* is one run of a member's process, identified by its boot id.
//! - An *incarnation* is a *generation*, which rises with each restart, and a refutation number within it.
//! - A member is *up* if it is alive or suspected, and *down* if it is dead or has left.
//! - A *claim* states a member's state and incarnation. A *profile* is a claim with address, name, zone and tags.
//! - The *settle time* is the time in which an update reaches all members: [`Members::settle_time`].
//! - Members are *near* or *far*, depending on their [zones].

pub(crate) mod admission;
pub(crate) mod away;
mod introductions;
pub(crate) mod join;
pub(crate) mod leave;
pub(crate) mod messages;
pub(crate) mod names;
mod paths;
pub(crate) mod probes;
mod repair;
pub(crate) mod sealing;
pub(crate) mod suspicion;
pub(crate) mod sweeps;
pub(crate) mod table;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod updates;
pub(crate) mod zones;

pub(crate) use table::LOCAL_SLOT;
pub use table::{MemberView, TagKey, Tags, TagsError};
pub use zones::zone::{ZoneTraffic, ZoneView};

use crate::bounded::{MemberSlot, SlotSet};
use crate::config::Params;
use crate::context::{Context, PhaseAccess};
use crate::types::{HashKey, Instant, Phase, Span};
use admission::{Admission, Refusals};
use away::absences::Absences;
use away::former::FormerMembers;
use away::missing::MissingMembers;
use join::Joining;
use join::targets::JoinTargets;
use leave::Farewell;
use paths::mtu::Paths;
use paths::reachability::ReachabilityChecks;
use probes::fast_watch::FastWatch;
use probes::in_flight::Probes;
use probes::indirect::Relays;
use probes::timing::{PingMargin, ProbePhase};
use repair::anti_entropy::{ProfileExchange, Repair};
use repair::reconnect::{Greetings, Reconnect};
use sealing::Sealer;
use sealing::unopened::Unopened;
use suspicion::health::{Health, Pauses};
use suspicion::records::Suspicions;
use sweeps::Sweeps;
use table::{Changes, Fingerprint, Roster, Table};
use updates::apply::ClusterTiming;
use updates::eager_push::{FastPush, PendingPush, PushGraph};
use updates::queue::UpdateQueue;
use updates::spread::Spread;
use zones::{Topology, Zones};

#[cfg(feature = "sim-hooks")]
use crate::context::Timer;
use crate::wire::State;

/// Each member sends a new member's full profile this many times, or `fanout` times if that is more. By then nearly all
/// members have the profile, and the shorter claim is enough.
const PROFILE_SENDS_MIN: u32 = 3;

/// The membership as this node sees it.
#[derive(Debug)]
pub(crate) struct Members {
    pub fingerprint: Fingerprint,
    /// The members that the table has forgotten, and those of a restored snapshot that it lacks.
    pub former: FormerMembers,
    /// The processes that are not up, and may hold writes that no member has.
    pub absences: Absences,
    /// The members that are not up, but still count towards the size of the cluster.
    pub missing: MissingMembers,
    /// Probe rounds begin at multiples of this duration, or at any time if it is zero. The nodes of one event loop can
    /// thus share wake-ups, each of which costs as much as the work of several nodes.
    pub probe_grid: Span,
    pub probe_phase: ProbePhase,
    ping_margin: PingMargin,
    pub health: Health,
    pub push: PendingPush,
    reconnect: Reconnect,
    pub pauses: Pauses,
    /// The time at which the last authentic datagram from any member arrived.
    pub heard_anybody_at: Instant,
    pub admission: Admission,
    pub refusals: Refusals,
    pub probes: Probes,
    /// The members that are up and those that are down, as lists of slots.
    pub roster: Roster,
    /// The slots of the members that have changed since the embedder last read them.
    pub changed: SlotSet<MemberSlot>,
    /// The parameters that decide how updates spread. `timing` is computed from them.
    spread: Spread,
    pub table: Table,
    pub timing: ClusterTiming,
    /// The updates about members that wait to be sent.
    pub gossip: UpdateQueue,
    /// The membership changes that the other components, such as `Rumors`, have not been told yet.
    pub changes: Changes,
    /// The length of the longest datagram that is known to reach each member.
    pub paths: Paths,
    pub repair: Repair,
    pub exchange: ProfileExchange,
    pub join: Joining,
    unopened: Unopened,
    pub reachability: ReachabilityChecks,
    pub farewell: Farewell,
    /// The pings that this node sends for other members.
    pub relays: Relays,
    pub suspicions: Suspicions,
    /// The schedule of hellos to members that have just died or left.
    greetings: Greetings,
    pub zones: Zones,
    pub sweeps: Sweeps,
    /// Encrypts and decrypts datagrams; `None` if the parameters have no keys.
    pub sealer: Option<Box<Sealer>>,
    counter_watch: messages::counter_seen::CounterWatch,
    pub graph: PushGraph,
    pub fast_watch: FastWatch,
    fast_push: FastPush,
    phase_access: PhaseAccess,
}

impl Members {
    pub(crate) fn new(cx: &Context, phase_access: PhaseAccess, first_sequence: u32, secret: HashKey) -> Self {
        let (params, limits, now) = (&cx.params, &cx.params.limits, cx.now());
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
            former: FormerMembers::new(limits.book),
            absences: Absences::new(limits),
            missing: MissingMembers::new(),
            greetings: Greetings::default(),
            join: Joining::new(params, secret, now),
            unopened: Unopened::default(),
            reachability: ReachabilityChecks::new(now),
            farewell: Farewell::default(),
            paths: Paths::new(members, params.max_datagram),
            repair: Repair::new(now),
            exchange: ProfileExchange::new(),
            changes: Changes::default(),
            push: PendingPush::new(params, now),
            zones: Zones::new(members),
            sweeps: Sweeps::NONE,
            pauses: Pauses::new(now),
            probe_grid: Span::ZERO,
            probe_phase: ProbePhase::ALONE,
            ping_margin: PingMargin::UNMEASURED,
            heard_anybody_at: now,
            reconnect: Reconnect::default(),
            admission: Admission::new(now),
            refusals: Refusals::new(params),
            changed: SlotSet::new(members),
            roster: Roster::new(members),
            probes: Probes::new(limits.probes as usize, first_sequence),
            sealer: Sealer::new(params),
            counter_watch: messages::counter_seen::CounterWatch::NEW,
            graph: PushGraph::new(members),
            fast_watch: FastWatch::default(),
            fast_push: FastPush::new(),
            phase_access,
        }
    }

    /// Checks that the roster, the suspicions, the probes and the fingerprint agree with the member table.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn check_invariants(&self) {
        let members = || self.table.slots().map(|slot| (slot, self.table.get(slot)));
        self.table.check_invariants();
        if self.sweeps.is_idle() {
            let near = self.roster.up().iter().filter(|slot| !self.zones.is_far(**slot));
            assert!(near.eq(self.roster.near()), "the roster follows the zones");
        }
        self.roster.check_invariants(|slot| self.table.get(slot).settles_or_down_at);
        self.zones.check_invariants(&self.table);
        self.suspicions.check_invariants();
        self.gossip.check_invariants();
        self.fingerprint.check_invariants(members().map(|(_, m)| (m.id, m.incarnation, m.inclusion)));
        assert!(
            (0..self.table.capacity())
                .map(MemberSlot::new)
                .all(|slot| self.gossip.get(slot).is_none() || self.table.at(slot).is_some())
        );
        for (slot, member) in members().filter(|(slot, _)| *slot != LOCAL_SLOT) {
            let is_missing = self.missing.all().any(|departure| departure.id == member.id);
            assert!(!is_missing || !self.topology().is_reachable(slot), "{slot:?} is up and missing");
            assert_eq!(self.former.get(member.id), None, "a member in the table is no former one");
            assert_eq!(self.roster.is_up(slot), member.state.is_up(), "{slot:?}");
            assert_eq!(self.zones.is_entered(slot), member.state.is_up(), "{slot:?}");
            assert_eq!(self.zones.ring().group(slot), self.zones.group_for(&self.table, slot), "{slot:?}");
            let accusers = self.suspicions.get(member.suspicion).accusers();
            let is_accused = accusers.contains(&self.table.get(LOCAL_SLOT).id.tag());
            assert_eq!(self.zones.is_accused(slot), is_accused, "{slot:?}");
            assert_eq!(self.roster.dead().contains(slot), member.state == State::Dead, "{slot:?}");
            let probed = member.probe.map(|index| self.probes.get(index.into()).map(|probe| probe.target));
            assert!(probed.is_none_or(|target| target == Some(slot)), "{slot:?} has the probe of {probed:?}");
            let suspected = member.suspicion.map(|record| self.suspicions.get(Some(record)).slot());
            assert!(suspected.is_none_or(|suspect| suspect == slot && member.state == State::Suspect), "{slot:?}");
        }
        assert_eq!(members().filter(|(_, member)| member.probe.is_some()).count(), self.probes.len() as usize);
        assert_eq!(members().filter(|(_, member)| member.suspicion.is_some()).count(), self.suspicions.len() as usize);
    }

    /// Returns the number of bytes that [`Members::new`] allocates.
    pub(crate) fn memory_bytes(params: &Params) -> usize {
        let limits = &params.limits;
        let members = limits.members as usize;
        Table::memory_bytes(limits)
            + Roster::memory_bytes(members)
            + Zones::memory_bytes(members)
            + Suspicions::memory_bytes(limits.suspects as usize, members)
            + Probes::memory_bytes(limits.probes as usize)
            + Relays::memory_bytes(limits.relays as usize)
            + Paths::memory_bytes(members, params.max_datagram)
            + UpdateQueue::memory_bytes(members)
            + Fingerprint::memory_bytes(members)
            + FormerMembers::memory_bytes(limits.book as usize)
            + JoinTargets::memory_bytes(limits.seeds as usize)
            + Absences::memory_bytes(limits)
            + MissingMembers::MEMORY_BYTES
            + ProfileExchange::MEMORY_BYTES
            + Refusals::memory_bytes(params)
            + PushGraph::memory_bytes(members)
            + Sealer::memory_bytes(params)
            + SlotSet::memory_bytes(members)
    }

    /// Moves this node to another phase.
    pub(crate) const fn set_phase(&mut self, cx: &mut Context, phase: Phase) {
        cx.set_phase(&mut self.phase_access, phase);
    }

    /// Checks that each pending probe, suspicion, relay and removal of a down member has its timer armed.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn check_timers(&self, cx: &Context) {
        for slot in self.table.slots() {
            let member = self.table.get(slot);
            let waits =
                [member.probe.map(|index| Timer::ProbeInFlight(index.into())), member.suspicion.map(Timer::Suspicion)];
            assert!(waits.into_iter().flatten().all(|timer| cx.is_armed(timer)), "{waits:?} would wait for ever");
        }
        let relays = (0..cx.params.limits.relays).filter(|index| self.relays.get(*index).is_some());
        let timed = relays.filter(|index| cx.is_armed(Timer::Relay(*index))).count();
        assert_eq!(timed, self.relays.len() as usize, "a relay would wait for ever");
        assert!(self.sweeps.is_idle() || cx.is_armed(Timer::Sweeps), "a sweep would wait for ever");
        assert_eq!(cx.is_armed(Timer::Forget), self.roster.down_len() > 0);
    }

    /// Returns a read-only view of the table, the roster and the zones.
    pub(crate) const fn topology(&self) -> Topology<'_> {
        Topology { table: &self.table, roster: &self.roster, zones: &self.zones }
    }

    /// Returns the settle time: the time after which an update should have reached all members. Until then, the
    /// fingerprint in the headers does not include the update.
    pub(crate) fn settle_time(&self) -> Span {
        debug_assert_eq!(self.timing.members, self.roster.up_count(), "the timing follows the size of the cluster");
        self.timing.settle
    }

    /// Notes that the embedder should read the member at a slot again, and whether a seed leads to it.
    pub(crate) fn note_changed(&mut self, slot: MemberSlot) {
        self.changed.insert(slot);
        if self.table.at(slot).is_some_and(|member| member.state == crate::wire::State::Alive) {
            self.join.targets.note_led_home(&[self.table.addr(slot)]);
        }
    }
}

/// Shorthands for the methods of [`Topology`] that other components call most.
impl Members {
    pub(crate) fn ack_timeout(&self, cx: &Context, slot: MemberSlot) -> Span {
        self.topology().ack_timeout(cx, slot)
    }

    pub(crate) fn shown_state(&self, slot: MemberSlot) -> State {
        self.topology().shown_state(slot)
    }

    pub(crate) fn is_reachable(&self, slot: MemberSlot) -> bool {
        self.topology().is_reachable(slot)
    }

    pub(crate) fn reachable_count(&self) -> u32 {
        self.topology().reachable_count()
    }
}

/// The burst size of the rate limit `claims_per_second`, in updates. Each update is sent to `fanout` peers.
pub const CLAIMS_BURST: u32 = 4;
