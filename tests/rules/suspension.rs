//! Tests machines that are suspended and resume an hour later. The clock has advanced by an hour then, so all timers of
//! a node fire at once. The node must not conclude from this that other members are dead.

use bruit::wire::State;
use bruit::{Class, Profile, Span, Write};
use bruit_sim::World;

use crate::common::clusters::{join_one, joined, run_until_all_see, settled};
use crate::common::params::params;
use crate::rules::support::failures;

const ASLEEP: Span = Span::secs(3_600);
const NODES: usize = 6;

#[test]
fn suspended_node_rejoins_without_declaring_deaths() {
    for seed in 0..4 {
        let (mut world, hosts) = settled(seed, NODES, &params(Profile::Lan, 16), Span::secs(5));
        let sleeper = hosts[2];
        world.pause(sleeper);
        world.run_for(ASLEEP);
        assert_ne!(
            world.sees(hosts[0], world.id(sleeper)),
            Some(State::Alive),
            "seed {seed}: the suspension was not noticed"
        );
        let before = failures(&world);
        world.resume(sleeper);
        run_until_all_see(&mut world, NODES, Span::secs(10));
        world.run_for(Span::secs(30));
        assert!(world.all_see(NODES), "seed {seed}: not all see all");
        assert_eq!(failures(&world), before, "seed {seed}: somebody was declared dead after the suspension");
    }
}

#[test]
fn suspended_cluster_loses_nobody() {
    for seed in 0..10 {
        let (mut world, hosts) = settled(seed, NODES, &params(Profile::Lan, 16), Span::secs(5));
        hosts.iter().for_each(|host| world.pause(*host));
        world.run_for(ASLEEP);
        for host in &hosts {
            world.resume(*host);
            // The machines resume one after the other, every 300 ms.
            world.run_for(Span::millis(300));
        }
        world.run_for(Span::secs(60));
        assert!(world.all_see(NODES), "seed {seed}");
        assert_eq!(failures(&world), 0, "seed {seed}");
    }
}

/// When a machine resumes, its processes run before its network works again. A node must not conclude from this that
/// other members are dead.
#[test]
fn resuming_without_network_causes_no_deaths() {
    for seed in 0..10 {
        let (mut world, hosts) = settled(seed, NODES, &params(Profile::Lan, 16), Span::secs(5));
        let sleeper = hosts[2];
        let others: Vec<_> = hosts.iter().copied().filter(|host| *host != sleeper).collect();
        world.pause(sleeper);
        world.run_for(ASLEEP);
        let before = failures(&world);
        world.network.partition(&[&[sleeper], &others]);
        world.resume(sleeper);
        world.run_for(Span::secs(10));
        assert_eq!(failures(&world), before, "seed {seed}: 10 s without a network, and others are declared dead");
        world.network.heal();
        run_until_all_see(&mut world, NODES, Span::secs(30));
    }
}

#[test]
fn expired_keys_stay_gone_after_suspension() {
    let params = params(Profile::Lan, 16);
    let (mut world, hosts) = joined(7, NODES, &params);
    let (owner, sleeper) = (hosts[0], hosts[2]);
    let lease =
        Write { key: b"lease", value: Some(b"held"), class: Class::Normal, durable: false, ttl: Some(Span::secs(15)) };
    world.write(owner, lease).expect("room for a key");
    world.run_for(Span::secs(5));
    let holds = |world: &World, host| {
        let now = world.now();
        world.node(host).expect("it runs").state(now, world.id(owner), b"lease").is_some()
    };
    assert!(hosts.iter().all(|host| holds(&world, *host)), "all hold it");
    world.pause(sleeper);
    world.run_for(ASLEEP);
    world.resume(sleeper);
    assert!(!holds(&world, sleeper), "the resumed node still returns the expired key");
    let newcomer = join_one(&mut world, "newcomer", &params);
    run_until_all_see(&mut world, NODES + 1, Span::secs(30));
    world.run_for(Span::secs(10));
    assert!(
        !hosts.iter().chain([&newcomer]).any(|host| holds(&world, *host)),
        "the resumed node spread the expired key"
    );
}
