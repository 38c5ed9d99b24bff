//! Copies the state of a member before this node joins, and checks that a member holds the same state.

pub(crate) mod bootstrap;
pub(crate) mod bootstrap_gaps;
pub(crate) mod peer_check;
