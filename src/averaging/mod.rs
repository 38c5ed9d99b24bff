//! Aggregates numbers over all members, in two ways.
//!
//! `aggregate` combines the values that the members have written under the same key. Each node can do so alone, and two
//! nodes that hold the same values get the same result, to the last bit.
//!
//! In gossip averaging (`rounds`, `averages`), members exchange parts of their numbers until all of them hold the mean.
//! It needs no copies of the numbers at each member, so it also works for very many members.
//!
//! # Papers
//! Flow updating (Jesus, Baquero, Almeida, DAIS 2009; "Flow Updating", JPDC 2015). DDSketch (Masson, Rim, Lee, VLDB
//! 2019) for the idea of buckets of one relative width.

mod aggregate;
mod averages;
pub(crate) mod rounds;

pub use aggregate::Aggregate;
pub use aggregate::sketch::Sketch;
pub use rounds::Estimate;
