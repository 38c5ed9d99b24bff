//! Rejoins the cluster through the *recalled* members: those listed in the snapshot from which this node was restored.
//!
//! Unless its [seeds lead elsewhere](super::seeds_first), the node sends hellos to their addresses in turn, during and
//! after its join, until each is in its table. These hellos claim membership, so that a node of another cluster at such
//! an address does not mistake it for a fellow joiner. [`super::other_clusters`] checks the answers. Members that never
//! answer become forgotten members.

use core::net::SocketAddr;

use super::introductions::Predecessors;
use super::targets::TargetKind;
use crate::bounded::MemberSlot;
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::members::table::{ForgottenMember, LOCAL_SLOT, Table};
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

/// The search of a restored node for its former members.
#[derive(Debug, Default)]
pub(crate) struct Recall {
    /// The members of the restored snapshot that are not in the table yet, sorted by id.
    missing: Vec<Known>,
    /// The index in `missing` of the member that gets the next hello.
    next: usize,
    /// The number of rounds since this node began to join, or became a member.
    rounds: u32,
    /// The time at which this node became a member.
    joined_at: Option<Instant>,
    /// Whether this node may found a cluster if no member answers, because it has been a member before its restart.
    pub may_found: bool,
    /// Whether this node was restored from a snapshot.
    is_restored: bool,
    /// The earlier instances of this node that the snapshot lists.
    instances: Predecessors,
    /// Whether a node that has answered a hello has shown that it belongs to the cluster of the snapshot.
    is_confirmed: bool,
}

impl Recall {
    /// Returns a member of the restored snapshot that is not in the table yet.
    pub fn get(&self, id: NodeId) -> Option<&Known> {
        self.missing.binary_search_by_key(&id, |known| known.id).ok().map(|at| &self.missing[at])
    }

    /// Whether a member of the snapshot that is not in the table yet has this address.
    pub(super) fn has_addr(&self, addr: SocketAddr) -> bool {
        self.missing.iter().any(|known| known.addr == addr)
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
    /// `table` has shown that it is in the cluster of the snapshot.
    pub(super) fn is_in_doubt(&self, table: &Table) -> bool {
        let is_met = |known: &Known| table.find(known.id).is_some_and(|slot| table.get(slot).boot == known.boot);
        self.is_restored && self.joined_at.is_none() && !self.is_confirmed && !self.missing.iter().any(is_met)
    }

    /// Forgets the members of the snapshot, and removes its instances of this node from `predecessors`.
    pub(super) fn abandon(&mut self, predecessors: &mut Predecessors) {
        predecessors.remove_all(&self.instances);
        self.missing.clear();
        self.is_restored = false;
    }

    /// Returns the number of members that were up or dead in the restored snapshot, and are not in the table yet.
    fn missed(&self) -> u32 {
        self.missing.iter().filter(|known| known.presence.is_awaited()).count() as u32
    }
}

impl Members {
    /// Returns the first member from a position on, and the position after it.
    pub(crate) fn next_known(&self, cursor: KnownCursor) -> Option<(Known, KnownCursor)> {
        match cursor {
            KnownCursor::Table(first) => {
                let Some(slot) = self.table.used_slots(first).find(|slot| self.table.at(*slot).is_some()) else {
                    return self.next_known(KnownCursor::Recalled(None));
                };
                let member = self.table.get(slot);
                let presence = match member.state {
                    State::Alive | State::Suspect => Presence::Up,
                    State::Dead => Presence::Dead,
                    State::Left => Presence::Left,
                };
                let (id, incarnation, boot, addr) = (member.id, member.incarnation, member.boot, self.table.addr(slot));
                Some((Known { id, incarnation, boot, addr, presence }, KnownCursor::Table(slot.next())))
            }
            KnownCursor::Recalled(after) => {
                let missing = &self.recall.missing;
                let rest = &missing[missing.partition_point(|known| Some(known.id) <= after)..];
                match rest.iter().find(|known| self.table.find(known.id).is_none()) {
                    Some(known) => Some((*known, KnownCursor::Recalled(Some(known.id)))),
                    None => self.next_known(KnownCursor::Forgotten(0)),
                }
            }
            KnownCursor::Forgotten(first) => {
                let (at, ForgottenMember { id, boot, floor, addr }) = self.forgotten.first_from(first)?;
                let known = Known { id, incarnation: floor, boot, addr, presence: Presence::Forgotten };
                Some((known, KnownCursor::Forgotten(at + 1)))
            }
        }
    }

    /// Returns an upper bound on the number of members that [`Members::next_known`] lists.
    pub(crate) fn known_count(&self) -> usize {
        (self.table.len() + self.forgotten.len()) as usize + self.recall.missing.len()
    }

    /// Allocates the room for the members of a snapshot.
    pub(crate) fn begin_recall(&mut self, cx: &Context) {
        let missing = Vec::with_capacity((cx.params.limits.members + cx.params.limits.book) as usize);
        let instances = self.join.predecessors.clone();
        instances.iter().for_each(|boot| self.join.seniority.replace_gone(cx.now(), boot, 0));
        self.recall = Recall { missing, instances, may_found: true, is_restored: true, ..Recall::default() };
    }

    /// Adds a member from a snapshot, if there is room. A subset is enough, since any member leads to the others.
    pub(crate) fn recall(&mut self, known: Known) {
        if self.recall.missing.len() < self.recall.missing.capacity() {
            self.recall.missing.push(known);
        }
    }

    /// Sorts and deduplicates the members read from a snapshot, after the last one was added.
    pub(crate) fn sort_recalled(&mut self) {
        let missing = &mut self.recall.missing;
        missing.sort_unstable_by_key(|known| (known.id, known.presence as u8));
        missing.dedup_by_key(|known| known.id);
        // Each node starts at its own id, so that the first hellos of all nodes cover all members.
        let own = self.table.get(LOCAL_SLOT).id;
        self.recall.next = missing.partition_point(|known| known.id < own);
    }

    /// Restarts the rounds of hellos, because this node begins to join or has become a member.
    pub(crate) fn restart_recall(&mut self, cx: &mut Context) {
        self.recall.rounds = 0;
        if cx.phase() == Phase::Joined {
            (self.recall.joined_at, self.recall.may_found) = (self.recall.joined_at.or(Some(cx.now())), false);
        }
        self.greet_recalled(cx);
    }

    /// Sends hellos to the next members of the restored snapshot that are not in the table.
    pub(crate) fn greet_recalled(&mut self, cx: &mut Context) {
        if !self.recall.is_restored {
            return;
        }
        if self.awaits_seeds(cx) {
            cx.arm(Timer::Recall, cx.now() + cx.params.hello_interval);
            return;
        }
        let (now, params) = (cx.now(), &cx.params);
        let at_once = GREETED_MAX.min(params.limits.seeds.div_ceil(2) as usize);
        let late_rounds =
            self.recall.rounds.saturating_sub(EAGER_ROUNDS + (self.recall.missing.len() / at_once) as u32);
        let wait = (params.hello_interval * (1 << late_rounds.min(8))).min(params.revive_interval);
        let joined_at = self.recall.joined_at.filter(|_| late_rounds > 0);
        let is_over = joined_at.is_some_and(|at| now.since(at) >= params.down_retention);
        let Self { recall, table, forgotten, join, .. } = self;
        recall.missing.retain(|&Known { id, incarnation, boot, addr, presence }| {
            recall.is_confirmed |= table.find(id).is_some_and(|slot| table.get(slot).boot == boot);
            let is_met = table.find(id).is_some() || forgotten.get(id).is_some();
            let is_given_up = is_over || joined_at.is_some() && !presence.is_awaited();
            if is_given_up && !is_met {
                forgotten.remember(ForgottenMember { id, boot, floor: incarnation, addr });
            }
            !is_met && !is_given_up
        });
        let (count, first) = (recall.missing.len(), recall.next);
        let turn = (0..count.min(at_once)).map(|nth| recall.missing[(first + nth) % count].addr);
        let turn: arrayvec::ArrayVec<_, GREETED_MAX> = turn.collect();
        join.targets.retain(|target| target.kind != TargetKind::Recalled || turn.contains(&target.addr));
        if count == 0 || !matches!(cx.phase(), Phase::Joining | Phase::Joined) {
            return;
        }
        (recall.next, recall.rounds) = ((first + turn.len()) % count, recall.rounds.saturating_add(1));
        for addr in turn {
            let is_new = self.join.targets.index_of(addr).is_none();
            let is_target = !is_new || self.join.targets.add(addr, TargetKind::Recalled).is_some();
            // A joining node sends hellos to all its targets anyway.
            if is_target && (is_new || cx.phase() == Phase::Joined) && addr != self.table.addr(LOCAL_SLOT) {
                self.send_hello(cx, addr);
            }
        }
        cx.arm(Timer::Recall, now + wait);
    }

    /// Returns for how long a restored node waits for a member before it founds a cluster. `has_silent_seed` says
    /// whether a seed has not answered, and `is_smallest` whether no other joining node has a smaller id.
    pub(super) fn founding_wait(&self, cx: &Context, has_silent_seed: bool, is_smallest: bool) -> Option<Span> {
        let params = &cx.params;
        let answer = params.ack_prior.max(params.hello_interval * 2);
        let wait = if has_silent_seed || !is_smallest { params.cold_start_wait + answer } else { answer };
        self.recall.may_found.then_some(wait)
    }

    /// Whether this node was restored from a snapshot, and has found all members in it that it expects back.
    pub(crate) fn has_met_all_recalled(&self) -> bool {
        self.recall.is_restored && self.recall.missed() == 0
    }
}
