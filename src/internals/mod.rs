//! The private parts of the library that the tools of this project need. They have no stable API.

#[cfg(feature = "sim-hooks")]
mod hooks;
pub mod wire;

#[cfg(feature = "sim-hooks")]
pub use hooks::*;

pub use crate::averaging::Estimate;
pub use crate::config::{
    ACCUSERS_MAX, DIRECT_PINGS_MAX, FANOUT_MAX, HELPER_ROUNDS_MAX, HELPERS_MAX, SeenVoters, VotersError,
};
pub use crate::measure::{Histogram, NodeHistograms, Refused};
pub use crate::members::{Tags, ZoneTraffic, ZoneView};
pub use crate::node::ExpectedMember;
pub use crate::node::{SnapshotStatus, extensions};
pub use crate::seal::cipher::TAG_LEN;
pub use crate::state::{Folding, Inability};
pub use crate::text::key_path::default_key_path;
pub use crate::types::{PLAUSIBLE_LIVES, Rng};

/// The private parts of the event loop and its handle.
#[cfg(feature = "net")]
pub mod net {
    pub use crate::net::internals::*;
}

/// The text of a key file.
#[cfg(feature = "seal")]
pub mod key_text {
    pub use crate::seal::key_text::{parse, write};
}

/// The parts with which the agent adds its own metrics to those of its node.
#[cfg(feature = "metrics")]
pub mod metrics {
    pub use crate::net::metrics::format::{Out, classic, open_metrics};
    pub use crate::net::metrics::{JOINED_HELP, SLOW_AFTER};
}
