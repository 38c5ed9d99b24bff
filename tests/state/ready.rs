//! Tests that a member which restarts from its data folder is soon ready, whatever the others do.

use bruit::{Config, Limits, Notice, Profile, Span};
use bruit_sim::{Bounds, Death, HostId, Latency, Link, World};

use super::shared::{seen, set};
use super::support::{Cluster, Watch, own};
use crate::common::clusters::start_with_folders;
use crate::common::params::params_with;

fn four_with_folders(seed: u64, latency: Latency) -> (Cluster, [HostId; 4]) {
    let params = params_with(&Config::new(Profile::Lan), &Limits { state_keys: 16_384, ..Limits::for_members(16) });
    let mut world = World::watched(seed, Bounds { events: 0, ..Bounds::default() }, Watch::default());
    world.network.set_all(Link { latency, ..Link::default() });
    let hosts = start_with_folders(&mut world, ["a", "b", "w", "x"], &params);
    world.run_for(Span::secs(10));
    (world, hosts)
}

/// Lets `writer` write a new attribute at each interval until `host` is ready. Fails if that takes five seconds.
fn write_until_ready(world: &mut Cluster, writer: HostId, every: Span, host: HostId) {
    let began = world.now();
    for nth in 0.. {
        if world.node(host).expect("it runs").is_ready() {
            break;
        }
        assert!(world.now().since(began) < Span::secs(5), "it is not ready");
        world.write(writer, own(&format!("load{nth}"), "1")).expect("there is room");
        world.run_for(every);
    }
    assert!(!world.notices(host).any(|(_, notice)| matches!(notice, Notice::StateIncomplete { .. })));
}

/// The fingerprints of two members are hardly ever equal if entries settle faster than a datagram travels.
#[test]
fn a_restarted_member_is_ready_while_others_write_all_the_time() {
    let (mut world, [a, b, _, x]) = four_with_folders(1, Latency::Uniform(Span::millis(10), Span::millis(20)));
    world.write_shared(a, set("k", "old")).expect("there is room");
    world.run_for(Span::secs(3));
    world.crash(x, Death::Refusing);
    world.write_shared(a, set("k", "new")).expect("there is room");
    for nth in 0..2_000 {
        world.write(b, own(&format!("early{nth}"), "1")).expect("there is room");
        world.run_for(Span::millis(2));
    }
    world.restart(x, None, &[world.addr(a)]).expect("the same spec");
    write_until_ready(&mut world, b, Span::millis(2), x);
    assert_eq!(seen(&world, x, "k"), "new");
}

/// Only the other member holds too much, in a log that does not fit into a datagram.
#[test]
fn a_restarted_member_repairs_the_member_with_which_it_compares() {
    for seed in 1..=4 {
        let (mut world, [a, b, w, x]) = four_with_folders(seed, Latency::Constant(Span::micros(100)));
        world.write_shared(a, set("k", "old")).expect("there is room");
        for nth in 0..8 {
            world.write_shared(a, set(&format!("long{nth}"), &"v".repeat(1_000))).expect("there is room");
        }
        world.write_shared_with_ttl(a, &set("lease", "v"), Span::secs(6)).expect("there is room");
        world.run_for(Span::secs(2));
        world.crash(a, Death::Refusing);
        world.network.partition(&[&[w]]);
        world.write_shared_with_ttl(b, &set("k", "new"), Span::secs(2)).expect("there is room");
        world.run_for(Span::secs(8));
        [b, x].into_iter().for_each(|host| world.crash(host, Death::Refusing));
        world.network.heal();
        world.run_for(Span::secs(20));
        assert_eq!(seen(&world, w, "k"), "old");
        world.restart(x, None, &[world.addr(w)]).expect("the same spec");
        world.run_for(Span::millis(5));
        world.pause(w);
        world.run_for(Span::millis(600));
        world.resume(w);
        write_until_ready(&mut world, w, Span::millis(500), x);
        assert_eq!(seen(&world, w, "k"), seen(&world, x, "k"), "seed {seed}");
    }
}
