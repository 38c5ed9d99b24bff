//! Decides the next list of voters by one instance of Paxos among the voters that have a seat.
//!
//! One voter leads a ballot: it collects the promises of a majority, proposes seats, and waits until a majority has
//! accepted them. The [`Seating`] is the only message, and the only state that is stored. Each method that may change it
//! returns the one that it has replaced.

use super::seating::{Seating, Seats, majority_of};
use crate::types::{Instant, NodeId};

/// A Paxos ballot that this node leads.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, PartialEq, Hash))]
struct Ballot {
    number: u64,
    /// The voters that have promised or, once there is a proposal of this ballot, have accepted it.
    agreed: Seats,
    /// The timeout of the ballot. It expires before a voter that has restarted, and so forgotten its promise, takes
    /// part again.
    until: Instant,
}

impl Ballot {
    fn add(&mut self, voter: NodeId) {
        if !self.agreed.contains(&voter) && !self.agreed.is_full() {
            self.agreed.push(voter);
        }
    }
}

/// How the votes of a node with a fence restrict its part in the agreement. A node without a fence passes `None`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Voting {
    /// Whether the wait after the start of the process is over.
    pub may_vote: bool,
    /// Whether a vote of this node that some member holds no fence may still count.
    pub is_bound_by_a_release: bool,
}

/// The [`Seating`] of another member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received<'a> {
    pub from: NodeId,
    /// Whether the sender counts towards a majority by number.
    pub is_voter: bool,
    /// The sender's [`Agreement::is_binding`].
    pub is_binding: bool,
    pub asks: bool,
    pub seating: &'a Seating,
}

/// The result of [`Agreement::on_seating`].
#[derive(Debug)]
pub(crate) struct Reaction {
    pub replaced: Option<Seating>,
    /// Whether to send this node's seating back.
    pub answers: bool,
    /// Whether the sender has agreed to this node's ballot, so that [`Agreement::advance`] is due.
    pub has_agreed: bool,
}

/// A step of this node's ballot. The new seating is to be sent to the voters.
#[derive(Debug)]
pub(crate) struct Progress {
    pub replaced: Option<Seating>,
    /// Whether the voters are to answer: they do for a proposal, but not for the decision.
    pub asks: bool,
}

/// This node's part in the agreement on the list of voters: as an acceptor, a learner, and sometimes a leader.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, PartialEq, Hash))]
pub(crate) struct Agreement {
    seating: Seating,
    ballot: Option<Ballot>,
    is_informed: bool,
}

impl Agreement {
    /// Returns the state of a process that has just started.
    pub fn new() -> Self {
        Self { seating: Seating::none(), ballot: None, is_informed: false }
    }

    pub const fn seating(&self) -> &Seating {
        &self.seating
    }

    pub const fn is_leading(&self) -> bool {
        self.ballot.is_some()
    }

    /// Whether [`Agreement::note_fence`] was called. If so, this process has seen the list of voters of a majority.
    pub const fn is_informed(&self) -> bool {
        self.is_informed
    }

    /// Notes that this process holds a fence by votes that it has requested after the wait that follows its start.
    pub const fn note_fence(&mut self) {
        self.is_informed = true;
    }

    /// Whether a leader may count this node's [`Seating`] as a Paxos promise or acceptance.
    ///
    /// A promise may not have reached the disk, so a restarted process must first catch up with a majority. And this node's
    /// votes that a member holds no fence must have expired before new voters could give that member one.
    pub fn is_binding(&self, voting: Option<Voting>) -> bool {
        let Some(Voting { may_vote, is_bound_by_a_release }) = voting else { return true };
        self.is_informed && may_vote && (self.may_release() || !is_bound_by_a_release)
    }

    /// Whether this voter may vote that a member holds no fence. A pending change would have to wait for that vote.
    pub const fn may_release(&self) -> bool {
        !self.seating.has_proposal()
    }

    /// Merges a seating from a snapshot. It binds nobody, so it may be of any age.
    pub fn restore(&mut self, stored: &Seating) -> Option<Seating> {
        self.replace(self.seating.merged(stored))
    }

    /// Declares the agreed list of voters invalid. Until the next agreement, a majority is computed from their number.
    pub fn void(&mut self, is_gone: impl Fn(NodeId) -> bool) -> Option<Seating> {
        let remaining = self.seating.seats.iter().copied().filter(|id| !is_gone(*id)).collect();
        self.replace(Seating::new(self.seating.epoch, true, remaining))
    }

    /// Begins a ballot above all known ones, which ends at `until`. The random `draw` makes its number unique among
    /// processes.
    pub fn lead(&mut self, draw: u32, until: Instant) -> Option<Seating> {
        debug_assert!(!self.is_leading(), "one ballot at a time");
        let number = (self.seating.promised | u64::from(u32::MAX)).saturating_add(1) | u64::from(draw);
        self.ballot = Some(Ballot { number, agreed: Seats::new(), until });
        self.replace(Seating { promised: number, ..self.seating.clone() })
    }

    /// Ends this node's ballot if its time is over, or if a higher ballot or another list of voters has replaced it.
    pub fn end_lost_ballot(&mut self, now: Instant) {
        self.ballot.take_if(|ballot| now >= ballot.until || ballot.number != self.seating.promised);
    }

    /// Merges another member's seating, and counts it as a promise or acceptance for this node's ballot.
    pub fn on_seating(&mut self, now: Instant, received: Received<'_>) -> Reaction {
        let theirs = received.seating;
        let replaced = self.replace(self.seating.merged(theirs));
        self.end_lost_ballot(now);
        // A restarted voter cannot see that voters have left before its start, and so waits for their votes. A node whose
        // own fence is valid would have no other reason to tell it.
        let waits_for_void_seats = self.seating.is_void && !theirs.is_void;
        let has_agreed = self.count_answer(received);
        Reaction { replaced, answers: received.asks || waits_for_void_seats, has_agreed }
    }

    fn count_answer(&mut self, Received { from, is_voter, is_binding, seating: theirs, .. }: Received<'_>) -> bool {
        let Some(ballot) = &mut self.ballot else { return false };
        let has_followed = self.seating.proposed != ballot.number || theirs.proposed == ballot.number;
        let agrees = theirs.rank() == self.seating.rank() && theirs.promised == ballot.number && has_followed;
        let counts = agrees && is_binding && self.seating.is_decider(from, is_voter);
        if counts {
            ballot.add(from);
        }
        counts
    }

    /// Takes the next step of this node's ballot if a majority has agreed. Call it until it returns `None`: a sole voter
    /// completes both phases at once.
    ///
    /// `counted` is the number of voters, which decides while the seats are void. `wanted` is the list that this node
    /// would choose, if it would change anything.
    pub fn advance(
        &mut self,
        me: NodeId,
        voting: Option<Voting>,
        counted: usize,
        wanted: Option<&Seats>,
    ) -> Option<Progress> {
        let is_binding = self.is_binding(voting);
        let (ballot, seating) = (self.ballot.as_mut()?, &self.seating);
        debug_assert_eq!(ballot.number, seating.promised, "a lost ballot has ended");
        if is_binding {
            ballot.add(me);
        }
        let needed = majority_of(if seating.is_void { counted } else { seating.seats.len() });
        if ballot.agreed.len() < needed {
            return None;
        }
        ballot.agreed.clear();
        if seating.proposed == ballot.number {
            let decided = Seating::new(seating.epoch.saturating_add(1), false, seating.proposal.clone());
            self.ballot = None;
            return Some(Progress { replaced: self.replace(decided), asks: false });
        }
        // A majority may have accepted the proposal of an earlier ballot, so it must be finished first.
        let Some(proposal) = (if seating.has_proposal() { Some(&seating.proposal) } else { wanted }) else {
            self.ballot = None;
            return None;
        };
        let proposing = Seating { proposed: ballot.number, proposal: proposal.clone(), ..seating.clone() };
        Some(Progress { replaced: self.replace(proposing), asks: true })
    }

    fn replace(&mut self, seating: Seating) -> Option<Seating> {
        debug_assert!(seating.epoch >= self.seating.epoch, "epochs never fall");
        debug_assert!(seating.proposed <= seating.promised, "a proposal belongs to a known ballot");
        (seating != self.seating).then(|| core::mem::replace(&mut self.seating, seating))
    }
}

#[cfg(test)]
mod tests {
    use super::super::seats;
    use super::*;

    const NOW: Instant = Instant::ZERO;
    const UNTIL: Instant = Instant::from_nanos(100);

    /// Returns the voter 1 of three, which has begun a ballot after it has learned `known`.
    fn leader(known: &Seating) -> Agreement {
        let mut leader = Agreement::new();
        leader.restore(known);
        leader.lead(7, UNTIL);
        leader
    }

    fn first() -> Seating {
        Seating::new(1, false, seats(&[1, 2, 3]))
    }

    fn answer(from: u64, seating: &Seating) -> Received<'_> {
        Received { from: NodeId::from_u64(from), is_voter: true, is_binding: true, asks: false, seating }
    }

    /// Lets the voter 2 agree with the leader. Returns whether the leader asks for answers in its next step.
    fn agree(leader: &mut Agreement, wanted: Option<&Seats>) -> Option<bool> {
        let me = NodeId::from_u64(1);
        assert!(leader.advance(me, None, 3, wanted).is_none(), "one of three is no majority");
        leader.on_seating(NOW, answer(2, &leader.seating().clone()));
        leader.advance(me, None, 3, wanted).map(|progress| progress.asks)
    }

    #[test]
    fn two_majorities_decide_the_latest_proposal() {
        let (own, earlier) = (seats(&[1, 2, 4]), seats(&[2, 3, 5]));
        let pending = Seating { promised: 5, proposed: 5, proposal: earlier.clone(), ..first() };
        let cases = [
            (first(), 2, &own, "the leader is free to choose"),
            (pending, 2, &earlier, "a majority may have accepted the earlier proposal"),
            (Seating::none(), 1, &own, "the first seats are decided by number"),
        ];
        for (known, epoch, expected, why) in cases {
            let mut leader = leader(&known);
            assert_eq!([(); 2].map(|()| agree(&mut leader, Some(&own))), [Some(true), Some(false)], "{why}");
            assert_eq!(leader.seating(), &Seating::new(epoch, false, expected.clone()), "{why}");
            assert!(!leader.is_leading(), "{why}");
        }
        let mut content = leader(&first());
        assert_eq!((agree(&mut content, None), content.is_leading()), (None, false), "nothing is left to change");
    }

    #[test]
    fn only_timely_binding_answers_of_seats_count() {
        let promise = leader(&first()).seating().clone();
        let higher = Seating { promised: promise.promised + 1, ..first() };
        let (lower, older) = (first(), Seating { epoch: 0, ..promise.clone() });
        let cases = [
            (Instant::from_nanos(99), answer(2, &promise), (true, true), "just in time"),
            (UNTIL, answer(2, &promise), (false, false), "the ballot is over"),
            (NOW, answer(4, &promise), (false, true), "a voter without a seat"),
            (NOW, Received { is_binding: false, ..answer(2, &promise) }, (false, true), "it does not bind"),
            (NOW, answer(2, &lower), (false, true), "it has not heard of the ballot"),
            (NOW, answer(2, &older), (false, true), "it is about other seats"),
            (NOW, answer(2, &higher), (false, false), "a higher ballot wins"),
        ];
        for (now, received, expected, why) in cases {
            let mut leader = leader(&first());
            assert_eq!((leader.on_seating(now, received).has_agreed, leader.is_leading()), expected, "{why}");
        }
        let mut leader = leader(&first());
        agree(&mut leader, Some(&seats(&[1, 2])));
        assert!(!leader.on_seating(NOW, answer(3, &promise)).has_agreed, "a late promise is no acceptance");
    }

    #[test]
    fn votes_restrict_binding_answers() {
        let pending = Seating { promised: 5, proposed: 5, proposal: seats(&[1]), ..first() };
        let voting = |may_vote, is_bound_by_a_release| Some(Voting { may_vote, is_bound_by_a_release });
        let cases = [
            (&pending, false, None, true, "a node without a fence"),
            (&pending, true, voting(true, false), true, "an informed voter"),
            (&pending, false, voting(true, false), false, "it may have forgotten a proposal"),
            (&pending, true, voting(false, false), false, "a ballot may still count on its former process"),
            (&pending, true, voting(true, true), false, "an acceptance waits for the release"),
            (&first(), true, voting(true, true), true, "a promise does not"),
        ];
        for (seating, is_informed, voting, expected, why) in cases {
            let voter = Agreement { seating: seating.clone(), ballot: None, is_informed };
            assert_eq!(voter.is_binding(voting), expected, "{why}");
        }
    }

    #[test]
    fn void_seats_answer_stale_ones() {
        let pending = Seating { promised: 5, proposed: 5, proposal: seats(&[1]), ..first() };
        let mut voter = leader(&first());
        assert!(!voter.on_seating(NOW, answer(2, &pending)).answers, "the seats are in force");
        voter.void(|id| id.as_u64() > 1);
        assert_eq!(voter.seating(), &Seating::new(1, true, seats(&[1])));
        let theirs = [pending, first(), voter.seating().clone()];
        assert_eq!(theirs.map(|theirs| voter.on_seating(NOW, answer(2, &theirs)).answers), [true, true, false]);
    }
}
