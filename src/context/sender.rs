//! The sender of the datagram that is being processed.

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::types::{BootId, NodeId};

/// The sender of the datagram that is being processed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender {
    pub addr: SocketAddr,
    pub id: NodeId,
    pub boot: BootId,
    /// The slot of the sender, if the member table holds this instance of the sender.
    pub slot: Option<MemberSlot>,
}
