//! Decides which voters are a quorum: for a fence or a release, and for a ballot.

use arrayvec::ArrayVec;

use super::seating::{SEATS_MAX, Seat, Seating, Seats, majority_of};
use crate::types::Instant;

/// Returns the time until which a majority of the seats, and one of the proposed seats, have unexpired votes. Returns zero
/// if there is no such quorum, or no seats. `vote_of` returns the expiry of the vote that counts for a seat.
pub(crate) fn quorum_until(seating: &Seating, vote_of: impl Fn(Seat) -> Option<Instant>) -> Instant {
    let majority_until = |seats: &Seats| {
        let mut votes: ArrayVec<Instant, SEATS_MAX> = seats.iter().copied().filter_map(&vote_of).collect();
        votes.sort_unstable();
        votes.iter().nth_back(majority_of(seats.len()) - 1).copied().unwrap_or(Instant::ZERO)
    };
    let until = majority_until(&seating.seats);
    if seating.has_proposal() { until.min(majority_until(&seating.proposal)) } else { until }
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
    use super::super::{seat, seats};
    use super::*;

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
