//! Decides who may be a member. `applicants` asks the program about other nodes, and `check` finds out whether the
//! others have kept this one.

pub(crate) mod applicants;
pub(crate) mod check;
