//! The fields that several sections share and that are no plain integers: addresses, and numbers of six bytes.
//!
//! An IP address and a port take 18 bytes:
//!
//! ```text
//!  0  IPv6 address, or IPv4 mapped into it (::ffff:a.b.c.d)    16  port u16
//! ```

use core::mem::offset_of;
use core::net::{IpAddr, Ipv6Addr, SocketAddr};

use zerocopy::little_endian::{U16, U32};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// An address on the wire. If there is no address, all bytes are zero.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawAddr {
    ip: [u8; 16],
    port: U16,
}

const _: () = assert!(size_of::<RawAddr>() == 18 && offset_of!(RawAddr, port) == 16);

impl RawAddr {
    /// The value for no address.
    pub const NONE: Self = Self { ip: [0; 16], port: U16::ZERO };

    /// Returns the wire form of an address.
    #[must_use]
    pub fn new(addr: SocketAddr) -> Self {
        let ip = match addr.ip() {
            IpAddr::V4(v4) => v4.to_ipv6_mapped().octets(),
            IpAddr::V6(v6) => v6.octets(),
        };
        Self { ip, port: addr.port().into() }
    }

    /// Returns the address if datagrams can be sent to it: it is not unspecified, multicast or broadcast, and its port
    /// is not 0.
    #[must_use]
    pub fn get(&self) -> Option<SocketAddr> {
        let ip = Ipv6Addr::from(self.ip).to_canonical();
        usable(SocketAddr::new(ip, self.port.get()))
    }

    /// Returns whether this is a valid address or [`RawAddr::NONE`].
    #[must_use]
    pub fn check_optional(&self) -> bool {
        *self == Self::NONE || self.get().is_some()
    }
}

/// Returns the address if datagrams can be sent to it.
pub(crate) fn usable(addr: SocketAddr) -> Option<SocketAddr> {
    let broadcast = matches!(addr.ip(), IpAddr::V4(v4) if v4.is_broadcast());
    let bad = addr.port() == 0 || addr.ip().is_unspecified() || addr.ip().is_multicast() || broadcast;
    (!bad).then_some(addr)
}

/// A sequence number on the wire. It has 48 bits, which last for 44 years at 200,000 rumors a second.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub struct RawSequence {
    low: U32,
    high: U16,
}

impl RawSequence {
    /// The highest sequence number. A node that has published this many rumors must restart to publish more.
    pub const MAX: u64 = (1 << 48) - 1;

    /// Returns the wire form of a sequence number, which must be at most [`RawSequence::MAX`].
    #[must_use]
    pub const fn new(n: u64) -> Self {
        Self { low: U32::new(n as u32), high: U16::new((n >> 32) as u16) }
    }

    /// Returns the sequence number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.low.get() as u64 | (self.high.get() as u64) << 32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_usable_addresses_are_read() {
        let cases = [
            ("127.0.0.1:4100", true),
            ("[::1]:4100", true),
            ("[2001:db8::7]:65535", true),
            ("10.0.0.1:0", false),
            ("0.0.0.0:4100", false),
            ("[::]:4100", false),
            ("224.0.0.1:4100", false),
            ("255.255.255.255:4100", false),
        ];
        for (text, good) in cases {
            let addr: SocketAddr = text.parse().expect("an address");
            assert_eq!(RawAddr::new(addr).get(), good.then_some(addr), "{text}");
        }
        assert_eq!(RawAddr::NONE.get(), None);
    }
}
