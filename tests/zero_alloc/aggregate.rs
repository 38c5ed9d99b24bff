//! Tests that aggregates cause no memory allocation after a node's start. The nodes contribute and withdraw numbers,
//! and read all results, while the network loses datagrams.

use bruit::internals::Rng;
use bruit::wire::Kind;
use bruit::{BootId, Class, Config, Identity, Input, Instant, Limits, Node, Sketch, Span, Write};

use crate::common::allocations::{Tally, counted};
use crate::common::bare::{BareNetwork, Driver, Letter, addr};
use crate::common::params::{identity, params_with};

const NODES: usize = 12;
const STEPS: u32 = 6_000;

/// A cluster that counts the allocations in all calls of its nodes.
struct Cluster {
    net: BareNetwork,
    dice: Rng,
    loss_permille: u32,
    spent: Tally,
}

impl Driver for Cluster {
    fn net(&mut self) -> &mut BareNetwork {
        &mut self.net
    }

    fn call<T>(&mut self, host: usize, method: &'static str, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let (spent, result) = counted(|| self.net.call(host, method, call));
        self.spent = self.spent.and(spent);
        result
    }

    fn carries(&mut self, _: usize, _: &Letter) -> bool {
        self.dice.below(1_000) >= self.loss_permille
    }
}

impl Cluster {
    /// Starts the nodes. Every other node has room for only five averages, fewer than the cluster has.
    fn start() -> Self {
        let (net, dice) = (BareNetwork::new(Instant::ZERO), Rng::from_seed(1));
        let mut all = Self { net, dice, loss_permille: 0, spent: Tally::default() };
        for nth in 0..NODES {
            let limits = Limits { averages: if nth.is_multiple_of(2) { 8 } else { 5 }, ..Limits::for_members(16) };
            let boot = BootId::from_u64(nth as u64 + 1);
            let identity = Identity { zone: "z", ..identity(&format!("n{nth}"), "averages", addr(nth), boot) };
            let node = Node::new(params_with(&Config::default(), &limits), &identity, nth as u64, Instant::ZERO);
            all.net.nodes.insert(nth, node.expect("a usable identity"));
            all.give(nth, Input::Join(&[addr(0)][..nth.min(1)]));
        }
        all
    }

    fn give(&mut self, to: usize, input: Input<'_>) {
        // Refused inputs must not allocate either.
        let _may_be_refused = self.call(to, "handle_input", |node, now| node.handle_input(now, input));
    }

    /// Advances the time by 10 ms, runs all timers, and delivers or loses the datagrams that are sent.
    fn advance(&mut self) {
        self.net.now += Span::millis(10);
        self.tick(|_, _| ());
    }

    /// Lets a random node contribute a number to an average or withdraw it, write a value to the replicated state, and
    /// read all results. Some of the values are invalid.
    fn act(&mut self, sketch: &[u8]) {
        let nth = self.dice.below(NODES as u32) as usize;
        let number = [b'a' + self.dice.below(10) as u8];
        let value = (self.dice.below(3) > 0).then(|| f64::from(self.dice.below(1_000)));
        self.give(nth, Input::Contribute { name: &number, value });
        let value: &[u8] = [b"17.5", sketch, b"much"][self.dice.below(3) as usize];
        self.give(
            nth,
            Input::Write(Write { key: b"load", value: Some(value), class: Class::Normal, durable: false, ttl: None }),
        );
        let read = self.call(nth, "aggregate", |node, now| {
            let fold = node.aggregate(now, b"load", Some("z"));
            (fold.quantile(0.9), fold.sum(), node.estimate(&number).map(|estimate| estimate.sum))
        });
        std::hint::black_box(read);
    }
}

#[test]
fn aggregation_never_allocates_after_start() {
    let _cores = crate::CORES.read();
    for averages in [1, 3, 16] {
        let params = params_with(&Config::default(), &Limits { averages, ..Limits::for_members(16) });
        let identity = identity("counted", "averages", addr(0), BootId::from_u64(1));
        let said = Node::memory_bytes(&params) as u64;
        let (bought, node) = counted(|| Node::new(params, &identity, 1, Instant::ZERO));
        let node = node.expect("a usable identity");
        // The node's parameters were allocated before the measurement began, so they are not part of the result.
        assert_eq!(bought.held(), said, "room for {averages}");
        drop(node);
    }
    let mut published = Sketch::new();
    (0..100).for_each(|n| assert!(published.record(f64::from(n))));
    let mut buf = [0; 1_000];
    let len = published.encode(&mut buf).expect("it fits");
    let mut all = Cluster::start();
    (0..500).for_each(|_| all.advance());
    assert!(all.net.nodes.iter().all(|node| node.members_up() as usize == NODES), "all have joined");
    all.loss_permille = 100;
    for step in 0..STEPS {
        if step % 20 == 0 {
            all.act(&buf[..len]);
        }
        all.advance();
    }
    let sent: u64 = all.net.nodes.iter().map(|node| node.counters().sent(Kind::Averages)).sum();
    let refused: u64 = all.net.nodes.iter().map(|node| node.counters().averages_refused).sum();
    assert!(sent > u64::from(STEPS) && refused > 0, "{sent} sent, {refused} refused");
    assert_eq!(all.spent.allocations, 0, "{:?}", all.spent);
}
