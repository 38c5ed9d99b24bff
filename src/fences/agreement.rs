//! Reconfigures the set of voters: runs the agreement on the next [`Seating`].
//!
//! Each change is one instance of Paxos among the voters that have a seat. One voter leads a ballot: it collects the
//! promises of a majority, proposes seats, and waits until a majority has accepted them. All steps are exchanges of the
//! [`Seating`]. Nothing is sent while no change is needed.

use super::Fences;
use super::choice::{Fitness, choose};
use super::electorate::is_older;
use super::messages::seating::{OwnSeating, SeatingSection};
use super::seating::{SEATS_MAX, Seating, Seats, majority_of};
use crate::bounded::MemberSlot;
use crate::config::Standing;
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::State;

/// How many times a new member asks a voter for the agreed list of voters, unless it learns a valid list earlier.
const QUESTIONS_AT_START: u32 = 4;
/// How long a voter waits for the preferred leader before it starts a ballot itself, in probe intervals. Without
/// fences, this is also the timeout of a ballot.
const PATIENCE_INTERVALS: u32 = 4;
/// How long a member without the voters' tag stays in the list of voters after that list has changed. The unit is a
/// vote's lifetime or, without fences, a probe interval. Each change delays the votes that dead members hold no fence,
/// so this leaves time for them even while the voters disagree about the tag.
const CALM_TIMES: u32 = 3;
/// The maximum backoff between two retries, in probe intervals.
const WAIT_INTERVALS_MAX: u32 = 32;
/// The maximum number of voters to which the leader sends the messages of a ballot. The rest learn the result later.
const TOLD_MAX: usize = 2 * SEATS_MAX;

/// A Paxos ballot that this node leads.
#[derive(Debug)]
struct Ballot {
    number: u64,
    /// The voters that have promised or, once there is a proposal of this ballot, have accepted it.
    agreed: Seats,
    /// The timeout of the ballot. It expires before a voter that has restarted, and so forgotten its promise, takes
    /// part again.
    until: Instant,
}

/// This node's local state in the Paxos agreement on the next [`Seating`].
#[derive(Debug, Default)]
pub(super) struct Agreement {
    ballot: Option<Ballot>,
    /// Since when this node has seen a need to change the list of voters.
    unsettled_since: Option<Instant>,
    /// When the voters that have left may be removed from the list, if there are any. Until then, they may restart.
    pub shrinks_at: Option<Instant>,
    /// The time from which members without the tag of the voters are removed from the list of voters.
    retires_from: Instant,
    /// The earliest start of this node's next ballot. This limits the traffic of duelling leaders.
    leads_from: Instant,
    questions_left: u32,
    /// The time of the next retry. `wait` is the current backoff.
    pub retry_at: Option<Instant>,
    wait: Span,
}

impl Agreement {
    /// Begins to request the [`Seating`], because this node has become a member.
    pub fn begin(&mut self, cx: &mut Context) {
        self.questions_left = QUESTIONS_AT_START;
        self.hurry(cx);
    }

    /// Notes that the agreed list of voters has changed.
    pub fn note_new_seats(&mut self, cx: &mut Context, ttl: Option<Span>) {
        self.retires_from = cx.now() + ttl.unwrap_or(cx.params.probe_interval) * CALM_TIMES;
        self.hurry(cx);
    }

    /// Resets the backoff, and schedules [`Fences::tend_seats`] at once.
    pub fn hurry(&mut self, cx: &mut Context) {
        let now = cx.now();
        (self.retry_at, self.wait) = (Some(now), Span::ZERO);
        cx.arm_earlier(Timer::Fence, now);
    }
}

impl Fences {
    /// Starts a Paxos ballot if the list of voters should change and this node may lead. Otherwise requests the list
    /// from a voter if the local copy may be stale.
    pub(super) fn tend_seats(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        self.agreement.retry_at = None;
        if !self.knows_seats {
            return;
        }
        self.end_lost_ballot(now);
        let can_shrink = self.chosen_seats(cx, members, true) != self.chosen_seats(cx, members, false);
        let shrinks_at = self.agreement.shrinks_at.unwrap_or(now + self.ttl.unwrap_or(cx.params.probe_interval * 2));
        self.agreement.shrinks_at = can_shrink.then_some(shrinks_at);
        let wanted = self.wanted_seats(cx, members);
        let is_unsettled = wanted.is_some() || self.seating.has_proposal();
        let since = self.agreement.unsettled_since.unwrap_or(now);
        self.agreement.unsettled_since = is_unsettled.then_some(since);
        let patience = cx.params.probe_interval * PATIENCE_INTERVALS;
        let may_step_in = now >= since + patience && self.is_change_urgent(cx, members, wanted.as_ref());
        let is_idle = self.agreement.ballot.is_none() && now >= self.agreement.leads_from;
        if is_idle && is_unsettled && self.may_lead(cx, members, may_step_in) {
            self.agreement.leads_from = now + cx.params.gossip_interval;
            // The random lower half makes ballot numbers unique among processes.
            let number = (self.seating.promised | u64::from(u32::MAX)).saturating_add(1) | u64::from(cx.rng.next_u32());
            let until = now + self.ttl.unwrap_or(patience);
            self.agreement.ballot = Some(Ballot { number, agreed: Seats::new(), until });
            self.adopt(cx, members, Seating { promised: number, ..self.seating.clone() });
        }

        // With fences, each vote shows whether the list of voters has changed.
        let is_minority = self.electorate.seen().standing() == Standing::Minority;
        let is_new_here = self.agreement.questions_left > 0 && self.seating.is_void;
        let may_have_seats = !self.seating.is_void || self.electorate.declared.count <= SEATS_MAX;
        let asks = may_have_seats && (is_new_here || self.ttl.is_none() && (is_unsettled || is_minority));
        let leads = self.agreement.ballot.is_some();
        if leads {
            self.tell_voters(cx, members, true);
        } else if asks {
            self.agreement.questions_left = self.agreement.questions_left.saturating_sub(1);
            self.ask_a_voter(cx, members);
        }
        if leads || asks {
            let longest = cx.params.probe_interval * WAIT_INTERVALS_MAX;
            self.agreement.wait = (self.agreement.wait * 2).max(cx.params.gossip_interval).min(longest);
            self.agreement.retry_at = Some(now + self.agreement.wait);
        } else {
            let due =
                self.agreement.shrinks_at.into_iter().chain([self.agreement.retires_from, self.agreement.leads_from]);
            self.agreement.retry_at = due.filter(|at| now < *at).min();
        }
        self.advance_ballot(cx, members);
    }

    /// Merges another member's [`Seating`], answers if asked, and counts it as a promise or acceptance for this node's
    /// ballot.
    pub(crate) fn on_seating(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        section: &SeatingSection<'_>,
    ) {
        if !self.knows_seats || sender.slot.is_none() || cx.phase() != Phase::Joined {
            return;
        }
        self.refresh(cx, members);
        let theirs = section.seating();
        self.adopt(cx, members, self.seating.merged(&theirs));
        self.learn_departures(members, section);
        // A restarted voter cannot see that voters have left before its start, and so waits for their votes. A node whose
        // own fence is valid would have no other reason to tell it.
        let waits_for_void_seats = self.seating.is_void && !theirs.is_void && theirs.has_proposal();
        if section.asks() || waits_for_void_seats {
            if let Err(reason) = cx.answer(sender, OwnSeating { asks: false }.into()) {
                cx.counters.count_drop(reason);
            }
        }
        self.repeat_missed_poll(cx);

        self.end_lost_ballot(cx.now());
        let is_decider = sender.slot.is_some_and(|slot| self.is_decider(members, slot));
        let Some(ballot) = &mut self.agreement.ballot else { return };
        let has_followed = self.seating.proposed != ballot.number || theirs.proposed == ballot.number;
        let agrees = theirs.rank() == self.seating.rank() && theirs.promised == ballot.number && has_followed;
        if agrees && is_decider && section.is_binding() {
            ballot.add(sender.id);
            self.advance_ballot(cx, members);
        }
    }

    /// Whether a leader may count this node's [`Seating`] as a Paxos promise or acceptance.
    ///
    /// A promise may not have reached the disk, so a restarted process must first catch up with a majority. And this node's
    /// votes that a member holds no fence must have expired before new voters could give that member one.
    pub(super) fn is_binding(&self, now: Instant) -> bool {
        let is_free = !self.seating.has_proposal() || !self.given_votes.is_bound_by_a_release(now);
        self.ttl.is_none() || self.is_informed && self.given_votes.may_vote(now) && is_free
    }

    /// Takes the next steps of this node's ballot, as far as a majority has agreed.
    fn advance_ballot(&mut self, cx: &mut Context, members: &Members) {
        // A ballot has two phases. A sole voter completes both at once.
        for _ in 0..2 {
            let (needed, is_binding) = (self.deciding_majority(), self.is_binding(cx.now()));
            let Some(ballot) = &mut self.agreement.ballot else { return };
            if is_binding {
                ballot.add(cx.me.id);
            }
            if ballot.agreed.len() < needed {
                return;
            }
            ballot.agreed.clear();
            let (number, seating) = (ballot.number, self.seating.clone());
            if seating.proposed == number {
                self.adopt(cx, members, Seating::new(seating.epoch.saturating_add(1), false, seating.proposal));
                self.agreement.ballot = None;
                self.tell_voters(cx, members, false);
                return;
            }
            // A majority may have accepted the proposal of an earlier ballot, so it must be finished first.
            let earlier = seating.has_proposal().then(|| seating.proposal.clone());
            let Some(proposal) = earlier.or_else(|| self.wanted_seats(cx, members)) else {
                self.agreement.ballot = None;
                return;
            };
            self.adopt(cx, members, Seating { proposed: number, proposal, ..seating });
            self.tell_voters(cx, members, true);
        }
    }

    /// Ends this node's ballot if its time is over, or if a higher ballot or another list of voters has replaced it.
    fn end_lost_ballot(&mut self, now: Instant) {
        self.agreement.ballot.take_if(|ballot| now >= ballot.until || ballot.number != self.seating.promised);
    }

    /// Whether the member is an acceptor in the Paxos instance for the next list of voters.
    fn is_decider(&self, members: &Members, slot: MemberSlot) -> bool {
        if self.seating.is_void {
            self.electorate.counts(members, &self.seating, slot)
        } else {
            self.seating.has(members.table.get(slot).id)
        }
    }

    fn deciding_majority(&self) -> usize {
        majority_of(if self.seating.is_void { self.electorate.counted() } else { self.seating.seats.len() })
    }

    /// Whether this node may lead a ballot. The eligible voter with the lowest id leads, unless `may_step_in` is set.
    /// If all led, voters with different views of the cluster would undo each other's changes.
    fn may_lead(&self, cx: &Context, members: &Members, may_step_in: bool) -> bool {
        let is_able = self.ttl.is_none() || self.is_valid(cx) && self.given_votes.may_vote(cx.now());
        let comes_first = |slot: &MemberSlot| {
            let member = members.table.get(*slot);
            let answers = self.ttl.is_none() || self.own_poll.has_informed_vote(member.id, cx.now());
            member.id < cx.me.id && answers && !is_older(member) && self.is_decider(members, *slot)
        };
        is_able
            && self.is_decider(members, LOCAL_SLOT)
            && (may_step_in || !self.electorate.up().iter().any(comes_first))
    }

    /// Whether a change justifies a ballot by another voter than the preferred leader. Each change of the voters delays
    /// the votes that dead members hold no fence. Ballots that only undo each other would block those votes for ever.
    fn is_change_urgent(&self, cx: &Context, members: &Members, wanted: Option<&Seats>) -> bool {
        let is_lost = |id: &NodeId| {
            wanted.is_some_and(|wanted| !wanted.contains(id))
                && matches!(self.fitness(cx, members, *id), Fitness::Down | Fitness::Left)
        };
        self.ttl.is_none()
            || self.seating.is_void
            || self.seating.has_proposal()
            || self.seating.seats.iter().any(is_lost)
    }

    /// Returns the list of voters that this node would choose, or `None` if it would change nothing.
    fn wanted_seats(&self, cx: &Context, members: &Members) -> Option<Seats> {
        self.chosen_seats(cx, members, self.agreement.shrinks_at.is_some_and(|at| at <= cx.now()))
    }

    fn chosen_seats(&self, cx: &Context, members: &Members, may_shrink: bool) -> Option<Seats> {
        let declared = self.electorate.declared.count;
        let id = |slot: MemberSlot| members.table.get(slot).id;
        let fitness = |id| self.fitness(cx, members, id);
        let up = self.electorate.up().iter().copied().map(id);
        if !self.seating.is_void {
            let seats = choose((declared, may_shrink), &self.seating.seats, up, fitness);
            return (seats != self.seating.seats).then_some(seats);
        }
        if self.electorate.counted() > SEATS_MAX {
            return None;
        }
        // The first list must have all declared voters: voters that this node has never seen might form a majority
        // elsewhere.
        let voters = |have_left| {
            let all = self.electorate.voters(members);
            all.filter(move |slot| (members.table.get(*slot).state == State::Left) == have_left)
        };
        let known: Seats = voters(false).chain(voters(true)).map(id).take(SEATS_MAX).collect();
        let seats = choose((declared, may_shrink), &known, up, fitness);
        (known.len() >= declared && self.electorate.can_agree(members, &seats)).then_some(seats)
    }

    fn fitness(&self, cx: &Context, members: &Members, id: NodeId) -> Fitness {
        let Some(slot) = members.table.find(id) else {
            return if self.electorate.is_gone(id) { Fitness::Left } else { Fitness::Down };
        };
        let is_voter = self.electorate.is_voter(members, slot);
        match members.shown_state(slot) {
            State::Left => Fitness::Left,
            State::Dead => Fitness::Down,
            State::Alive | State::Suspect if !is_voter && cx.now() < self.agreement.retires_from => Fitness::Votes,
            State::Alive | State::Suspect if self.ttl.is_some() && !self.own_poll.has_vote(id, cx.now()) => {
                Fitness::Silent
            }
            State::Alive | State::Suspect if is_voter => Fitness::Votes,
            State::Alive | State::Suspect => Fitness::Retiring,
        }
    }

    /// Returns the slots of the other voters that are up and support the agreement on the list of voters.
    fn peers<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = MemberSlot> + 'a {
        self.electorate.up().iter().copied().filter(|slot| *slot != LOCAL_SLOT && !is_older(members.table.get(*slot)))
    }

    /// Sends this node's list of voters and its Paxos state to the voters, first to those in the list.
    fn tell_voters(&self, cx: &mut Context, members: &Members, asks: bool) {
        let peers = |have_seats| self.peers(members).filter(move |slot| self.is_decider(members, *slot) == have_seats);
        for slot in peers(true).chain(peers(false)).take(TOLD_MAX) {
            cx.push(members.outgoing(slot, OwnSeating { asks }.into()));
        }
    }

    fn ask_a_voter(&self, cx: &mut Context, members: &Members) {
        let nth = cx.rng.below(self.peers(members).count().max(1) as u32);
        if let Some(slot) = self.peers(members).nth(nth as usize) {
            cx.push(members.outgoing(slot, OwnSeating { asks: true }.into()));
        }
    }
}

impl Ballot {
    fn add(&mut self, voter: NodeId) {
        if !self.agreed.contains(&voter) && !self.agreed.is_full() {
            self.agreed.push(voter);
        }
    }
}
