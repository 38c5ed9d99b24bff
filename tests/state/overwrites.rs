//! Tests that an attribute has a value at all times while its owner overwrites it, and after the owner has failed.

use bruit::{Config, Instant, Limits, Span, Write};
use bruit_sim::{Death, HostId, Latency, Link, Spec};

use super::support::{Cluster, converged, durable, removed, replicas, value_at, write};
use crate::common::clusters::{busy, formed, short_link};
use crate::common::params::params_with;

const SEEDS: u64 = if cfg!(debug_assertions) { 6 } else { 200 };
/// The number of keys, the length of their values, and the loss in permille.
const LOADS: [(u32, usize, u32); 4] = [(30, 900, 50), (30, 900, 200), (300, 20, 100), (4, 3_000, 50)];

/// A cluster whose first member overwrites its attributes.
struct Overwriting {
    world: Cluster,
    hosts: Vec<HostId>,
    keys: Vec<String>,
    len: usize,
    is_durable: bool,
}

impl Overwriting {
    fn new(seed: u64, (keys, len, loss_permille): (u32, usize, u32), is_durable: bool) -> Self {
        let params = params_with(&Config::default(), &Limits { state_value: 4_096, ..Limits::for_members(16) });
        let specs: Vec<Spec> = (0..3 + seed % 4).map(|n| Spec::new(&format!("n{n}"), params.clone())).collect();
        let (world, hosts) = formed(seed, busy(16), short_link(0), &specs);
        let mut this = Self { world, hosts, keys: (0..keys).map(|n| format!("k{n}")).collect(), len, is_durable };
        this.write(0);
        this.world.run_for(Span::secs(10));
        let latency = Latency::Uniform(Span::millis(25), Span::millis(30));
        this.world.network.set_all(Link { latency, loss_permille, ..Link::default() });
        this
    }

    fn write(&mut self, round: u64) {
        let value = format!("{round:0len$}", len = self.len);
        for key in &self.keys {
            let attribute = Write { durable: self.is_durable, ..durable(key, &value) };
            write(&mut self.world, self.hosts[0], attribute).expect("there is room");
        }
    }

    /// Runs for some steps. Returns the highest number of values that the other members have lacked after one.
    fn run(&mut self, steps: u32, step: Span) -> usize {
        let owner = self.world.id(self.hosts[0]);
        let missing = (0..steps).map(|_| {
            self.world.run_for(step);
            let nodes = self.hosts[1..].iter().map(|host| self.world.node(*host).expect("it runs"));
            let lacks = |node: &bruit::Node, key: &str| node.state(Instant::ZERO, owner, key.as_bytes()).is_none();
            nodes.map(|node| self.keys.iter().filter(|key| lacks(node, key)).count()).sum()
        });
        missing.max().expect("some steps")
    }
}

#[test]
fn an_overwritten_attribute_never_vanishes() {
    for (seed, load) in (0..SEEDS.min(12) / 3).flat_map(|seed| LOADS.map(|load| (seed, load))) {
        let mut cluster = Overwriting::new(seed, load, seed % 2 == 0);
        for round in 1..150 {
            cluster.write(round);
            // A value that is longer than a datagram needs several round trips.
            let steps = if cluster.len > 1_024 { 100 } else { 10 };
            assert_eq!(cluster.run(steps, Span::millis(5)), 0, "seed {seed}, {load:?}, round {round}");
        }
        assert_eq!(cluster.run(500, Span::millis(20)), 0, "seed {seed}, {load:?}");
        assert!(converged(&cluster.world, &cluster.hosts), "seed {seed}, {load:?}");
    }
}

#[test]
fn a_durable_attribute_survives_a_crash_during_its_overwrite() {
    for (seed, load) in (0..SEEDS).flat_map(|seed| LOADS.map(|load| (seed, load))) {
        let mut cluster = Overwriting::new(seed, load, true);
        for round in 0..=seed % 24 {
            cluster.write(round + 1);
            cluster.run(1, Span::millis(50));
        }
        cluster.world.crash(cluster.hosts[0], Death::Silent);
        assert_eq!(cluster.run(120, Span::millis(500)), 0, "seed {seed}, {load:?}");
        assert!(converged(&cluster.world, &cluster.hosts[1..]), "seed {seed}, {load:?}");
    }
}

#[test]
fn an_attribute_goes_if_its_successor_has_expired_unseen() {
    for (seed, is_busy) in [(0, false), (1, true), (2, true), (3, false)] {
        let Overwriting { mut world, hosts, .. } = Overwriting::new(seed, (300, 20, 0), true);
        let brief = Write { ttl: Some(Span::millis(1)), ..durable("k7", "x") };
        write(&mut world, hosts[0], brief).expect("there is room");
        for _ in 0..120 {
            if is_busy {
                write(&mut world, hosts[0], durable("load", "x")).expect("there is room");
            }
            world.run_for(Span::millis(250));
        }
        assert!(hosts.iter().all(|host| value_at(&world, *host, hosts[0], "k7").is_none()), "seed {seed}");
    }
}

#[test]
fn durable_attributes_survive_a_crash_after_a_change_of_tags() {
    for seed in 0..SEEDS.clamp(25, 150) {
        let mut cluster = Overwriting::new(seed, (30, 900, [100, 300, 500][seed as usize % 3]), true);
        cluster.world.set_tags(cluster.hosts[0], &[("role", "new")]).expect("a short tag");
        let mut missing = 0;
        for round in 0..=seed % 25 {
            if seed % 2 == 0 {
                cluster.write(round + 1);
            }
            missing += cluster.run(4, Span::millis(25));
        }
        cluster.world.crash(cluster.hosts[0], Death::Silent);
        cluster.world.network.set_all(short_link(0));
        missing += cluster.run(120, Span::millis(500));
        assert_eq!(missing, 0, "seed {seed}");
        assert!(converged(&cluster.world, &cluster.hosts[1..]), "seed {seed}");
    }
}

#[test]
fn a_missed_removal_takes_effect_with_the_next_write() {
    let config = Config { tombstone_retention: core::time::Duration::from_secs(5), ..Config::default() };
    let (mut world, hosts) = replicas(1, 3, &config, 0);
    let owner = hosts[0];
    write(&mut world, owner, durable("old", "x")).expect("there is room");
    world.run_for(Span::secs(5));
    world.network.set_all(short_link(1_000));
    write(&mut world, owner, removed("old")).expect("it has a value");
    write(&mut world, owner, durable("next", "x")).expect("there is room");
    world.run_for(Span::secs(10));
    world.network.set_all(short_link(0));
    let has_next = |world: &Cluster| value_at(world, hosts[1], owner, "next").is_some();
    assert!(world.run_until(Span::secs(60), has_next).is_some());
    world.run_for(Span::millis(100));
    world.crash(owner, Death::Silent);
    world.run_for(Span::secs(30));
    assert!(hosts[1..].iter().all(|host| value_at(&world, *host, owner, "old").is_none()));
}
