//! The resources of connected clients: connection slots, queues of lines, memory for answers, and subscriptions.

pub mod answerers;
pub mod asker;
pub mod farewells;
pub mod lines;
pub mod quotas;
pub mod rumor_subscriptions;
pub mod slots;
pub mod stream;
pub mod subscribers;
pub mod unread;
