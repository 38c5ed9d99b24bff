//! Stores the socket address of a member in 18 bytes instead of the 32 of a [`SocketAddr`].

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::types::NodeId;

/// An IPv6 address and a port. An IPv4 address is stored as an IPv4-mapped one (RFC 4291 §2.5.5.2).
///
/// A [`SocketAddr`] is larger because it also has a flow label and the scope of a link-local address. Addresses in
/// datagrams never have these two, since a scope has a meaning only on the host that uses it. The member table stores
/// this node's own address as a full [`SocketAddr`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    ip: [u8; 16],
    port: [u8; 2],
}

const _: () = assert!(size_of::<Address>() == 18 && align_of::<Address>() == 1);

impl Address {
    /// The placeholder address of a free slot.
    pub const NONE: Self = Self { ip: [0; 16], port: [0; 2] };

    /// Returns the key of the address in an index.
    pub fn hash(&self) -> NodeId {
        NodeId::from_u64(xxh3_64_with_seed(&self.ip, u16::from_ne_bytes(self.port).into()))
    }

    pub const fn is_ipv4(&self) -> bool {
        u128::from_be_bytes(self.ip) >> 32 == 0xffff
    }
}

impl From<SocketAddr> for Address {
    fn from(addr: SocketAddr) -> Self {
        let ip = match addr.ip() {
            IpAddr::V4(v4) => v4.to_ipv6_mapped(),
            IpAddr::V6(v6) => v6,
        };
        Self { ip: ip.octets(), port: addr.port().to_ne_bytes() }
    }
}

impl From<Address> for SocketAddr {
    fn from(addr: Address) -> Self {
        // `Ipv6Addr::to_canonical` does the same, but compares the bytes one by one.
        let (bits, port) = (u128::from_be_bytes(addr.ip), u16::from_ne_bytes(addr.port));
        let ip = if addr.is_ipv4() { Ipv4Addr::from(bits as u32).into() } else { Ipv6Addr::from(addr.ip).into() };
        Self::new(ip, port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_survive_a_round_trip() {
        for text in ["127.0.0.1:4100", "255.1.2.3:1", "[::1]:4100", "[2001:db8::7]:65535", "[fe80::1]:9", "[::]:0"] {
            let addr: SocketAddr = text.parse().expect("an address");
            assert_eq!(SocketAddr::from(Address::from(addr)), addr, "{text}");
        }
    }
}
