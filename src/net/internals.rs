//! The private parts of `net` that the agent and the libraries for tokio and C need, as `internals::net`.

#[cfg(feature = "seal")]
pub use crate::net::default_key::DefaultKey;
pub use crate::net::error::{SetAddrError, SetVotersError};
pub use crate::net::event_loop::fresh_boot;
pub use crate::net::handle::{KeyOp, KeyWrite, PendingWrite, Tap, Waiter};
#[cfg(feature = "sim-hooks")]
pub use crate::net::lock::locks_taken;
pub use crate::net::system::address::{default_bind, reaches, source_towards};
pub use crate::net::values::{Ranges, Setup, Suspicion, Zone};
pub use crate::net::view::DEPARTURE_KEY;

/// Looks at data folders without a node.
pub mod data_dir {
    pub use crate::net::data_dir::{has_unused_keys, memory_bytes};
}

/// Reads files with keys.
#[cfg(feature = "seal")]
pub mod key_file {
    pub use crate::net::key_file::{exposure, read};
}

/// Resolves the names of seeds.
pub mod seeds {
    pub use crate::net::seeds::*;
}
