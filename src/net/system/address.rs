//! The address family of a socket, the addresses that it reaches, and the address from which it sends.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::net::UdpSocket;

/// The address family of a socket. It decides to which addresses the socket can send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    V4,
    /// IPv6. A socket that is bound to `[::]` reaches IPv4 too, as `::ffff:a.b.c.d`.
    V6,
}

impl Family {
    pub(crate) const fn of(bound: SocketAddr) -> Self {
        match bound {
            SocketAddr::V4(_) => Self::V4,
            SocketAddr::V6(_) => Self::V6,
        }
    }

    /// Returns `to` in the form that a socket of this family takes, or `None` if the socket cannot reach it.
    pub(crate) fn reach(self, to: SocketAddr) -> Option<SocketAddr> {
        match (self, to.ip().to_canonical()) {
            (Self::V4, IpAddr::V4(ip)) => Some(SocketAddr::new(ip.into(), to.port())),
            (Self::V4, IpAddr::V6(_)) => None,
            (Self::V6, IpAddr::V4(ip)) => Some(SocketAddrV6::new(ip.to_ipv6_mapped(), to.port(), 0, 0).into()),
            (Self::V6, IpAddr::V6(_)) => Some(to),
        }
    }
}

/// Returns whether a socket that is bound to `bind` can exchange datagrams with a socket at `other`. This depends on
/// the address families only: for example, an IPv4 socket cannot send to an IPv6 address.
#[must_use]
pub fn reaches(bind: SocketAddr, other: SocketAddr) -> bool {
    // A socket that is bound to [::] sends and receives datagrams of both families.
    let takes_both = bind.is_ipv6() && bind.ip().is_unspecified();
    takes_both || other.ip().to_canonical().is_ipv4() == bind.ip().to_canonical().is_ipv4()
}

/// Returns the address from which this host sends to the first of `others` that a socket bound to `bind` can reach,
/// with the port of `bind`. Other nodes on the same route can reach this host at the returned address. Returns `None`
/// if no route leads to any of `others`.
///
/// Only asks the routing table, and sends nothing.
#[must_use]
pub fn source_towards(bind: SocketAddr, others: &[SocketAddr]) -> Option<SocketAddr> {
    // Duplicate address detection takes a second or two for a new IPv6 address. In the meantime, the host sends from
    // ::1 or from the link-local address. Ignore these, because hosts on other links cannot reach them.
    let is_near = |addr: &SocketAddr| match addr {
        SocketAddr::V4(addr) => addr.ip().is_loopback(),
        SocketAddr::V6(addr) => addr.ip().is_loopback() || addr.ip().is_unicast_link_local(),
    };
    let leads_back = |source: &SocketAddr, other: &SocketAddr| !is_near(source) || is_near(other);
    let source = |other: &SocketAddr| route_source(*other).filter(|source| leads_back(source, other));
    let mut addr = others.iter().filter(|other| reaches(bind, **other)).find_map(source)?;
    addr.set_port(bind.port());
    Some(addr)
}

/// Returns the address to listen on for a node whose user has chosen none: `0.0.0.0`, or `[::]` if the node needs IPv6.
/// It needs IPv6 if it is to advertise an IPv6 address, if all of its seeds have IPv6 addresses, or if this host has
/// routes only to those that have. Loopback seeds count only if there are no others.
///
/// A host that does not need IPv6 does not listen on it, since its firewall may cover only IPv4.
#[must_use]
pub fn default_bind(port: u16, advertised: Option<SocketAddr>, seeds: &[SocketAddr]) -> SocketAddr {
    let (v4, v6) = (SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)), SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)));
    let elsewhere: Vec<SocketAddr> = seeds.iter().copied().filter(|seed| !seed.ip().is_loopback()).collect();
    let seeds = if elsewhere.is_empty() { seeds } else { &elsewhere };
    let needs_v6 = if advertised.is_some_and(|addr| !reaches(v4, addr)) {
        true
    } else if seeds.iter().any(|seed| reaches(v4, *seed)) {
        source_towards(v4, seeds).is_none() && source_towards(v6, seeds).is_some()
    } else {
        !seeds.is_empty()
    };
    // A kernel without IPv6 refuses the socket.
    if needs_v6 && UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok() { v6 } else { v4 }
}

/// Whether datagrams to `other` arrive at the socket of this host that is bound to `bind`, without address translation.
pub(crate) fn is_own(bind: SocketAddr, other: SocketAddr) -> bool {
    if other.port() != bind.port() || !reaches(bind, other) {
        return false;
    }
    let ip = other.ip().to_canonical();
    if !bind.ip().is_unspecified() {
        return ip == bind.ip().to_canonical();
    }
    ip.is_loopback() || route_source(other).is_some_and(|source| source.ip().to_canonical() == ip)
}

/// Returns the address from which this host sends to `other`, with any port.
fn route_source(other: SocketAddr) -> Option<SocketAddr> {
    let any: IpAddr = if other.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    // Connecting a UDP socket sends nothing.
    socket.connect(other).ok()?;
    socket.local_addr().ok().filter(|addr| !addr.ip().is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_sockets_reach_ipv4_but_not_the_reverse() {
        let addr = |text: &str| text.parse::<SocketAddr>().expect("an address");
        let cases = [
            (Family::V4, "127.0.0.1:9", Some("127.0.0.1:9")),
            (Family::V4, "[::ffff:127.0.0.1]:9", Some("127.0.0.1:9")),
            (Family::V4, "[::1]:9", None),
            (Family::V6, "127.0.0.1:9", Some("[::ffff:127.0.0.1]:9")),
            (Family::V6, "[fe80::1%3]:9", Some("[fe80::1%3]:9")),
        ];
        for (family, to, expected) in cases {
            assert_eq!(family.reach(addr(to)), expected.map(addr), "{to} from {family:?}");
        }
    }

    #[test]
    fn sockets_reach_their_address_family() {
        let at = |text: &str| text.parse::<SocketAddr>().expect("an address");
        let cases =
            [("0.0.0.0:1", true, false), ("10.0.0.1:1", true, false), ("[::]:1", true, true), ("[::1]:1", false, true)];
        for (bind, v4, v6) in cases {
            assert_eq!((reaches(at(bind), at("10.0.0.2:1")), reaches(at(bind), at("[::2]:1"))), (v4, v6), "{bind}");
        }
    }
}
