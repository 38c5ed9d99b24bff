//! Decides which of two claims about one member takes precedence.

use crate::types::Incarnation;
use crate::wire::State;
use crate::wire::State::{Alive, Dead, Left, Suspect};

/// Whether the claim `new` replaces the claim `old` about the same member.
///
/// The claim with the higher generation wins. Each restart of a member begins a new generation. Within a generation,
/// `Left` is final. Otherwise the higher refutation number wins. If the refutation numbers are equal, the worse state
/// wins: `Dead` before `Suspect` before `Alive`.
///
/// In SWIM 2002 (§4.2) a claim that a member is dead is final. This implementation differs: a live member refutes such
/// a claim with a higher refutation number.
#[must_use]
pub fn supersedes(new: (State, Incarnation), old: (State, Incarnation)) -> bool {
    let ((new_state, new), (old_state, old)) = (new, old);
    match (old_state, new_state) {
        (Left, Alive | Suspect | Dead | Left) => new.generation() > old.generation(),
        (Alive | Suspect | Dead, Left) => new.generation() >= old.generation(),
        (Alive, Suspect | Dead) | (Suspect, Dead) => new >= old,
        (Alive, Alive) | (Suspect, Alive | Suspect) | (Dead, Alive | Suspect | Dead) => new > old,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a claim replaces the state that a node holds for the member: `+` if it does, `.` if not. The first
    /// column of marks is for claims with an older generation. The next three are for claims with the same generation,
    /// and an older, equal or newer refutation number. The last one is for claims with a newer generation. The table is
    /// written out instead of computed, because a change of the table is a change of the protocol.
    const TABLE: &str = "\
        held     claim    life-1 ref-1 same ref+1 life+1\n\
        alive    alive    .      .     .    +     +\n\
        alive    suspect  .      .     +    +     +\n\
        alive    dead     .      .     +    +     +\n\
        alive    left     .      +     +    +     +\n\
        suspect  alive    .      .     .    +     +\n\
        suspect  suspect  .      .     .    +     +\n\
        suspect  dead     .      .     +    +     +\n\
        suspect  left     .      +     +    +     +\n\
        dead     alive    .      .     .    +     +\n\
        dead     suspect  .      .     .    +     +\n\
        dead     dead     .      .     .    +     +\n\
        dead     left     .      +     +    +     +\n\
        left     alive    .      .     .    .     +\n\
        left     suspect  .      .     .    .     +\n\
        left     dead     .      .     .    .     +\n\
        left     left     .      .     .    .     +\n";

    #[test]
    fn precedence_matches_the_table() {
        let held = Incarnation::new(5, 5);
        let claims = [(4, 9), (5, 4), (5, 5), (5, 6), (6, 0)]
            .map(|(generation, refutation)| Incarnation::new(generation, refutation));
        let mut table = String::from("held     claim    life-1 ref-1 same ref+1 life+1\n");
        for old in State::ALL {
            for new in State::ALL {
                let marks = claims.map(|at| if supersedes((*new, at), (*old, held)) { "+" } else { "." });
                let [a, b, c, d, e] = marks;
                table += &format!("{:<8} {:<8} {a:<6} {b:<5} {c:<4} {d:<5} {e}\n", old.name(), new.name());
            }
        }
        assert_eq!(table, TABLE);
    }

    #[test]
    fn no_two_claims_replace_each_other() {
        let numbers = [Incarnation::new(1, 0), Incarnation::new(1, 1), Incarnation::new(2, 0)];
        let all: Vec<_> = State::ALL.iter().flat_map(|s| numbers.map(|n| (*s, n))).collect();
        for a in &all {
            for b in &all {
                assert!(!(supersedes(*a, *b) && supersedes(*b, *a)), "{a:?} and {b:?} would swap for ever");
            }
        }
    }
}
