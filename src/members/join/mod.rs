//! Joins a cluster or founds one, and lets other nodes join.
//!
//! [`progress::Joining`] has the data, and most files here add its rules. [`connect`] calls them for the other
//! mechanisms. The steps that also change other components are in `src/node/lifecycle`.

mod answers;
mod connect;
pub(crate) mod cookie;
mod deaths;
mod hellos;
mod namesakes;
mod other_clusters;
pub(crate) mod pages;
pub(crate) mod progress;
pub(crate) mod recall;
mod seeds;
mod seeds_first;
pub(crate) mod targets;
mod walk;
pub(crate) mod walk_progress;
