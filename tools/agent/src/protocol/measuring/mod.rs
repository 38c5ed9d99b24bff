//! The rules that the load tests of the command `bruit load` and of the agent share.

pub mod counters;
mod schedule;

pub use schedule::{PAUSE_MAX, Pacer, Schedule};
