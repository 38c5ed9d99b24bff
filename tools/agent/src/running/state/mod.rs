//! Answers requests about replicated state, and about averages that the members compute by gossip.

mod aggregating;
mod averaging;
pub mod bindings;
mod comparing;
pub mod folds;
mod holding;

mod pipeline;
mod reading;
pub mod replica;
mod roster;
pub mod storage;
pub mod surveys;
pub mod watchers;
mod watching;
mod writing;

pub use aggregating::agg;
pub use averaging::{contribute, estimate, withdraw};
pub use comparing::{reset, trace, views};
pub use holding::{require_ready, wait_held};
pub use pipeline::{PlainWrite, write_together};
pub use reading::{Listing, conflicts, contains, get, keys};
pub use watching::Watcher;
pub use writing::{set, set_attributes, unset};
