//! The voter's side of a fold: verifies and pledges proposals, and inherits pledges from a seed or a snapshot.

use super::lead::SILENCE;
use super::{Input, Output, Pledge, Process, Request, View, Vote, Votes};
use crate::state::store::LogId;
use crate::types::{Instant, Span};

/// A node computes the digests for a leader at most this many times in a settle time.
const CHECKS_IN_SETTLE_TIME: u32 = 4;

impl Votes {
    /// Handles the request of a member that leads a fold. Votes only if this node has pledged the proposal.
    pub fn on_request(&mut self, input: &Input<impl View>, from: Process, request: &Request) -> Output {
        let (proposal, mut output) = (request.proposal, Output::default());
        let is_outdated = input.installed.is_some_and(|installed| installed.era() >= proposal.era());
        if is_outdated || self.leading.is_some() && input.me.id < from.id {
            return output;
        }
        (self.leading, self.asked_at, self.waits_for) = (None, Some(input.now), request.waits_for);
        // If the leader falls silent, this node checks whether it has to lead the fold itself.
        output.timer = Some(input.now + self.wait_before_leading(input));
        output.end_era = Some(proposal);
        if request.members != input.view.members_digest() {
            return output;
        }
        // A return resets the cutoff. It may have brought writes of a process that the leader never sees.
        let is_settled = self.pledges.find(proposal).is_some_and(|pledge| pledge.is_checked && pledge.cutoff.is_some());
        if !is_settled && !self.has_same_logs(input, request, &mut output) {
            return output;
        }
        if !self.has_checked(proposal) {
            let pledge = Pledge { proposal, leader: from.boot, number: request.number, cutoff: None, is_checked: true };
            self.pledges.add(pledge, input.installed);
            output.store = true;
        }
        let Some(pledge) = self.pledges.find(proposal) else { return output };
        pledge.is_checked = true;
        let cutoff = *pledge.cutoff.get_or_insert(input.now);
        if output.is_pledge_safe(input.disk) {
            output.vote = Some(Vote { proposal, waits_for: input.view.absent_before(cutoff) });
        }
        output
    }

    /// Whether this node would make the same checkpoint as the leader.
    fn has_same_logs(&mut self, input: &Input<impl View>, request: &Request, output: &mut Output) -> bool {
        if request.parent != input.installed || input.now < self.checks_from {
            return false;
        }
        if !input.view.has_digests() {
            output.needs_digests = true;
            return false;
        }
        self.checks_from = input.now + input.settle_time / CHECKS_IN_SETTLE_TIME;
        input.view.logs_digest(request.proposal.era()) == Some(request.logs)
            && input.view.totals_digest(request.proposal) == request.totals
    }

    /// Takes over a pledge of a seed, or of this node's former process. Returns whether it is new. If so, this node must
    /// stop writing the logs that it covers.
    pub fn inherit(&mut self, pledge: Pledge, installed: Option<LogId>) -> bool {
        debug_assert!(!pledge.is_checked, "each process compares the logs itself");
        self.pledges.add(pledge, installed)
    }

    /// Notes that a fold is in progress, as a request of its leader would.
    pub const fn note_asked(&mut self, now: Instant) {
        self.asked_at = Some(now);
    }

    pub fn pledges(&self) -> &[Pledge] {
        self.pledges.all()
    }

    /// Whether this process has pledged a proposal after comparing its own logs with the leader's.
    pub fn has_checked(&self, proposal: LogId) -> bool {
        self.pledges().iter().find(|pledge| pledge.proposal == proposal).is_some_and(|pledge| pledge.is_checked)
    }

    /// Notes that this node has evicted a log that a proposal covers. Returns whether it has pledged the proposal.
    pub fn forget_check(&mut self, proposal: LogId) -> bool {
        self.pledges.find(proposal).map(|pledge| pledge.is_checked = false).is_some()
    }

    /// Whether a leader still asks for a vote, and this process has not had the logs of the proposal that it has pledged
    /// last. Earlier ones prove nothing: they may be from the other side of a partition.
    pub fn lacks_input(&self, now: Instant, settle_time: Span) -> bool {
        let is_asked = self.asked_at.is_some_and(|at| now.since(at) < settle_time * SILENCE);
        is_asked && !self.pledges().last().is_some_and(|pledge| pledge.is_checked)
    }
}
