//! Decides the next list of voters by one instance of Paxos among the voters that have a seat.
//!
//! One voter leads a ballot: it collects the promises of a majority, proposes seats, and waits until a majority has
//! accepted them. The first list has no former one, so all of its own voters must promise and accept. The [`Seating`] is the
//! only message, and the only state that is stored. Each method that may change it returns the one that it has replaced.
//!
//! This file also decides which voters are a quorum: for a fence or a release, and for a ballot.

use arrayvec::ArrayVec;

use super::seating::{SEATS_MAX, Seat, Seating, Seats, majority_of};
use crate::types::Instant;

/// A Paxos ballot that this node leads.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, PartialEq, Hash))]
struct Ballot {
    number: u64,
    /// The voters that have promised or, once there is a proposal of this ballot, have accepted it. Sorted.
    agreed: ArrayVec<Seat, { 2 * SEATS_MAX }>,
}

impl Ballot {
    fn add(&mut self, voter: Seat) {
        if !self.agreed.is_full()
            && let Err(at) = self.agreed.binary_search(&voter)
        {
            self.agreed.insert(at, voter);
        }
    }

    fn has(&self, seat: Seat) -> bool {
        self.agreed.iter().any(|voter| seat.is_held_by(*voter))
    }
}

/// The facts outside the agreement that restrict this node's part in it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Restraints {
    /// This node as a voter.
    pub me: Seat,
    /// Whether every later process with this voter's id will know the present seating.
    pub is_stored: bool,
    /// Whether a vote of this voter that some member holds no fence may still count.
    pub is_bound_by_a_release: bool,
    /// Whether all votes of the voters that have resigned have expired.
    pub heeds_resignations: bool,
}

/// The [`Seating`] of another member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received<'a> {
    pub from: Seat,
    /// The sender's [`Agreement::is_binding`].
    pub is_binding: bool,
    /// Whether this is the last seating of the sender, whose id ends with its process.
    pub resigns: bool,
    pub seating: &'a Seating,
}

/// The result of [`Agreement::on_seating`].
#[derive(Debug)]
pub(crate) struct Reaction {
    pub replaced: Option<Seating>,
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
#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone, PartialEq, Hash))]
pub(crate) struct Agreement {
    seating: Seating,
    ballot: Option<Ballot>,
}

impl Agreement {
    pub const fn seating(&self) -> &Seating {
        &self.seating
    }

    pub const fn is_leading(&self) -> bool {
        self.ballot.is_some()
    }

    /// Whether a leader may count this node's [`Seating`] as a Paxos promise or acceptance.
    ///
    /// The voter must never forget it. And its votes that a member holds no fence must have expired before new voters could
    /// give that member one.
    pub const fn is_binding(&self, restraints: Restraints) -> bool {
        restraints.is_stored && (self.may_release() || !restraints.is_bound_by_a_release)
    }

    /// Whether this voter may vote that a member holds no fence. A pending change would have to wait for that vote.
    pub const fn may_release(&self) -> bool {
        !self.seating.has_proposal()
    }

    /// Merges a seating from a snapshot.
    pub fn restore(&mut self, stored: &Seating) -> Option<Seating> {
        self.replace(self.seating.merged(stored))
    }

    /// Replaces the seats without their majority, on an operator's command.
    pub fn force(&mut self, seats: Seats) -> Option<Seating> {
        let forced = Seating::first(self.seating.lineage.forced.saturating_add(1), seats);
        self.replace(self.seating.merged(&forced))
    }

    /// Begins a ballot above all known ones. The random `draw` makes its number unique among processes.
    pub fn lead(&mut self, draw: u32) -> Option<Seating> {
        let number = (self.seating.promised | u64::from(u32::MAX)).saturating_add(1) | u64::from(draw);
        self.ballot = Some(Ballot { number, agreed: ArrayVec::new() });
        self.replace(Seating { promised: number, ..self.seating.clone() })
    }

    /// Gives up this node's ballot, if it leads one.
    pub fn end_ballot(&mut self) {
        self.ballot = None;
    }

    /// Merges another member's seating, and counts it as a promise or acceptance for this node's ballot.
    pub fn on_seating(&mut self, received: Received<'_>) -> Reaction {
        let mut merged = self.seating.merged(received.seating);
        if received.resigns && !self.seating.is_foreign_to(received.seating) {
            merged = merged.clone().with_resigned(|seat| seat == received.from || merged.has_resigned(seat));
        }
        Reaction { replaced: self.replace(merged), has_agreed: self.count_answer(received) }
    }

    fn count_answer(&mut self, Received { from, is_binding, seating: theirs, .. }: Received<'_>) -> bool {
        let Some(ballot) = &mut self.ballot else { return false };
        let has_followed = self.seating.proposed != ballot.number || theirs.proposed == ballot.number;
        let agrees = theirs.rank() == self.seating.rank() && theirs.promised == ballot.number && has_followed;
        let counts = agrees && is_binding && (self.seating.has(from) || !self.seating.has_seats());
        if counts {
            ballot.add(from);
        }
        counts
    }

    /// Takes the next step of this node's ballot if a quorum has agreed. Call it until it returns `None`: a sole voter
    /// without a folder completes both phases at once.
    ///
    /// `wanted` is the list that this node would choose, if it would change anything.
    pub fn advance(&mut self, restraints: Restraints, wanted: Option<&Seats>) -> Option<Progress> {
        let is_binding = self.is_binding(restraints);
        let (ballot, seating) = (self.ballot.as_mut()?, &self.seating);
        if is_binding {
            ballot.add(restraints.me);
        }
        // A quorum may have accepted the proposal of an earlier ballot, so it must be finished first.
        let next = if seating.has_proposal() { &seating.proposal } else { wanted? };
        let has_quorum = match seating.has_seats() {
            true => can_change(seating, restraints.heeds_resignations, |seat| ballot.has(seat)),
            false => next.iter().all(|seat| ballot.has(*seat)),
        };
        if !has_quorum {
            return None;
        }
        ballot.agreed.clear();
        if seating.proposed == ballot.number {
            let decided = seating.decided();
            if decided.rank() <= seating.rank() {
                // Only a forged seating has no successor.
                self.end_ballot();
                return None;
            }
            return Some(Progress { replaced: self.replace(decided), asks: false });
        }
        let proposing = Seating { proposed: ballot.number, proposal: next.clone(), ..seating.clone() };
        let proposing = proposing.with_resigned(|seat| seating.has_resigned(seat));
        Some(Progress { replaced: self.replace(proposing), asks: true })
    }

    /// Also ends this node's ballot if a higher one or other seats have replaced it.
    fn replace(&mut self, seating: Seating) -> Option<Seating> {
        debug_assert!(seating.rank() >= self.seating.rank(), "the seats never go back");
        debug_assert!(seating.proposed <= seating.promised, "a proposal belongs to a known ballot");
        self.ballot.take_if(|ballot| ballot.number != seating.promised || seating.rank() != self.seating.rank());
        (seating != self.seating).then(|| core::mem::replace(&mut self.seating, seating))
    }
}

/// Returns the time until which a majority of the seats, and one of the proposed seats, have unexpired votes. Returns zero
/// if there is no such quorum, or no seats. `vote_of` returns the expiry of the vote that counts for a seat.
pub(crate) fn quorum_until(seating: &Seating, vote_of: impl Fn(Seat) -> Option<Instant>) -> Instant {
    let until = majority_until(&seating.seats, &vote_of);
    if seating.has_proposal() { until.min(majority_until(&seating.proposal, &vote_of)) } else { until }
}

/// Like [`quorum_until`], for one list of seats.
fn majority_until(seats: &Seats, vote_of: impl Fn(Seat) -> Option<Instant>) -> Instant {
    let mut votes: ArrayVec<Instant, SEATS_MAX> = seats.iter().copied().filter_map(vote_of).collect();
    votes.sort_unstable();
    votes.iter().nth_back(majority_of(seats.len()) - 1).copied().unwrap_or(Instant::ZERO)
}

/// Whether the voters that agree can change the seats. With `heeds_resignations`, a majority of those that have not
/// resigned is enough: it has a voter in common with every other quorum, or else one of the two knows the last state of a
/// voter of the other.
pub(crate) fn can_change(seating: &Seating, heeds_resignations: bool, agrees: impl Fn(Seat) -> bool) -> bool {
    let remaining = || seating.seats.iter().copied().filter(|seat| !seating.has_resigned(*seat));
    let of = if heeds_resignations { remaining().count() } else { seating.seats.len() };
    remaining().filter(|seat| agrees(*seat)).count() >= majority_of(of)
}

#[cfg(test)]
mod tests {
    use super::super::seating::VoterId;
    use super::super::{seat, seats};
    use super::*;

    fn free() -> Restraints {
        Restraints { me: seat(1), is_stored: true, is_bound_by_a_release: false, heeds_resignations: true }
    }

    /// Returns the voter 1, which has begun a ballot after it has learned `known`.
    fn leader(known: &Seating) -> Agreement {
        let mut leader = Agreement::default();
        leader.restore(known);
        leader.lead(7);
        leader
    }

    fn first() -> Seating {
        Seating::first(0, seats(&[1, 2, 3]))
    }

    fn answer(from: u64, seating: &Seating) -> Received<'_> {
        Received { from: seat(from), is_binding: true, resigns: false, seating }
    }

    /// Lets these voters agree with the leader, which needs all of them. Returns whether it asks for answers in its next step.
    fn agree(leader: &mut Agreement, voters: &[u64], wanted: &Seats) -> Option<bool> {
        for voter in voters {
            assert!(leader.advance(free(), Some(wanted)).is_none(), "there is no quorum without {voter}");
            leader.on_seating(answer(*voter, &leader.seating().clone()));
        }
        leader.advance(free(), Some(wanted)).map(|progress| progress.asks)
    }

    #[test]
    fn two_quorums_decide_the_latest_proposal() {
        let (own, earlier) = (seats(&[1, 2, 4]), seats(&[2, 3, 5]));
        let pending = |seating| Seating { promised: 5, proposed: 5, proposal: earlier.clone(), ..seating };
        let cases: [(_, &[u64], _, _, _); 4] = [
            (first(), &[2], 2, &own, "the leader is free to choose"),
            (pending(first()), &[2], 2, &earlier, "a majority may have accepted the earlier proposal"),
            (Seating::default(), &[2, 3, 4], 1, &own, "the first seats need all of their voters"),
            (pending(Seating::default()), &[2, 3, 4, 5], 1, &earlier, "also if another leader has proposed them"),
        ];
        for (known, voters, epoch, expected, why) in cases {
            let mut leader = leader(&known);
            assert_eq!([(); 2].map(|()| agree(&mut leader, voters, &own)), [Some(true), Some(false)], "{why}");
            assert_eq!((leader.seating().epoch, &leader.seating().seats), (epoch, expected), "{why}");
            assert!(!leader.is_leading(), "{why}");
        }
    }

    #[test]
    fn only_binding_answers_of_seats_count() {
        let promise = leader(&first()).seating().clone();
        let higher = Seating { promised: promise.promised + 1, ..first() };
        let (lower, older) = (first(), Seating { promised: promise.promised, ..Seating::default() });
        let namesake = Seat { voter: VoterId::new(9), ..seat(2) };
        let cases = [
            (answer(2, &promise), (true, true), "a promise"),
            (answer(4, &promise), (false, true), "a voter without a seat"),
            (Received { from: namesake, ..answer(2, &promise) }, (false, true), "another voter of that name"),
            (Received { is_binding: false, ..answer(2, &promise) }, (false, true), "it does not bind"),
            (answer(2, &lower), (false, true), "it has not heard of the ballot"),
            (answer(2, &older), (false, true), "it is about other seats"),
            (answer(2, &higher), (false, false), "a higher ballot wins"),
        ];
        for (received, expected, why) in cases {
            let mut leader = leader(&first());
            assert_eq!((leader.on_seating(received).has_agreed, leader.is_leading()), expected, "{why}");
        }
        let mut leader = leader(&first());
        agree(&mut leader, &[2], &seats(&[1, 2]));
        assert!(!leader.on_seating(answer(3, &promise)).has_agreed, "a late promise is no acceptance");
    }

    #[test]
    fn an_answer_waits_for_the_disk_and_for_releases() {
        let pending = Seating { promised: 5, proposed: 5, proposal: seats(&[1]), ..first() };
        let (unstored, bound) =
            (Restraints { is_stored: false, ..free() }, Restraints { is_bound_by_a_release: true, ..free() });
        let cases = [
            (&pending, free(), true, "nothing is in the way"),
            (&pending, unstored, false, "a restart would forget the acceptance"),
            (&first(), unstored, false, "or the promise"),
            (&pending, bound, false, "an acceptance waits for the release"),
            (&first(), bound, true, "a promise does not"),
        ];
        for (seating, restraints, expected, why) in cases {
            let voter = Agreement { seating: seating.clone(), ballot: None };
            assert_eq!(voter.is_binding(restraints), expected, "{why}");
        }
    }

    #[test]
    fn a_resignation_brings_the_last_acceptance() {
        let two = Seating::first(0, seats(&[1, 2]));
        let accepted = Seating { promised: 5, proposed: 5, proposal: seats(&[1, 2, 3]), ..two.clone() };
        let mut leader = leader(&two);
        leader.on_seating(Received { resigns: true, ..answer(2, &accepted) });
        while leader.advance(free(), Some(&seats(&[1]))).is_some() {}
        assert_eq!(leader.seating(), &Seating { resigned: 0b010, ..accepted.decided() });
    }

    #[test]
    fn the_last_vote_of_a_quorum_decides() {
        let first = Seating::first(0, seats(&[1, 2, 3]));
        let pending = Seating { promised: 5, proposed: 5, proposal: seats(&[3, 4, 5]), ..first.clone() };
        let founding = Seating { promised: 5, proposed: 5, proposal: seats(&[1, 2, 3]), ..Seating::default() };
        // The votes expire at 9, 8, 7 and so on.
        let cases: [(_, &[u64], _, _); 6] = [
            (&first, &[1, 2, 3], 8, "two of three seats"),
            (&first, &[1, 4, 5], 0, "voters without seats"),
            (&Seating { resigned: 0b110, ..first.clone() }, &[1], 0, "resignations give no fence"),
            (&pending, &[1, 2, 3], 0, "one of three proposed seats"),
            (&pending, &[1, 3, 4], 7, "a majority of both lists"),
            (&founding, &[1, 2, 3], 0, "there are no seats yet"),
        ];
        for (seating, voters, expected, why) in cases {
            let vote_of = |asked| voters.iter().position(|voter| seat(*voter) == asked);
            let until = quorum_until(seating, |seat| vote_of(seat).map(|nth| Instant::from_nanos(9 - nth as u64)));
            assert_eq!(until.as_nanos(), expected, "{why}");
        }
    }

    #[test]
    fn resignations_lower_the_quorum_of_a_ballot() {
        let cases: [(u64, bool, &[u64], bool, &str); 6] = [
            (0, true, &[1, 2], false, "half of the seats"),
            (0, true, &[1, 2, 3], true, "three of four"),
            (0b1000, true, &[1, 2], true, "two of the remaining three"),
            (0b1000, false, &[1, 2], false, "the votes of the fourth may still count"),
            (0b1000, true, &[1, 4], false, "a voter that has resigned does not count"),
            (0b1111, true, &[1, 2, 3, 4], false, "none remains"),
        ];
        for (resigned, heeds, voters, expected, why) in cases {
            let seating = Seating { resigned, ..Seating::first(0, seats(&[1, 2, 3, 4])) };
            assert_eq!(can_change(&seating, heeds, |seat| seats(voters).contains(&seat)), expected, "{why}");
        }
    }
}
