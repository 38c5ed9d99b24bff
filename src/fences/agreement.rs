//! Lets the voters agree on their next seats, and tells the other members.
//!
//! Each change is one instance of Paxos among the voters that have a seat. One voter leads a ballot: it collects the
//! promises of a majority, proposes seats, and collects a majority that has accepted them. All steps are exchanges of
//! the [`Seating`]. While the seats are right, nothing is sent.

use super::Fences;
use super::choice::{Fitness, choose};
use super::electorate::is_older;
use super::messages::seating::{OwnSeating, SeatingSection};
use super::seating::{SEATS_MAX, Seating, Seats, majority_of};
use crate::config::Standing;
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::State;

/// How many times a node that has joined asks a voter for the seats, unless it learns them earlier.
const QUESTIONS_AT_START: u32 = 4;
/// The probe intervals for which a voter leaves a change to the voter whose turn it is. Without fences, a ballot lasts
/// as long.
const PATIENCE_INTERVALS: u32 = 4;
/// The time from one change of the seats until a member loses its seat for lack of the tag, in times of a vote or else
/// in probe intervals. While voters disagree about the tag, releases fit between their changes.
const CALM_TIMES: u32 = 3;
/// The longest wait between two tries, in probe intervals.
const WAIT_INTERVALS_MAX: u32 = 32;
/// The maximum number of voters that get the steps of a ballot. The rest learn the result when they ask.
const TOLD_MAX: usize = 2 * SEATS_MAX;

/// A ballot that this node leads.
#[derive(Debug)]
struct Ballot {
    number: u64,
    /// The voters that have promised or, once there is a proposal of this ballot, have accepted it.
    agreed: Seats,
    /// The end of the ballot. It comes before a voter that has forgotten its promise by a restart takes part again.
    until: Instant,
}

/// This node's part in the agreement on seats.
#[derive(Debug, Default)]
pub(super) struct Agreement {
    ballot: Option<Ballot>,
    /// Since when the seats have not been those that this node would choose.
    unsettled_since: Option<Instant>,
    /// The time from which the seats of voters that have left are given up, if that is due. Until then they may only
    /// be restarting.
    pub shrinks_at: Option<Instant>,
    /// The time from which members without the tag of the voters lose their seats.
    retires_from: Instant,
    /// The time from which this node may begin another ballot, so that leaders that disagree send little.
    leads_from: Instant,
    questions_left: u32,
    /// The time of the next try, and the wait that has led to it.
    pub retry_at: Option<Instant>,
    wait: Span,
}

impl Agreement {
    /// Begins to ask for the seats, because this node has become a member.
    pub fn begin(&mut self, cx: &mut Context) {
        self.questions_left = QUESTIONS_AT_START;
        self.hurry(cx);
    }

    /// Notes that the seats have changed.
    pub fn note_new_seats(&mut self, cx: &mut Context, ttl: Option<Span>) {
        self.retires_from = cx.now() + ttl.unwrap_or(cx.params.probe_interval) * CALM_TIMES;
        self.hurry(cx);
    }

    /// Has the seats looked at without delay, because something has changed.
    pub fn hurry(&mut self, cx: &mut Context) {
        let now = cx.now();
        (self.retry_at, self.wait) = (Some(now), Span::ZERO);
        cx.arm_earlier(Timer::Fence, now);
    }
}

impl Fences {
    /// Leads a ballot if the seats should change and it is this node's turn. Otherwise asks a voter for the seats if
    /// this node may lack the latest ones.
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
            // The random half keeps the ballots of different processes apart.
            let number = (self.seating.promised | u64::from(u32::MAX)).saturating_add(1) | u64::from(cx.rng.next_u32());
            let until = now + self.ttl.unwrap_or(patience);
            self.agreement.ballot = Some(Ballot { number, agreed: Seats::new(), until });
            self.adopt(cx, members, Seating { promised: number, ..self.seating.clone() });
        }

        // With fences, each vote shows whether the seats have changed.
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

    /// Merges the seating of another member, answers it, and counts it for the ballot that this node leads.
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
        if section.asks() {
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

    /// Whether other voters may rely on what this node's seating promises and accepts.
    ///
    /// An earlier process of this name may have promised more, so this one must have caught up. And votes for a release
    /// must have expired before other seats can give the same member a fence.
    pub(super) fn is_binding(&self, now: Instant) -> bool {
        let is_free = !self.seating.has_proposal() || !self.given_votes.is_bound_by_a_release(now);
        self.ttl.is_none() || self.is_informed && self.given_votes.may_vote(now) && is_free
    }

    /// Takes the next steps of this node's ballot, as far as a majority has agreed.
    fn advance_ballot(&mut self, cx: &mut Context, members: &Members) {
        // A ballot has two steps. A single voter takes both at once.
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

    /// Ends this node's ballot if its time is over, or if a higher ballot or other seats have replaced it.
    fn end_lost_ballot(&mut self, now: Instant) {
        self.agreement.ballot.take_if(|ballot| now >= ballot.until || ballot.number != self.seating.promised);
    }

    /// Whether the member has a say in the next seats.
    fn is_decider(&self, members: &Members, slot: u32) -> bool {
        if self.seating.is_void {
            self.electorate.counts(members, &self.seating, slot)
        } else {
            self.seating.has(members.table.get(slot).id)
        }
    }

    fn deciding_majority(&self) -> usize {
        majority_of(if self.seating.is_void { self.electorate.counted() } else { self.seating.seats.len() })
    }

    /// Whether this node may lead a ballot. It is the turn of the voter with the lowest id among those that can. If all
    /// led, voters that see the cluster differently would undo each other's changes.
    fn may_lead(&self, cx: &Context, members: &Members, may_step_in: bool) -> bool {
        let is_able = self.ttl.is_none() || self.is_valid(cx) && self.given_votes.may_vote(cx.now());
        let comes_first = |slot: &u32| {
            let member = members.table.get(*slot);
            let answers = self.ttl.is_none() || self.own_poll.has_informed_vote(member.id, cx.now());
            member.id < cx.me.id && answers && !is_older(member) && self.is_decider(members, *slot)
        };
        is_able
            && self.is_decider(members, LOCAL_SLOT)
            && (may_step_in || !self.electorate.up().iter().any(comes_first))
    }

    /// Whether a change is worth a ballot out of turn. Ballots that only undo each other would delay releases for ever.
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

    /// Returns the seats that this node would choose, or `None` if it would change nothing.
    fn wanted_seats(&self, cx: &Context, members: &Members) -> Option<Seats> {
        self.chosen_seats(cx, members, self.agreement.shrinks_at.is_some_and(|at| at <= cx.now()))
    }

    fn chosen_seats(&self, cx: &Context, members: &Members, may_shrink: bool) -> Option<Seats> {
        let declared = self.electorate.declared.count;
        let id = |slot: u32| members.table.get(slot).id;
        let fitness = |id| self.fitness(cx, members, id);
        let up = self.electorate.up().iter().copied().map(id);
        if !self.seating.is_void {
            let seats = choose((declared, may_shrink), &self.seating.seats, up, fitness);
            return (seats != self.seating.seats).then_some(seats);
        }
        if self.electorate.counted() > SEATS_MAX {
            return None;
        }
        // The first seats need all declared voters. Others that were never seen might have a majority elsewhere.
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

    /// Returns the slots of the other voters that are up and know seats.
    fn peers<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = u32> + 'a {
        self.electorate.up().iter().copied().filter(|slot| *slot != LOCAL_SLOT && !is_older(members.table.get(*slot)))
    }

    /// Sends this node's seating to the voters, those with a seat first.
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
