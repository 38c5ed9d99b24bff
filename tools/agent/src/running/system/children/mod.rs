//! Starts the shell commands of `on_event`, and ends them together with the processes that they have started.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::{Children, reap_orphans, shell};
#[cfg(windows)]
pub use windows::{Children, reap_orphans, shell};
