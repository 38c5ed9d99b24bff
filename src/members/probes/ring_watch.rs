//! Chooses the members to probe. Each member is *watched* (probed regularly) by its two neighbours in the
//! [ring](crate::members::table::ring), so the first ping after a crash comes within one probe interval, even if one
//! neighbour is slow.
//!
//! SWIM probes members in random order. The first ping after a crash then comes one interval later on average, but
//! without an upper bound: for one crash in a hundred it takes more than 4.6 intervals. Here each node pings its
//! successor in every interval. So each node also expects a ping from its predecessor in every interval, and pings it
//! if none comes. While all members are alive, this second ping is rarely needed. Most nodes also
//! [move their probes](super::timing::ProbePhase), so that the two watchers of a member take turns.
//!
//! If there are several large zones, each has a ring of its own. Members in no large zone (*outsiders*) are watched by
//! their neighbours in the ring of all members, in whatever zone. So all nodes compute the same watchers.
//!
//! A node also probes random members. If several of these rules apply, the highest number counts, not the sum:
//! - One member in about every eighth interval. This measures round-trip times, tests other paths, and finds members
//!   whose neighbours have died with them.
//! - As many members in every interval as there are suspects, but at most two, or eight if very many are suspected.
//!   Each suspicion needs members that confirm it, and more members may have died.
//! - Four members as soon as it has accused one while others are suspected, in a large cluster. If many have died
//!   together, each death that is found leads to others, so that all are found within seconds.
//! - One member in every interval while its data differ from those of a peer, because both neighbours may lack the same
//!   data.
//!
//! If a member has sent rumors, and the round-trip time to it is not known yet, the node probes that member too.
//! Without the round-trip time, it would underestimate the ages of the rumors.
//!
//! With [`accusers`](crate::Config::accusers) at 0, all members are probed in random order, as in SWIM.

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::table::{Direction, Groups, Introduction, LOCAL_SLOT, Table};
use crate::members::zones::Topology;
use crate::types::{Instant, Span};
use crate::wire::State;

/// If there is no special reason, a node probes a random member in one of this many intervals.
pub const RANDOM_ONE_IN: u32 = 8;
/// In each probe interval, a node probes as many random members as there are suspects, but at most this many.
const RANDOM_MAX: u32 = 2;
/// Replaces [`RANDOM_MAX`] in a mass failure, in which some dead members have no live neighbour. A mass failure is
/// assumed if the suspects exceed both this number and the share [`MANY_ONE_IN`].
const RANDOM_MAX_IF_MANY: u32 = 8;
/// In a mass failure, more than one in this many near members is suspected.
const MANY_ONE_IN: u32 = 16;
/// The number of random members probed at once after an accusation in a large cluster, if there are other suspects.
const RANDOM_AFTER_ACCUSATION: u32 = 4;
/// The minimum size of a large cluster. In smaller ones, the ring neighbours find dead members soon enough.
const LARGE: usize = 128;
/// Random probes may fill only `1 / RANDOM_PROBES_PART` of the probe table. Probes of dead members take long, and would
/// otherwise leave no room for probes of neighbours, or for the last probe of a suspect.
const RANDOM_PROBES_PART: u32 = 2;

impl Table {
    /// Whether a member can be this node's ring neighbour: it is alive, and its table seems to have room for this node.
    pub(super) fn can_watch(&self, slot: MemberSlot) -> bool {
        let member = self.get(slot);
        slot != LOCAL_SLOT && member.state == State::Alive && member.introduction != Introduction::InVain
    }
}

impl Topology<'_> {
    /// Returns the neighbour that this node probes regularly.
    fn ring_neighbour(&self, cx: &Context, direction: Direction) -> Option<MemberSlot> {
        self.zones.ring().neighbour(self.table, cx.me.id, direction, self.watched_groups().alive(), |slot| {
            self.table.can_watch(slot)
        })
    }

    /// Returns the members of this node's ring: those of its zone, or all near ones.
    pub(super) fn watched_groups(&self) -> Groups {
        if self.has_own_ring() { self.zones.own_groups() } else { self.zones.near_groups() }
    }

    /// Whether this node's zone has a probe ring of its own, which omits the members that are in no large zone.
    fn has_own_ring(&self) -> bool {
        let near = self.roster.near().len();
        near >= self.zones.own_len() as usize && near < self.roster.up().len()
    }

    /// Returns this node's neighbour in the ring of all members, if that is an outsider which its own ring omits.
    fn watched_outsider(&self, cx: &Context, direction: Direction) -> Option<MemberSlot> {
        if !self.has_own_ring() {
            return None;
        }
        let groups = self.zones.reachable_groups().alive();
        let neighbour =
            self.zones.ring().neighbour(self.table, cx.me.id, direction, groups, |slot| self.table.can_watch(slot));
        neighbour.filter(|slot| self.zones.is_near_outsider(*slot))
    }
}

impl Members {
    /// Probes the members whose turn it is in this probe interval.
    pub(crate) fn probe_next(&mut self, cx: &mut Context, unmeasured: &mut Option<MemberSlot>) {
        let random = if cx.params.ring_watch {
            if let Some(slot) = self.topology().ring_neighbour(cx, Direction::Forward) {
                self.probe(cx, slot);
            }
            if let Some(slot) = self.topology().watched_outsider(cx, Direction::Forward) {
                self.probe(cx, slot);
            }
            if let Some(slot) = unmeasured.take()
                && self.table.at(slot).is_some()
                && self.table.can_watch(slot)
                && !self.zones.is_far(slot)
            {
                self.probe(cx, slot);
            }
            // A single other member is the successor, which is probed in every interval anyway.
            let has_others = self.roster.near().len() > 1;
            let regular = u32::from(has_others && cx.rng.below(RANDOM_ONE_IN) == 0);
            let lacks_data = has_others && cx.differences.any_since(cx.now() - cx.params.probe_interval * 2);
            let suspects = self.near_suspects();
            let near = self.roster.near().len() as u32 + 1;
            let has_many = suspects > near / MANY_ONE_IN && suspects > RANDOM_MAX_IF_MANY;
            let most = if has_many { RANDOM_MAX_IF_MANY } else { RANDOM_MAX };
            let wanted = regular.max(u32::from(lacks_data)).max(suspects.min(most));
            let room = self.room_for_random_probes(cx);
            // The probes of the neighbours may take all room in each interval.
            self.probes.is_random_due = wanted > 0 && room == 0;
            wanted.min(room)
        } else {
            1
        };
        self.probe_random(cx, random);
    }

    /// Probes random members, because this node has just accused another one, and more may have died with it.
    pub(crate) fn probe_after_accusation(&mut self, cx: &mut Context) {
        let is_large = self.roster.near().len() >= LARGE;
        if cx.params.ring_watch && is_large && self.near_suspects() > 1 {
            self.probe_random(cx, RANDOM_AFTER_ACCUSATION.min(self.room_for_random_probes(cx)));
        }
    }

    pub(super) fn probe_random(&mut self, cx: &mut Context, count: u32) {
        for _ in 0..count {
            if let Some(slot) = self.roster.next_to_probe(&mut cx.rng) {
                self.probe(cx, slot);
            }
        }
    }

    /// Returns how many random probes this node may begin now.
    pub(super) fn room_for_random_probes(&self, cx: &Context) -> u32 {
        let in_flight_max = (cx.params.limits.probes / RANDOM_PROBES_PART).max(RANDOM_MAX);
        in_flight_max.saturating_sub(self.probes.len())
    }

    /// Returns the number of suspects outside far zones, including those for which no suspicion record is free yet.
    fn near_suspects(&self) -> u32 {
        let recorded = self.suspicions.len();
        let are_all_near_and_recorded = !self.suspicions.is_any_waiting() && !self.zones.uses_bridges();
        if recorded == 0 || are_all_near_and_recorded {
            return recorded;
        }
        self.zones.ring().count(self.zones.near_groups().suspected())
    }

    /// Notes the time of a ping if the member in this slot is the predecessor.
    pub(crate) fn note_ping(&mut self, cx: &Context, slot: MemberSlot) {
        if self.probe_phase.is_predecessor(slot) {
            self.probe_phase.note_ping(cx.now());
            self.ping_margin.note_ping(cx.now(), cx.params.probe_interval);
        }
    }

    /// Probes the predecessor if no ping from it has arrived for a probe interval and a
    /// [margin](super::timing::PingMargin).
    pub(crate) fn on_predecessor_timer(&mut self, cx: &mut Context) {
        let (now, interval) = (cx.now(), cx.params.probe_interval);
        let mut next = now + interval;
        let predecessor =
            if cx.params.ring_watch { self.topology().ring_neighbour(cx, Direction::Backward) } else { None };
        if let Some(slot) = self.topology().watched_outsider(cx, Direction::Backward)
            && self.table.get(slot).heard_at + interval + self.ping_margin.get(interval) <= now
        {
            self.probe(cx, slot);
        }
        if let Some(slot) = predecessor {
            let member = self.table.get(slot);
            self.probe_phase.set_predecessor(slot, member.id, cx.me.id);
            // Count from the last ping, not from the last datagram: in a busy cluster, other datagrams arrive until the
            // crash, and would postpone the deadline. Without a recent ping, use any datagram.
            let last = self.probe_phase.last_ping().unwrap_or(member.heard_at);
            let expected = last + interval + self.ping_margin.get(interval);
            if expected > now {
                next = expected;
            } else {
                self.probe_phase.forget_pings();
                self.probe(cx, slot);
            }
        }
        cx.arm(Timer::Predecessor, self.next_on_grid(next));
    }

    /// Returns when the next probe interval begins: at `planned`, or earlier, midway between two pings of the
    /// predecessor. An overloaded node keeps `planned`, to avoid extra probes.
    fn next_probe_time(&self, cx: &Context, planned: Instant) -> Instant {
        let moved = self.probe_phase.next_probe(planned, cx.params.probe_interval, self.probe_grid);
        let is_slow = self.health.factor() > 1 || self.pauses.grace(cx.now()).is_some();
        if is_slow || moved <= cx.now() { planned } else { moved }
    }

    /// Rounds `at` up to a multiple of `probe_grid`.
    pub(crate) fn next_on_grid(&self, at: Instant) -> Instant {
        let grid = self.probe_grid.as_nanos();
        let beyond = at.as_nanos() % grid.max(1);
        if beyond == 0 { at } else { at + Span::nanos(grid - beyond) }
    }

    /// Plans the next probe interval. The present one was due at the time `due`.
    pub(crate) fn schedule_probes(&mut self, cx: &mut Context, due: Instant) {
        let now = cx.now();
        if self.roster.up_count() == 1 {
            self.health.reset();
        }
        let interval = cx.params.probe_interval * self.health.factor();
        // Count from the time at which the timer was due, so that the interval is kept on average. If the timer fired a
        // whole interval late, count from now.
        let next = if now.since(due) < interval { due + interval } else { self.next_on_grid(now + interval) };
        let next = self.next_probe_time(cx, next);
        cx.arm(Timer::Probe, next);
    }

    /// Returns the members that this node probes regularly, such as its neighbours in the order of ids.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn watched<'a>(&'a self, cx: &'a Context) -> impl Iterator<Item = crate::types::NodeId> + 'a {
        let directions = if cx.params.ring_watch { &[Direction::Forward, Direction::Backward][..] } else { &[] };
        let slots = directions.iter().flat_map(move |&direction| {
            let first = self.topology().ring_neighbour(cx, direction);
            first.into_iter().chain(self.topology().watched_outsider(cx, direction))
        });
        slots.map(|slot| self.table.get(slot).id)
    }
}
