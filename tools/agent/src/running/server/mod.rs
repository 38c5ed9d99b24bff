//! Serves the control socket and HTTP: accepts clients, and answers their requests.

pub mod accept;
mod answering;
mod answers;
mod asking;
mod attached;
pub mod connection;
mod duplex;
pub mod gate;
mod holder;
pub mod http;
mod publishing;
mod setting;
pub mod socket;
mod subscribing;
mod views;

pub use answers::end_subscriptions;
