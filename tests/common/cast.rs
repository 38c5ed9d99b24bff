//! A small fixed set of nodes (the *cast*) with known names, boot ids and addresses. Tests write datagrams that these
//! nodes seem to send or receive.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use bruit::{BootId, ClusterKey, NodeId};
use bruit_sim::{Envelope, Sender};

/// A node in a test, with a fixed identity.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Actor {
    pub name: &'static str,
    pub boot: BootId,
    pub addr: SocketAddr,
}

impl Actor {
    const fn new(name: &'static str, boot: u64, port: u16) -> Self {
        let addr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
        Self { name, boot: BootId::from_u64(boot), addr }
    }

    pub fn id(&self) -> NodeId {
        NodeId::from_name(self.name)
    }

    pub fn sender(&self) -> Sender {
        Sender { id: self.id(), boot: self.boot, addr: self.addr }
    }

    /// Returns the envelope of a datagram with this packet counter, in which the actor introduces itself to `CAST[0]`.
    pub fn envelope(&self, counter: u64) -> Envelope {
        Envelope {
            introduces: true,
            counter,
            ..Envelope::new(ClusterKey::from_label(LABEL), self.sender(), CAST[0].boot)
        }
    }
}

/// The nodes that appear in tests. The first is the node under test, the next three are members, and the last two are
/// unknown to the first.
pub const CAST: [Actor; 6] = [
    Actor::new("anna", 0x0a0a_1111_2222_3333, 4101),
    Actor::new("berta", 0x0b0b_4444_5555_6666, 4102),
    Actor::new("carla", 0x0c0c_7777_8888_9999, 4103),
    Actor::new("dora", 0x0d0d_aaaa_bbbb_cccc, 4104),
    Actor::new("emma", 0x0e0e_dddd_eeee_ffff, 4105),
    Actor::new("frieda", 0x0f0f_0123_4567_89ab, 4106),
];

/// The name of the cluster to which these nodes belong.
pub const LABEL: &str = "village";
