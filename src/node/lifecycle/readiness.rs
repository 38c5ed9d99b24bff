//! Connects the [rules of readiness](crate::life::readiness) with the members and the replicated state.

use crate::bounded::MemberSlot;
use crate::context::{Sender, Timer};
use crate::events::Notice;
use crate::life::readiness::{Cluster, Next, Past, Readiness};
use crate::members::LOCAL_SLOT;
use crate::node::Node;
use crate::state::join::peer_check::Scope;
use crate::types::{Instant, NodeId, Phase, Refusal};
use crate::wire::{Hello, ReadyStatus, State};

/// A node that has stalled asks a member only after this many hello intervals.
const STALLED_PAUSE: u32 = 5;

impl Node {
    /// Whether this node is a member that holds the replicated state of its cluster. Until then, it may lack shared keys, and
    /// refuses to write them. In a rolling restart, stop the next member only when this one is ready.
    ///
    /// A node that has joined through a ready seed is usually ready as soon as it is a member. A node that has founded
    /// a cluster first gives the members of a former one time to find it: 1.25 s with the default settings, and 0.4 s if
    /// it has an empty data folder. If the state does not fit or no member supplies it, the node reports
    /// [`Notice::StateIncomplete`], and stays unready. A node that is locked out is not ready.
    /// Neither is one that lacks room.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        crate::state::join::is_ready(&self.cx, &self.members)
    }

    /// Whether the store has had no room for another member's entry, and has not caught up since. The node is not ready
    /// then, but it can still list and unset keys, which is the cure.
    #[doc(hidden)]
    #[must_use]
    pub fn lacks_room(&self) -> bool {
        self.cx.life.refused_at.is_some()
    }

    /// Ends the lack of room once the store has room again, and a member has shown the same keys or no other member is left.
    pub(crate) fn review_refusal(&mut self) {
        let Some(refused_at) = self.cx.life.refused_at else { return };
        // Two full stores may agree, and lack the same entries. So only an agreement with room to spare counts.
        if !self.states.reader().has_spare_room(&self.cx) {
            self.life().refused_at = Some(self.cx.now());
            return;
        }
        // A fingerprint omits young entries.
        let agreed_at = if self.members.roster.up_count() > 1 { self.states.sync.agreed_at() } else { self.cx.now() };
        if agreed_at > refused_at + self.members.settle_time() {
            self.life().refused_at = None;
        }
    }

    /// Checks that this node can answer for the shared keys. A node that leaves or has left answers with what it has.
    ///
    /// # Errors
    /// [`Refusal::NotJoined`] or [`Refusal::NotReady`].
    #[doc(hidden)]
    pub fn check_ready(&self) -> Result<(), Refusal> {
        match self.cx.phase() {
            Phase::Idle | Phase::Joining => Err(Refusal::NotJoined),
            Phase::Joined if !self.is_ready() => Err(Refusal::NotReady),
            Phase::Joined | Phase::Leaving | Phase::Left => Ok(()),
        }
    }

    /// Whether a call about the shared keys should wait, because this node will probably be ready soon.
    #[cfg(feature = "net")]
    pub(crate) fn is_getting_ready(&self) -> bool {
        match self.cx.phase() {
            Phase::Joining => self.cx.uptime() < self.cx.params.revive_interval * crate::life::readiness::STALLED_AFTER,
            Phase::Joined => !self.cx.life.has_caught_up(),
            Phase::Idle | Phase::Leaving | Phase::Left => false,
        }
    }

    /// Notes that the system has chosen this node's port, so that no former cluster will look for it there. If the node founds
    /// a cluster, it is then ready at once. Call this before [`Node::join`].
    #[doc(hidden)]
    pub fn note_new_address(&mut self) {
        self.life().change_source(|source| source.has_new_address = true);
    }

    /// Returns the progress of a member towards being ready.
    fn readiness(&mut self) -> Option<&mut Readiness> {
        self.life().readiness()
    }

    /// Decides what a new member waits for before it counts as holding the cluster's state.
    pub(super) fn begin_getting_ready(&mut self) {
        let (now, source) = (self.cx.now(), *self.cx.life.source());
        self.states.peer_check.end();
        self.states.begin_checking_ages(&mut self.cx, source.witness.is_some());
        if self.is_applying_entries() {
            self.life().change_source(|source| source.is_copy_complete = false);
        }
        let past = match self.members.join.recall.is_restored() {
            false if source.has_new_address => Past::NewAddress,
            false if self.snapshots.is_some() => Past::NewFolder,
            false | true => Past::Unknown,
        };
        let (founder_wait, settle_time) = (past.wait(&self.cx.params), self.members.settle_time());
        if let Some(Next::Wait(until)) = self.readiness().map(|it| it.begin(now, founder_wait, settle_time)) {
            self.cx.arm(Timer::StateCheck, until);
        }
    }

    /// Whether entries may have arrived that reads do not show yet, although the fingerprint has them.
    fn is_applying_entries(&self) -> bool {
        self.states.folds.is_installing() || self.states.chores.is_advancing()
    }

    /// Stops waiting for an existing cluster, because all members in this node's restored snapshot have joined this
    /// node.
    pub(crate) fn end_founder_wait(&mut self) {
        let since = self.cx.now() + self.members.settle_time();
        if self.readiness().is_some_and(|readiness| readiness.end_founder_wait(since)) {
            self.cx.arm_earlier(Timer::StateCheck, since);
        }
    }

    /// Notes that a member of some cluster has tried to reach a node at this address.
    pub(crate) fn note_being_sought(&mut self) {
        let (now, interval) = (self.cx.now(), self.cx.params.revive_interval);
        if let Some(readiness) = self.readiness() {
            readiness.note_being_sought(now, interval);
        }
    }

    /// Notes a hello. An unknown member that has run for longer than this node may belong to this node's former
    /// cluster.
    pub(super) fn note_greeting(&mut self, sender: Sender, hello: &Hello) {
        if hello.joined && sender.slot.is_none() && hello.uptime_ms > self.cx.uptime().as_millis() {
            self.note_witness(sender.id);
        }
    }

    /// While this node waits for an existing cluster, chooses `id` as the member with which to compare its state. Keeps
    /// an earlier choice that is still a live member.
    pub(super) fn note_witness(&mut self, id: NodeId) {
        self.note_being_sought();
        if self.readiness().is_some_and(|readiness| readiness.awaits_cluster()) && self.witness_slot().is_none() {
            self.life().change_source(|source| source.witness = Some(id));
            // This node must know the size of its cluster before that member stops, also if the others are cut off.
            self.members.repair.compare_tables_soon(&mut self.cx, self.members.settle_time());
        }
    }

    pub(super) fn witness_slot(&self) -> Option<MemberSlot> {
        let table = &self.members.table;
        let slot = table.find(self.cx.life.source().witness.filter(|id| *id != self.cx.me.id)?)?;
        (table.get(slot).state == State::Alive).then_some(slot)
    }

    /// Continues the comparison of the replicated state with one member at a time. A handover uses it, and otherwise
    /// a member that is not ready.
    pub(crate) fn on_state_check_timer(&mut self) {
        if self.continue_handover() {
            return;
        }
        let Some(mut readiness) = self.readiness().copied().filter(|it| !it.is_ready()) else { return };
        let (now, pause) = (self.cx.now(), self.cx.params.hello_interval);
        let cluster = Cluster {
            has_witness: self.witness_slot().is_some(),
            has_state: self.members.join.cluster_has_state,
            settle_time: self.members.settle_time(),
        };
        if let Some((slot, ReadyStatus::Ready)) = self.states.peer_check.last_status() {
            let member = self.members.table.at(slot);
            readiness.source.ready_member = member.map(|it| (it.id, it.boot)).or(readiness.source.ready_member);
        }
        readiness.is_behind = self.is_behind(&readiness);
        let due = match readiness.on_timer(now, cluster, pause) {
            Next::Wait(until) => Some(until),
            Next::Compare if self.is_applying_entries() => Some(now + self.cx.params.gossip_interval / 4),
            Next::Compare => self.catch_up(&mut readiness),
            Next::Ready => None,
        };
        match due {
            Some(due) => self.cx.arm(Timer::StateCheck, due),
            None => self.states.peer_check.end(),
        }
        if let Some(stored) = self.readiness() {
            *stored = readiness;
        }
    }

    /// Whether a member that was ready may still run. One that has left has handed its keys over.
    fn is_behind(&self, readiness: &Readiness) -> bool {
        let Some((id, boot)) = readiness.source.ready_member else { return false };
        match self.members.table.find(id).filter(|slot| self.members.is_reachable(*slot)) {
            Some(slot) => self.members.table.get(slot).boot == boot,
            None => self.members.missing.is_missing(id),
        }
    }

    /// Takes the result of the present check, and asks the next member. Returns the time of the next step, or `None` if this
    /// node is ready.
    fn catch_up(&mut self, readiness: &mut Readiness) -> Option<Instant> {
        let (now, has_folder) = (self.cx.now(), self.members.join.recall.is_restored());
        let last_status = self.states.peer_check.last_status();
        let has_agreed = self.states.peer_check.take_agreed().is_some();
        let mut asked = readiness.tour.asked.filter(|slot| self.is_other_reachable(*slot));
        let mut asks_now = !has_agreed;
        let agreed_status = if has_agreed { last_status } else { None };
        match agreed_status {
            Some((_, ReadyStatus::Ready)) => {
                readiness.finish();
                return None;
            }
            Some((slot, status @ (ReadyStatus::Starting | ReadyStatus::Behind))) if Some(slot) == asked => {
                readiness.tour.has_gap |= status == ReadyStatus::Behind && !has_folder;
                // Only a founder hurries, or all would ask all when many restart. They get ready through it.
                asks_now = readiness.is_founder && !readiness.tour.has_gap && !readiness.awaits_cluster();
                asked = None;
            }
            Some((_, ReadyStatus::Founding)) => readiness.note_founding_member(now),
            Some((_, ReadyStatus::Starting | ReadyStatus::Behind)) => {}
            None => asked = asked.filter(|slot| !self.passes_over(readiness, *slot)),
        }
        match asked.or_else(|| self.next_of_tour(readiness)) {
            Some(slot) if asks_now => self.states.check_peer(&mut self.cx, &self.members, slot, Scope::Settled),
            None if readiness.end_tour(has_folder) => return None,
            Some(_) | None => {}
        }
        if let Some(waited) = readiness.note_stall(now, self.cx.params.revive_interval, self.states.sync.repaired_at())
        {
            self.cx.notify(Notice::StateIncomplete { waited });
        }
        Some(now + self.cx.params.hello_interval * if readiness.has_stalled() { STALLED_PAUSE } else { 1 })
    }

    /// Leaves the asked member out of the tour if it is silent, or differs without having anything that this node can take.
    fn passes_over(&self, readiness: &mut Readiness, slot: MemberSlot) -> bool {
        let (now, params, table) = (self.cx.now(), &self.cx.params, &self.members.table);
        if self.states.peer_check.peer() != Some(slot) {
            return false;
        }
        let is_silent = self.states.peer_check.is_silent(now, params.ack_ceiling * 2);
        let is_in_vain = is_silent || self.states.is_peer_fruitless(now, params.revive_interval);
        // Two zones need not have a direct link, so such a member may never answer.
        let is_out_of_reach = is_silent && readiness.has_stalled() && table.texts(slot).1 != table.texts(LOCAL_SLOT).1;
        readiness.tour.has_gap |= is_in_vain && !is_out_of_reach;
        is_in_vain
    }

    /// Chooses the next member to ask: first the witness, and then all from a random slot on.
    fn next_of_tour(&mut self, readiness: &mut Readiness) -> Option<MemberSlot> {
        if readiness.tour.is_new()
            && let Some(witness) = self.witness_slot().filter(|slot| self.is_other_reachable(*slot))
        {
            readiness.tour.asked = Some(witness);
            return Some(witness);
        }
        let slots = self.members.table.end();
        let first = self.cx.rng.below(slots);
        readiness.tour.advance(slots, first, |slot| self.is_other_reachable(slot))
    }

    fn is_other_reachable(&self, slot: MemberSlot) -> bool {
        slot != LOCAL_SLOT && self.members.table.at(slot).is_some() && self.members.is_reachable(slot)
    }
}
