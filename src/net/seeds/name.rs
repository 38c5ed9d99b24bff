//! Parses seeds as people write them: `10.0.0.1:4100`, `[::1]:4100`, `fe80::1%eth0`, `node.example`. The port is
//! optional, and a link-local address names its interface.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6, ToSocketAddrs, UdpSocket};
use std::str::FromStr;

/// The port on which a node listens by default. It also completes addresses that are given without a port.
pub const DEFAULT_PORT: u16 = 4100;
/// The lowest port that needs no privilege. A lower number at the end of an IPv6 address is hardly meant as a port.
pub const PORT_MIN: u16 = 1_024;

/// The address of a node through which another one joins the cluster: the name or IP address of its host, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seed {
    /// The host's name, or its address without brackets.
    pub host: String,
    /// The port, or [`DEFAULT_PORT`] if the text has none.
    pub port: u16,
}

impl FromStr for Seed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (host, port) = split(text)?;
        let port = port.unwrap_or(DEFAULT_PORT);
        if port == 0 {
            return Err(format!("`{text}` has port 0; give the port on which the node listens"));
        }
        Ok(Self { host: host.to_owned(), port })
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl Seed {
    /// Returns the socket address if the host is given by its IP address, so that no resolver is needed. Returns `None`
    /// if the host is given by a name.
    pub fn addr(&self) -> Option<Result<SocketAddr, String>> {
        parse_ip(&self.host).map(|ip| ip.map(|(ip, scope)| with_port(ip, scope, self.port)))
    }
}

/// Returns the socket address with these parts. `scope` is the index of an interface, and counts only for IPv6.
pub fn with_port(ip: IpAddr, scope: u32, port: u16) -> SocketAddr {
    match ip {
        IpAddr::V4(_) => SocketAddr::new(ip, port),
        IpAddr::V6(ip) => SocketAddrV6::new(ip, port, 0, scope).into(),
    }
}

/// Splits the text into host and port. An IPv6 address needs brackets only if a port follows.
///
/// # Errors
/// A message for people that says what is wrong with the text.
pub fn split(text: &str) -> Result<(&str, Option<u16>), String> {
    if text.contains('/') {
        return Err(format!("`{text}` is not an address; write only HOST or HOST:PORT"));
    }
    if text.contains(',') {
        return Err(format!("`{text}` is a list; give each address by itself"));
    }
    if let Some((host, port)) = port_without_brackets(text).filter(|(host, port)| is_meant_as_port(text, host, *port)) {
        return Err(needs_brackets(host, port));
    }
    let (host, port) = match text.strip_prefix('[').map(|rest| rest.split_once(']')) {
        Some(Some((host, ""))) => (host, None),
        Some(Some((host, port))) => (host, Some(port.strip_prefix(':').unwrap_or_default())),
        Some(None) => return Err(format!("`{text}` has no closing bracket")),
        None if text.matches(':').count() == 1 => text.split_once(':').map_or((text, None), |(h, p)| (h, Some(p))),
        None => (text, None),
    };
    if host.is_empty() || host.contains(char::is_whitespace) {
        return Err(format!("`{text}` names no host; HOST or HOST:PORT is expected"));
    }
    let port = port.map(|port| port.parse().map_err(|_| format!("`{text}`: a port is a number up to 65535")));
    Ok((host, port.transpose()?))
}

/// Returns the parts of a text that can be read as an IPv6 address and a port, without brackets. It may be an address too.
#[must_use]
pub fn port_without_brackets(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    host.split('%').next()?.parse::<Ipv6Addr>().ok()?;
    Some((host, port.parse().ok()?))
}

/// Whether the last part of such a text is a port: the whole is no address, or this host has only the address before that
/// part. If the host's addresses do not decide it, only the default port is taken for one.
fn is_meant_as_port(text: &str, host: &str, port: u16) -> bool {
    // Linux takes `lo:5000` for an alias of the interface.
    let Some(Ok((whole, _))) = parse_ip(text).filter(|_| !host.contains('%')) else { return true };
    let is_own = |ip: IpAddr| !ip.is_unspecified() && UdpSocket::bind((ip, 0)).is_ok();
    if port < PORT_MIN {
        return false;
    }
    match (host.parse().is_ok_and(is_own), is_own(whole)) {
        (true, false) => true,
        (false, true) => false,
        (true, true) | (false, false) => port == DEFAULT_PORT,
    }
}

/// Returns the message for an IPv6 address and a port that lack brackets.
#[must_use]
pub fn needs_brackets(host: &str, port: u16) -> String {
    let whole = format!("{host}:{port}");
    let other = whole.parse::<Ipv6Addr>().map(|_| format!(", or [{whole}]:PORT if all of it is the address"));
    format!("`{whole}` needs brackets around its IPv6 address; write [{host}]:{port}{}", other.unwrap_or_default())
}

/// Parses `host` as an IP address. Returns the address, and the index of the interface that `host` names after a `%`,
/// or 0 if it names none. Returns `None` if `host` is a name.
pub fn parse_ip(host: &str) -> Option<Result<(IpAddr, u32), String>> {
    let Some((ip, interface)) = host.split_once('%') else {
        return host.parse().ok().map(|ip| Ok((ip, 0)));
    };
    let ip: Ipv6Addr = ip.parse().ok()?;
    let index = interface.parse().ok().or_else(|| index_of(interface));
    Some(
        index
            .map(|index| (ip.into(), index))
            .ok_or_else(|| format!("`{host}`: this host has no interface `{interface}`")),
    )
}

/// Returns the index of the interface with this name. The system's resolver looks it up when it parses a link-local
/// address, without asking a name server.
fn index_of(interface: &str) -> Option<u32> {
    match (format!("fe80::1%{interface}"), 0).to_socket_addrs().ok()?.next()? {
        SocketAddr::V6(addr) => Some(addr.scope_id()).filter(|index| *index > 0),
        SocketAddr::V4(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_names_or_addresses() {
        let cases = [
            ("node.example", "node.example:4100"),
            ("node.example:5000", "node.example:5000"),
            ("127.0.0.1", "127.0.0.1:4100"),
            ("127.0.0.1:5000", "127.0.0.1:5000"),
            ("::1", "[::1]:4100"),
            ("[::1]", "[::1]:4100"),
            ("fd77::2:23", "[fd77::2:23]:4100"),
            ("[fd77::2:4100]:5000", "[fd77::2:4100]:5000"),
            ("[::1]:5000", "[::1]:5000"),
            ("fe80::1%lo", "[fe80::1%lo]:4100"),
            ("[fe80::1%lo]:5000", "[fe80::1%lo]:5000"),
        ];
        for (text, read) in cases {
            let seed: Seed = text.parse().expect(text);
            assert_eq!(seed.to_string(), read, "{text}");
            assert_eq!(seed.to_string().parse(), Ok(seed), "{text}");
        }
    }

    #[test]
    fn invalid_seeds_are_explained() {
        let cases = [
            ("", "names no host"),
            (":4100", "names no host"),
            ("a b", "names no host"),
            ("a:b", "a port is a number"),
            ("a:65536", "a port is a number"),
            ("a:0", "port 0"),
            ("[::1", "no closing bracket"),
            ("udp://a:4100", "is not an address; write only HOST or HOST:PORT"),
            ("[::1]5000", "a port is a number"),
            ("fd77::2:4100", "write [fd77::2]:4100, or [fd77::2:4100]:PORT if"),
            ("fd77::2:25100", "write [fd77::2]:25100"),
            ("1:2:3:4:5:6:7:8:80", "write [1:2:3:4:5:6:7:8]:80"),
            ("fe80::1%lo:5000", "write [fe80::1%lo]:5000"),
        ];
        for (text, mistake) in cases {
            let said = text.parse::<Seed>().expect_err(text);
            assert!(said.contains(mistake), "{text}: {said}");
        }
    }
}
