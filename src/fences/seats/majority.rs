//! Decides which votes are a quorum for a fence or a release. All lists of votes are sorted by expiry, the latest first.

use super::seating::{Seating, Seats, majority_of};
use crate::types::{Instant, NodeId};

/// The latest vote of one voter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedVote {
    pub voter: NodeId,
    /// The expiry of the vote.
    pub until: Instant,
    /// Whether the vote proves that the voter has accepted no list of voters that this node does not know.
    pub is_informed: bool,
}

/// Returns the time until which there are unexpired votes of a quorum, or zero if there is no quorum.
///
/// `votes` has at least those of the seats and of the proposal. `by_number` is [`until`] for a majority of all voters.
pub(crate) fn quorum_until(seating: &Seating, votes: &[ReceivedVote], by_number: Instant) -> Instant {
    let by_seats = |only_informed: bool| {
        let lists = [(!seating.is_void, &seating.seats), (seating.has_proposal(), &seating.proposal)];
        let until = |seats| majority_until(seats, votes, only_informed);
        lists.into_iter().filter(|(applies, _)| *applies).map(|(_, seats)| until(seats)).min()
    };
    // A restarted voter may have forgotten a change of the agreed list of voters. A quorum that needs its vote must
    // also be a majority by number.
    let with_all = by_seats(false).map_or(by_number, |until| until.min(by_number));
    match by_seats(true) {
        Some(informed) if !seating.is_void => with_all.max(informed),
        Some(_) | None => with_all,
    }
}

/// Returns the time until which more than half of `seats` have unexpired votes.
pub(crate) fn majority_until(seats: &Seats, votes: &[ReceivedVote], only_informed: bool) -> Instant {
    let counts =
        |vote: &&ReceivedVote| (vote.is_informed || !only_informed) && seats.binary_search(&vote.voter).is_ok();
    until(votes.iter().filter(counts), majority_of(seats.len()))
}

/// Returns the time until which at least `count` votes are unexpired, or zero if there are fewer.
pub(crate) fn until<'a>(mut votes: impl Iterator<Item = &'a ReceivedVote>, count: usize) -> Instant {
    count.checked_sub(1).and_then(|last| votes.nth(last)).map_or(Instant::ZERO, |vote| vote.until)
}

#[cfg(test)]
mod tests {
    use super::super::seats;
    use super::*;

    #[test]
    fn the_last_vote_of_a_quorum_decides() {
        let first = Seating::new(1, false, seats(&[1, 2, 3]));
        let pending = Seating { promised: 5, proposed: 5, proposal: seats(&[3, 4, 5]), ..first.clone() };
        // The letters are the voters 1 to 5, in capitals if they are informed. The votes expire at 9, 8, 7 and so on.
        let cases = [
            (&first, "ABC", 8, "two of three seats"),
            (&first, "ADE", 0, "voters without seats"),
            (&first, "Ab", 0, "a restarted voter may have forgotten a change"),
            (&first, "AbD", 7, "its vote counts in a majority by number"),
            (&pending, "ABC", 0, "one of three proposed seats"),
            (&pending, "ACD", 7, "a majority of both lists"),
            (&Seating::none(), "AB", 0, "two of five voters"),
            (&Seating::none(), "cde", 7, "three of five"),
        ];
        for (seating, voters, expected, why) in cases {
            let vote = |(letter, until): (u8, u64)| ReceivedVote {
                voter: NodeId::from_u64((letter.to_ascii_lowercase() - b'a' + 1).into()),
                until: Instant::from_nanos(until),
                is_informed: letter.is_ascii_uppercase(),
            };
            let votes: Vec<_> = voters.bytes().zip((0..10).rev()).map(vote).collect();
            let until = quorum_until(seating, &votes, until(votes.iter(), 3));
            assert_eq!(until.as_nanos(), expected, "{why}");
        }
    }
}
