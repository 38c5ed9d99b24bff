//! Starts nodes with real sockets and threads, waits for them, and reads the figures that their handles show.

use std::borrow::Borrow;
use std::net::SocketAddr;

use bruit::internals::net::fresh_boot;
use bruit::net::{Builder, Handle, Options, Stats};
use bruit::wire::State;
use bruit::{Identity, Profile};

use super::params::{identity, key};
use super::waiting::{PATIENCE, until};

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
    identity(name, cluster, addr, fresh_boot().expect("random bits"))
}

/// Returns the builder of a node with the [`key`] of the tests.
pub fn keyed_builder(name: &str) -> Builder {
    Builder::new(name).expect("a name").key(key())
}

/// Returns a [`keyed_builder`] on [`loopback`] with the `local` profile.
pub fn local_builder(name: &str, cluster: &str) -> Builder {
    keyed_builder(name).bind(loopback()).cluster(cluster).profile(Profile::Local)
}

/// Starts a node, and waits until it is a member.
pub fn joined(builder: Builder) -> Handle {
    let node = builder.start().expect("it starts");
    assert!(node.wait_joined(PATIENCE));
    node
}

/// Starts a node, and waits until it holds the keys of its cluster.
pub fn ready(builder: impl Borrow<Builder>) -> Handle {
    let node = builder.borrow().start().expect("it starts");
    assert!(node.wait_ready(PATIENCE));
    node
}

/// Starts `count` nodes, and waits until each sees all up. `start` gets the number of a node and its seed, which is the
/// first node.
pub fn join_all(count: usize, start: impl Fn(usize, &[SocketAddr]) -> Handle) -> Vec<Handle> {
    let mut nodes = vec![start(0, &[])];
    let seed = [nodes[0].addr()];
    nodes.extend((1..count).map(|nth| start(nth, &seed)));
    until_all_see(&nodes, up);
    // Before that, a node takes the start of a burst for rumors from before its join.
    until("all are ready", || nodes.iter().all(Handle::is_ready));
    nodes
}

/// Waits until each of the nodes sees as many members as there are nodes. `seen` counts them.
#[track_caller]
pub fn until_all_see<'a>(nodes: impl IntoIterator<Item = &'a Handle>, seen: fn(&Handle) -> usize) {
    let nodes = Vec::from_iter(nodes);
    until("all see all", || nodes.iter().all(|node| seen(node) == nodes.len()));
}

/// Returns how many members a node sees alive or suspected.
pub fn up(node: &Handle) -> usize {
    node.members().iter().filter(|member| member.state.is_up()).count()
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
