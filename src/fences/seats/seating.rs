//! The agreed list of voters, and the Paxos state for the next list.
//!
//! Merging two copies is commutative and idempotent. So one message serves for all phases of Paxos, and any member may
//! forward it.

use core::cmp::Ordering;

use arrayvec::ArrayVec;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::types::NodeId;

/// The maximum length of the agreed list of voters. Two lists of this length fit into a datagram.
pub const SEATS_MAX: usize = 32;

/// The id of a voter's memory: of its data folder or, without one, of its process. A voter that may have forgotten what it
/// has accepted never has the same id again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoterId(pub u64);

impl VoterId {
    /// The voter of a seat from a folder of format 1, which is only a name.
    pub(crate) const UNBOUND: Self = Self(0);

    /// Returns the id of a new voter.
    pub(crate) const fn new(random: u64) -> Self {
        Self(random << 2 | 2)
    }

    /// Returns the id of the same voter if its folder had seats in format 1. It then holds the unbound seat of its name.
    pub(crate) const fn as_heir(self) -> Self {
        Self(self.0 | 1)
    }

    const fn is_heir(self) -> bool {
        self.0 & 1 != 0
    }
}

/// A voter, and the member name under which it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seat {
    /// The id of the member.
    pub member: NodeId,
    /// The folder or the process that has the seat.
    pub voter: VoterId,
}

impl Seat {
    /// Whether the votes and answers of `holder` count for this seat.
    pub(crate) fn is_held_by(self, holder: Self) -> bool {
        self == holder || self.member == holder.member && self.voter == VoterId::UNBOUND && holder.voter.is_heir()
    }
}

/// The voters that count towards a majority, in the ascending order of their members. No member has two seats.
pub type Seats = ArrayVec<Seat, SEATS_MAX>;

/// Returns how many of `count` are more than half.
pub(crate) const fn majority_of(count: usize) -> usize {
    count / 2 + 1
}

/// Identifies a sequence of lists of which each was decided by the one before it. Only seats of one lineage exclude each
/// other's fences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lineage {
    /// How often an operator has replaced the seats without their majority.
    pub forced: u32,
    /// The id of the first voter in the first list. No voter is in two first lists.
    pub origin: u64,
}

/// One member's copy of the agreed list of voters (the *seats*), with the state of the single-decree Paxos instance
/// that decides the next list. The default is the state of a node that knows no seats.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(test, derive(Hash))]
pub struct Seating {
    /// The lists from which the seats descend.
    pub lineage: Lineage,
    /// The number of lists in the lineage so far. There are no seats while it is 0.
    pub epoch: u64,
    /// The agreed list of voters.
    pub seats: Seats,
    /// The highest known Paxos ballot for the next list of voters, or 0.
    pub promised: u64,
    /// The highest known ballot in which a next list of voters was proposed, or 0.
    pub proposed: u64,
    /// The voters that were proposed in the ballot `proposed`. Empty if there is no proposal.
    pub proposal: Seats,
    /// The voters that have *resigned*: they have ended for good, and this seating includes all that they have promised and
    /// accepted. One bit for each seat and, from bit 32 on, for each proposed one.
    pub resigned: u64,
}

impl Seating {
    /// Returns the first list of a lineage.
    pub(crate) fn first(forced: u32, seats: Seats) -> Self {
        let origin = seats.first().map_or(0, |seat| seat.voter.0);
        Self { lineage: Lineage { forced, origin }, epoch: 1, seats, ..Self::default() }
    }

    /// Returns the seating that follows when the proposal is decided.
    pub(crate) fn decided(&self) -> Self {
        let (seats, epoch) = (self.proposal.clone(), self.epoch.saturating_add(1));
        if !self.has_seats() {
            return Self::first(0, seats);
        }
        Self { lineage: self.lineage, epoch, seats, resigned: self.resigned >> SEATS_MAX, ..Self::default() }
    }

    pub(crate) const fn has_seats(&self) -> bool {
        self.epoch > 0
    }

    pub(crate) const fn has_proposal(&self) -> bool {
        self.proposed > 0
    }

    /// Returns the seat of a member, whichever voter has it.
    pub(crate) fn seat_of(&self, member: NodeId) -> Option<Seat> {
        self.seats.binary_search_by_key(&member, |seat| seat.member).ok().map(|at| self.seats[at])
    }

    /// Whether this voter has a seat.
    pub(crate) fn has(&self, holder: Seat) -> bool {
        self.seat_of(holder.member).is_some_and(|seat| seat.is_held_by(holder))
    }

    /// Returns the seats and the proposed ones, each with its bit in `resigned`.
    fn with_bits(&self) -> impl Iterator<Item = (u64, Seat)> + '_ {
        let numbered = (0..).zip(&self.seats).chain((SEATS_MAX..).zip(&self.proposal));
        numbered.map(|(nth, seat)| (1 << nth, *seat))
    }

    pub(crate) fn has_resigned(&self, voter: Seat) -> bool {
        self.resigned != 0 && self.with_bits().any(|(bit, seat)| seat == voter && self.resigned & bit != 0)
    }

    /// Returns this seating with exactly these voters as resigned.
    pub(crate) fn with_resigned(self, has_resigned: impl Fn(Seat) -> bool) -> Self {
        let resigned = self.with_bits().filter(|(_, seat)| has_resigned(*seat)).map(|(bit, _)| bit).sum();
        Self { resigned, ..self }
    }

    /// Whether the two have seats that were founded apart. Neither replaces the other, since its majority may go on
    /// giving fences to members that have not heard of that.
    pub(crate) fn is_foreign_to(&self, other: &Self) -> bool {
        let is_founded = |seating: &Self| seating.has_seats() && seating.lineage.forced == 0;
        is_founded(self) && is_founded(other) && self.lineage != other.lineage
    }

    /// Returns the sort key by which one list of voters supersedes another.
    pub(crate) fn rank(&self) -> impl Ord + use<'_> {
        (self.lineage, self.epoch, &self.seats)
    }

    /// Merges two copies, unless they are foreign. The higher rank wins. With equal ranks, keeps the highest promise and the
    /// latest proposal.
    pub(crate) fn merged(&self, other: &Self) -> Self {
        if self.is_foreign_to(other) {
            return self.clone();
        }
        let merged = match self.rank().cmp(&other.rank()) {
            Ordering::Less => other.clone(),
            Ordering::Greater => self.clone(),
            Ordering::Equal => {
                let is_newer = (other.proposed, &other.proposal) > (self.proposed, &self.proposal);
                let newer = if is_newer { other } else { self };
                Self { promised: self.promised.max(other.promised), ..newer.clone() }
            }
        };
        merged.with_resigned(|seat| self.has_resigned(seat) || other.has_resigned(seat))
    }

    /// Returns a hash of this seating, by which a vote refers to it.
    #[must_use]
    pub fn digest(&self) -> u32 {
        let Self { lineage: Lineage { forced, origin }, epoch, promised, proposed, resigned, .. } = *self;
        let head = [forced.into(), origin, epoch, promised, proposed, resigned, self.seats.len() as u64];
        let seats = self.seats.iter().chain(&self.proposal).flat_map(|seat| [seat.member.as_u64(), seat.voter.0]);
        head.into_iter().chain(seats).fold(0, |seed, word| xxh3_64_with_seed(&word.to_le_bytes(), seed)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::super::{seat, seats};
    use super::*;

    #[test]
    fn copies_merge_in_any_order() {
        let first = Seating::first(0, seats(&[1, 2, 3]));
        let proposed = Seating { promised: 5, proposed: 5, proposal: seats(&[2, 3, 4]), ..first.clone() };
        let promised = Seating { promised: 7, ..first.clone() };
        let both = Seating { promised: 7, ..proposed.clone() };
        let (second, forced) = (proposed.decided(), Seating::first(1, seats(&[3])));
        let (resigned, still_resigned) =
            (Seating { resigned: 0b110, ..first.clone() }, Seating { resigned: 0b011, ..second.clone() });
        let cases = [
            (&Seating::default(), &first, &first, "any agreement replaces none"),
            (&proposed, &promised, &both, "a higher ballot keeps the proposal of a lower one"),
            (&both, &second, &second, "a later agreement replaces an earlier one"),
            (&resigned, &second, &still_resigned, "a resignation outlasts its epoch"),
            (&second, &forced, &forced, "forced seats replace all others"),
        ];
        for (a, b, expected, why) in cases {
            assert_eq!([&a.merged(b), &b.merged(a)], [expected; 2], "{why}");
            assert_ne!(a.digest(), b.digest(), "{why}");
        }
    }

    #[test]
    fn seats_that_were_founded_apart_stay_apart() {
        let (ours, theirs) =
            (Seating::first(0, seats(&[1, 2, 3])), Seating { epoch: 9, ..Seating::first(0, seats(&[4, 5, 6])) });
        assert_eq!([&ours.merged(&theirs), &theirs.merged(&ours)], [&ours, &theirs]);
    }

    #[test]
    fn a_seat_belongs_to_one_voter() {
        let with = |voter| Seat { voter, ..seat(1) };
        let (unbound, other) = (with(VoterId::UNBOUND), VoterId::new(9));
        let cases = [
            (seat(1), seat(1), true, "its voter"),
            (seat(1), with(other), false, "another folder or process of that name"),
            (seat(1), with(other.as_heir()), false, "a folder of format 1, after the seat was bound"),
            (unbound, with(other.as_heir()), true, "such a folder before that"),
            (unbound, with(other), false, "a new folder"),
            (unbound, Seat { voter: other.as_heir(), ..seat(2) }, false, "the folder of another name"),
        ];
        for (seat, holder, expected, why) in cases {
            assert_eq!(seat.is_held_by(holder), expected, "{why}");
        }
    }
}
