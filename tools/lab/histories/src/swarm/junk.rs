//! Forges datagrams that a node must drop. There is one kind for each [`DropReason`] that a datagram can cause. Most of
//! them claim to come from a node that no member knows.

use core::net::SocketAddr;

use bruit::internals::ParamsFields;
use bruit::internals::wire::{
    Binding, Header, Hello, Kind, MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM, OVERHEAD, RawHello, RawLeave, RawPageRequest,
    RawPing, Writer,
};
use bruit::{BootId, DropReason, Incarnation, Node, NodeId};
use bruit_sim::passing::CHECKSUM_BYTES;
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zerocopy::{Immutable, IntoBytes};

/// The sender's address of the forged datagrams. No host has this address.
pub const NOBODY: SocketAddr = SocketAddr::new(core::net::IpAddr::V4(core::net::Ipv4Addr::new(10, 200, 0, 1)), 4_100);

/// Returns datagrams of which a node drops at least one for `reason`. The result is empty if the reason cannot be
/// caused by a datagram, or needs a member that the node does not have.
#[must_use]
pub fn junk(node: &Node, reason: DropReason) -> Vec<Vec<u8>> {
    let me = node.me();
    let forger =
        Forger { node, sender: NodeId::from_name("nobody at all"), boot: BootId::from_u64(0x6e6f_626f_6479_2121) };
    let member =
        node.members().find(|m| !m.is_self && m.verified).map(|m| Forger { sender: m.id, boot: m.boot, ..forger });
    let wrong_boot = BootId::from_u64(!me.boot.as_u64());
    let ping = RawPing { nonce: 5.into() };
    let altered = |at: usize, value: u8| {
        let mut bytes = forger.write_bound(true, Kind::Ping, &ping);
        bytes[at] = value;
        forger.reseal(bytes)
    };
    match reason {
        DropReason::Short => vec![forger.write_bound(true, Kind::Ping, &ping)[..OVERHEAD - 1].to_vec()],
        DropReason::Long => vec![vec![0xb7; MAX_MAX_DATAGRAM + 1]],
        DropReason::NotBruit => vec![altered(0, 0)],
        DropReason::UnknownVersion => vec![altered(1, 9)],
        DropReason::UnknownSuite => vec![altered(2, 9)],
        DropReason::ReservedBits => vec![altered(5, 9)],
        DropReason::WrongCluster => vec![altered(8, !(node.cluster().tag() as u8))],
        DropReason::FromSelf => {
            vec![Forger { sender: me.id, boot: me.boot, ..forger }.write_bound(false, Kind::Ping, &ping)]
        }
        DropReason::UnknownSender => vec![forger.write_bound(false, Kind::Ping, &ping)],
        DropReason::SenderOtherLife => {
            let other = member.map(|m| Forger { boot: BootId::from_u64(!m.boot.as_u64()), ..m });
            other.map(|other| other.write_bound(false, Kind::Ping, &ping)).into_iter().collect()
        }
        DropReason::OtherLife => vec![forger.write(true, Some(wrong_boot), Kind::Ping, &ping)],
        DropReason::Corrupt => {
            let mut bytes = forger.write_bound(true, Kind::Ping, &ping);
            let last = bytes.len() - CHECKSUM_BYTES - 1;
            bytes[last] ^= 1;
            vec![bytes]
        }
        // Byte 45 is the number of records in the ping section. A ping section must have exactly one.
        DropReason::BadSection => vec![altered(45, 2)],
        DropReason::BadRecord => {
            let mut bytes = forger.write_bound(true, Kind::Leave, &RawLeave::new(Incarnation::FIRST, 1));
            let last = bytes.len() - CHECKSUM_BYTES - 1;
            bytes[last] = 1;
            vec![forger.reseal(bytes)]
        }
        DropReason::Unbound => vec![forger.write(true, None, Kind::Ping, &ping)],
        DropReason::BadCookie => vec![forger.write_bound(true, Kind::PageRequest, &RawPageRequest::new(1, 1, 0, 1))],
        DropReason::OverBudget => {
            let hello = Hello { nonce: 1, incarnation: Incarnation::default(), uptime_ms: 0, joined: true };
            // More datagrams than the node accepts at once from nodes that it does not know.
            let burst = node.params().strangers_per_second() / 10 + 16;
            vec![forger.write(true, None, Kind::Hello, &RawHello::new(&hello)); burst as usize]
        }
        // These reasons do not depend on the datagram: the node is not running, or has no room.
        DropReason::NotRunning | DropReason::NoRoom => Vec::new(),
    }
}

/// A sender of forged datagrams.
#[derive(Clone, Copy)]
struct Forger<'a> {
    /// The node that receives the datagrams.
    node: &'a Node,
    /// The node id and the boot id that the datagrams give for their sender.
    sender: NodeId,
    boot: BootId,
}

impl Forger<'_> {
    /// Returns a datagram whose checksum proves that the sender knows the boot id of `node`, the random id of one run
    /// of its process. `introduces` says whether the header contains the sender's whole boot id, and not only its low
    /// half.
    fn write_bound<T: IntoBytes + Immutable>(&self, introduces: bool, kind: Kind, record: &T) -> Vec<u8> {
        self.write(introduces, Some(self.node.me().boot), kind, record)
    }

    /// Returns the values from which the seed of a datagram's checksum is computed. `receiver` is the boot id of the
    /// process for which the datagram is meant.
    fn binding(&self, receiver: Option<BootId>) -> Binding {
        Binding { cluster: self.node.cluster(), sender: self.boot, receiver, counter_high: 0 }
    }

    /// Returns a datagram with one section, which has one record.
    fn write<T: IntoBytes + Immutable>(
        &self,
        introduces: bool,
        receiver: Option<BootId>,
        kind: Kind,
        record: &T,
    ) -> Vec<u8> {
        let header = Header {
            cluster: self.node.cluster().tag(),
            sender: self.sender,
            boot_tag: self.boot.tag(),
            intro: introduces.then_some((self.boot.high(), 0)),
            receiver: receiver.map(BootId::short),
            counter: 1,
            membership: 0,
            rumors: 0,
            state: 0,
        };
        let mut bytes = vec![0; MIN_MAX_DATAGRAM];
        let mut writer = Writer::new(&mut bytes, MIN_MAX_DATAGRAM, &header).expect("room for a header");
        assert!(writer.push(kind, record), "one record fits");
        let len = writer.finish(&self.binding(receiver));
        bytes.truncate(len);
        bytes
    }

    /// Replaces the checksum of an altered datagram by a valid one.
    fn reseal(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let seed = self.binding(Some(self.node.me().boot)).seed();
        let covered = bytes.len() - CHECKSUM_BYTES;
        let check = xxh3_64_with_seed(&bytes[..covered], seed);
        bytes[covered..].copy_from_slice(&check.to_le_bytes());
        bytes
    }
}
