//! Chooses the address on which this node listens, and the one that it advertises to the other members. The latter is
//! the first of the following that exists:
//!
//! 1. The address that the user has configured.
//! 2. The address to which the socket is bound, if it is bound to a single one.
//! 3. The address from which this host sends to a seed. Seeds on other hosts are preferred.
//! 4. The address of the interface with the default route.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bruit::internals::net::{default_bind, reaches, source_towards};

use super::interfaces::Interfaces;

/// The address to advertise, and whether it is only provisional.
#[derive(Debug, PartialEq, Eq)]
pub struct Advertised {
    /// The address. Port 0 stands for the port that the socket gets when it is bound.
    pub addr: SocketAddr,
    /// Whether the address is a loopback address because no better one was found. A better one may appear when the
    /// network is up.
    pub is_makeshift: bool,
}

/// Chooses the address to listen on if the user has configured none: `[::]` if IPv6 is needed, and `0.0.0.0` otherwise.
/// A firewall may cover only IPv4, so IPv6 is not opened without need. `asked` is the address that the user has
/// configured to advertise.
pub fn choose_bind(host: &Interfaces, port: u16, asked: Option<SocketAddr>, seeds: &[SocketAddr]) -> SocketAddr {
    // An IPv4 seed on another host is worth waiting for: the host may get its IPv4 address later than its IPv6 address.
    let expects_v4 = seeds.iter().any(|seed| seed.is_ipv4() && !host.have(seed.ip()));
    let only_v6 = host.outward(true).filter(|_| host.outward(false).is_none() && !expects_v4);
    default_bind(port, asked.or(only_v6.map(|ip| SocketAddr::new(ip, port))), seeds)
}

/// Chooses the address to advertise. `asked` is the address that the user has configured.
pub fn choose(host: &Interfaces, bind: SocketAddr, asked: Option<SocketAddr>, seeds: &[SocketAddr]) -> Advertised {
    let sure = |addr| Advertised { addr, is_makeshift: false };
    if let Some(mut asked) = asked {
        // If the configured address has port 0, advertise the port to which the socket is bound.
        if asked.port() == 0 {
            asked.set_port(bind.port());
        }
        return sure(asked);
    }
    if !bind.ip().is_unspecified() {
        return sure(bind);
    }
    let others = seeds.iter().filter(|seed| !is_own(host, **seed, bind, bind));
    // If a seed runs on this host too, datagrams to it may leave from a loopback address, which other hosts cannot
    // use. So such seeds count only if there are no others.
    let (here, elsewhere): (Vec<SocketAddr>, Vec<SocketAddr>) = others.partition(|seed| host.have(seed.ip()));
    let towards = |seeds: &[SocketAddr]| source_towards(bind, seeds);
    let on_this_host = || if elsewhere.is_empty() { towards(&here) } else { None };
    let outward = || {
        let seed = elsewhere.iter().find(|seed| reaches(bind, **seed));
        let ip = seed.and_then(|seed| host.outward_like(seed.ip())).or_else(|| host.outward(bind.is_ipv6()));
        ip.map(|ip| SocketAddr::new(ip, bind.port()))
    };
    towards(&elsewhere).or_else(on_this_host).or_else(outward).map_or_else(
        || {
            let ip: IpAddr = if bind.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() };
            Advertised { addr: SocketAddr::new(ip, bind.port()), is_makeshift: true }
        },
        sure,
    )
}

/// Whether `seed` is this node's own address. Such a seed is useless, because a node cannot join through itself.
pub fn is_own(host: &Interfaces, seed: SocketAddr, bind: SocketAddr, advertised: SocketAddr) -> bool {
    let here = || bind.ip().is_unspecified() && seed.port() == bind.port() && host.have(seed.ip());
    seed == advertised || seed == bind || here()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    fn host(all: &[&str]) -> Interfaces {
        Interfaces::new(all.iter().map(|ip| ip.parse().expect("an address")).collect(), [None; 2])
    }

    #[test]
    fn explicit_addresses_are_advertised() {
        let cases = [
            ("0.0.0.0:4100", Some("10.0.0.1:5000"), "10.0.0.1:5000"),
            ("0.0.0.0:4100", Some("10.0.0.1:0"), "10.0.0.1:4100"),
            ("127.0.0.1:4100", None, "127.0.0.1:4100"),
            ("[::1]:0", None, "[::1]:0"),
            ("[fe80::1%7]:4100", None, "[fe80::1%7]:4100"),
        ];
        for (bind, asked, chosen) in cases {
            let advertised = choose(&host(&[]), at(bind), asked.map(at), &[]);
            assert_eq!(advertised, Advertised { addr: at(chosen), is_makeshift: false }, "{bind}");
        }
    }

    #[test]
    fn wildcard_bind_advertises_an_interface_address() {
        let any = at("0.0.0.0:4100");
        let here = host(&["127.0.0.1", "10.0.0.9"]);
        let cases: [(&[&str], &str); 4] = [
            (&[], "10.0.0.9:4100"),
            // The seed is this host's own name. Debian's installer maps this name to 127.0.1.1 in /etc/hosts.
            (&["127.0.1.1:4100"], "10.0.0.9:4100"),
            // The only seed is another agent on this host.
            (&["127.0.0.1:4101"], "127.0.0.1:4100"),
            // The seed has an IPv6 address, which the socket cannot reach.
            (&["[::1]:4100"], "10.0.0.9:4100"),
        ];
        for (seeds, chosen) in cases {
            let seeds: Vec<SocketAddr> = seeds.iter().copied().map(at).collect();
            assert_eq!(choose(&here, any, None, &seeds).addr, at(chosen), "{seeds:?}");
        }
        let alone = choose(&host(&["127.0.0.1"]), any, None, &[]);
        assert_eq!(alone, Advertised { addr: at("127.0.0.1:4100"), is_makeshift: true });
    }

    #[test]
    fn only_hosts_without_ipv4_listen_on_ipv6() {
        let cases: [(&[&str], &str); 4] = [
            (&["127.0.0.1", "::1", "fe80::1"], "0.0.0.0:7"),
            (&["10.0.0.9"], "0.0.0.0:7"),
            (&["10.0.0.9", "fd00::9"], "0.0.0.0:7"),
            (&["127.0.0.1", "fd00::9"], "[::]:7"),
        ];
        for (addresses, bind) in cases {
            assert_eq!(choose_bind(&host(addresses), 7, None, &[]), at(bind), "{addresses:?}");
        }
    }

    #[test]
    fn own_seeds_are_recognized() {
        let (any, own) = (at("0.0.0.0:4100"), at("192.0.2.1:4100"));
        let here = host(&["192.0.2.1", "10.0.0.9"]);
        let cases = [
            ("192.0.2.1:4100", true),
            ("10.0.0.9:4100", true),
            ("127.0.1.1:4100", true),
            ("127.0.0.1:4101", false),
            ("192.0.2.2:4100", false),
        ];
        for (seed, is) in cases {
            assert_eq!(is_own(&here, at(seed), any, own), is, "{seed}");
        }
        let one = at("127.0.0.1:4100");
        assert!(!is_own(&here, at("127.0.0.2:4100"), one, one), "another loopback address");
    }
}
