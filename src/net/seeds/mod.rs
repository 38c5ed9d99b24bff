//! Seeds that are given by a host name.
//!
//! Programs use [`Builder::seed_name`](super::Builder::seed_name). The parts are public only for the agent, which has
//! its own log and its own choice of addresses, and may change in any version.

mod keeper;
pub mod name;
pub(super) mod of_builder;
mod resolver;

pub use keeper::{ANSWER_WITHIN, Failures, Host, Orders, PAUSE_MAX, PAUSE_MIN, Seeds};
pub use name::Seed;
pub use resolver::{FIRST_IS_ENOUGH, Found, LastLookup, Resolver};
