//! Connects the [votes](super::votes) to the node: gives them their input, and carries out their output.

use super::digests::{Digests, Facts};
use super::need::Change;
use super::votes::{Disk, Input, Output, Pledge, Process, Request, Tally, Vote, Votes};
use super::{Folds, Job};
use crate::bounded::{MemberSlot, marked};
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::state::States;
use crate::state::messages::fold_notes::RawFoldNotes;
use crate::state::messages::fold_request::{Asking, RawFoldRequest};
use crate::state::messages::fold_vote::RawFoldVote;
use crate::state::store::{Budget, LogId};
use crate::types::{Instant, Name};

/// The maximum number of members that are asked in a gossip interval.
const ASKED_PER_INTERVAL: usize = 128;

impl Folds {
    /// Lets the next step of the jobs check for a fold, or continue to lead one.
    pub(crate) const fn on_timer(&mut self) {
        self.is_due = true;
    }

    /// Gives up this node's own plans for a fold, because another member leads one. Begins to compute the digests for a
    /// request that waits for them, unless a pass for the same proposal is under way.
    fn follow(&mut self, waiting: Option<(LogId, Sender, RawFoldRequest)>) {
        self.is_due = false;
        self.job = match (core::mem::take(&mut self.job), waiting) {
            (Job::Vote(digests, ..), Some((proposal, sender, raw))) if digests.watch.proposal == Some(proposal) => {
                Job::Vote(digests, sender, raw)
            }
            (_, Some((proposal, sender, raw))) => Job::Vote(Digests::new(proposal.era(), Some(proposal)), sender, raw),
            (_, None) => Job::None,
        };
    }

    /// Handles the return of a member that has been [absent](super) since the time `since`.
    pub(crate) fn on_member_return(&mut self, since: Instant) {
        self.votes.on_member_return(since);
    }

    /// Records the vote of a member on this node's proposal.
    pub(crate) fn on_fold_vote(&mut self, cx: &mut Context, sender: Sender, raw: &RawFoldVote) {
        let vote = raw.proposal().map(|proposal| Vote { proposal, waits_for: raw.waits_for() });
        match sender.slot.zip(vote).map_or(Tally::Late, |(slot, vote)| self.votes.on_vote(slot, vote)) {
            Tally::Late => cx.counters.late_answers += 1,
            Tally::Recorded => {}
            Tally::Complete => cx.arm_earlier(Timer::Fold, cx.now() + cx.params.gossip_interval / 4),
        }
    }
}

impl States {
    pub(super) fn input_of_votes<'a>(
        &'a self,
        cx: &'a Context,
        members: &'a Members,
        digests: Option<Digests>,
    ) -> Input<Facts<'a>> {
        let disk = match self.folds.pledge_ticket {
            _ if self.kept.as_ref().is_none_or(|kept| kept.is_failing) => Disk::None,
            Some(ticket) if !self.is_stored(ticket) => Disk::Writing,
            Some(_) | None => Disk::Stored,
        };
        Input {
            now: cx.now(),
            settle_time: members.settle_time(),
            me: Process { id: cx.me.id, boot: cx.me.boot.tag() },
            installed: self.installed.id(),
            disk,
            view: Facts { cx, members, digests },
        }
    }

    /// Runs a step of the votes, and carries out its output, except for messages and the checkpoint.
    fn step_votes(
        &mut self,
        cx: &mut Context,
        members: &Members,
        digests: Option<Digests>,
        step: impl FnOnce(&mut Votes, &Input<Facts<'_>>) -> Output,
    ) -> Output {
        // The input borrows this struct, but does not read the votes.
        let mut votes = core::mem::take(&mut self.folds.votes);
        let output = step(&mut votes, &self.input_of_votes(cx, members, digests));
        (self.folds.status.waits_for, self.folds.votes) = (votes.waits_for(), votes);
        if let Some(proposal) = output.end_era {
            self.writers.end_era_of(proposal, &self.installed);
        }
        if output.store {
            self.folds.pledge_ticket = self.request_snapshot();
        }
        if let Some(member) = output.notice {
            let name = members.table.find(member).and_then(|slot| Name::accepted(members.table.name(slot)));
            cx.notify(Notice::FoldWaits { member, name });
        }
        if let Some(at) = output.timer {
            cx.arm(Timer::Fold, at);
        }
        output
    }

    /// Handles a change of the membership. `up` is the slot of a member that has come up, or `None` if one has gone.
    pub(crate) fn on_member_change(&mut self, cx: &mut Context, members: &Members, up: Option<MemberSlot>) {
        self.folds.votes.on_member_change(up);
        if self.folds.votes.is_leading() {
            cx.arm_earlier(Timer::Fold, cx.now() + cx.params.gossip_interval);
        }
        self.note_need(cx, members, Change::Other);
    }

    /// Continues the pass over the store that a fold waits for, and then takes the step that has waited. `has_majority`
    /// is `false` if this node is [stranded](crate::Node::stranded).
    pub(in crate::state) fn continue_fold(
        &mut self,
        cx: &mut Context,
        members: &Members,
        has_majority: bool,
        budget: &mut Budget,
    ) {
        while budget.left() > 0 && !self.folds.is_installing() {
            let ended_era = self.writers.ended_era;
            let (folds, keys) = self.folds_and_keys();
            match core::mem::take(&mut folds.job) {
                Job::None if !core::mem::take(&mut folds.is_due) => return,
                Job::None if folds.votes.is_leading() || !cx.is_member() => {
                    self.lead(cx, members, has_majority, None, None)
                }
                Job::None => match folds.need.begin_check(keys.store, &cx.params.limits, &mut folds.marks) {
                    Some(check) => folds.job = Job::Check(check),
                    None => self.lead(cx, members, has_majority, None, None),
                },
                Job::Check(mut check) => {
                    let is_finished = |log| {
                        keys.store.log(log).id().era() <= ended_era || keys.writer_slot(&members.table, log).is_none()
                    };
                    match check.step(keys, &cx.params.limits, is_finished, (&mut folds.gains, &mut folds.marks), budget)
                    {
                        Some(needed) => self.lead(cx, members, has_majority, needed, None),
                        None => folds.job = Job::Check(check),
                    }
                }
                Job::Lead(mut digests) => match digests.step(keys, budget) {
                    Some(()) => {
                        folds.passes += 1;
                        let digests = digests.for_leader(folds.passes);
                        self.lead(cx, members, has_majority, Some(digests.watch.era), Some(digests));
                    }
                    None => folds.job = Job::Lead(digests),
                },
                Job::Vote(mut digests, sender, raw) => match digests.step(keys, budget) {
                    Some(()) => {
                        let is_same = |slot: &MemberSlot| {
                            members.table.at(*slot).is_some_and(|leader| leader.boot == sender.boot)
                        };
                        let sender = Sender { slot: sender.slot.filter(is_same), ..sender };
                        self.answer_leader(cx, members, (sender, &raw), Some(digests.for_voter()));
                    }
                    None => folds.job = Job::Vote(digests, sender, raw),
                },
                Job::Make(maker, log) => self.continue_checkpoint(cx, members, (maker, log), budget),
            }
        }
    }

    /// Takes the next step as the leader, or proposes a fold up to the era `needed`. If that step reads digests and
    /// there are none, begins to compute them instead.
    fn lead(
        &mut self,
        cx: &mut Context,
        members: &Members,
        has_majority: bool,
        needed: Option<u32>,
        digests: Option<Digests>,
    ) {
        let votes = &mut self.folds.votes;
        if !cx.is_member() {
            return votes.resign();
        }
        if !has_majority {
            // Only a check can tell whether the fold that this node gives up is still needed.
            self.folds.is_due |= votes.is_leading();
            votes.resign();
            return self.report_obstacle(cx, members, needed.is_some());
        }
        let proposal = votes.digests_needed();
        if let (None, Some(era)) = (digests, proposal.map(LogId::era).or(needed)) {
            self.folds.job = Job::Lead(Digests::new(era, proposal));
            return;
        }
        // The input borrows the context, so the step draws from a copy of its generator.
        let mut rng = cx.rng.clone();
        let new_id = |era| LogId::of_checkpoint(era, members.roster.up_count(), rng.next_u32());
        let output = self.step_votes(cx, members, digests, |votes, input| votes.on_timer(input, needed, new_id));
        cx.rng = rng;
        if let Some(id) = output.make {
            self.begin_checkpoint(cx, members, id);
        }
        if let Some(first) = output.ask_from {
            let rest = ask(cx, members, &self.folds.votes, first);
            if let Some(pause) = self.folds.votes.on_asked(rest, members.settle_time(), cx.params.gossip_interval) {
                cx.arm(Timer::Fold, cx.now() + pause);
            }
        }
    }

    /// Names a member that is absent or missing, if a fold is needed although this node may not lead it.
    fn report_obstacle(&mut self, cx: &mut Context, members: &Members, is_needed: bool) {
        // With voters, the return of a missing member need not help.
        let missing = || if cx.params.voters.is_none() { members.missing.named().next() } else { None };
        let absent = || members.absent_before(cx, cx.now()).or_else(|| missing().map(|missing| missing.id));
        let obstacle = if is_needed { absent() } else { None };
        self.step_votes(cx, members, None, |votes, _| Output {
            notice: votes.note_obstacle(obstacle),
            ..Output::default()
        });
    }

    /// Returns the request of the fold that this node leads.
    pub(crate) fn fold_request(&self) -> Option<RawFoldRequest> {
        let Request { proposal, parent, number, logs, totals, members, waits_for } =
            self.folds.votes.request(self.installed.id())?;
        Some(RawFoldRequest::new((proposal, parent), number, [logs, totals, members], waits_for))
    }

    /// Handles a leader's request to agree to a proposed checkpoint. Answers only if this node has agreed.
    pub(crate) fn on_fold_request(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        raw: &RawFoldRequest,
    ) {
        // A node that is amid an unset, or about to have another checkpoint, cannot judge the request. The leader asks again.
        if !self.store.has_marks() && !self.folds.is_installing() && !matches!(self.folds.job, Job::Make(..)) {
            self.answer_leader(cx, members, (sender, raw), None);
        }
    }

    /// Votes on a request. If that takes digests and there are none, begins to compute them instead.
    fn answer_leader(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (sender, raw): (Sender, &RawFoldRequest),
        digests: Option<Digests>,
    ) {
        let (Some(proposal), true) = (raw.proposal(), cx.is_member() && sender.slot.is_some()) else { return };
        let (logs, totals, waits_for) = (raw.logs(), raw.totals(), raw.waits_for());
        let request = Request {
            proposal,
            parent: raw.parent(),
            number: raw.number(),
            logs,
            totals,
            members: raw.members(),
            waits_for,
        };
        let from = Process { id: sender.id, boot: sender.boot.tag() };
        let output = self.step_votes(cx, members, digests, |votes, input| votes.on_request(input, from, &request));
        if output.timer.is_some() {
            self.folds.follow(output.needs_digests.then_some((proposal, sender, *raw)));
        }
        if output.needs_digests {
            self.jobs.wake(cx);
        }
        let Some(vote) = output.vote else { return };
        if let Err(reason) = cx.answer(sender, RawFoldVote::new(vote.proposal, vote.waits_for).into()) {
            cx.counters.count_drop(reason);
        }
    }

    /// Takes over the agreements to proposed checkpoints that a seed, or this node's former process, has made.
    pub(crate) fn on_fold_notes(&mut self, cx: &Context, notes: &RawFoldNotes) {
        self.writers.end_era(notes.ended_era());
        let last = self.folds.open_proposals(&self.installed).last();
        for (proposal, raw) in notes.pledges() {
            let (leader, number, cutoff) = (raw.leader(), raw.number(), raw.cutoff(cx.now()));
            let pledge = Pledge { proposal, leader, number, cutoff, is_checked: false };
            if self.folds.votes.inherit(pledge, self.installed.id()) {
                self.writers.end_era_of(proposal, &self.installed);
            }
        }
        // A member that meets another cluster is ready already, but lacks the input of that cluster's fold.
        if cx.life.has_caught_up() && self.folds.open_proposals(&self.installed).last() != last {
            self.folds.votes.note_asked(cx.now());
        }
    }
}

/// Sends the request to the members of the present round, from the slot `first` on. If the budget or the outbox refuses
/// a request, returns the member with which the round must continue.
fn ask(cx: &mut Context, members: &Members, votes: &Votes, first: MemberSlot) -> Option<MemberSlot> {
    let from_first =
        |(nth, word): (u32, u64)| word & u64::MAX.checked_shl(first.number().saturating_sub(64 * nth)).unwrap_or(0);
    let asked = (0..).zip(votes.asked(members.roster.up_marks().words())).map(from_first);
    let mut slots = marked::<MemberSlot>(asked).enumerate();
    let rest = slots.find(|(nth, slot)| {
        let has_budget =
            *nth < ASKED_PER_INTERVAL && cx.has_budget() && cx.budgets.datagrams.covers(cx.now(), *nth as u32 + 1);
        !has_budget || !cx.try_push(members.table.outgoing(*slot, Asking.into()))
    });
    rest.map(|(_, slot)| slot)
}
