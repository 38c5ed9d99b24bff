//! Addresses, options and identities for nodes with real sockets, and the figures that their handles show.

use std::net::SocketAddr;

use bruit::Identity;
use bruit::net::{self, Handle, Options, Stats};
use bruit::wire::State;

use super::params::identity;

/// Returns the loopback address without a port.
pub fn loopback() -> SocketAddr {
    ([127, 0, 0, 1], 0).into()
}

/// Returns the default options. With `BRUIT_TEST_PORTABLE` in the environment, all nodes send and receive by the code
/// for systems other than Linux.
pub fn defaults() -> Options {
    Options { mmsg: std::env::var_os("BRUIT_TEST_PORTABLE").is_none(), ..Options::default() }
}

/// Returns [`defaults`] for a node on [`loopback`].
pub fn on_loopback() -> Options {
    Options { bind: loopback(), ..defaults() }
}

/// Returns the identity of a new instance, without a zone or tags.
pub fn fresh_identity<'a>(name: &str, cluster: &'a str, addr: SocketAddr) -> Identity<'a> {
    identity(name, cluster, addr, net::fresh_boot().expect("random bits"))
}

/// Returns how many members a node sees alive.
pub fn alive(node: &Handle) -> usize {
    node.members().iter().filter(|member| member.state == State::Alive).count()
}

/// Returns a counter of the event loop.
pub fn io(stats: &Stats, name: &str) -> u64 {
    stats.io.iter().find(|(known, _)| *known == name).unwrap_or_else(|| panic!("no counter {name}")).1
}

/// Returns a counter of the node.
pub fn counter(stats: &Stats, name: &str) -> u64 {
    stats.counters.iter().find(|(known, _)| *known == name).unwrap_or_else(|| panic!("no counter {name}")).1
}
