//! Starts two bare nodes that are members of one cluster.

use bruit::{BootId, Instant, Node, Params};

use super::bare::{BareNetwork, Driver, addr};
use super::params::identity;

/// Lets a first node found a cluster at the time `now`, and a second one join it. `prepare` can change the first node before
/// that.
pub fn joined_pair(params: &Params, seed: u64, now: Instant, prepare: impl FnOnce(&mut Node)) -> BareNetwork {
    let mut pair = BareNetwork::new(now);
    for (host, name) in ["anna", "berta"].into_iter().enumerate() {
        let identity = identity(name, "pair", addr(host), BootId::from_u64(7 + host as u64));
        let node = Node::new(params.clone(), &identity, seed + host as u64, Instant::ZERO).expect("an identity");
        pair.nodes.insert(host, node);
    }
    prepare(&mut pair.nodes[0]);
    pair.nodes[0].note_new_address();
    pair.nodes[0].join(now, &[]).expect("a first join");
    pair.nodes[1].join(now, &[addr(0)]).expect("a first join");
    pair.exchange(|_, _| ());
    pair
}
