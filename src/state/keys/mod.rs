//! Writes this node's own keys, reads the keys of all members, and reports their changes.

#[cfg(feature = "net")]
pub(super) mod changed;
pub(super) mod generations;
pub(super) mod groups;
pub(super) mod listeners;
pub(crate) mod read;
#[cfg(feature = "net")]
pub(super) mod tapped;
pub(crate) mod watch;
pub(crate) mod write;
#[cfg(feature = "net")]
pub(super) mod write_all;
