//! The threads that read the node's three queues (events, notices, changes of keys), and pass each item to the
//! parts of the agent that need it.

pub mod changes;
pub mod events;
