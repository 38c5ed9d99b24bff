//! Serves the control socket and HTTP: accepts clients, and answers their requests.

pub mod accept;
mod answers;
mod connection;
pub mod gate;
pub mod http;
pub mod socket;
