//! Ends memberships: this node's farewell, removals by an operator, and the processes that may still run afterwards.

pub(crate) mod absences;
mod connect;
pub(crate) mod farewell;
pub(crate) mod removal;
