//! Applies updates about members to the table, and spreads them: by eager push, in gossip rounds and piggybacked.

mod announcements;
pub(crate) mod apply;
pub(crate) mod eager_push;
pub(crate) mod fast_push;
mod for_zones;
pub(crate) mod piggyback;
pub(crate) mod precedence;
mod push_graph;
pub(crate) mod queue;
pub(crate) mod spread;
