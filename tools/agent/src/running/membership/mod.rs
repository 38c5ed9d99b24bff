//! The agent's additions to the membership protocol: announced departures, reports of partitions and of the majority,
//! tags, and the removal of members.

pub mod departures;
pub mod failures;
pub mod partitions;
pub mod removal;
pub mod standing;
pub mod tags;
