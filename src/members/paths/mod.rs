//! Checks the network paths: the path MTU to each member, and whether others can reach this node.

mod connect;
pub(crate) mod length_search;
mod padded_pings;
pub(crate) mod reachability;
