//! Starts real nodes on a network in memory.

use bruit::net::Handle;
use bruit::testing::Network;

use super::waiting::until;

/// Waits until each of the nodes is ready, and counts exactly these nodes as up.
#[track_caller]
pub fn agree<'a>(nodes: impl IntoIterator<Item = &'a Handle>) {
    let nodes: Vec<_> = nodes.into_iter().collect();
    let is_right = |node: &&Handle| {
        let up: Vec<_> = node.members().into_iter().filter(|member| member.state.is_up()).collect();
        let is_up = |other: &&Handle| up.iter().any(|member| member.boot == other.boot());
        node.is_ready() && up.len() == nodes.len() && nodes.iter().all(is_up)
    };
    until("the nodes agree", || nodes.iter().all(is_right));
}

/// Starts a node without waiting for it.
pub fn start(network: &Network, name: &str) -> Handle {
    network.builder(name).start().expect("it starts")
}

/// Starts nodes on a new network, and waits until they [`agree`].
pub fn in_memory<const N: usize>(names: [&str; N]) -> (Network, [Handle; N]) {
    let network = Network::new();
    let nodes = names.map(|name| start(&network, name));
    agree(&nodes);
    (network, nodes)
}
