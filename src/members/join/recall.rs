//! Rejoins the cluster through the [recalled](crate::members::away::former) members: those listed in the snapshot from
//! which this node was restored.
//!
//! Unless its [seeds lead elsewhere](super::seeds), the node sends hellos to their addresses in turn, during and
//! after its join, until each is in its table. These hellos claim membership, so that a node of another cluster at such
//! an address does not mistake it for a fellow joiner. [`super::other_clusters`] checks the answers. Members that never
//! answer become forgotten members.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use crate::context::{Context, Sender};
use crate::life::belonging::Acquaintance;
use crate::members::away::former::{FormerMembers, Known};
use crate::members::names::Predecessors;
use crate::types::{BootId, Instant, Phase, Span};
use crate::wire::{Cookie, State};

/// The maximum number of addresses that get a hello in one round.
const GREETED_MAX: usize = 8;
/// The maximum number of members that one round visits, if it gives most of them up.
const VISITED_MAX: u32 = 256;
/// A node restored from a snapshot sends hellos to its former members. After each has had one, this many more rounds
/// follow at the shortest interval. The interval then doubles up to `revive_interval`.
const EAGER_ROUNDS: u32 = 10;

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
    /// The addresses of all members of the snapshot, sorted.
    addrs: Vec<SocketAddr>,
    /// Whether the name or the process of a recalled member has come up.
    met: Acquaintance,
    /// Whether no recalled member was expected back any more at the last round.
    has_met_all: bool,
    /// The number of rounds since this node began to join, or became a member.
    rounds: u32,
    stage: Stage,
    /// The earlier instances of this node that the snapshot lists.
    instances: Predecessors,
    /// Whether an answer to a hello, or a process in the table, has shown that the cluster of the snapshot is found.
    is_confirmed: bool,
}

impl Recall {
    /// Begins the search for the members of a snapshot, which lists these earlier instances of this node.
    pub(super) fn restored(stored: &[Known], instances: Predecessors) -> Self {
        let mut addrs: Vec<_> = stored.iter().map(|known| known.addr).collect();
        addrs.sort_unstable();
        let has_met_all = !stored.iter().any(|known| known.presence.is_awaited());
        Self { addrs, has_met_all, instances, stage: Stage::Joining { may_found: true }, ..Self::default() }
    }

    /// Whether the snapshot has a member at this address.
    pub(super) fn has_addr(&self, addr: SocketAddr) -> bool {
        self.addrs.binary_search(&addr).is_ok()
    }

    /// Notes that a recalled member has entered the table in this state, as the process in the snapshot or as another one.
    pub(crate) fn note_member(&mut self, is_same_process: bool, state: State) {
        self.is_confirmed |= is_same_process;
        if state.is_up() {
            self.met = self.met.max(if is_same_process { Acquaintance::Process } else { Acquaintance::Name });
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

    /// Whether this node has found the cluster of the snapshot.
    pub(super) const fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Notes the answer to a hello that was sent to `addr`. Its sender belongs to the cluster of the snapshot by the
    /// rule of [`super::other_clusters`].
    pub(super) fn note_answer(&mut self, former: &FormerMembers, sender: &Sender, addr: SocketAddr, cookie: &Cookie) {
        let is_sender = |known: Known| known.boot == sender.boot || known.addr == addr && cookie.members <= 1;
        self.is_confirmed |= cookie.held.is_some_and(|held| self.instances.contains(held.boot.short()))
            || former.recalled(sender.id).is_some_and(is_sender);
    }

    /// Whether this node is joining for the first time since it was restored, and has not found the cluster of the snapshot.
    pub(super) fn is_in_doubt(&self) -> bool {
        matches!(self.stage, Stage::Joining { .. }) && !self.is_confirmed
    }

    /// Ends the search, and removes the snapshot's instances of this node from `predecessors`.
    pub(super) fn abandon(&mut self, predecessors: &mut Predecessors) {
        predecessors.remove_all(&self.instances);
        self.addrs.clear();
        self.stage = Stage::NotRestored;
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
        self.is_restored() && self.has_met_all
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

    /// Returns the addresses whose turn it is. The list of targets has `room` for so many.
    ///
    /// After its eager rounds, a member gives up those that are not expected back, and after `down_retention` all. They
    /// are forgotten at their turn.
    pub(super) fn next_round(&mut self, cx: &Context, former: &mut FormerMembers, room: usize) -> Round {
        debug_assert!(self.is_restored());
        let (now, params) = (cx.now(), &cx.params);
        let at_once = GREETED_MAX.min(params.limits.seeds.div_ceil(2) as usize).min(room.max(1));
        let late_rounds = self.rounds.saturating_sub(EAGER_ROUNDS + former.recalled_len() / at_once as u32);
        let (is_late, is_over) = match self.stage {
            Stage::Joined(at) if late_rounds > 0 => (true, now.since(at) >= params.down_retention),
            Stage::NotRestored | Stage::Joining { .. } | Stage::Joined(_) => (false, false),
        };
        let mut addrs = ArrayVec::new();
        for _ in 0..former.recalled_len().min(VISITED_MAX) {
            let Some(known) = former.next_recalled() else { break };
            let is_given_up = if known.presence.is_awaited() { is_over } else { is_late };
            if is_given_up {
                former.forget(known);
            } else {
                addrs.push(known.addr);
            }
            if addrs.len() == at_once {
                break;
            }
        }
        self.has_met_all = !former.is_any_awaited();
        if former.recalled_len() == 0 || !matches!(cx.phase(), Phase::Joining | Phase::Joined) {
            return Round { addrs, wait: None };
        }
        self.rounds = self.rounds.saturating_add(1);
        let wait = (params.hello_interval * (1 << late_rounds.min(8))).min(params.revive_interval);
        Round { addrs, wait: Some(wait) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::away::former::Presence;
    use crate::members::tests::{Fixture, addr, at, boot, id};
    use crate::types::Incarnation;

    /// Returns the search of a node whose snapshot has the members from 1 to `count`.
    fn restored(count: u32, presence: Presence) -> (Recall, FormerMembers) {
        let incarnation = Incarnation::default();
        let stored: Vec<_> =
            (1..=count).map(|n| Known { id: id(n), incarnation, boot: boot(n), addr: addr(n), presence }).collect();
        (Recall::restored(&stored, Predecessors::default()), FormerMembers::restored(1, id(0), stored))
    }

    #[test]
    fn all_addresses_get_their_turn_beside_many_seeds() {
        let fx = Fixture::new(Phase::Joining, 0);
        let (mut recall, mut former) = restored(4, Presence::Dead);
        let rounds = [(); 2].map(|()| recall.next_round(&fx.cx, &mut former, 2).addrs.to_vec());
        assert_eq!(rounds, [[addr(1), addr(2)], [addr(3), addr(4)]]);
    }

    #[test]
    fn a_member_gives_recalled_ones_up_after_its_eager_rounds() {
        let retention = Fixture::new(Phase::Joined, 0).cx.params.down_retention;
        let nearly = retention.saturating_sub(Span::nanos(1));
        let cases = [
            (Phase::Joining, Presence::Left, retention, false, "a joining node needs every address"),
            (Phase::Joined, Presence::Left, Span::ZERO, true, "a member that has left is not expected back"),
            (Phase::Joined, Presence::Dead, nearly, false, "a dead member may return"),
            (Phase::Joined, Presence::Dead, retention, true, "the wait is over"),
        ];
        for (phase, presence, after, is_given_up, why) in cases {
            let mut fx = Fixture::new(phase, 0);
            let (mut recall, mut former) = restored(1, presence);
            recall.restart(at(0), phase);
            assert_eq!(recall.may_found(), phase == Phase::Joining, "{why}");
            fx.set_now(at(0) + after);
            let rounds = (0..20).take_while(|_| recall.next_round(&fx.cx, &mut former, 8).wait.is_some());
            assert_eq!(rounds.count() as u32, if is_given_up { EAGER_ROUNDS + 1 } else { 20 }, "{why}");
            assert_eq!(former.forgotten(id(1)).is_some(), is_given_up, "{why}");
        }
    }

    #[test]
    fn members_are_given_up_in_steps() {
        let mut fx = Fixture::new(Phase::Joined, 0);
        let (mut recall, mut former) = restored(VISITED_MAX + 1, Presence::Dead);
        recall.restart(at(0), Phase::Joined);
        fx.set_now(at(0) + fx.cx.params.down_retention);
        while !recall.next_round(&fx.cx, &mut former, 8).addrs.is_empty() {}
        assert_eq!((former.recalled_len(), recall.has_met_all()), (1, false));
        assert!(recall.next_round(&fx.cx, &mut former, 8).wait.is_none() && recall.has_met_all());
    }
}
