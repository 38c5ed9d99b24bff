//! Tests keys that are overwritten faster than a request for them can travel.

use bruit::{Config, SharedOp, SharedValue, Span};
use bruit_sim::{Death, HostId, Latency, Link};

use super::shared::op;
use super::support::{Cluster, replicas};

/// A cluster with slow links, whose first member keeps adding 1 to some counters.
struct Busy {
    world: Cluster,
    hosts: Vec<HostId>,
    keys: Vec<String>,
    rounds: i64,
}

impl Busy {
    fn new(seed: u64, keys: u32, loss_permille: u32) -> Self {
        let (mut world, hosts) = replicas(seed, 3 + seed as u32, &Config::default(), 0);
        let latency = Latency::Uniform(Span::millis(40), Span::millis(40));
        world.network.set_all(Link { latency, loss_permille, ..Link::default() });
        world.run_for(Span::secs(10));
        let mut busy = Self { world, hosts, keys: (0..keys).map(|n| format!("k{n}")).collect(), rounds: 0 };
        (0..100).for_each(|_| busy.write());
        busy
    }

    fn write(&mut self) {
        for key in &self.keys {
            self.world.write_shared(self.hosts[0], op(key, SharedOp::Add(1))).expect("there is room");
        }
        self.rounds += 1;
        self.world.run_for(Span::millis(20));
    }

    /// Returns the lowest counter at any other member.
    fn least(&self) -> i64 {
        let value = |host, key: &String| match self.world.node(host).and_then(|node| node.shared(key.as_bytes())) {
            Some((_, SharedValue::Number(number))) => number,
            _ => 0,
        };
        self.hosts[1..].iter().flat_map(|host| self.keys.iter().map(|key| value(*host, key))).min().expect("some keys")
    }

    /// Begins a survey, and writes on for some rounds or until all members have confirmed. Returns whether they have.
    fn survey(&mut self, rounds: u32) -> bool {
        let last = self.world.node(self.hosts[0]).expect("it runs").last_write();
        self.world.survey(self.hosts[0], last).expect("a member asks");
        (0..rounds).any(|_| {
            self.write();
            self.is_confirmed()
        })
    }

    fn is_confirmed(&self) -> bool {
        self.world.node(self.hosts[0]).and_then(bruit::Node::coverage).is_some_and(|it| it.held == it.of)
    }
}

#[test]
fn all_hot_keys_keep_spreading() {
    for (seed, keys, loss) in [(0, 100, 0), (1, 900, 0), (5, 100, 50)] {
        let busy = Busy::new(seed, keys, loss);
        assert!(busy.least() > busy.rounds - 40, "{keys} keys: {} of {}", busy.least(), busy.rounds);
    }
}

#[test]
fn a_confirmed_write_survives_although_it_was_overwritten() {
    for (seed, keys, loss) in [(0, 1, 0), (5, 100, 50), (2, 100, 200), (0, 900, 0)] {
        let mut busy = Busy::new(seed, keys, loss);
        let confirmed = busy.rounds;
        assert!(busy.survey(200), "{keys} keys, loss {loss}");
        busy.world.crash(busy.hosts[0], Death::Silent);
        assert!(busy.least() >= confirmed, "{keys} keys, loss {loss}: {} of {confirmed}", busy.least());
    }
}

#[test]
fn too_many_hot_keys_are_confirmed_when_the_writer_pauses() {
    let mut busy = Busy::new(0, 0, 0);
    busy.keys = (0..1_000).map(|n| format!("{n:060}")).collect();
    busy.write();
    assert!(!busy.survey(30));
    busy.world.run_for(Span::secs(5));
    assert_eq!((busy.is_confirmed(), busy.least()), (true, 31));
}
