//! Receives the signals of the operating system, and passes their meaning to the main thread.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::listen;
#[cfg(windows)]
pub use windows::listen;

/// A request to the agent that the operating system or a user makes by a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Read the configuration again.
    #[cfg_attr(windows, allow(dead_code, reason = "Windows has no signal for this"))]
    Reload,
    /// End, and leave the cluster if the settings say so.
    End,
}
