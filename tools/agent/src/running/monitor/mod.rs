//! Answers the questions of people and of monitoring systems about the agent: the status document, the metrics, and
//! whether the agent is healthy and ready.
//!
//! The thread that serves a request also collects the answer. The event loop only copies the values that it is asked
//! for. While the event loop stands still, the answer contains the last known values.

mod health;
pub mod history;
mod keys_in_conflict;
mod metrics;
pub mod minute;
mod problems;
mod rates;
mod reachability;
mod snapshot;
mod stat;
mod status;

pub use bruit::internals::metrics::{SLOW_AFTER, classic};
pub use health::{healthy, ready};
pub use metrics::{CLASSIC, Metrics, OPEN_METRICS, metrics, metrics_without_node};
pub use stat::stat;
pub use status::{status, status_without_node};
