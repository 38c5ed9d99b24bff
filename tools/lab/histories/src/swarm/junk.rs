//! Forges datagrams that a node must drop. There is one kind for each [`DropReason`] that a datagram can cause.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use bruit::internals::ParamsFields;
use bruit::internals::wire::{
    Hello, Kind, MAX_MAX_DATAGRAM, MIN_MAX_DATAGRAM, OVERHEAD, OVERHEAD_INTRO, RawHello, RawLeave, RawPageRequest,
    RawPing,
};
use bruit::{BootId, DropReason, Incarnation, Node, NodeId};
use bruit_sim::passing::CHECKSUM_BYTES;
use bruit_sim::{Envelope, Sender};
use zerocopy::{Immutable, IntoBytes};

/// The sender's address of the forged datagrams. No host has this address.
pub const JUNK_FROM: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 200, 0, 1)), 4_100);

/// Returns datagrams of which a node drops at least one for `reason`. Most claim to come from a node that no member knows.
/// The result is empty if the reason cannot be caused by a datagram, or needs a member that the node does not have.
#[must_use]
pub fn junk(node: &Node, reason: DropReason) -> Vec<Vec<u8>> {
    junk_from(stranger(node), node, reason)
}

/// Does the same as [`junk`]. Where the reason does not depend on the sender, it spoils a datagram with the envelope `good`.
#[must_use]
pub fn junk_from(good: Envelope, node: &Node, reason: DropReason) -> Vec<Vec<u8>> {
    let stranger = stranger(node);
    let without_introduction = |from| ping(Envelope { from, introduces: false, ..stranger });
    let another = |boot: BootId| BootId::from_u64(!boot.as_u64());
    let altered = |at: usize, value: u8| {
        let mut bytes = ping(good);
        bytes[at] = value;
        good.reseal(&mut bytes);
        bytes
    };
    vec![match reason {
        DropReason::Short => ping(good)[..OVERHEAD - 1].to_vec(),
        DropReason::Long => vec![0xb7; MAX_MAX_DATAGRAM + 1],
        DropReason::NotBruit => altered(0, 0),
        DropReason::UnknownVersion => altered(1, 9),
        DropReason::UnknownSuite => altered(2, 9),
        DropReason::ReservedBits => altered(5, 9),
        DropReason::WrongCluster => altered(8, !(node.cluster().tag() as u8)),
        DropReason::FromSelf => without_introduction(Sender::of(node)),
        DropReason::UnknownSender => without_introduction(stranger.from),
        DropReason::SenderOtherLife => {
            let verified = node.members().find(|member| !member.is_self && member.verified);
            let Some(member) = node.member(good.from.id).or(verified) else { return Vec::new() };
            without_introduction(Sender { id: member.id, boot: another(member.boot), ..stranger.from })
        }
        DropReason::OtherLife => ping(Envelope { to: Some(another(node.me().boot)), ..good }),
        DropReason::Corrupt => with_last_byte_changed(ping(good)),
        // The second byte of a section is the number of its records. A ping section must have exactly one.
        DropReason::BadSection => {
            altered(if good.introduces { OVERHEAD_INTRO } else { OVERHEAD } - CHECKSUM_BYTES + 1, 2)
        }
        DropReason::BadRecord => {
            // The last byte of this record is reserved.
            let mut bytes =
                with_last_byte_changed(with_record(good, Kind::Leave, &RawLeave::new(Incarnation::FIRST, 1)));
            good.reseal(&mut bytes);
            bytes
        }
        DropReason::Unbound => ping(Envelope { to: None, ..stranger }),
        DropReason::BadCookie => with_record(stranger, Kind::PageRequest, &RawPageRequest::new(1, 1, 0, 1)),
        DropReason::OverBudget => {
            let hello =
                RawHello::new(&Hello { nonce: 1, incarnation: Incarnation::default(), uptime_ms: 0, joined: true });
            // More datagrams than the node accepts at once from nodes that it does not know.
            let burst = node.params().strangers_per_second() / 10 + 16;
            return vec![with_record(Envelope { to: None, ..stranger }, Kind::Hello, &hello); burst as usize];
        }
        // These reasons do not depend on the datagram: the node is not running, or has no room.
        DropReason::NotRunning | DropReason::NoRoom => return Vec::new(),
    }]
}

/// Returns the envelope of a node that no member knows. It introduces itself, and knows the boot id of `node`.
fn stranger(node: &Node) -> Envelope {
    let from = Sender {
        id: NodeId::from_name("nobody at all"),
        boot: BootId::from_u64(0x6e6f_626f_6479_2121),
        addr: JUNK_FROM,
    };
    Envelope { introduces: true, ..Envelope::new(node.cluster(), from, node.me().boot) }
}

fn ping(envelope: Envelope) -> Vec<u8> {
    with_record(envelope, Kind::Ping, &RawPing { nonce: 5.into() })
}

fn with_record<T: IntoBytes + Immutable>(envelope: Envelope, kind: Kind, record: &T) -> Vec<u8> {
    envelope.write(MIN_MAX_DATAGRAM, |writer| assert!(writer.push(kind, record), "one record fits"))
}

/// Flips a bit in the last byte before the checksum.
fn with_last_byte_changed(mut datagram: Vec<u8>) -> Vec<u8> {
    let last = datagram.len() - CHECKSUM_BYTES - 1;
    datagram[last] ^= 1;
    datagram
}
