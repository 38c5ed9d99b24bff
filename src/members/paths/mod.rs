//! Checks the network paths: the longest datagram that reaches a member, and whether others reach this node.

pub(crate) mod length_search;
mod padded_pings;
pub(crate) mod reachability;
