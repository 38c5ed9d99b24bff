//! Joins a cluster or founds one, and lets other nodes join.
//!
//! The steps that also change other components are in `src/node/lifecycle`.

pub(crate) mod admission;
mod answers;
pub(crate) mod applicants;
pub(crate) mod cookie;
mod hellos;
mod introductions;
mod name_conflicts;
mod other_clusters;
mod pages;
pub(crate) mod progress;
pub(crate) mod recall;
mod seeds;
mod seeds_first;
pub(crate) mod seniority;
pub(crate) mod targets;
mod walk;
pub(crate) mod walk_progress;
