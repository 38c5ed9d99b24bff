//! The private parts of the library that the tools of this project need. They have no stable API.

#[cfg(feature = "sim-hooks")]
mod hooks;

#[cfg(feature = "sim-hooks")]
pub use hooks::*;
