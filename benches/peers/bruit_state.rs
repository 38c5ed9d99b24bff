//! Runs the benchmarks for replicated state with bruit: two real nodes that know the same members. The other members
//! exist only as the datagrams that they send.
//!
//! In each measurement, one node pings the other, and all datagrams arrive without delay. The measured bytes are those
//! that the two nodes exchange in addition to the ping and its ack. The measured time is that of both nodes, the ping
//! and the ack included. If the states are equal, the nodes exchange nothing else.

use std::hint::black_box;

use bruit::internals::Rng;
use bruit::internals::wire::{Kind, OVERHEAD};
use bruit::{Config, Input, Limits, Params, Span};

use crate::calls::Calls;
use crate::side::{Cost, Sent, measured};
use crate::states::{KEYS, States, VALUE, value_of};
use crate::support::cluster::{Batch, Cluster, DATAGRAM};
use crate::support::state::{Page, key_of};

/// The time after a change until a node stops gossiping the changed entry. From then on, it compares its state with
/// that of peers.
const REST: Span = Span::secs(20);
/// The time for which the states of the two nodes have differed when the exchange is measured. A node does not repair a
/// difference earlier, because gossip may still remove it.
const PATIENCE: Span = Span::secs(1);
/// The maximum number of exchanges until both nodes hold the same entries.
const MEETINGS: usize = 20;

/// Two nodes of bruit.
pub struct BruitStates {
    nodes: [Cluster; 2],
    dice: Rng,
    /// The number of rounds in which keys were changed, and the index of the owner whose keys change next.
    round: u64,
    next: usize,
    /// The version of each owner's last write.
    versions: Vec<u64>,
}

impl BruitStates {
    /// Hands an entry to one or both nodes. The entry counts as old, so the nodes do not gossip it.
    fn tell(&mut self, to: &[usize], owner: usize, key: usize, round: u64) {
        let (keys, value) = (&[key], value_of(owner, key, round));
        let page =
            Page { owner, base: self.versions[owner], keys, value: value.as_bytes(), age_ms: None, shared: false };
        for to in to {
            let mut batch = Batch::default();
            self.nodes[*to].page(&mut batch, (owner + 1) % self.versions.len(), &page);
            batch.inputs().for_each(|input| self.nodes[*to].input(input));
        }
        self.versions[owner] += 1;
    }

    fn rest(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.step(REST));
    }

    /// Writes a datagram in which a peer asks the first node to ping the second one.
    fn request(&mut self) -> Batch {
        let target = self.nodes[1].own_addr();
        self.nodes[0].ping_request(target, &mut self.dice)
    }

    /// Makes the first node ping the second. Then both send everything that they have for each other.
    fn meet(&mut self, request: &Batch, sent: &mut Sent, calls: &mut Calls) {
        request.inputs().for_each(|input| calls.time(|| self.nodes[0].input(input)));
        while self.carry(0, sent, calls) | self.carry(1, sent, calls) {}
    }

    /// Hands the datagrams of one node to the other. Returns whether there were any.
    fn carry(&mut self, from: usize, sent: &mut Sent, calls: &mut Calls) -> bool {
        let [a, b] = &mut self.nodes;
        let (from, to) = if from == 0 { (a, b) } else { (b, a) };
        let (own, other) = (from.own_addr(), to.own_addr());
        let mut buf = [0; DATAGRAM];
        let mut any = false;
        while let Some(transmit) = black_box(calls.time(|| from.node.poll_transmit(from.now, &mut buf))) {
            any = true;
            if transmit.to != other {
                continue;
            }
            let bytes = &buf[..transmit.len];
            let first = bytes[OVERHEAD - size_of::<u64>()];
            if first != Kind::Ping.code() && first != Kind::Ack.code() {
                sent.count(bytes.len());
            }
            let input = Input::Datagram { from: own, bytes };
            calls.time(|| to.node.handle_input(to.now, input)).expect("a datagram is never an error");
        }
        while black_box(calls.time(|| from.node.poll_event())).is_some() {}
        any
    }
}

impl States for BruitStates {
    fn in_step(members: usize) -> Self {
        let count = u32::try_from(members).expect("a size that fits");
        let limits = Limits {
            state_keys: count * KEYS as u32,
            state_bytes: count * (KEYS * (VALUE + key_of(0).len())) as u32 + 2_400,
            ..Limits::for_members(count + 8)
        };
        let params = Params::new(&Config::default(), &limits).expect("the profile agrees with itself").unsealed();
        // chitchat's two nodes own keys, but bruit's two nodes do not. Add two members, so that both clusters have the
        // same number of owners.
        let nodes = Cluster::pair(members + 2, &params);
        let mut states = Self { nodes, dice: Rng::from_seed(8), round: 0, next: 0, versions: vec![0; members] };
        (0..members * KEYS).for_each(|nth| states.tell(&[0, 1], nth / KEYS, nth % KEYS, 0));
        (0..5).for_each(|_| states.rest());
        assert!(states.agree() && states.nodes[0].entries() == members * KEYS, "both hold everything");
        states
    }

    fn exchange(&mut self, calls: &mut Calls) -> Cost {
        let request = self.request();
        self.meet(&request, &mut Sent::default(), calls);
        self.nodes.iter_mut().for_each(|node| node.now += PATIENCE);
        let request = self.request();
        let mut cost = measured(|sent| self.meet(&request, sent, calls));
        // One exchange may not repair all differences. Then the next one continues the repair.
        for _ in 0..MEETINGS {
            if self.agree() {
                break;
            }
            for node in &mut self.nodes {
                node.now += REST;
                // Without its timers, a node would wait for ever for an answer that has not come.
                calls.time(|| node.input(Input::Tick));
            }
            let request = self.request();
            cost = cost.and(measured(|sent| self.meet(&request, sent, calls)));
        }
        self.rest();
        cost
    }

    fn differ(&mut self, owners: usize) {
        self.round += 1;
        for nth in 0..owners {
            let owner = self.next;
            self.next = (owner + 1) % self.versions.len();
            self.tell(&[nth % 2], owner, KEYS - 1, self.round);
        }
        self.rest();
    }

    fn agree(&self) -> bool {
        self.nodes[0].node.state_root() == self.nodes[1].node.state_root()
    }
}
