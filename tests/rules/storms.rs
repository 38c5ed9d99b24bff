//! Tests that many nodes can join at the same time, even if none of them is a member yet. With the library memberlist,
//! the last ones wait for a minute (fault M10 in `CONTRIBUTING.md`).

use std::net::SocketAddr;

use bruit::{Profile, Span};
use bruit_sim::{Bounds, Latency, Link, Spec, World};

use crate::common::clusters::{cluster, join_one, name, run_until_all_see};
use crate::common::params::params;
use crate::rules::support::{failures, sum};

/// Lets `n` nodes join through one seed at the same moment. Returns the world, and how long it took until all nodes saw
/// each other.
fn storm(n: usize, seed: u64, profile: Profile, link: Link) -> (World, Span) {
    let mut world = World::with_bounds(seed, Bounds { in_flight: 1 << 20, ..Bounds::default() });
    world.network.set_all(link);
    let params = params(profile, n as u32 + 8);
    for i in 0..n {
        join_one(&mut world, &name(i), &params);
        if i == 0 {
            world.run_for(Span::secs(1));
        }
    }
    let took = run_until_all_see(&mut world, n, Span::secs(60));
    assert_eq!(world.tally().overflowed, 0);
    (world, took)
}

fn jitter() -> Link {
    Link { latency: Latency::Uniform(Span::micros(50), Span::millis(1)), ..Link::default() }
}

/// If 64 nodes join at the same moment, all of them are members within 2 s (M10).
#[test]
fn joins_of_64_finish_within_2_s() {
    for profile in [Profile::Lan, Profile::Local] {
        for seed in 0..3 {
            let (world, took) = storm(64, seed, profile, jitter());
            assert!(took <= Span::secs(2), "{}: {took:?}", profile.name());
            assert_eq!(failures(&world), 0);
        }
    }
}

/// If 200 nodes join at the same moment, all of them are members within 10 s (M10).
#[test]
fn joins_of_200_finish_within_10_s() {
    let (mut world, took) = storm(200, 81, Profile::Lan, jitter());
    assert!(took <= Span::secs(10), "{took:?}");
    world.run_for(Span::secs(10));
    assert!(world.all_see(200));
    assert_eq!((failures(&world), sum(&world, |c| c.accusations)), (0, 0));
}

#[test]
fn later_joins_cause_few_comparisons() {
    let mut world = World::with_bounds(84, Bounds { in_flight: 1 << 20, ..Bounds::default() });
    let params = params(Profile::Lan, 256);
    cluster(&mut world, 200, &params);
    world.run_for(Span::secs(5));
    let before = sum(&world, |c| c.repairs_begun);
    for late in 0..20 {
        // New members arrive faster than nodes can finish comparing their member lists. The number of comparisons must
        // be limited nevertheless.
        join_one(&mut world, &format!("late{late}"), &params);
        world.run_for(Span::millis(200));
    }
    run_until_all_see(&mut world, 220, Span::secs(5));
    let begun = sum(&world, |c| c.repairs_begun) - before;
    assert!(begun <= 20 * 4, "seed 84: {begun} comparisons for 20 newcomers");
}

#[test]
fn join_storm_survives_packet_loss() {
    let (world, took) = storm(64, 82, Profile::Lan, Link { loss_permille: 100, ..jitter() });
    assert!(took <= Span::secs(10), "{took:?}");
    assert!(world.tally().lost > 500);
    assert_eq!(failures(&world), 0);
}

#[test]
fn large_cold_start_forms_one_cluster() {
    let mut world = World::with_bounds(83, Bounds { in_flight: 1 << 20, ..Bounds::default() });
    world.network.set_all(jitter());
    let params = params(Profile::Lan, 80);
    let listed: Vec<SocketAddr> = (1..=3).map(|i| ([10, 0, 0, i], 4_100).into()).collect();
    for i in 0..64 {
        let seeds: Vec<SocketAddr> = listed.iter().enumerate().filter(|(j, _)| *j != i).map(|(_, a)| *a).collect();
        world.start(&Spec::new(&name(i), params.clone()), &seeds).expect("a good spec");
    }
    let took = run_until_all_see(&mut world, 64, Span::secs(30));
    assert!(took <= Span::secs(15), "{took:?}");
    assert_eq!(failures(&world), 0);
}
