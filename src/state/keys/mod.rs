//! Writes this node's own keys, reads the keys of all members, and reports their changes.

#[cfg(feature = "net")]
pub(super) mod changed;
pub(crate) mod read;
pub(super) mod reserved;
pub(crate) mod watch;
pub(crate) mod write;
#[cfg(feature = "net")]
pub(super) mod write_all;
