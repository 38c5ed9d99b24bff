//! Copies the state into snapshots and back, and knows which part of it is on disk.

pub(crate) mod kept;
pub(crate) mod snapshot_pages;
mod stored_surveys;

/// The number of a snapshot for which somebody waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);
