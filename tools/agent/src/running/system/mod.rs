//! The agent as a process of the operating system: its heap, signals, systemd, and the programs that it starts.

pub mod children;
pub mod event_program;

#[cfg(unix)]
pub mod lifeline;
pub mod signals;
#[cfg(target_os = "linux")]
pub mod systemd;
#[cfg(not(target_os = "linux"))]
#[path = "no_systemd.rs"]
pub mod systemd;
