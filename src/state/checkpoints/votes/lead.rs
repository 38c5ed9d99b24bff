//! Proposes a checkpoint, and collects the votes of all members.
//!
//! The leader asks in rounds. The *cutoff* is the time at which all members that are up have pledged. The leader waits
//! only for members that became absent before the cutoff. All others have pledged, or have inherited a pledge when
//! they joined. So a fold ends even under constant churn.
//!
//! A vote shows the voter's logs only at that moment. A write that reaches it later comes from a process that has not
//! voted yet, and whose own vote would reveal the write. If such a process may have ended, the proposal is *doubtful*.
//! When all have confirmed it, the leader repeats it under a new id, so that all compare their logs again.

use super::answers::Answer;
use super::{Input, Output, Pledge, Request, View, Vote, Votes};
use crate::bounded::MemberSlot;
use crate::state::store::LogId;
use crate::types::{Instant, NodeId, Span};

/// The leader of a compaction asks all members at this interval, which also serves as its heartbeat. The unit is the
/// time in which an update reaches all members.
const SLOW_ROUND: u32 = 4;
/// The maximum number of successive rounds in which the leader asks only the members that have not agreed yet.
const QUICK_ROUNDS: u32 = 32;
/// The maximum number of doubtful proposals that a leader repeats in one fold. While restarts overlap, all are doubtful.
/// A write escapes a repetition only if it moves on once more, from another process that then ends without a vote.
const REPEATS_MAX: u8 = 2;
/// A member assumes that the leader of a compaction has failed if no request comes for this many settle times.
pub(super) const SILENCE: u32 = 3 * SLOW_ROUND;
/// Before a member leads a compaction, it waits a while for each member with a lower id, but for at most this many.
const RANK_MAX: usize = 3;
/// The time between two notices to the program that a compaction is waiting for a member.
const NOTICE_PAUSE: Span = Span::secs(60);

/// The progress of the fold that this node leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Leading {
    pub proposal: Proposal,
    rounds: Rounds,
}

/// The checkpoint that this node proposes, and the digests in its requests.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct Proposal {
    id: LogId,
    /// The value of [`View::versions_digest`] at the proposal. If it changes, the leader makes a new proposal.
    versions: u64,
    logs: u64,
    totals: u64,
    members: u64,
    cutoff: Option<Instant>,
    /// Whether this node knew of an absent process when it made the proposal.
    had_absences: bool,
    /// Whether a process that may have further writes may have been replaced before its vote.
    is_doubtful: bool,
    /// The number of doubtful proposals that were repeated before this one.
    repeats: u8,
}

impl Proposal {
    /// See [`Votes::on_member_return`]. The member may be back as another process.
    pub fn on_member_return(&mut self, since: Instant) {
        self.cutoff.take_if(|cutoff| *cutoff >= since);
        self.is_doubtful |= self.had_absences && self.cutoff.is_none();
    }
}

/// The pace at which the leader asks and reports. No vote counts more or less because of it.
#[derive(Clone, Copy, Debug, Default)]
struct Rounds {
    /// The time at which the digests of the logs and of the totals were computed.
    digests_at: Instant,
    /// The last absent member for which a voter has said that it waits.
    awaited: Option<NodeId>,
    /// The next slot to ask, while a round is under way.
    next_slot: Option<MemberSlot>,
    /// The time at which the last round to all members began, and whether the present round is that one.
    slow_at: Instant,
    is_slow: bool,
    /// The number of rounds since the proposal, or since the last change of the membership.
    count: u32,
    /// The number of members that had not agreed to the proposed checkpoint at the last count.
    missing_votes: u32,
    /// The earliest time for the next notice that the fold waits.
    notice_from: Instant,
}

/// The effect of a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tally {
    /// This node does not lead that proposal.
    Late,
    Recorded,
    /// All members have answered, so the timer should fire soon.
    Complete,
}

impl Votes {
    pub const fn is_leading(&self) -> bool {
        self.leading.is_some()
    }

    /// Returns the proposal whose digests the next call of [`Votes::on_timer`] may read, if this node leads.
    pub fn digests_needed(&self) -> Option<LogId> {
        self.leading.filter(|leading| leading.rounds.next_slot.is_none()).map(|leading| leading.proposal.id)
    }

    /// Returns how long this node waits before it leads a fold. Members with lower ids wait less.
    pub fn wait_before_leading(&self, input: &Input<impl View>) -> Span {
        let Input { now, settle_time, ref view, .. } = *input;
        let rank = view.ids_below(input.me.id).take(RANK_MAX).count() as u32;
        let rest = self.asked_at.map_or(Span::ZERO, |at| (settle_time * SILENCE).saturating_sub(now.since(at)));
        rest + settle_time / 2 + settle_time * (rank * 2)
    }

    /// Handles a change of the membership. `up` is the slot of a member that has come up, or `None` if one has gone.
    /// A new process does not end the proposal, but has to vote itself.
    pub fn on_member_change(&mut self, up: Option<MemberSlot>) {
        let Some(leading) = &mut self.leading else { return };
        if let Some(slot) = up {
            let former = self.answers.replace(slot, Answer::None);
            leading.proposal.is_doubtful |= former == Some(Answer::None);
        }
        leading.rounds.count = 0;
    }

    /// Gives up this node's proposal.
    pub const fn resign(&mut self) {
        self.leading = None;
    }

    /// Records the member for which a fold waits that this node may not lead. Returns it if the program should be told.
    pub fn note_obstacle(&mut self, member: Option<NodeId>) -> Option<NodeId> {
        debug_assert!(!self.is_leading(), "a leader learns from the votes for whom it waits");
        if core::mem::replace(&mut self.waits_for, member) == member { None } else { member }
    }

    /// Takes the next step as the leader. If this node does not lead, proposes to fold up to the era `needed`, if any.
    /// `new_id` returns a fresh id for a checkpoint of an era.
    pub fn on_timer(
        &mut self,
        input: &Input<impl View>,
        needed: Option<u32>,
        mut new_id: impl FnMut(u32) -> LogId,
    ) -> Output {
        let mut output = Output::default();
        let mut leading = self.leading.take();
        if leading.is_none() {
            self.waits_for = None;
            leading = needed.and_then(|era| self.propose(input, era, &mut new_id, &mut output));
        }
        self.leading = match leading {
            Some(leading) if leading.rounds.next_slot.is_none() => self.end_round(input, leading, new_id, &mut output),
            leading => leading,
        };
        output.ask_from = self.leading.and_then(|leading| leading.rounds.next_slot);
        debug_assert!(output.make.is_none() || !self.is_leading(), "a proposal becomes a checkpoint once");
        output
    }

    /// Decides between making the checkpoint, proposing another one, and asking again. Returns the state for the next
    /// round, if there is one.
    fn end_round(
        &mut self,
        input: &Input<impl View>,
        mut leading: Leading,
        new_id: impl FnMut(u32) -> LogId,
        output: &mut Output,
    ) -> Option<Leading> {
        let Input { now, settle_time, ref view, .. } = *input;
        let Proposal { id, versions: proposed, is_doubtful, repeats, .. } = leading.proposal;
        let is_confirmed = self.count_votes(input, &mut leading, output) && output.is_pledge_safe(input.disk);
        let is_due = is_confirmed || now.since(leading.rounds.digests_at) >= settle_time / 2;
        let versions = if is_due { view.versions_digest(id.era()) } else { Some(proposed) };
        let is_agreed = is_confirmed && versions == Some(proposed);
        // All members that are up have answered, so a missing answer is that of a member that has gone.
        let is_repeated = is_agreed && repeats < REPEATS_MAX && (is_doubtful || self.answers.contains(Answer::None));
        if is_agreed && !is_repeated {
            output.make = Some(id);
            return None;
        }
        if is_repeated || versions.is_some_and(|versions| versions != proposed) {
            let notice_from = leading.rounds.notice_from;
            leading = self.propose(input, id.era(), new_id, output)?;
            (leading.rounds.notice_from, leading.proposal.repeats) = (notice_from, repeats + u8::from(is_repeated));
        } else if is_due && (leading.rounds.missing_votes > 0 || self.answers.contains(Answer::Waiting)) {
            leading.proposal.logs = view.logs_digest(id.era()).unwrap_or(leading.proposal.logs);
            (leading.proposal.totals, leading.rounds.digests_at) = (view.totals_digest(id), now);
        }
        leading.proposal.members = view.members_digest();
        let rounds = &mut leading.rounds;
        rounds.is_slow = now >= rounds.slow_at + settle_time * SLOW_ROUND;
        if rounds.is_slow {
            rounds.slow_at = now;
        }
        // The first slot is that of this node.
        (rounds.next_slot, rounds.count) = (Some(MemberSlot::FIRST.next()), rounds.count.saturating_add(1));
        Some(leading)
    }

    /// Proposes a new checkpoint, and discards all votes. If the logs to fold have gaps, sets the timer to try again.
    fn propose(
        &mut self,
        input: &Input<impl View>,
        era: u32,
        mut new_id: impl FnMut(u32) -> LogId,
        output: &mut Output,
    ) -> Option<Leading> {
        let Input { now, ref view, .. } = *input;
        let after_slow_round = now + input.settle_time * SLOW_ROUND;
        let Some((versions, logs)) = view.versions_digest(era).zip(view.logs_digest(era)) else {
            output.timer = Some(after_slow_round);
            return None;
        };
        let id = new_id(era);
        self.proposals += 1;
        let (leader, number) = (input.me.boot, self.proposals);
        if self
            .pledges
            .add(Pledge { proposal: id, leader, number, cutoff: Some(now), is_checked: true }, input.installed)
        {
            output.end_era = Some(id);
        }
        output.store = true;
        self.answers.begin(view.up());
        let missing_votes = self.answers.count(view.up(), Answer::None);
        Some(Leading {
            proposal: Proposal {
                id,
                versions,
                logs,
                totals: view.totals_digest(id),
                members: 0,
                cutoff: None,
                had_absences: view.absent_before(now).is_some(),
                is_doubtful: false,
                repeats: 0,
            },
            rounds: Rounds {
                digests_at: now,
                slow_at: now,
                missing_votes,
                notice_from: after_slow_round,
                ..Rounds::default()
            },
        })
    }

    /// Returns whether all members that are up have confirmed the proposal, and no absent member blocks it.
    fn count_votes(&mut self, input: &Input<impl View>, leading: &mut Leading, output: &mut Output) -> bool {
        let (Leading { proposal, rounds }, answers, view) = (leading, &self.answers, &input.view);
        let silent = answers.first(view.up(), Answer::None);
        let is_anyone_waiting = answers.first(view.up(), Answer::Waiting).is_some();
        debug_assert!(answers.covers(view.up()), "each member that comes up is reported");
        rounds.missing_votes = answers.count(view.up(), Answer::None);
        if silent.is_none() {
            proposal.cutoff.get_or_insert(input.now);
        }
        let absent = proposal.cutoff.and_then(|cutoff| view.absent_before(cutoff));
        let awaited = if is_anyone_waiting { rounds.awaited } else { None };
        let lagging = if rounds.count >= QUICK_ROUNDS { silent.map(|slot| view.id_at(slot)) } else { None };
        self.waits_for = absent.or(awaited).or(lagging);
        if self.waits_for.is_some() && input.now >= rounds.notice_from {
            (output.notice, rounds.notice_from) = (self.waits_for, input.now + NOTICE_PAUSE);
        }
        silent.is_none() && !is_anyone_waiting && absent.is_none()
    }

    /// Returns the bits of those members in `up` that the present round includes.
    pub fn asked<'a>(&'a self, up: &'a [u64]) -> impl Iterator<Item = u64> + 'a {
        let (up, spared): (&[u64], &[Answer]) = match self.leading.map(|leading| leading.rounds) {
            None => (&[], &[]),
            Some(Rounds { is_slow: true, .. }) => (up, &[]),
            Some(Rounds { count: 1, .. }) => (up, &[Answer::Confirmed]),
            Some(_) => (up, &[Answer::Waiting, Answer::Confirmed]),
        };
        self.answers.without(up, spared)
    }

    /// Notes how far the present round has come: `rest` is the first member that could not be asked. Returns the pause
    /// before the next call of [`Votes::on_timer`].
    pub fn on_asked(&mut self, rest: Option<MemberSlot>, settle_time: Span, gossip_interval: Span) -> Option<Span> {
        let rounds = &mut self.leading.as_mut()?.rounds;
        debug_assert!(rounds.next_slot.is_some_and(|next| rest.is_none_or(|rest| rest >= next)), "a round moves on");
        rounds.next_slot = rest;
        Some(match rest {
            Some(_) => gossip_interval,
            None if rounds.count <= QUICK_ROUNDS && rounds.missing_votes > 0 => settle_time / 4,
            None => settle_time,
        })
    }

    /// Returns the request of the fold that this node leads.
    pub fn request(&self, installed: Option<LogId>) -> Option<Request> {
        let Proposal { id, logs, totals, members, .. } = self.leading?.proposal;
        let (number, waits_for) = (self.proposals, self.waits_for);
        Some(Request { proposal: id, parent: installed, number, logs, totals, members, waits_for })
    }

    /// Records the vote of the member at `slot`.
    pub fn on_vote(&mut self, slot: MemberSlot, vote: Vote) -> Tally {
        let leading = self.leading.as_mut().filter(|leading| leading.proposal.id == vote.proposal);
        let Some(Leading { proposal, rounds }) = leading else { return Tally::Late };
        rounds.awaited = vote.waits_for.or(rounds.awaited);
        // This node will not see how an absence ends of which only the voter knows.
        proposal.is_doubtful |= vote.waits_for.is_some() && !proposal.had_absences;
        let new = if vote.waits_for.is_some() { Answer::Waiting } else { Answer::Confirmed };
        match (self.answers.replace(slot, new), new) {
            // The member for which this voter waited may be back. Reset the cutoff time, so that the leader waits for
            // that member again if it fails before voting.
            (Some(Answer::Waiting), Answer::Confirmed) => proposal.cutoff = None,
            (Some(Answer::None), _) => rounds.missing_votes = rounds.missing_votes.saturating_sub(1),
            (None | Some(Answer::Waiting | Answer::Confirmed), _) => return Tally::Recorded,
        }
        if rounds.missing_votes == 0 && rounds.next_slot.is_none() { Tally::Complete } else { Tally::Recorded }
    }
}
