//! Proposes a checkpoint, and collects the votes of all members.
//!
//! The leader asks in rounds. The *cutoff* is the time at which all members that are up have [pledged](super). The
//! leader waits only for members that became absent before the cutoff. All others have pledged, or have inherited a
//! pledge when they joined. So a fold ends even under constant churn.

use super::digests::members_digest;
use crate::bounded::MemberSlot;
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::messages::fold_notes::Pledge;
use crate::state::messages::fold_request::{Asking, RawFoldRequest};
use crate::state::messages::fold_vote::RawFoldVote;
use crate::state::store::LogId;
use crate::types::{Instant, Name, NodeId, Span};

/// The maximum number of members that are asked in a gossip interval.
const ASKED_PER_INTERVAL: usize = 128;
/// The leader of a compaction asks all members at this interval, which also serves as its heartbeat. The unit is the
/// time in which an update reaches all members.
const SLOW_ROUND: u32 = 4;
/// The maximum number of successive rounds in which the leader asks only the members that have not agreed yet.
const QUICK_ROUNDS: u32 = 32;
/// A member assumes that the leader of a compaction has failed if no request comes for this many settle times.
pub(super) const SILENCE: u32 = 3 * SLOW_ROUND;
/// Before a member leads a compaction, it waits a while for each member with a lower id, but for at most this many.
const RANK_MAX: usize = 3;
/// The time between two notices to the program that a compaction is waiting for a member.
const NOTICE_PAUSE: Span = Span::secs(60);

/// The answer of a member to the checkpoint that this node has proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Vote {
    None,
    /// The member has agreed, but waits for an unreachable member that may have further writes.
    Waiting,
    Confirmed,
}

/// The progress of the compaction of shared keys (the fold) that this node leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Leading {
    proposal: LogId,
    /// The value of [`States::versions_digest`] at the proposal. If it changes, the leader makes a new proposal.
    versions: u64,
    /// The digests of the logs and of the totals, and the time at which they were computed.
    logs: u64,
    totals: u64,
    digests_at: Instant,
    members: u64,
    cutoff: Option<Instant>,
    /// The last absent member for which a voter has said that it waits.
    awaited: Option<NodeId>,
    /// The next slot to ask, while a round is under way.
    next_slot: Option<MemberSlot>,
    /// The time at which the last round to all members began, and whether the present round is that one.
    slow_round_at: Instant,
    is_slow_round: bool,
    quick_rounds: u32,
    /// The number of members that had not agreed to the proposed checkpoint at the last count.
    missing_votes: u32,
    /// The earliest time for the next notice that the fold waits.
    notice_from: Instant,
}

impl States {
    /// Returns how long this node waits before it leads a fold. Members with lower ids wait less.
    pub(super) fn wait_before_leading(&self, cx: &Context, members: &Members) -> Span {
        let lower = members.roster.up().iter().filter(|slot| members.table.get(**slot).id < cx.me.id);
        let rank = lower.take(RANK_MAX).count() as u32;
        let silence = members.settle_time() * SILENCE;
        let rest = self.folds.asked_at.map_or(Span::ZERO, |at| silence.saturating_sub(cx.now().since(at)));
        rest + members.settle_time() / 2 + members.settle_time() * (rank * 2)
    }

    /// Handles a change of the membership. `up` is the slot of a member that has come up, or `None` if one has gone.
    pub(crate) fn on_member_change(&mut self, cx: &mut Context, members: &Members, up: Option<MemberSlot>) {
        self.writers.note_member_change();
        if let Some(leading) = &mut self.folds.leading {
            up.into_iter().for_each(|slot| self.folds.votes[slot.index()] = Vote::None);
            leading.quick_rounds = 0;
            cx.arm_earlier(Timer::Fold, cx.now() + cx.params.gossip_interval);
        }
        self.note_other_change(cx, members);
    }

    /// Handles the return of a member that has been [absent](super) since the time `since`.
    pub(crate) fn on_member_return(&mut self, since: Instant) {
        self.folds.pledges.note_return(since);
        if let Some(leading) = &mut self.folds.leading {
            leading.cutoff = leading.cutoff.filter(|cutoff| *cutoff < since);
        }
    }

    /// Begins to lead a compaction if the store needs one, or takes the next step as its leader. `has_majority` is
    /// `false` if this node is [stranded](crate::Node::stranded).
    pub(crate) fn on_fold_timer(&mut self, cx: &mut Context, members: &Members, has_majority: bool) {
        let leading = self.folds.leading.take();
        if !cx.is_member() {
            return;
        }
        if !has_majority || self.older_member(members).is_some() {
            return self.report_obstacle(cx, members);
        }
        let Some(mut leading) = leading.or_else(|| self.begin_to_lead(cx, members)) else { return };
        if leading.next_slot.is_none() {
            let is_confirmed = self.count_votes(cx, members, &mut leading) && self.is_pledge_stored();
            let is_due = is_confirmed || cx.now().since(leading.digests_at) >= members.settle_time() / 2;
            let versions = if is_due { self.versions_digest(leading.proposal.era()) } else { Some(leading.versions) };
            if is_confirmed && versions == Some(leading.versions) {
                self.make_checkpoint(cx, members, leading.proposal);
                return;
            }
            if versions.is_some_and(|versions| versions != leading.versions) {
                let Some(proposed) = self.propose(cx, members, leading.proposal.era()) else { return };
                leading = Leading { notice_from: leading.notice_from, ..proposed };
            } else if is_due && leading.missing_votes > 0 {
                leading.logs = self.logs_digest(leading.proposal.era()).unwrap_or(leading.logs);
                (leading.totals, leading.digests_at) = (self.totals_digest(leading.proposal), cx.now());
            }
            leading.is_slow_round = cx.now() >= leading.slow_round_at + members.settle_time() * SLOW_ROUND;
            leading.slow_round_at = if leading.is_slow_round { cx.now() } else { leading.slow_round_at };
            (leading.next_slot, leading.members) = (Some(LOCAL_SLOT.next()), members_digest(members));
            leading.quick_rounds = leading.quick_rounds.saturating_add(1);
        }
        self.ask_next_members(cx, members, &mut leading);
        self.folds.leading = Some(leading);
    }

    fn begin_to_lead(&mut self, cx: &mut Context, members: &Members) -> Option<Leading> {
        self.folds.status.waits_for = None;
        let era = self.era_to_fold(cx, members)?;
        self.propose(cx, members, era)
    }

    /// Names a member for which a fold waits, if one is needed although this node may not lead it.
    fn report_obstacle(&mut self, cx: &mut Context, members: &Members) {
        let is_needed = self.era_to_fold(cx, members).is_some();
        let waits_for = if is_needed { self.obstacle(cx, members) } else { None };
        if let Some(member) = waits_for.filter(|member| Some(*member) != self.folds.status.waits_for) {
            notify_wait(cx, members, member);
        }
        self.folds.status.waits_for = waits_for;
    }

    /// Returns a member that is older, absent or missing. With voters, the return of a missing member need not help.
    fn obstacle(&mut self, cx: &Context, members: &Members) -> Option<NodeId> {
        let missing = if cx.params.voters.is_none() { members.missing.named().next() } else { None };
        self.older_member(members).or(members.absent_before(cx, cx.now())).or(missing.map(|missing| missing.id))
    }

    /// Proposes a new checkpoint, and discards all votes. If the logs to fold have gaps, sets the timer to try again.
    fn propose(&mut self, cx: &mut Context, members: &Members, era: u32) -> Option<Leading> {
        let Some((versions, logs)) = self.versions_digest(era).zip(self.logs_digest(era)) else {
            cx.arm(Timer::Fold, cx.now() + members.settle_time() * SLOW_ROUND);
            return None;
        };
        let proposal = LogId::of_checkpoint(era, members.up_count(), cx.rng.next_u32());
        self.folds.proposals += 1;
        let (leader, number) = (cx.me.boot.tag(), self.folds.proposals);
        self.pledge(Pledge { proposal, leader, number, cutoff: Some(cx.now()), is_checked: true });
        self.folds.pledge_ticket = self.request_snapshot();
        self.folds.votes[..members.table.end() as usize].fill(Vote::None);
        Some(Leading {
            proposal,
            versions,
            logs,
            totals: self.totals_digest(proposal),
            digests_at: cx.now(),
            members: 0,
            cutoff: None,
            awaited: None,
            next_slot: None,
            slow_round_at: cx.now(),
            is_slow_round: false,
            quick_rounds: 0,
            missing_votes: members.roster.up_len(),
            notice_from: cx.now() + members.settle_time() * SLOW_ROUND,
        })
    }

    /// Returns whether all members that are up have confirmed the proposal, and no [absent](super) member blocks it.
    fn count_votes(&mut self, cx: &mut Context, members: &Members, leading: &mut Leading) -> bool {
        let votes = &self.folds.votes;
        let with = |vote| members.roster.up().iter().copied().filter(move |slot| votes[slot.index()] == vote);
        let (silent, is_anyone_waiting) = (with(Vote::None).next(), with(Vote::Waiting).next().is_some());
        leading.missing_votes = with(Vote::None).count() as u32;
        if silent.is_none() {
            leading.cutoff.get_or_insert(cx.now());
        }
        let absent = leading.cutoff.and_then(|cutoff| members.absent_before(cx, cutoff));
        let lagging = silent.filter(|_| leading.quick_rounds >= QUICK_ROUNDS).map(|slot| members.table.get(slot).id);
        let waits_for = absent.or(leading.awaited.filter(|_| is_anyone_waiting)).or(lagging);
        self.folds.status.waits_for = waits_for;
        if let Some(member) = waits_for.filter(|_| cx.now() >= leading.notice_from) {
            leading.notice_from = cx.now() + NOTICE_PAUSE;
            notify_wait(cx, members, member);
        }
        silent.is_none() && !is_anyone_waiting && absent.is_none()
    }

    /// Sends the request to the next members of the present round, and sets the timer.
    fn ask_next_members(&self, cx: &mut Context, members: &Members, leading: &mut Leading) {
        let is_quick = leading.quick_rounds <= QUICK_ROUNDS;
        let is_asked = |slot: &MemberSlot| match self.folds.votes[slot.index()] {
            Vote::None => true,
            Vote::Waiting => leading.is_slow_round || leading.quick_rounds == 1,
            Vote::Confirmed => leading.is_slow_round,
        };
        let is_up = |slot: &MemberSlot| members.table.at(*slot).is_some_and(|member| member.state.is_up());
        let mut slots = members
            .table
            .used_slots(leading.next_slot.unwrap_or(LOCAL_SLOT.next()))
            .filter(is_up)
            .filter(is_asked)
            .enumerate();
        // If the budget or the outbox refuses a request, the next call continues with that member.
        let rest = slots.find(|(nth, slot)| {
            let has_budget =
                *nth < ASKED_PER_INTERVAL && cx.has_budget() && cx.budgets.datagrams.covers(cx.now(), *nth as u32 + 1);
            !has_budget || !cx.try_push(members.outgoing(*slot, Asking.into()))
        });
        leading.next_slot = rest.map(|(_, slot)| slot);
        let pause = match leading.next_slot {
            Some(_) => cx.params.gossip_interval,
            None if is_quick && leading.missing_votes > 0 => members.settle_time() / 4,
            None => members.settle_time(),
        };
        cx.arm(Timer::Fold, cx.now() + pause);
    }

    /// Returns the request of the fold that this node leads.
    pub(crate) fn fold_request(&self) -> Option<RawFoldRequest> {
        let Leading { proposal, logs, totals, members, .. } = self.folds.leading?;
        let checkpoints = (proposal, self.folds.checkpoint());
        Some(RawFoldRequest::new(
            checkpoints,
            self.folds.proposals,
            [logs, totals, members],
            self.folds.status.waits_for,
        ))
    }

    /// Records the vote of a member on this node's proposal.
    pub(crate) fn on_fold_vote(&mut self, cx: &mut Context, sender: Sender, vote: &RawFoldVote) {
        let leading = self.folds.leading.as_mut().filter(|leading| Some(leading.proposal) == vote.proposal());
        let Some((leading, slot)) = leading.zip(sender.slot) else {
            cx.counters.late_answers += 1;
            return;
        };
        leading.awaited = vote.waits_for().or(leading.awaited);
        let new = if vote.waits_for().is_some() { Vote::Waiting } else { Vote::Confirmed };
        match (core::mem::replace(&mut self.folds.votes[slot.index()], new), new) {
            // The member for which this voter waited may be back. Reset the cutoff time, so that the leader waits for
            // that member again if it fails before voting.
            (Vote::Waiting, Vote::Confirmed) => leading.cutoff = None,
            (Vote::None, _) => leading.missing_votes = leading.missing_votes.saturating_sub(1),
            (Vote::Waiting | Vote::Confirmed, _) => return,
        }
        if leading.missing_votes == 0 && leading.next_slot.is_none() {
            cx.arm_earlier(Timer::Fold, cx.now() + cx.params.gossip_interval / 4);
        }
    }
}

fn notify_wait(cx: &mut Context, members: &Members, member: NodeId) {
    let name = members.table.find(member).and_then(|slot| Name::accepted(members.table.name(slot)));
    cx.notify(Notice::FoldWaits { member, name });
}
