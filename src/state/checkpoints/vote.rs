//! The voter's side of a [fold](super): verifies and pledges proposals, and inherits pledges from a seed or a snapshot.

use super::digests::members_digest;
use super::lead::SILENCE;
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::messages::fold_notes::{Pledge, RawFoldNotes};
use crate::state::messages::fold_request::RawFoldRequest;
use crate::state::messages::fold_vote::RawFoldVote;
use crate::state::shared::values::Held;
use crate::state::shared::writer_logs::Role;
use crate::state::store::LogId;

/// A node computes the digests for a leader at most this many times in a settle time.
const CHECKS_IN_SETTLE_TIME: u32 = 4;

impl States {
    /// Handles a leader's request to agree to a proposed checkpoint. Answers only if this node has agreed.
    pub(crate) fn on_fold_request(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        request: &RawFoldRequest,
    ) {
        let Some(proposal) = request.proposal().filter(|_| cx.is_member() && sender.slot.is_some()) else { return };
        let is_outdated = self.folds.checkpoint().is_some_and(|installed| installed.era() >= proposal.era());
        if is_outdated || self.folds.leading.is_some() && cx.me.id < sender.id {
            return;
        }
        (self.folds.leading, self.folds.asked_at, self.folds.status.waits_for) =
            (None, Some(cx.now()), request.waits_for());
        // If the leader falls silent, this node checks whether it has to lead the fold itself.
        cx.arm(Timer::Fold, cx.now() + self.wait_before_leading(cx, members));
        self.end_era(proposal);
        if request.members() != members_digest(members) || self.older_member(members).is_some() {
            return;
        }
        if !self.folds.pledges.find(proposal).is_some_and(|pledge| pledge.is_checked) {
            if !self.has_same_logs(cx, members, proposal, request) {
                return;
            }
            let leader = sender.boot.tag();
            self.pledge(Pledge { proposal, leader, number: request.number(), cutoff: None, is_checked: true });
            self.folds.pledge_ticket = self.request_snapshot();
        }
        let Some(pledge) = self.folds.pledges.find(proposal) else { return };
        pledge.is_checked = true;
        let cutoff = *pledge.cutoff.get_or_insert(cx.now());
        if !self.is_pledge_stored() {
            return;
        }
        let vote = RawFoldVote::new(proposal, members.absent_before(cx, cutoff));
        if let Err(reason) = cx.answer(sender, vote.into()) {
            cx.counters.count_drop(reason);
        }
    }

    /// Whether this node's latest agreement to a checkpoint is on disk, or there is no working disk. After a restart,
    /// the node must still have the agreement and the entries that it has confirmed.
    pub(super) fn is_pledge_stored(&self) -> bool {
        self.folds.pledge_ticket.is_none_or(|ticket| self.is_stored(ticket))
            || self.kept.as_ref().is_none_or(|kept| kept.is_failing)
    }

    /// Whether this node would make the same checkpoint as the leader.
    fn has_same_logs(&mut self, cx: &Context, members: &Members, proposal: LogId, request: &RawFoldRequest) -> bool {
        if request.parent() != self.folds.checkpoint() || cx.now() < self.folds.checks_from {
            return false;
        }
        self.folds.checks_from = cx.now() + members.settle_time() / CHECKS_IN_SETTLE_TIME;
        self.logs_digest(proposal.era()) == Some(request.logs()) && self.totals_digest(proposal) == request.totals()
    }

    /// Records that this node agrees to a proposed checkpoint, and stops writing the logs that the checkpoint covers.
    /// Does nothing if the proposal is outdated or known.
    pub(super) fn pledge(&mut self, pledge: Pledge) {
        let is_beaten = self.folds.checkpoint().is_some_and(|installed| installed.outranks(pledge.proposal));
        if !is_beaten && self.folds.pledges.add(pledge) {
            self.end_era(pledge.proposal);
        }
    }

    /// Stops writing this node's logs that a checkpoint covers.
    ///
    /// Also stops writing its log of unsets, unless the checkpoint is still pending and all of these unsets list it as
    /// overwritten. The next unset in that log would inherit their lists, and would be [reported as
    /// late](States::report_if_late).
    pub(super) fn end_era(&mut self, checkpoint: LogId) {
        self.writers.end_era(checkpoint.era());
        let Some(id) = self.writers.open_log(Role::Unsets) else { return };
        let entries =
            self.store.find_log(id.owner, id.generation).into_iter().flat_map(|log| self.store.entries_after(log, 0));
        let is_covered =
            |held: &Held<'_>| self.is_pending(checkpoint) && held.named_stamps().any(|named| named.log() == checkpoint);
        if entries.filter_map(|slot| self.held_at(slot)).any(|held| held.has_stamps() && !is_covered(&held)) {
            self.writers.finish(id);
        }
    }

    /// Returns the proposed checkpoints that this node has agreed to, but not installed. When this node unsets a
    /// counter, maximum or minimum, it lists them as overwritten.
    pub(in crate::state) fn open_proposals(&self) -> impl Iterator<Item = LogId> + '_ {
        self.folds.pledges.all().iter().map(|pledge| pledge.proposal).filter(|proposal| self.is_pending(*proposal))
    }

    /// Returns the opening time ([era](LogId::era)) up to which this node has stopped writing its logs.
    pub(crate) const fn ended_era(&self) -> u32 {
        self.writers.ended_era
    }

    /// Whether this node has joined during or after a compaction, and may still lack the checkpoint or some of its
    /// input. It must not unset a counter, set, maximum or minimum then: the unset could miss the checkpoint, or remove
    /// additions that this node never saw.
    ///
    /// Being ready does not prove that it has the input, since its seed may have lacked it. So it also waits for as long
    /// as a leader asks for a vote that it cannot give.
    pub(in crate::state) fn is_behind_fold(&self, cx: &Context, members: &Members) -> bool {
        let (folds, has_pledged) = (&self.folds, self.open_proposals().next().is_some());
        if !folds.has_caught_up {
            return has_pledged || self.writers.ended_era > folds.checkpoint().map_or(0, LogId::era);
        }
        let is_asked = folds.asked_at.is_some_and(|at| cx.now().since(at) < members.settle_time() * SILENCE);
        has_pledged && is_asked && !folds.pledges.all().iter().any(|pledge| pledge.is_checked)
    }

    /// Takes over the agreements to proposed checkpoints that a seed, or this node's former process, has made.
    pub(crate) fn on_fold_notes(&mut self, cx: &Context, notes: &RawFoldNotes) {
        self.writers.end_era(notes.ended_era());
        let last = self.open_proposals().last();
        notes.pledges(cx.now()).for_each(|pledge| self.pledge(pledge));
        // A member that meets another cluster is ready already, but lacks the input of that cluster's fold.
        if self.folds.has_caught_up && self.open_proposals().last() != last {
            self.folds.asked_at = Some(cx.now());
        }
    }
}
