//! The *seats*: the list of voters whose majority decides, and the pure state machines by which the voters change it.
//!
//! - `seating`: the list and the Paxos state for the next one, as members exchange and store them.
//! - `agreement`: the steps of Paxos, and which votes are a quorum. The safety of fences rests on it.
//! - `pacing`: when to lead, ask and retry, and who should have a seat.
//!
//! The model checker compiles this folder (`models/seats.md`), so it may use nothing of the library but `crate::types`.

pub(super) mod agreement;
pub(super) mod pacing;
pub(super) mod seating;

#[cfg(test)]
fn seat(number: u64) -> seating::Seat {
    seating::Seat { member: crate::types::NodeId::from_u64(number), voter: seating::VoterId::new(number) }
}

#[cfg(test)]
fn seats(numbers: &[u64]) -> seating::Seats {
    numbers.iter().copied().map(seat).collect()
}
