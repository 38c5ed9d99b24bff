//! The agent: one node in its own process, its control protocol, and its answers. This crate is separate from the
//! commands for people, so that a running agent does not keep their code in memory.
#![forbid(unsafe_code)]

mod agent;
pub mod allocations;
pub mod command;
pub mod control;
pub mod event;
pub mod examination;
pub mod key_edit;
pub mod key_file;
mod key_text;
pub mod keyring;
pub mod load;
mod notice;
pub mod private_file;
pub mod requests;
pub mod rumor;
mod runner;
pub mod sockets;
pub mod state;
pub mod status;
pub mod view;

pub use agent::{http_request, http_response};
