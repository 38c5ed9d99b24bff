//! Answers requests about replicated state. `reading` returns keys that the node holds, `writing` changes them,
//! `folding` aggregates them, `surveying` asks what other members hold, `holding` waits until they hold a write, and
//! `watching` reports changes. `averaging`
//! answers requests about averages that the members compute by gossip, without replicated state. `control_keys` acts
//! on the keys that the agent watches for itself.

mod averaging;
mod control_keys;
mod folding;
mod holding;
mod reading;
mod surveying;
mod watching;
mod who;
mod writing;

pub use averaging::{contribute, estimate, withdraw};
pub use control_keys::OWN_WATCHES;
pub use folding::agg;
pub use holding::{require_ready, wait_held};
pub use reading::{conflicts, get, keys};
pub use surveying::{Holders, Surveys, reset, trace, views};
pub use watching::{Watcher, Watchers, tell_changes};
pub use writing::{set, unset, write_shared};
