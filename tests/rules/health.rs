//! Tests that a node without peers has no health score. Only answered probes lower the score, so it would stay for ever.

use bruit::{Profile, Span};
use bruit_sim::{Death, HostId, Spec, World};

use crate::common::clusters::{run_until_all_see, settled};
use crate::common::params::params;

fn health(world: &World, host: HostId) -> u32 {
    world.node(host).expect("it runs").health()
}

/// Makes the timers of a node fire late, as they do after a long sleep in a process of low priority.
fn delay_timers(world: &mut World, host: HostId) {
    for _ in 0..3 {
        world.pause(host);
        world.run_for(Span::secs(12));
        world.resume(host);
        world.run_for(Span::micros(1));
    }
    assert!(world.node(host).expect("it runs").counters().lag_extensions > 0);
}

#[test]
fn waiting_for_others_is_no_ill_health() {
    let (mut world, params) = (World::new(1), params(Profile::Lan, 8));
    let seed = world.start(&Spec::new("seed", params.clone()), &[]).expect("a good spec");
    world.run_for(Span::secs(1));
    delay_timers(&mut world, seed);
    assert_eq!(health(&world, seed), 0, "a founder");

    let seeds = [world.addr(seed)];
    world.crash(seed, Death::Silent);
    let joiner = world.start(&Spec::new("joiner", params), &seeds).expect("a good spec");
    world.run_for(Span::secs(1));
    delay_timers(&mut world, joiner);
    assert_eq!(health(&world, joiner), 0, "a joiner");
}

#[test]
fn the_last_survivor_is_healthy() {
    let (mut world, hosts) = settled(2, 4, &params(Profile::Lan, 8), Span::secs(5));
    hosts[1..].iter().for_each(|host| world.crash(*host, Death::Silent));
    assert!(world.run_until(Span::secs(30), |world| health(world, hosts[0]) > 0).is_some(), "no helper answers");
    run_until_all_see(&mut world, 1, Span::secs(300));
    world.run_for(Span::secs(10));
    assert_eq!(health(&world, hosts[0]), 0);
}
