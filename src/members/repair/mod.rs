//! Repairs what gossip has missed: differences between member tables, and lost contact.

pub(crate) mod anti_entropy;
mod connect;
pub(crate) mod greetings;
pub(crate) mod listings;
pub(crate) mod reconnect;
mod settling;
