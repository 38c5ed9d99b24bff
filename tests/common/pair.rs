//! Two real nodes for tests, without a network between them: each datagram arrives at once, at the address of the other
//! node. A test decides when their timers run.

use core::net::SocketAddr;

use bruit::{BootId, Input, Instant, Node, Params};

use super::params::identity;

/// Two members of one cluster.
pub struct Pair {
    pub nodes: [Node; 2],
    pub now: Instant,
}

/// Returns the address of the first or the second node.
pub fn addr(node: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 4_100 + node as u16))
}

impl Pair {
    /// Lets the first node found a cluster at the time `now`, and the second node join it. `prepare` can change the
    /// first node before that.
    pub fn joined(params: &Params, seed: u64, now: Instant, prepare: impl FnOnce(&mut Node)) -> Self {
        let node = |nth: usize| {
            let identity = identity(["anna", "berta"][nth], "pair", addr(nth), BootId::from_u64(7 + nth as u64));
            Node::new(params.clone(), &identity, seed + nth as u64, Instant::ZERO).expect("an identity")
        };
        let mut pair = Self { nodes: [node(0), node(1)], now };
        prepare(&mut pair.nodes[0]);
        pair.nodes[0].note_new_address();
        pair.nodes[0].handle_input(now, Input::Join(&[])).expect("a first join");
        pair.nodes[1].handle_input(now, Input::Join(&[addr(0)])).expect("a first join");
        pair.deliver(|_, _| ());
        pair
    }

    /// Passes all datagrams on until there are no more. Calls `sent` with the sender and the bytes of each.
    pub fn deliver(&mut self, mut sent: impl FnMut(usize, &[u8])) {
        let mut buf = vec![0; self.nodes[0].params().max_datagram()];
        while let Some((from, datagram)) =
            (0..2).find_map(|from| Some((from, self.nodes[from].poll_transmit(self.now, &mut buf)?)))
        {
            let bytes = &buf[..datagram.len];
            sent(from, bytes);
            let input = Input::Datagram { from: addr(from), bytes };
            self.nodes[1 - from].handle_input(self.now, input).expect("a datagram is never refused");
        }
        self.nodes.iter_mut().for_each(|node| while node.poll_event().is_some() {});
    }

    /// Advances the time to the next timer of either node, and runs the timers that are due.
    pub fn step(&mut self, sent: impl FnMut(usize, &[u8])) {
        let due = self.nodes.iter().filter_map(Node::poll_timeout).min().expect("members probe");
        self.now = self.now.max(due);
        self.tick(sent);
    }

    /// Runs the timers of both nodes that are due by now.
    pub fn tick(&mut self, sent: impl FnMut(usize, &[u8])) {
        self.nodes.iter_mut().for_each(|node| node.handle_input(self.now, Input::Tick).expect("a tick"));
        self.deliver(sent);
    }
}
