//! A real node for tests, named `anna`, and functions that send datagrams to it. Most datagrams seem to come from
//! another node, `berta`.

use bruit::wire::MIN_MAX_DATAGRAM;
use bruit::{Config, Identity, Input, Instant, Limits, Node, Params, Profile};
use bruit_sim::Envelope;

use super::golden;
use crate::common::cast::{Actor, CAST, LABEL};
use crate::common::params::{identity, params_with};
use crate::common::record::Record;

pub const NOW: Instant = Instant::ZERO;

/// Creates the node `anna` with these parameters and in this zone, without starting it.
pub fn node_with(params: Params, zone: &str) -> Node {
    let [me, ..] = CAST;
    let identity = Identity { zone, ..identity(me.name, LABEL, me.addr, me.boot) };
    Node::new(params, &identity, 1, NOW).expect("a good identity")
}

/// Creates the node `anna` with these parameters and in this zone, as the founder of a cluster.
pub fn founder_with(params: Params, zone: &str) -> Node {
    let mut node = node_with(params, zone);
    node.note_new_address();
    node.handle_input(NOW, Input::Join(&[])).expect("a fresh node may join");
    node
}

/// Creates the node `anna` without starting it.
pub fn idle() -> Node {
    let config = Config { strangers_per_second: 80, ..Config::new(Profile::Local) };
    node_with(params_with(&config, &Limits::for_members(8)), "")
}

/// Creates the node `anna` as the founder of a cluster, with `CAST[1]` as the only other member.
pub fn with_one_member() -> Node {
    let mut node = idle();
    node.note_new_address();
    node.handle_input(NOW, Input::Join(&[])).expect("a fresh node may join");
    introduce(&mut node, CAST[1]);
    assert_eq!(node.members().count(), 2);
    node
}

pub fn introduce(node: &mut Node, who: Actor) {
    let records = [Record::Ping { nonce: 1 }, Record::Profile(golden::profile(&who))];
    feed(node, &who.envelope(1).seal(&records, MIN_MAX_DATAGRAM).0);
    drain(node);
}

pub fn from(from: Actor) -> Envelope {
    Envelope { introduces: false, ..from.envelope(2) }
}

pub fn feed(node: &mut Node, bytes: &[u8]) {
    node.handle_input(NOW, Input::Datagram { from: CAST[1].addr, bytes }).expect("a datagram is never refused");
}

/// Returns all datagrams that the node wants to send now.
pub fn drain(node: &mut Node) -> Vec<Vec<u8>> {
    let mut buf = [0; MIN_MAX_DATAGRAM];
    core::iter::from_fn(|| node.poll_transmit(NOW, &mut buf).map(|sent| buf[..sent.len].to_vec())).collect()
}
