//! Chooses the voters for the next [`Seating`](super::seating::Seating). The safety of fences does not depend on this choice.

use arrayvec::ArrayVec;

use super::seating::{SEATS_MAX, majority_of};
use crate::types::NodeId;

/// The members of a list of seats, in ascending order.
pub(crate) type Names = ArrayVec<NodeId, SEATS_MAX>;

/// Dropping voters that have left never makes the list of voters shorter than this. Fewer voters tolerate no failure.
const SEATS_KEPT: usize = 3;

/// How suitable a member is as a voter. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fitness {
    /// The member has the voters' tag, and votes.
    Votes,
    /// The member votes, but no longer has the voters' tag.
    Retiring,
    /// The member is up, but has not voted lately.
    Silent,
    /// The member is dead, forgotten, or in an unreachable zone.
    Down,
    /// The member has left, or was removed.
    Left,
}

/// Returns the members that should have seats. `holders` have a place (*seat*) in the present list, and are candidates whatever
/// their [`Fitness`]. `others` are candidates only if they vote.
///
/// Every voter that votes gets a seat. The other holders keep theirs only to fill the `declared` number, so a departed
/// voter loses its seat as soon as there is a successor. With `may_shrink`, there may be fewer seats than declared.
pub(crate) fn choose(
    declared: usize,
    may_shrink: bool,
    holders: &[NodeId],
    others: impl Iterator<Item = NodeId>,
    fitness: impl Fn(NodeId) -> Fitness,
) -> Names {
    let fitness = &fitness;
    let those = |wanted| holders.iter().copied().filter(move |id| fitness(*id) == wanted);
    let newcomers = others.filter(|id| !holders.contains(id) && fitness(*id) == Fitness::Votes);
    let mut seats: Names = those(Fitness::Votes).chain(newcomers).take(SEATS_MAX).collect();
    let vacant = |seats: &Names| declared.min(SEATS_MAX).saturating_sub(seats.len());
    let spare = [Fitness::Retiring, Fitness::Silent, Fitness::Down].into_iter().flat_map(those);
    seats.extend(spare.take(vacant(&seats)));

    // Drop the voters that have left if that lowers the quorum, and a majority of `declared` remains.
    let left = those(Fitness::Left).count().min(vacant(&seats));
    let is_enough = may_shrink && seats.len() >= SEATS_KEPT.max(majority_of(declared));
    if !is_enough || majority_of(seats.len()) == majority_of(seats.len() + left) {
        seats.extend(those(Fitness::Left).take(left));
    }
    seats.sort_unstable();
    seats
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter of `voters` is one voter's fitness. Those before the dot have a seat. Returns the new seats'
    /// letters.
    fn chosen(declared: usize, voters: &str) -> String {
        let letters = voters.replace('.', "").into_bytes();
        let ids: Vec<NodeId> = (0..letters.len() as u64).map(NodeId::from_u64).collect();
        let (holders, others) = ids.split_at(voters.find('.').expect("a dot"));
        let letter = |id: NodeId| char::from(letters[id.as_u64() as usize]);
        let fitness = |id| match letter(id) {
            'v' => Fitness::Votes,
            'r' => Fitness::Retiring,
            's' => Fitness::Silent,
            'd' => Fitness::Down,
            _ => Fitness::Left,
        };
        choose(declared, true, holders, others.iter().copied(), fitness).into_iter().map(letter).collect()
    }

    #[test]
    fn seats_follow_the_voters() {
        let cases = [
            (3, "vvv.vv", "vvvvv", "all voters get seats, whatever is declared"),
            (3, "vvv.s", "vvv", "but only when they vote"),
            (3, "vvd.", "vvd", "a dead voter may be on the other side"),
            (3, "vvd.v", "vvv", "a successor takes its seat"),
            (3, "vvr.", "vvr", "a voter without the tag waits for a successor"),
            (3, "vvrd.", "vvr", "and is better than a dead one"),
            (3, "vvl.", "vvl", "three seats stay three"),
            (5, "vvvvl.", "vvvvl", "four seats would need the same majority"),
            (5, "vvvll.", "vvv", "three need a lower one"),
            (5, "vvvdd.", "vvvdd", "silence is no consent"),
            (7, "vvvllll.", "vvvllll", "no majority of the declared voters would remain"),
        ];
        for (declared, voters, expected, why) in cases {
            assert_eq!(chosen(declared, voters), expected, "{why}");
        }
        assert_eq!(chosen(3, &format!("vvv.{}", "v".repeat(40))).len(), SEATS_MAX);
    }
}
