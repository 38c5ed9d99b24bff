//! Asks the kernel for the MTU of the routes to the members. This sends no datagram.

use std::net::SocketAddr;

use bruit::net::Member;

use crate::protocol::examination::Route;

/// The bytes of the IP and UDP headers of a datagram over IPv4.
const HEADERS_V4: u32 = 20 + 8;
/// The bytes of the IP and UDP headers of a datagram over IPv6.
const HEADERS_V6: u32 = 40 + 8;

/// Among the routes to all members, returns the one with the smallest MTU. The routes begin at the address `bind`.
pub fn narrowest(bind: SocketAddr, members: &[Member]) -> Option<Route> {
    let route = |member: &Member| {
        let mut to = member.addr;
        to.set_ip(to.ip().to_canonical());
        let mtu = mtu(bind, to)?;
        let headers = if to.is_ipv4() { HEADERS_V4 } else { HEADERS_V6 };
        Some(Route { member: member.name.to_string(), mtu, datagram_max: mtu.saturating_sub(headers) })
    };
    members.iter().filter_map(route).min_by_key(|route| route.datagram_max)
}

/// Returns the MTU of the interface or the route, or a lower one that a router on the path has reported.
#[cfg(target_os = "linux")]
fn mtu(mut bind: SocketAddr, to: SocketAddr) -> Option<u32> {
    use rustix::net::sockopt::{ip_mtu, ipv6_mtu};

    if bind.is_ipv4() != to.is_ipv4() {
        bind.set_ip(std::net::Ipv4Addr::UNSPECIFIED.into());
    }
    bind.set_port(0);
    let socket = std::net::UdpSocket::bind(bind).ok()?;
    socket.connect(to).ok()?;
    if to.is_ipv4() { ip_mtu(&socket).ok() } else { ipv6_mtu(&socket).ok() }
}

/// Returns `None`, because only Linux is asked for the MTU of a route.
#[cfg(not(target_os = "linux"))]
const fn mtu(_bind: SocketAddr, _to: SocketAddr) -> Option<u32> {
    None
}
