//! The addresses of this host and of the seeds: which one to bind and to advertise, and where to join.

pub mod address;
pub mod advertising;
#[cfg(target_os = "linux")]
mod announcements;
#[cfg(not(target_os = "linux"))]
#[path = "no_announcements.rs"]
mod announcements;
pub mod families;
pub mod interfaces;
pub mod seeds;
