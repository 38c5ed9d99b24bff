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

/// The ids of the voters that have a *seat*, which means that they count towards the quorum. In ascending order.
pub type Seats = ArrayVec<NodeId, SEATS_MAX>;

/// Returns how many of `count` are more than half.
pub(crate) const fn majority_of(count: usize) -> usize {
    count / 2 + 1
}

/// One member's copy of the agreed list of voters (the *seats*), with the state of the single-decree Paxos instance
/// that decides the next list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(Hash))]
pub struct Seating {
    /// The number of Paxos instances that have been decided so far. Each one replaces the list of voters.
    pub epoch: u64,
    /// Whether the agreed list of voters is invalid (*void*), so that a majority is computed from the number of voters
    /// instead. This holds before the first agreement, and after too many listed voters have gone. `seats` then has the
    /// remaining ones.
    pub is_void: bool,
    /// The agreed list of voters.
    pub seats: Seats,
    /// The highest known Paxos ballot for the next list of voters, or 0.
    pub promised: u64,
    /// The highest known ballot in which a next list of voters was proposed, or 0.
    pub proposed: u64,
    /// The voters that were proposed in the ballot `proposed`. Empty if there is no proposal.
    pub proposal: Seats,
}

impl Seating {
    /// Returns the state of a node that knows of no agreement on the voters.
    pub(crate) fn none() -> Self {
        Self::new(0, true, Seats::new())
    }

    /// Returns an agreed list of voters, without any Paxos ballot for the next list.
    pub(crate) fn new(epoch: u64, is_void: bool, seats: Seats) -> Self {
        Self { epoch, is_void, seats, promised: 0, proposed: 0, proposal: Seats::new() }
    }

    /// Whether the member is in the agreed list of voters, and that list is valid.
    pub(crate) fn has(&self, id: NodeId) -> bool {
        !self.is_void && self.seats.binary_search(&id).is_ok()
    }

    /// Whether a member is an acceptor in the Paxos instance for the next list of voters. `is_voter` tells whether it
    /// counts towards a majority by number.
    pub(crate) fn is_decider(&self, id: NodeId, is_voter: bool) -> bool {
        if self.is_void { is_voter } else { self.has(id) }
    }

    pub(crate) const fn has_proposal(&self) -> bool {
        self.proposed > 0
    }

    /// Returns the sort key by which one list of voters supersedes another. Within an epoch, a list that is marked
    /// invalid wins, and the shorter of two such lists is the newer one. Valid lists of one epoch differ only between
    /// separately founded clusters: the larger wins.
    pub(crate) fn rank(&self) -> impl Ord + use<'_> {
        let len = self.seats.len();
        (self.epoch, self.is_void, if self.is_void { SEATS_MAX - len } else { len }, &self.seats)
    }

    /// Merges two copies. The higher rank wins. With equal ranks, keeps the highest promise and the latest proposal.
    pub(crate) fn merged(&self, other: &Self) -> Self {
        let newer = |seating: &Self| (seating.proposed, seating.proposal.clone());
        match self.rank().cmp(&other.rank()) {
            Ordering::Less => other.clone(),
            Ordering::Greater => self.clone(),
            Ordering::Equal => {
                let (proposed, proposal) = newer(self).max(newer(other));
                Self { promised: self.promised.max(other.promised), proposed, proposal, ..self.clone() }
            }
        }
    }

    /// Returns a hash of this list of voters, by which a vote refers to it.
    #[must_use]
    pub fn digest(&self) -> u32 {
        let head = [self.epoch, self.promised, self.proposed, self.seats.len() as u64, u64::from(self.is_void)];
        let words = head.into_iter().chain(self.seats.iter().chain(&self.proposal).map(|id| id.as_u64()));
        words.fold(0, |seed, word| xxh3_64_with_seed(&word.to_le_bytes(), seed)) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::super::seats;
    use super::*;

    #[test]
    fn copies_merge_in_any_order() {
        let first = Seating::new(1, false, seats(&[1, 2, 3]));
        let proposed = Seating { promised: 5, proposed: 5, proposal: seats(&[1, 2, 4]), ..first.clone() };
        let promised = Seating { promised: 7, ..first.clone() };
        let both = Seating { promised: 7, ..proposed.clone() };
        let (void, second) = (Seating::new(1, true, seats(&[3])), Seating::new(2, false, seats(&[1, 2, 4])));
        let cases = [
            (&Seating::none(), &first, &first, "any agreement replaces none"),
            (&proposed, &promised, &both, "a higher ballot keeps the proposal of a lower one"),
            (&both, &void, &void, "void seats stay void"),
            (&void, &second, &second, "a later agreement replaces them"),
        ];
        for (a, b, expected, why) in cases {
            assert_eq!([&a.merged(b), &b.merged(a)], [expected; 2], "{why}");
            assert_ne!(a.digest(), b.digest(), "{why}");
        }
    }
}
