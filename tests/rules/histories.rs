//! Plays random sequences of faults (histories): crashes, departures, restarts at the same and at other addresses,
//! pauses, cut links and partitions, with loss. Then all faults end, and all nodes must see each other.
//!
//! `BRUIT_HISTORIES=5000 cargo test --release --test virtual_clusters rules::histories` plays 5,000 histories instead of a hundred.

use std::time::Duration;

use bruit::{Event, Profile, Span};
use bruit_sim::{Death, HostId, Latency, Link, World};

use crate::common::clusters::{all_agree, cluster, joined, run_until_all_see};
use crate::common::params::{params, tuned};
use crate::rules::support::{conflicts, events};

/// The longest time from the end of all faults until all nodes see each other. The slowest of 10,000 histories took 19
/// s.
const TOGETHER_WITHIN: Span = Span::secs(60);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Up,
    Paused,
    Down,
}

struct History {
    world: World,
    hosts: Vec<HostId>,
    status: Vec<Status>,
    moves: u8,
}

impl History {
    fn new(seed: u64, profile: Profile) -> Self {
        let mut world = World::new(seed);
        let n = 3 + world.rng().below(14) as usize;
        let loss_permille = [0, 0, 20, 100][world.rng().below(4) as usize];
        let latency = Latency::Uniform(Span::micros(50), Span::millis(2));
        world.network.set_all(Link { latency, loss_permille, duplicate_permille: 10, ..Link::default() });
        let retention = Duration::from_secs([5, 30, 600][world.rng().below(3) as usize]);
        let hosts = cluster(&mut world, n, &tuned(profile, 32, |c| c.down_retention = retention));
        Self { world, status: vec![Status::Up; n], hosts, moves: 0 }
    }

    fn below(&mut self, n: usize) -> usize {
        self.world.rng().below(n as u32) as usize
    }

    /// Applies a random fault or repair to a random node, if its status permits that. Then lets some time pass.
    fn step(&mut self) {
        let n = self.hosts.len();
        let (i, other) = (self.below(n), self.below(n));
        let host = self.hosts[i];
        match (self.below(12), self.status[i]) {
            (0 | 1, Status::Up | Status::Paused) => {
                let death = [Death::Silent, Death::Refusing][self.below(2)];
                self.world.crash(host, death);
                self.status[i] = Status::Down;
            }
            (2, Status::Up) => {
                self.world.leave(host).unwrap_or_else(|_| self.world.crash(host, Death::Refusing));
                self.status[i] = Status::Down;
            }
            (3..=5, Status::Down) => self.restart(i),
            (6, Status::Up) => {
                self.world.pause(host);
                self.status[i] = Status::Paused;
            }
            (7 | 8, Status::Paused) => {
                self.world.resume(host);
                self.status[i] = Status::Up;
            }
            (9, _) => self.world.network.cut(host, self.hosts[other]),
            (10, _) => {
                let (left, right) = self.hosts.split_at(other);
                self.world.network.partition(&[left, right]);
            }
            (11, _) => self.world.network.heal(),
            (_, Status::Up | Status::Paused | Status::Down) => {}
        }
        let pause = [5, 50, 500, 3_000, 20_000][self.below(5)];
        self.world.run_for(Span::millis(pause));
    }

    /// Restarts a node, sometimes at a new address. The first node never moves, and all others have it as a seed.
    /// Without any valid address, no node could find the others again.
    fn restart(&mut self, i: usize) {
        let moves = i != 0 && self.below(3) == 0;
        self.moves += u8::from(moves);
        let addr = moves.then(|| ([10, 5, 5, self.moves], 4_100).into());
        let seeds: Vec<_> = match i {
            0 => self.hosts[1..].iter().map(|h| self.world.addr(*h)).collect(),
            _ => {
                let some = self.below(self.hosts.len());
                let seeds = [self.hosts[0], self.hosts[some]];
                seeds.iter().filter(|h| **h != self.hosts[i]).map(|h| self.world.addr(*h)).collect()
            }
        };
        self.world.restart(self.hosts[i], addr, &seeds).expect("a good spec");
        self.status[i] = Status::Up;
    }

    fn heal(&mut self) {
        self.world.network.heal();
        self.world.network.set_all(Link::default());
        for i in 0..self.hosts.len() {
            match self.status[i] {
                Status::Up => {}
                Status::Paused => self.world.resume(self.hosts[i]),
                Status::Down => self.restart(i),
            }
        }
    }
}

/// Plays a random history, ends all faults, and checks that all nodes see each other. Returns the numbers of deaths and
/// restarts.
fn play(seed: u64, profile: Profile) -> (usize, usize) {
    let mut history = History::new(seed, profile);
    for _ in 0..5 + history.below(25) {
        history.step();
    }
    history.heal();
    let History { mut world, hosts, .. } = history;
    run_until_all_see(&mut world, hosts.len(), TOGETHER_WITHIN);
    assert_eq!(conflicts(&world), 0, "every name was used by one process at a time");
    let agree = |w: &World| all_agree(w, |node| node.membership_fingerprint());
    assert!(world.run_until(Span::secs(30), agree).is_some(), "fingerprints differ");
    world.run_for(Span::secs(10));
    assert!(world.all_see(hosts.len()), "they do not stay together");
    let deaths = events(&world, |e| matches!(e, Event::Failed(_)));
    (deaths, events(&world, |e| matches!(e, Event::Joined { .. })) - hosts.len())
}

#[test]
fn random_histories_converge() {
    let histories = std::env::var("BRUIT_HISTORIES").ok().and_then(|n| n.parse().ok()).unwrap_or(100);
    let (mut deaths, mut restarts) = (0, 0);
    for seed in 0..histories {
        for profile in [Profile::Lan, Profile::Local] {
            let (died, came_back) = play(seed, profile);
            deaths += died;
            restarts += came_back;
        }
    }
    let least = histories as usize;
    assert!(deaths > 4 * least && restarts > 2 * least, "{deaths} deaths, {restarts} restarts: too few");
}

#[test]
fn waiting_nodes_join_through_late_seeds() {
    for seed in 0..40 {
        let params = params(Profile::Lan, 16);
        let (mut world, hosts) = joined(seed, 3, &params);
        // A node has two seeds that do not run yet. It has waited so long for them that it now tries to reach them only
        // rarely.
        let later: [std::net::SocketAddr; 2] = [([10, 6, 0, 1], 4_100).into(), ([10, 6, 0, 2], 4_100).into()];
        world.start(&bruit_sim::Spec::new("waiting", params.clone()), &later).expect("a good spec");
        let wait = Span::millis(30_000 + u64::from(world.rng().below(5_000)));
        world.run_for(wait);
        // Now these two nodes start. Their own seeds are a member of the running cluster, and the node that waits for
        // them.
        let seeds = [world.addr(hosts[1]), ([10, 0, 0, 4], 4_100).into()];
        for (name, addr) in ["x", "y"].into_iter().zip(later) {
            let spec = bruit_sim::Spec { addr: Some(addr), ..bruit_sim::Spec::new(name, params.clone()) };
            world.start(&spec, &seeds).expect("a good spec");
        }
        run_until_all_see(&mut world, 6, Span::secs(10));
        let founded = events(&world, |e| matches!(e, Event::Joined { members: 1 }));
        assert_eq!(founded, 1, "only the first founds");
    }
}
