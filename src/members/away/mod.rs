//! Remembers the members that are away, beyond what the member table knows of them.
//!
//! Three questions are asked about such a member. Each has a table, because the answers end for different reasons:
//!
//! | table | question | key | a record ends | if the table is full |
//! |---|---|---|---|---|
//! | [`former`] | where and who was it? | name | when the member enters the member table | the oldest record goes, since any member leads to the others |
//! | [`missing`] | does it count towards the size of the cluster? | name | only by a majority or an operator, never by time | the member is counted without its id |
//! | [`absences`] | may it hold writes that no member has? | process, also one that was never a member | after `down_retention`, or when it is in sync again | folds assume the worst |
//!
//! In one table, the many names that have left would displace those that a majority or a fold depends on. A member can also
//! be missing while the table lists it, and absent while another process has its name.
//!
//! Dead members, forgotten members and seeds share one schedule of hellos, which is slow and never ends
//! (`repair/reconnect.rs`). Two cases cannot wait for their turn in it. A member that has just gone may restart and found a
//! cluster within a second, so the others greet it. A restored node is no member yet, and searches for all of its recalled
//! members at once (`join/recall.rs`).

pub(crate) mod absences;
pub(crate) mod former;
pub(crate) mod missing;

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::members::sweeps::Sweep;
use crate::types::{Instant, NodeId};
use crate::wire::State;
use missing::Departure;

impl Members {
    /// Stops waiting for a member that an operator has removed, also if the table still holds it as dead.
    pub(crate) fn give_up_absent(&mut self, cx: &Context, id: NodeId) {
        self.absences.remove(cx.now(), id);
        self.missing.remove(cx.now(), id);
    }

    /// Stops waiting for all processes outside the member table, and counting missing members: an operator has removed them.
    pub(crate) fn give_up_all_absent(&mut self, at: Instant) {
        self.absences.remove_all(at);
        self.missing.remove_all(at);
    }

    /// Removes the record of a former member that has just got a slot in the table.
    pub(super) fn note_entered(&mut self, slot: MemberSlot) {
        let member = self.table.get(slot);
        if let Some(recalled) = self.former.recalled(member.id) {
            let is_same_process = recalled.boot == member.boot;
            self.join.recall.note_member(is_same_process, member.state);
            if is_same_process && member.state.is_up() {
                self.absences.forget_recalled();
            }
        }
        self.former.remove(member.id);
    }

    /// Updates the missing members after the entry at `slot` has changed.
    pub(super) fn note_presence(&mut self, cx: &Context, slot: MemberSlot, was_reachable: bool) {
        let member = self.table.get(slot);
        let departure = match member.state {
            State::Left => Departure::left(member.id, member.incarnation),
            State::Alive | State::Suspect | State::Dead => Departure::missing(member.id, member.incarnation),
        };
        match (was_reachable, self.topology().is_reachable(slot)) {
            (false, true) => self.missing.note_up(departure.id),
            (true, false) => self.missing.note_down(cx.now(), departure),
            (false, false) => self.missing.note_still_down(cx.now(), departure),
            (true, true) => {}
        }
    }

    /// Writes off the missing members that a majority has outlived, and notes if this node sees no majority.
    pub(crate) fn call_roll(&mut self, cx: &mut Context) {
        let (up, retention) = (self.topology().reachable_count(), cx.params.down_retention);
        if self.missing.outnumber(up) {
            self.join.names.rank.note_minority(cx.now());
        }
        if let Some((since, _)) =
            self.missing.open_roll_call(cx.now(), retention, up, |id| self.table.find(id).is_some())
        {
            Sweep::RollCall { since, heard: 1, up_before: up }.begin(cx, self);
        }
    }

    /// Returns a process that has been absent since `cutoff` or earlier, but for less than `down_retention`.
    pub(crate) fn absent_before(&self, cx: &Context, cutoff: Instant) -> Option<NodeId> {
        self.absences.before(cx, &self.table, &self.roster, cutoff)
    }

    /// See `Absences::oldest`. The members of an unreachable zone count as absent for all of `down_retention`.
    pub(crate) fn oldest_absence(&self, cx: &Context) -> Option<(Instant, Option<NodeId>)> {
        let oldest = self.absences.oldest(cx, &self.table, &self.roster);
        if self.zones.unreachable_len() == 0 {
            return oldest;
        }
        let member = oldest.and_then(|(_, member)| member).or_else(|| self.missing.named().next().map(|it| it.id));
        Some((cx.now() - cx.params.down_retention, member))
    }
}
