//! Answers requests about replicated state, and about averages that the members compute by gossip.

mod aggregating;
mod averaging;
pub mod bindings;
mod comparing;
pub mod folds;
mod holding;
pub mod keeping;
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
pub use reading::{Listing, conflicts, contains, get, keys};
pub use watching::Watcher;
pub use writing::{set, set_all, set_attributes, unset};
