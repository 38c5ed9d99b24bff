//! Finds missing rumors by their digests, requests them, and reports those that are lost.

mod before_join;
pub(crate) mod deferred_losses;
mod digests;
pub(crate) mod ends;
pub(crate) mod holes;
pub(crate) mod losses;
pub(crate) mod missing;
pub(crate) mod presumed_old;
mod start;
mod supply;
pub(crate) mod walk;
