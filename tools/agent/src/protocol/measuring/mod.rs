//! The parts of a load test that the command `bruit load` and the agent share.

mod ages;
pub mod counters;
mod schedule;

pub use ages::Ages;
pub use counters::Figures;
pub use schedule::{Due, Pacer, Published, Schedule};
