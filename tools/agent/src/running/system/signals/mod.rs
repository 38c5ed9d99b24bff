//! Receives the signals of the operating system, and passes their meaning to the main thread.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub use unix::listen;
#[cfg(windows)]
pub use windows::listen;
