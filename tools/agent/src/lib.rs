//! The agent: one node in its own process, with a control socket. This crate is separate from the commands for people,
//! so that a running agent does not keep their code in memory.
//!
//! [`protocol`] has what agents and clients share. `running` is the agent itself, and [`command`] starts it.
#![forbid(unsafe_code)]

pub mod allocations;
pub mod command;
pub mod keys;
pub mod protocol;
mod running;

// The fuzz target that the tests of this module include finds it at the root of its crate.
#[cfg(test)]
use keys::key_text;
pub use running::server::http::{request as http_request, response as http_response};
