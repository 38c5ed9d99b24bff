//! The agent: one node in its own process, with a control socket. This crate is separate from the commands for people,
//! so that a running agent does not keep their code in memory.
//!
//! [`protocol`] has what agents and clients share. `running` is the agent itself, and [`command`] starts it.
//!
//! A program that runs a node of its own gets the control socket, the page and the metrics with [`attach`] or
//! [`Attach`]. The command `bruit` then works on that program as on an agent; see `examples/attach.rs`.
#![deny(unsafe_code)]

#[doc(hidden)]
pub mod allocations;
pub mod command;
#[doc(hidden)]
pub mod config;
pub mod keys;
#[doc(hidden)]
pub mod nodes;
pub mod protocol;
mod running;
#[doc(hidden)]
pub mod terminal;

/// The version of the crate that [`Metrics`] is a collector for.
pub use bruit::net::prometheus_client;
pub use running::Metrics;
pub use running::lifecycle::attach::{Attach, AttachError, Attached, attach};
pub use running::server::http::{request as http_request, response as http_response};
