//! Connects the [votes](super::votes) to the node: gives them their input, and carries out their output.

use super::Folds;
use super::digests::Digests;
use super::need::Change;
use super::votes::{Disk, Input, Output, Pledge, Process, Request, Tally, Vote, Votes};
use crate::bounded::MemberSlot;
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::state::States;
use crate::state::messages::fold_notes::RawFoldNotes;
use crate::state::messages::fold_request::{Asking, RawFoldRequest};
use crate::state::messages::fold_vote::RawFoldVote;
use crate::state::store::LogId;
use crate::types::{Instant, Name};

/// The maximum number of members that are asked in a gossip interval.
const ASKED_PER_INTERVAL: usize = 128;

impl Folds {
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
    pub(super) fn input_of_votes<'a>(&'a self, cx: &'a Context, members: &'a Members) -> Input<Digests<'a>> {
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
            view: Digests { cx, members, keys: self.reader() },
        }
    }

    /// Runs a step of the votes, and carries out its output, except for messages and the checkpoint.
    fn step_votes(
        &mut self,
        cx: &mut Context,
        members: &Members,
        step: impl FnOnce(&mut Votes, &Input<Digests<'_>>) -> Output,
    ) -> Output {
        // The input borrows this struct, but does not read the votes.
        let mut votes = core::mem::take(&mut self.folds.votes);
        let output = step(&mut votes, &self.input_of_votes(cx, members));
        (self.folds.status.waits_for, self.folds.votes) = (votes.waits_for(), votes);
        if let Some(proposal) = output.end_era {
            self.end_era(proposal);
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
        self.writers.note_member_change();
        self.folds.votes.on_member_change(up);
        if self.folds.votes.is_leading() {
            cx.arm_earlier(Timer::Fold, cx.now() + cx.params.gossip_interval);
        }
        self.note_need(cx, members, Change::Other);
    }

    /// Begins to lead a compaction if the store needs one, or takes the next step as its leader. `has_majority` is
    /// `false` if this node is [stranded](crate::Node::stranded).
    pub(crate) fn on_fold_timer(&mut self, cx: &mut Context, members: &Members, has_majority: bool) {
        if !cx.is_member() {
            return self.folds.votes.resign();
        }
        if !has_majority || self.writers.older_member(members).is_some() {
            self.folds.votes.resign();
            return self.report_obstacle(cx, members);
        }
        let needed = if self.folds.votes.is_leading() { None } else { self.era_to_fold(cx, members) };
        // The input borrows the context, so the step draws from a copy of its generator.
        let mut rng = cx.rng.clone();
        let new_id = |era| LogId::of_checkpoint(era, members.roster.up_count(), rng.next_u32());
        let output = self.step_votes(cx, members, |votes, input| votes.on_timer(input, needed, new_id));
        cx.rng = rng;
        if let Some(id) = output.make {
            self.make_checkpoint(cx, members, id);
        }
        if let Some(first) = output.ask_from {
            let rest = ask(cx, members, &self.folds.votes, first);
            if let Some(pause) = self.folds.votes.on_asked(rest, members.settle_time(), cx.params.gossip_interval) {
                cx.arm(Timer::Fold, cx.now() + pause);
            }
        }
    }

    /// Names a member that is older, absent or missing, if a fold is needed although this node may not lead it.
    fn report_obstacle(&mut self, cx: &mut Context, members: &Members) {
        let obstacle = self.era_to_fold(cx, members).and_then(|_| {
            // With voters, the return of a missing member need not help.
            let missing = if cx.params.voters.is_none() { members.missing.named().next() } else { None };
            self.writers
                .older_member(members)
                .or(members.absent_before(cx, cx.now()))
                .or(missing.map(|missing| missing.id))
        });
        self.step_votes(cx, members, |votes, _| Output { notice: votes.note_obstacle(obstacle), ..Output::default() });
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
        let (from, can_fold) =
            (Process { id: sender.id, boot: sender.boot.tag() }, self.writers.older_member(members).is_none());
        let output = self.step_votes(cx, members, |votes, input| votes.on_request(input, from, &request, can_fold));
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
                self.end_era(proposal);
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
    let is_up = |slot: &MemberSlot| members.table.at(*slot).is_some_and(|member| member.state.is_up());
    let mut slots = members.table.used_slots(first).filter(is_up).filter(|slot| votes.asks(*slot)).enumerate();
    let rest = slots.find(|(nth, slot)| {
        let has_budget =
            *nth < ASKED_PER_INTERVAL && cx.has_budget() && cx.budgets.datagrams.covers(cx.now(), *nth as u32 + 1);
        !has_budget || !cx.try_push(members.table.outgoing(*slot, Asking.into()))
    });
    rest.map(|(_, slot)| slot)
}
