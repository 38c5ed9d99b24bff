//! The *seats*: the list of voters whose majority decides, and the pure state machines by which the voters change it.
//!
//! - `seating`: the list and the Paxos state for the next one, as members exchange and store them.
//! - `agreement`: the steps of Paxos. `majority`: which votes are a quorum. The safety of fences rests on these two.
//! - `pacing`: when to lead, ask and retry. `choice`: who should have a seat.
//!
//! The model checker compiles this folder (`models/seats.md`), so it may use nothing of the library but `crate::types`.

pub(super) mod agreement;
pub(super) mod choice;
pub(super) mod majority;
pub(super) mod pacing;
pub(super) mod seating;

#[cfg(test)]
fn seats(ids: &[u64]) -> seating::Seats {
    ids.iter().copied().map(crate::types::NodeId::from_u64).collect()
}
