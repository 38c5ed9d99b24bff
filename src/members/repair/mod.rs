//! Repairs what gossip has missed: differences between member tables, and lost contact.

pub(crate) mod anti_entropy;
pub(crate) mod greetings;
mod reconnect;
mod settling;
