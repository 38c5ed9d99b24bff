//! Copies the state into snapshots and back, and tracks which part of it is on disk.

mod age_checks;
pub(super) mod estimates;
pub(crate) mod kept;
pub(crate) mod snapshot_pages;
mod stored_surveys;

/// The sequence number of a requested snapshot. The request is fulfilled once that snapshot or a later one is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);
