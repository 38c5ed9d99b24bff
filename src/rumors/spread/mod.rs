//! Forwards new rumors: at once along a graph or a tree (eager push), or in gossip rounds.

mod batch_head;
mod eager_push;
mod gossip;
pub(crate) mod peer_loops;
pub(crate) mod push_queue;
pub(crate) mod routes;
pub(super) mod speedup;
pub(crate) mod tails;
