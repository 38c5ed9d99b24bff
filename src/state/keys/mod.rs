//! Writes this node's own keys, reads the keys of all members, and reports their changes.

pub(crate) mod read;
pub(crate) mod watch;
pub(crate) mod write;
