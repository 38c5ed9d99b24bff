//! Finds the UDP payload in a captured frame, behind the headers of the link, of IP and of UDP.

use std::net::{IpAddr, SocketAddr};

use etherparse::{EtherType, LaxNetSlice, LaxSlicedPacket, TransportSlice};

/// The kind of header with which the frames of a capture begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// Ethernet II.
    Ethernet,
    /// No link header: the frame begins with an IP header.
    Raw,
    /// Four bytes with the address family, as on the loopback interface of the BSDs.
    Loopback,
    /// The header of the Linux interface `any`: 16 bytes, with the protocol at the end.
    Cooked,
    /// The second version of the header for the interface `any`: 20 bytes, with the protocol at the beginning.
    Cooked2,
}

impl Link {
    /// Returns the link type that has this number in captures, or `None` if bruit cannot read its frames.
    pub fn from_code(code: u16) -> Option<Self> {
        match code {
            1 => Some(Self::Ethernet),
            0 | 108 => Some(Self::Loopback),
            12 | 14 | 101 | 228 | 229 => Some(Self::Raw),
            113 => Some(Self::Cooked),
            276 => Some(Self::Cooked2),
            _ => None,
        }
    }

    fn packet(self, frame: &[u8]) -> Option<LaxSlicedPacket<'_>> {
        let protocol = |at: usize| frame.get(at..)?.first_chunk::<2>().map(|b| EtherType(u16::from_be_bytes(*b)));
        match self {
            Self::Ethernet => LaxSlicedPacket::from_ethernet(frame).ok(),
            Self::Raw => LaxSlicedPacket::from_ip(frame).ok(),
            Self::Loopback => LaxSlicedPacket::from_ip(frame.get(4..)?).ok(),
            Self::Cooked => Some(LaxSlicedPacket::from_ether_type(protocol(14)?, frame.get(16..)?)),
            Self::Cooked2 => Some(LaxSlicedPacket::from_ether_type(protocol(0)?, frame.get(20..)?)),
        }
    }
}

/// The payload of a UDP datagram.
pub struct Payload<'a> {
    /// The addresses of the sender and the receiver.
    pub route: (SocketAddr, SocketAddr),
    /// The bytes that the capture contains.
    pub bytes: &'a [u8],
    /// How many further bytes of the payload the capture does not contain.
    pub missing: usize,
}

/// Returns the payload of a frame if it is a UDP datagram that begins with bruit's magic byte. With `port`, it must
/// also come from or go to that port.
pub fn bruit_payload(link: Link, frame: &[u8], port: Option<u16>) -> Option<Payload<'_>> {
    let packet = link.packet(frame)?;
    let (from, to): (IpAddr, IpAddr) = match packet.net? {
        LaxNetSlice::Ipv4(ip) => (ip.header().source_addr().into(), ip.header().destination_addr().into()),
        LaxNetSlice::Ipv6(ip) => (ip.header().source_addr().into(), ip.header().destination_addr().into()),
        LaxNetSlice::Arp(_) => return None,
    };
    let Some(TransportSlice::Udp(udp)) = packet.transport else { return None };
    let ours = udp.payload().first() == Some(&bruit::internals::wire::MAGIC)
        && port.is_none_or(|p| p == udp.source_port() || p == udp.destination_port());
    ours.then(|| Payload {
        route: (SocketAddr::new(from, udp.source_port()), SocketAddr::new(to, udp.destination_port())),
        bytes: udp.payload(),
        missing: usize::from(udp.length()).saturating_sub(udp.slice().len()),
    })
}
