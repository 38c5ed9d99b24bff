//! The ids of logs and writes, and the formats of the values of shared keys: contributions, and the elements of sets.

mod contribution;
mod decimal;
mod durable;
mod elements;
pub(crate) mod extremes;
mod ids;

pub(crate) use contribution::{
    AccountCopy, Contribution, ContributionHead, ContributionWriter, LOGICAL_BITS, Target, counter_content,
};
pub(crate) use decimal::Decimal;
pub(crate) use durable::{DURABLE_VALUE_EXTRA, DurableKey, durable_clock, generation_in};
pub(crate) use elements::{Dot, Elements, ElementsWriter, Removals, SET_GROWTH, element_len_max, elements_of};
pub use ids::Stamp;
pub(crate) use ids::{LogId, LogKind};
