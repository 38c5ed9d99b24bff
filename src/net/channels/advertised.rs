//! The address that this node advertises to other nodes. The event loop stores each change of the address, and handles
//! read the address without a lock.

use core::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use core::sync::atomic::AtomicU64;

use crate::net::error::SetAddrError;
use crate::net::lock_free::seqlock;
use crate::net::system::address::reaches;
use crate::wire::usable;

/// The number of 64-bit words that an address takes: two for the IP address, and one for the port, the IPv4 flag and
/// the scope.
const WORDS: usize = 3;
const IS_V4: u64 = 1 << 16;

/// The address that this node advertises to other nodes at present.
#[derive(Debug)]
pub(crate) struct Advertised {
    version: AtomicU64,
    words: [AtomicU64; WORDS],
}

impl Advertised {
    pub(crate) fn new(addr: SocketAddr) -> Self {
        let advertised = Self { version: AtomicU64::new(0), words: Default::default() };
        advertised.set(addr);
        advertised
    }

    /// Sets the address. Only the event loop may call this: there must be one writer.
    pub(crate) fn set(&self, addr: SocketAddr) {
        let (ip, scope) = match addr {
            SocketAddr::V4(v4) => (v4.ip().to_ipv6_mapped(), 0),
            SocketAddr::V6(v6) => (*v6.ip(), v6.scope_id()),
        };
        let ip = u128::from(ip);
        let rest = u64::from(addr.port()) | if addr.is_ipv4() { IS_V4 } else { 0 } | u64::from(scope) << 32;
        seqlock::begin(&self.version);
        seqlock::store(&self.words, &[(ip >> 64) as u64, ip as u64, rest]);
        seqlock::end(&self.version);
    }

    pub(crate) fn get(&self) -> SocketAddr {
        let mut words = [0; WORDS];
        seqlock::read(&self.version, || seqlock::load(&self.words, &mut words));
        let [high, low, rest] = words;
        let (ip, port) = (Ipv6Addr::from(u128::from(high) << 64 | u128::from(low)), rest as u16);
        match ip.to_ipv4_mapped() {
            Some(v4) if rest & IS_V4 != 0 => SocketAddr::new(IpAddr::V4(v4), port),
            Some(_) | None => SocketAddrV6::new(ip, port, 0, (rest >> 32) as u32).into(),
        }
    }
}

/// Checks whether other nodes can send to `addr`, and whether these datagrams can arrive at a socket that is bound to
/// `bind`.
pub(crate) fn check(addr: SocketAddr, bind: SocketAddr) -> Result<(), SetAddrError> {
    usable(addr).ok_or(SetAddrError::Unusable(addr))?;
    if reaches(bind, addr) { Ok(()) } else { Err(SetAddrError::FamiliesDiffer { bind, advertised: addr }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn get_returns_the_latest_address() {
        let advertised = Advertised::new(at("10.0.0.1:4100"));
        for text in ["10.0.0.2:1", "[2001:db8::7]:65535", "[fe80::1%3]:9", "[::ffff:10.0.0.3]:2", "10.0.0.1:4100"] {
            advertised.set(at(text));
            assert_eq!(advertised.get(), at(text));
        }
    }

    #[test]
    fn unusable_addresses_are_refused() {
        let (v4, v6, mapped) = (at("0.0.0.0:4100"), at("[::]:4100"), at("[::ffff:10.0.0.1]:4100"));
        for (addr, bind, refused) in [
            ("10.0.0.1:4100", v4, None),
            ("10.0.0.1:4100", v6, None),
            ("[2001:db8::7]:4100", v6, None),
            ("[::ffff:10.0.0.1]:4100", v4, None),
            ("10.0.0.1:4100", mapped, None),
            (
                "[2001:db8::7]:4100",
                mapped,
                Some(SetAddrError::FamiliesDiffer { bind: mapped, advertised: at("[2001:db8::7]:4100") }),
            ),
            ("0.0.0.0:4100", v4, Some(SetAddrError::Unusable(v4))),
            ("10.0.0.1:0", v4, Some(SetAddrError::Unusable(at("10.0.0.1:0")))),
            (
                "[2001:db8::7]:4100",
                v4,
                Some(SetAddrError::FamiliesDiffer { bind: v4, advertised: at("[2001:db8::7]:4100") }),
            ),
        ] {
            assert_eq!(check(at(addr), bind).err(), refused, "{addr} at {bind}");
        }
    }
}
