//! The threads that read the node's four queues (events, notices, changes of keys, rumors), and pass each item to the
//! parts of the agent that need it.

pub mod changes;
pub mod events;
pub mod rumors;
