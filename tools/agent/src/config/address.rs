//! Parses addresses as people write them: `10.0.0.1:4100`, `[::1]:4100`, `fe80::1%eth0`, `node.example`. The port is
//! optional, and a link-local address names its interface.

use std::net::SocketAddr;
use std::str::FromStr;

pub use bruit::internals::net::seeds::name::{DEFAULT_PORT, Seed};
use bruit::internals::net::seeds::name::{parse_ip, split, with_port};

/// The address at which an agent answers HTTP requests. Its port has no default, so that two agents on one host do not
/// both try to use the same port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HttpAddr(pub SocketAddr);

impl FromStr for HttpAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(port) = text.strip_prefix(':').unwrap_or(text).trim().parse::<u16>() {
            return Err(format!(
                "`{text}` is only a port; write 127.0.0.1:{port} for this host alone, or 0.0.0.0:{port} for all hosts"
            ));
        }
        if text.contains('/') {
            return Err(format!("`{text}` is not an address; write only IP:PORT, as in 127.0.0.1:9464"));
        }
        if split(text.trim()).is_ok_and(|(host, _)| parse_ip(host).is_none()) {
            return Err(format!("`{text}` has no IP address; write one with the port, as in 127.0.0.1:9464"));
        }
        let addr = socket_addr(text, 0)?;
        match split(text.trim())? {
            (_, Some(_)) => Ok(Self(addr)),
            (_, None) => Err(format!("`{text}` has no port; give one, as in {}", with_port(addr.ip(), 0, 9464))),
        }
    }
}

/// Parses a socket address. `port` is used if the text has none.
///
/// # Errors
/// A message for people that says what is wrong with the text.
pub fn socket_addr(text: &str, port: u16) -> Result<SocketAddr, String> {
    let text = text.trim();
    // The messages of `split` permit a name.
    if let Ok(port) = text.strip_prefix(':').unwrap_or(text).parse::<u16>() {
        return Err(format!(
            "`{text}` is only a port; write an IP address of this host before it, as in 10.0.0.1:{port}, or bind to \
             0.0.0.0:{port} for all of them"
        ));
    }
    if text.is_empty() || text.starts_with(':') && !text.starts_with("::") || text.contains(['/', ' ', '\t']) {
        return Err(format!("`{text}` is not an address; write only IP or IP:PORT, as in 10.0.0.1:4100"));
    }
    let (host, given) = split(text)?;
    let (ip, scope) = parse_ip(host).ok_or_else(|| {
        format!("an address like \"10.0.0.1:4100\" is expected, not `{text}`; write the IP address, not a name")
    })??;
    Ok(with_port(ip, scope, given.unwrap_or(port)))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddrV6;

    use super::*;

    #[test]
    fn link_local_addresses_may_name_interfaces() {
        // Loopback has the index 1 in every network namespace.
        for text in ["fe80::1%lo", "fe80::1%1", "[fe80::1%lo]", "[fe80::1%lo]:7", "[fe80::1%1]:7"] {
            let addr = socket_addr(text, 7).expect(text);
            assert_eq!(addr, SocketAddrV6::new("fe80::1".parse().expect("an address"), 7, 0, 1).into(), "{text}");
        }
        let said = socket_addr("fe80::1%nowhere0", 7).expect_err("there is no such interface");
        assert_eq!(said, "`fe80::1%nowhere0`: this host has no interface `nowhere0`");
        assert!(socket_addr("localhost:7", 7).expect_err("a name").contains("write the IP address"));
    }
}
