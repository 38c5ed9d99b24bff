//! Plain values that all other folders may use: ids, time, randomness, classes, errors.

mod class;
mod closed_enum;
mod errors;
pub(crate) mod excerpt;
mod flow;
#[cfg(feature = "serde")]
pub(crate) mod human_duration;
mod ids;
mod merge_rule;
mod part;
mod phase;
mod rng;
mod rumor_id;
mod time;

pub use class::Class;
pub(crate) use closed_enum::closed_enum;
pub(crate) use errors::in_range;
pub use errors::{ConfigError, DropReason, Refusal};
pub(crate) use excerpt::{Excerpt, debug_with_excerpt};
pub(crate) use flow::{Flow, FlowReport, Mass};
pub(crate) use ids::RESERVED_GENERATIONS;
pub use ids::{BootId, ClusterKey, Incarnation, NAME_MAX, Name, NodeId, PLAUSIBLE_LIVES};
pub use merge_rule::MergeRule;
pub use part::LOOPS_MAX;
pub(crate) use part::Part;
pub use phase::Phase;
pub use rng::Rng;
pub use rumor_id::{RumorId, Topic};
pub use time::{Instant, Span};
