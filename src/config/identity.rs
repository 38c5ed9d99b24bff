//! The identity with which a node is created.

use core::net::SocketAddr;

use crate::types::{BootId, Name};

/// The identity of a node, and the data about it that all members can read.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// The name of the node. It must be unique in the cluster and the same at each start.
    pub name: Name,
    /// The label of the cluster. Datagrams of clusters with another label are dropped.
    pub cluster: &'a str,
    /// The address and port at which the other members reach the node.
    pub addr: SocketAddr,
    /// The id of this instance, which is one run of the process. Take a new one from [`BootId::random`] for each node.
    ///
    /// **Never use one twice**, not even after a restart: it is the nonce of the cipher if the node has keys.
    pub boot: BootId,
    /// The zone of the node; may be empty.
    pub zone: &'a str,
    /// Pairs of key and value that all members can read.
    pub tags: &'a [(&'a str, &'a str)],
}
