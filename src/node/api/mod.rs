//! The public methods of [`Node`](crate::Node) besides the four calls that drive it, by topic.
//!
//! The documented ones are what a loop of one's own needs. The hidden ones serve the tools and tests, and have no stable API.

mod averaging;
#[cfg(feature = "net")]
mod batches;
mod commands;
mod driver;
mod fences;
mod keeping;
mod labels;
mod loops;
mod members;
#[cfg(feature = "sim-hooks")]
mod memory_errors;
mod owners;
mod profile;
mod questions;
pub(crate) mod removals;
mod rumors;
mod sealing;
mod state;
mod stats;
#[cfg(feature = "net")]
mod views;
#[cfg(feature = "sim-hooks")]
mod watchers;
#[cfg(feature = "sim-hooks")]
mod work;
