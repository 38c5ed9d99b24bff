//! Removes entries: expired ones, the logs that have ended, and tombstones when room is short.

pub(super) mod capacity;
pub(super) mod expiry;
pub(super) mod logs;
