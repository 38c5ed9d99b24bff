//! Joins a cluster or founds one, and lets other nodes join.
//!
//! [`progress::Joining`] has the data, and most files here add its rules. [`connect`] calls them for the other
//! mechanisms. The steps that also change other components are in `src/node/lifecycle`.

pub(crate) mod admission;
mod answers;
pub(crate) mod applicants;
mod connect;
pub(crate) mod cookie;
mod hellos;
mod name_conflicts;
mod other_clusters;
mod pages;
mod predecessors;
pub(crate) mod progress;
pub(crate) mod recall;
mod seeds;
mod seeds_first;
pub(crate) mod seniority;
pub(crate) mod targets;
mod walk;
pub(crate) mod walk_progress;
