//! Removes entries: expired ones, those of owners that are gone, tombstones in a full store, and all in a reset.

pub(super) mod capacity;
pub(super) mod expiry;
pub(super) mod full_store;
pub(super) mod garbage;
mod owners;
pub(super) mod reset;
