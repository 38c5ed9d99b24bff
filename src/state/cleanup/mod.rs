//! Removes entries: expired ones, those of owners that are gone, tombstones in a full store, and all in a reset.

mod capacity;
pub(super) mod expiry;
mod owners;
mod reset;
