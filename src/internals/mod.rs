//! The private parts of the library that the tools of this project need. They have no stable API.

#[cfg(feature = "sim-hooks")]
mod hooks;
pub mod wire;

#[cfg(feature = "sim-hooks")]
pub use hooks::*;

pub use crate::config::{ACCUSERS_MAX, DIRECT_PINGS_MAX, FANOUT_MAX, HELPER_ROUNDS_MAX, HELPERS_MAX};
pub use crate::measure::{Histogram, NodeHistograms, Refused};
pub use crate::members::Tags;
pub use crate::node::{SnapshotStatus, extensions};
pub use crate::seal::cipher::TAG_LEN;
pub use crate::state::{Folding, Inability};
pub use crate::types::{PLAUSIBLE_LIVES, Rng};

/// The text of a key file.
#[cfg(feature = "seal")]
pub mod key_text {
    pub use crate::seal::key_text::{parse, write};
}
