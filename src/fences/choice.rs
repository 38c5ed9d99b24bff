//! Chooses the voters that should have a seat. The safety of fences does not depend on this choice.

use super::seating::{SEATS_MAX, Seats, majority_of};
use crate::types::NodeId;

/// Seats of voters that have left are not given up below this number. Fewer seats tolerate no failure.
const SEATS_KEPT: usize = 3;

/// How well a member would fill a seat. The best comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fitness {
    /// It is a voter, and gives votes.
    Votes,
    /// It gives votes, but does not have the tag of the voters any more.
    Retiring,
    /// It is up, but has given no vote lately.
    Silent,
    /// It is dead, forgotten, or in a zone that cannot be reached.
    Down,
    /// It has left, or was removed.
    Left,
}

/// Returns the seats that there should be. `holders` may keep or get a seat whatever their fitness. `others` get one
/// only if they vote.
///
/// Every voter that votes gets a seat. The rest keep theirs only to fill the `declared` number, so a voter that has
/// gone loses its seat as soon as there is a successor. With `may_shrink`, there may be fewer seats than declared.
pub(super) fn choose(
    (declared, may_shrink): (usize, bool),
    holders: &[NodeId],
    others: impl Iterator<Item = NodeId>,
    fitness: impl Fn(NodeId) -> Fitness,
) -> Seats {
    let fitness = &fitness;
    let those = |wanted| holders.iter().copied().filter(move |id| fitness(*id) == wanted);
    let newcomers = others.filter(|id| !holders.contains(id) && fitness(*id) == Fitness::Votes);
    let mut seats: Seats = those(Fitness::Votes).chain(newcomers).take(SEATS_MAX).collect();
    let vacant = |seats: &Seats| declared.min(SEATS_MAX).saturating_sub(seats.len());
    let spare = [Fitness::Retiring, Fitness::Silent, Fitness::Down].into_iter().flat_map(those);
    seats.extend(spare.take(vacant(&seats)));

    // The seats of voters that have left are given up if that lowers the majority, and a majority of the declared
    // voters remains.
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

    /// Each letter is the fitness of one voter, and a dot follows those with a seat. Returns who gets a seat.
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
        choose((declared, true), holders, others.iter().copied(), fitness).into_iter().map(letter).collect()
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
