//! Rejoins the cluster through the *recalled* members: those listed in the snapshot from which this node was restored.
//!
//! Unless its [seeds lead elsewhere](super::seeds), the node sends hellos to their addresses in turn, during and
//! after its join, until each is in its table. These hellos claim membership, so that a node of another cluster at such
//! an address does not mistake it for a fellow joiner. [`super::other_clusters`] checks the answers. Members that never
//! answer become forgotten members.

use core::net::SocketAddr;
use core::ops::Range;

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::config::Limits;
use crate::context::{Context, Sender};
use crate::life::belonging::Acquaintance;
use crate::members::names::Predecessors;
use crate::members::table::{ForgottenMember, ForgottenMembers, LOCAL_SLOT, Table};
use crate::types::{BootId, Incarnation, Instant, NodeId, Phase, Span};
use crate::wire::{Cookie, State};

/// The maximum number of addresses that get a hello in one round.
const GREETED_MAX: usize = 8;
/// A node restored from a snapshot sends hellos to its former members. After each has had one, this many more rounds
/// follow at the shortest interval. The interval then doubles up to `revive_interval`.
const EAGER_ROUNDS: u32 = 10;

/// The last known state of a member, with its code in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Up = 0,
    Dead = 1,
    Left = 2,
    Forgotten = 3,
}

impl Presence {
    /// All states, in the order of their codes.
    pub const ALL: [Self; 4] = [Self::Up, Self::Dead, Self::Left, Self::Forgotten];

    /// Whether the member is expected to come back.
    pub const fn is_awaited(self) -> bool {
        matches!(self, Self::Up | Self::Dead)
    }
}

/// A member or former member, as a snapshot has it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Known {
    pub id: NodeId,
    pub incarnation: Incarnation,
    pub boot: BootId,
    pub addr: SocketAddr,
    pub presence: Presence,
}

/// A cursor over all known members: first the member table, then those of a restored snapshot, then the forgotten ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KnownCursor {
    /// A slot of the member table.
    Table(MemberSlot),
    /// Among the members of a restored snapshot, after this id. `None` is before the first.
    Recalled(Option<NodeId>),
    /// An index among the forgotten members.
    Forgotten(usize),
}

impl KnownCursor {
    /// The position of the first member after this node.
    pub const FIRST: Self = Self::Table(LOCAL_SLOT.next());
}

/// The progress of a node since it was restored from a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// The node has no snapshot, or its seeds have led it to another cluster.
    #[default]
    NotRestored,
    /// The node has not been a member since its restart. It may found a cluster unless a member has refused it.
    Joining { may_found: bool },
    /// The node became a member at this time.
    Joined(Instant),
}

/// The hellos of one round to recalled members.
#[derive(Debug)]
pub(super) struct Round {
    pub addrs: ArrayVec<SocketAddr, GREETED_MAX>,
    /// The time until the next round. `None` if the search is over, and no hellos are sent.
    pub wait: Option<Span>,
}

/// The search of a restored node for its former members.
#[derive(Debug, Default)]
pub(crate) struct Recall {
    /// The members of the restored snapshot that are not in the table yet, sorted by id.
    missing: Vec<Known>,
    /// The part of `missing` that holds nothing. Each round begins with a pass that drops members, and takes steps. The
    /// members behind the gap wait for that pass.
    gap: Range<usize>,
    /// The number of missing members that are expected back.
    awaited: usize,
    /// The addresses of all members of the snapshot, sorted.
    addrs: Vec<(SocketAddr, NodeId)>,
    /// Whether the name or an instance of a missing member has entered the table.
    met: Acquaintance,
    /// The index in `missing` of the member that gets the next hello.
    next: usize,
    /// The number of rounds since this node began to join, or became a member.
    rounds: u32,
    stage: Stage,
    /// The earlier instances of this node that the snapshot lists.
    instances: Predecessors,
    /// Whether a node that has answered a hello has shown that it belongs to the cluster of the snapshot.
    is_confirmed: bool,
}

impl Recall {
    /// Returns a member of the restored snapshot that is not in the table yet.
    pub fn get(&self, id: NodeId) -> Option<&Known> {
        self.first_missing(|known| known.id < id).filter(|known| known.id == id)
    }

    /// Returns the first missing member after those for which `is_before` holds.
    fn first_missing(&self, is_before: impl Fn(&Known) -> bool) -> Option<&Known> {
        let parts = [&self.missing[..self.gap.start], &self.missing[self.gap.end..]];
        parts.into_iter().find_map(|part| part.get(part.partition_point(&is_before)))
    }

    /// Whether a member of the snapshot that is not in the table yet has this address.
    pub(super) fn has_addr(&self, addr: SocketAddr) -> bool {
        let rest = &self.addrs[self.addrs.partition_point(|(other, _)| *other < addr)..];
        rest.iter().take_while(|(other, _)| *other == addr).any(|(_, id)| self.get(*id).is_some())
    }

    /// Notes an instance that has entered the member table.
    pub(crate) fn note_member(&mut self, id: NodeId, boot: BootId) {
        if let Some(known) = self.get(id) {
            self.met = self.met.max(if known.boot == boot { Acquaintance::Process } else { Acquaintance::Name });
        }
    }

    /// Returns what the member table has had in common with the snapshot.
    pub(crate) const fn met(&self) -> Acquaintance {
        self.met
    }

    /// Whether the snapshot lists an earlier instance of this node with this boot id.
    pub(super) fn had_instance(&self, boot: BootId) -> bool {
        self.instances.contains(boot.short())
    }

    /// Whether a node that has answered a hello has shown that it belongs to the cluster of the snapshot.
    pub(super) const fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Notes the answer to a hello that was sent to `addr`. Its sender belongs to the cluster of the snapshot by the
    /// rule of [`super::other_clusters`].
    pub(super) fn note_answer(&mut self, sender: &Sender, addr: SocketAddr, cookie: &Cookie) {
        let is_sender = |known: &Known| known.boot == sender.boot || known.addr == addr && cookie.members <= 1;
        self.is_confirmed |= cookie.held.is_some_and(|held| self.instances.contains(held.boot.short()))
            || self.get(sender.id).is_some_and(is_sender);
    }

    /// Whether this node is joining for the first time since it was restored, and neither an answer nor a process in
    /// the table has shown that it is in the cluster of the snapshot.
    pub(super) fn is_in_doubt(&self) -> bool {
        matches!(self.stage, Stage::Joining { .. }) && !self.is_confirmed && self.met != Acquaintance::Process
    }

    /// Forgets the members of the snapshot, and removes its instances of this node from `predecessors`.
    pub(super) fn abandon(&mut self, predecessors: &mut Predecessors) {
        predecessors.remove_all(&self.instances);
        self.missing.clear();
        (self.gap, self.awaited) = (0..0, 0);
        self.stage = Stage::NotRestored;
    }

    /// Returns the member at a position, and the next position. A free slot has no member, nor has the position of a
    /// recalled member that is in the table by now.
    pub(crate) fn next_known(
        &self,
        table: &Table,
        forgotten: &ForgottenMembers,
        cursor: KnownCursor,
    ) -> Option<(Option<Known>, KnownCursor)> {
        match cursor {
            KnownCursor::Table(first) => {
                let Some(slot) = table.used_slots(first).next() else {
                    return self.next_known(table, forgotten, KnownCursor::Recalled(None));
                };
                let Some(member) = table.at(slot) else { return Some((None, KnownCursor::Table(slot.next()))) };
                let presence = match member.state {
                    State::Alive | State::Suspect => Presence::Up,
                    State::Dead => Presence::Dead,
                    State::Left => Presence::Left,
                };
                let (id, incarnation, boot, addr) = (member.id, member.incarnation, member.boot, table.addr(slot));
                Some((Some(Known { id, incarnation, boot, addr, presence }), KnownCursor::Table(slot.next())))
            }
            KnownCursor::Recalled(after) => {
                let Some(known) = self.first_missing(|known| Some(known.id) <= after) else {
                    return self.next_known(table, forgotten, KnownCursor::Forgotten(0));
                };
                Some((table.find(known.id).is_none().then_some(*known), KnownCursor::Recalled(Some(known.id))))
            }
            KnownCursor::Forgotten(first) => {
                let (at, ForgottenMember { id, boot, floor, addr }) = forgotten.first_from(first)?;
                let known = Known { id, incarnation: floor, boot, addr, presence: Presence::Forgotten };
                Some((Some(known), KnownCursor::Forgotten(at + 1)))
            }
        }
    }

    /// Returns an upper bound on the number of members that [`Self::next_known`] lists.
    pub(crate) fn known_count(&self, table: &Table, forgotten: &ForgottenMembers) -> usize {
        (table.len() + forgotten.len()) as usize + self.missing.len() - self.gap.len()
    }

    /// Adds a member from a snapshot, if there is room. A subset is enough, since any member leads to the others.
    pub(crate) fn add(&mut self, known: Known) {
        if self.missing.len() < self.missing.capacity() {
            self.missing.push(known);
            self.awaited += usize::from(known.presence.is_awaited());
        }
    }

    /// Sorts and deduplicates the members read from a snapshot, after the last one was added.
    pub(crate) fn sort(&mut self, table: &Table) {
        let missing = &mut self.missing;
        missing.sort_unstable_by_key(|known| (known.id, known.presence as u8));
        missing.dedup_by_key(|known| known.id);
        self.awaited = missing.iter().filter(|known| known.presence.is_awaited()).count();
        self.addrs.clear();
        self.addrs.extend(missing.iter().map(|known| (known.addr, known.id)));
        self.addrs.sort_unstable();
        // Each node starts at its own id, so that the first hellos of all nodes cover all members.
        let own = table.get(LOCAL_SLOT).id;
        self.next = missing.partition_point(|known| known.id < own);
    }

    /// Returns for how long a restored node waits for a member before it founds a cluster. `has_silent_seed` says
    /// whether a seed has not answered, and `is_smallest` whether no other joining node has a smaller id.
    pub(super) fn founding_wait(&self, cx: &Context, has_silent_seed: bool, is_smallest: bool) -> Option<Span> {
        let params = &cx.params;
        let answer = params.ack_prior.max(params.hello_interval * 2);
        let wait = if has_silent_seed || !is_smallest { params.cold_start_wait + answer } else { answer };
        self.may_found().then_some(wait)
    }

    /// Whether this node was restored from a snapshot, and has found all members in it that it expects back.
    pub(crate) fn has_met_all(&self) -> bool {
        self.is_restored() && self.awaited == 0
    }

    /// Allocates the room for the members of a snapshot, which lists these earlier instances of this node.
    pub(super) fn restored(limits: &Limits, instances: Predecessors) -> Self {
        let missing = Vec::with_capacity((limits.members + limits.book) as usize);
        let addrs = Vec::with_capacity(missing.capacity());
        Self { missing, addrs, instances, stage: Stage::Joining { may_found: true }, ..Self::default() }
    }

    pub(crate) fn is_restored(&self) -> bool {
        self.stage != Stage::NotRestored
    }

    /// Whether this node may found a cluster if no member answers, because it has been a member before its restart.
    pub(super) fn may_found(&self) -> bool {
        self.stage == Stage::Joining { may_found: true }
    }

    /// Notes that a cluster exists, which has refused this node.
    pub(super) const fn forbid_founding(&mut self) {
        if let Stage::Joining { may_found } = &mut self.stage {
            *may_found = false;
        }
    }

    /// Restarts the rounds of hellos, because this node begins to join or has become a member.
    pub(super) fn restart(&mut self, now: Instant, phase: Phase) {
        self.rounds = 0;
        if phase == Phase::Joined && matches!(self.stage, Stage::Joining { .. }) {
            self.stage = Stage::Joined(now);
        }
    }

    /// Drops the members that were found, hands those that are given up to `forgotten`, and returns the next ones.
    /// The list of targets has `room` for so many. A call checks `step` members, and returns `None` if more are left.
    pub(super) fn next_round(
        &mut self,
        cx: &Context,
        table: &Table,
        forgotten: &mut ForgottenMembers,
        room: usize,
        step: usize,
    ) -> Option<Round> {
        debug_assert!(self.is_restored());
        let (now, params) = (cx.now(), &cx.params);
        let at_once = GREETED_MAX.min(params.limits.seeds.div_ceil(2) as usize).min(room.max(1));
        let late_rounds = self.rounds.saturating_sub(EAGER_ROUNDS + (self.missing.len() / at_once) as u32);
        let (is_late, is_over) = match self.stage {
            Stage::Joined(at) if late_rounds > 0 => (true, now.since(at) >= params.down_retention),
            Stage::NotRestored | Stage::Joining { .. } | Stage::Joined(_) => (false, false),
        };
        for at in (self.gap.end..self.missing.len()).take(step) {
            let known @ Known { id, incarnation, boot, addr, presence } = self.missing[at];
            self.is_confirmed |= table.holds_instance(id, boot);
            let is_met = table.find(id).is_some() || forgotten.get(id).is_some();
            let is_given_up = is_over || is_late && !presence.is_awaited();
            if is_given_up && !is_met {
                forgotten.remember(ForgottenMember { id, boot, floor: incarnation, addr });
            }
            if is_met || is_given_up {
                self.awaited -= usize::from(presence.is_awaited());
            } else {
                self.missing[self.gap.start] = known;
                self.gap.start += 1;
            }
            self.gap.end += 1;
        }
        if self.gap.end < self.missing.len() {
            return None;
        }
        self.missing.truncate(core::mem::take(&mut self.gap).start);
        let (count, first) = (self.missing.len(), self.next);
        let addrs: ArrayVec<_, GREETED_MAX> =
            (0..count.min(at_once)).map(|nth| self.missing[(first + nth) % count].addr).collect();
        if count == 0 || !matches!(cx.phase(), Phase::Joining | Phase::Joined) {
            return Some(Round { addrs, wait: None });
        }
        (self.next, self.rounds) = ((first + addrs.len()) % count, self.rounds.saturating_add(1));
        let wait = (params.hello_interval * (1 << late_rounds.min(8))).min(params.revive_interval);
        Some(Round { addrs, wait: Some(wait) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, boot, id};

    #[test]
    fn all_addresses_get_their_turn_beside_many_seeds() {
        let (fx, mut forgotten) = (Fixture::new(Phase::Joining, 0), ForgottenMembers::new(1));
        let mut recall = Recall::restored(&fx.cx.params.limits, Predecessors::default());
        let (incarnation, presence) = (Incarnation::default(), Presence::Dead);
        for n in 1..=4 {
            recall.add(Known { id: id(n), incarnation, boot: boot(n), addr: addr(n), presence });
        }
        let mut round = || recall.next_round(&fx.cx, &fx.table, &mut forgotten, 2, 4).expect("one step").addrs.to_vec();
        assert_eq!([round(), round()], [[addr(1), addr(2)], [addr(3), addr(4)]]);
    }

    #[test]
    fn a_member_gives_recalled_ones_up_after_its_eager_rounds() {
        let retention = Fixture::new(Phase::Joined, 0).cx.params.down_retention;
        let cases = [
            (Phase::Joining, Presence::Left, retention, false, "a joining node needs every address"),
            (Phase::Joined, Presence::Left, Span::ZERO, true, "a member that has left is not expected back"),
            (
                Phase::Joined,
                Presence::Dead,
                retention.saturating_sub(Span::nanos(1)),
                false,
                "a dead member may return",
            ),
            (Phase::Joined, Presence::Dead, retention, true, "the wait is over"),
        ];
        for (phase, presence, after, is_given_up, why) in cases {
            let (mut fx, mut forgotten) = (Fixture::new(phase, 0), ForgottenMembers::new(1));
            let mut recall = Recall::restored(&fx.cx.params.limits, Predecessors::default());
            recall.add(Known {
                id: id(1),
                incarnation: Incarnation::default(),
                boot: boot(1),
                addr: addr(1),
                presence,
            });
            recall.restart(at(0), phase);
            assert_eq!(recall.may_found(), phase == Phase::Joining, "{why}");
            fx.set_now(at(0) + after);
            let rounds = (0..20).take_while(|_| {
                recall.next_round(&fx.cx, &fx.table, &mut forgotten, 8, 1).is_some_and(|it| it.wait.is_some())
            });
            assert_eq!(rounds.count() as u32, if is_given_up { EAGER_ROUNDS + 1 } else { 20 }, "{why}");
            assert_eq!(forgotten.get(id(1)).is_some(), is_given_up, "{why}");
        }
    }

    #[test]
    fn a_round_drops_the_members_in_steps() {
        let (fx, mut forgotten) = (Fixture::new(Phase::Joining, 90), ForgottenMembers::new(1));
        let mut recall = Recall::restored(&fx.cx.params.limits, Predecessors::default());
        let (incarnation, presence) = (Incarnation::default(), Presence::Dead);
        (1..=100).for_each(|n| recall.add(Known { id: id(n), incarnation, boot: boot(n), addr: addr(n), presence }));
        recall.sort(&fx.table);
        let passed = recall.next_known(&fx.table, &forgotten, KnownCursor::Recalled(None));
        assert!(matches!(passed, Some((None, _))), "a snapshot passes one member at a time");
        for checked in (8..100).step_by(8) {
            assert!(recall.next_round(&fx.cx, &fx.table, &mut forgotten, 2, 8).is_none());
            for n in 1..=100 {
                let is_missing = n > checked.min(90);
                assert_eq!([recall.get(id(n)).is_some(), recall.has_addr(addr(n))], [is_missing; 2], "{n}, {checked}");
            }
        }
        let round = recall.next_round(&fx.cx, &fx.table, &mut forgotten, 2, 8).expect("the last step");
        assert_eq!((&round.addrs[..], recall.awaited), (&[addr(91), addr(92)][..], 10));
    }
}
