//! Tests of fast suspicion: it is fast, it kills nobody, and it calms down if hosts are busy.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit::wire::State;
use bruit::{Class, Config, Counters, Event, FastSuspicion, Params, Profile, Publication, Span, Topic};
use bruit_sim::{Bounds, Build, Death, HostId, Latency, Link, Observer, Passing, Spec, World};

use super::support::{events, failures, run_until_all_hold};
use crate::common::clusters::{cluster, join_one, joined, name, run_until_all_see, settled};
use crate::common::params::{params, sealed_if, tuned};

fn fast(params: Params) -> Params {
    params.with_fast_suspicion(FastSuspicion::default()).expect("the defaults fit every profile")
}

/// Returns a quiet cluster of `n` nodes.
fn quiet(seed: u64, n: usize, params: &Params) -> (World, Vec<HostId>) {
    settled(seed, n, params, Span::secs(3))
}

/// Returns the sum of a counter over all nodes, also the paused and the starved ones.
fn total(world: &World, counter: impl Fn(&Counters) -> u64) -> u64 {
    world.hosts().filter_map(|host| world.node(host)).map(|node| counter(node.counters())).sum()
}

fn suspicions(world: &World) -> u64 {
    total(world, |counters| counters.fast_suspicions)
}

#[test]
fn all_suspect_at_once_and_take_it_back() {
    for (n, is_sealed) in [(2, false), (3, true), (5, false), (30, true)] {
        let (mut world, hosts) = quiet(1, n, &fast(sealed_if(is_sealed, params(Profile::Lan, 32))));
        assert_eq!(events(&world, |event| matches!(event, Event::Suspected(_))), 0, "{n} nodes");
        world.pause(hosts[1]);
        run_until_all_hold(&mut world, hosts[1], State::Suspect, Span::millis(65));
        world.resume(hosts[1]);
        run_until_all_hold(&mut world, hosts[1], State::Alive, Span::millis(5));
    }
}

#[test]
fn a_host_that_was_cut_off_suspects_nobody_and_returns_at_once() {
    let (mut world, hosts) = quiet(2, 8, &fast(params(Profile::Lan, 8)));
    let set = |world: &mut World, link| {
        for other in &hosts[1..] {
            world.network.set_link(hosts[0], *other, link);
            world.network.set_link(*other, hosts[0], link);
        }
    };
    set(&mut world, Link { loss_permille: 1_000, ..Link::default() });
    run_until_all_hold(&mut world, hosts[0], State::Suspect, Span::millis(65));
    world.run_for(Span::millis(800));
    let own = world.node(hosts[0]).expect("it runs").counters();
    assert!(own.fast_silences > 0 && own.fast_suspicions == 0, "{own:?}");
    set(&mut world, Link::default());
    run_until_all_hold(&mut world, hosts[0], State::Alive, Span::millis(70));
}

#[test]
fn no_forgiven_pause_kills() {
    for (seed, n, forgiven_ms) in [(1, 2, 1_000), (2, 3, 1_000), (3, 8, 1_000), (4, 8, 4_000)] {
        let forgiven = Duration::from_millis(forgiven_ms);
        let params = fast(tuned(Profile::Lan, 8, |config| config.pause_to_forgive = forgiven));
        let (mut world, hosts) = quiet(seed, n, &params);
        for (nth, permille) in [999, 80, 300, 999, 600, 999].into_iter().enumerate() {
            world.pause(hosts[nth % n]);
            world.run_for(Span::from(forgiven).permille(permille));
            world.resume(hosts[nth % n]);
            world.run_for(Span::millis(700));
        }
        world.run_for(Span::secs(8));
        assert!(suspicions(&world) >= 4, "seed {seed}");
        assert_eq!(failures(&world), 0, "seed {seed}");
    }
}

#[test]
fn death_keeps_its_timers() {
    for n in [2, 3, 12] {
        let dead_after = |params: Params| {
            let (mut world, hosts) = quiet(3, n, &params);
            world.crash(hosts[1], Death::Silent);
            run_until_all_hold(&mut world, hosts[1], State::Dead, Span::secs(30))
        };
        let (without, with) = (dead_after(params(Profile::Lan, 16)), dead_after(fast(params(Profile::Lan, 16))));
        // Without it, the first probe begins at some moment of a probe interval.
        let (least, most) = (without.saturating_sub(Span::secs(1)), without + Span::millis(300));
        assert!(least <= with && with <= most, "{n} nodes: {with:?} and {without:?}");
    }
}

#[test]
fn members_with_other_profiles_stay() {
    let (mut world, mut hosts) = joined(4, 6, &fast(params(Profile::Lan, 16)));
    for profile in Profile::ALL {
        hosts.push(join_one(&mut world, profile.name(), &params(profile, 16)));
    }
    run_until_all_see(&mut world, 9, Span::secs(60));
    world.run_for(Span::secs(5));
    for host in &hosts {
        world.pause(*host);
        world.run_for(Span::millis(250));
        world.resume(*host);
        world.run_for(Span::secs(1));
    }
    world.run_for(Span::secs(15));
    assert!(suspicions(&world) >= 6);
    assert!(failures(&world) == 0 && world.all_see(9));
    for host in &hosts[6..] {
        let node = world.node(*host).expect("it runs");
        assert_eq!((node.counters().fast_pings, node.counters().fast_pushes, node.health()), (0, 0, 0));
    }
}

#[test]
fn starved_hosts_cause_fewer_suspicions_and_no_storm() {
    for starved in [1, 3, 6] {
        let (mut world, hosts) = quiet(5, 6, &fast(params(Profile::Lan, 8)));
        hosts[..starved].iter().for_each(|host| world.starve(*host, Latency::Uniform(Span::ZERO, Span::millis(300))));
        let sent = world.tally().sent;
        world.run_for(Span::secs(15));
        let early = suspicions(&world);
        world.run_for(Span::secs(75));
        let late = suspicions(&world) - early;
        // Each of two neighbours doubles its patience three times. If all are starved, nobody trusts its own timer.
        assert!(early <= 6 * starved as u64 && (early > 0 || starved == hosts.len()), "{starved} starved: {early}");
        assert_eq!((late, failures(&world)), (0, 0), "{starved} starved");
        assert!(world.tally().sent - sent < 6 * 90 * 260, "{starved} starved");
    }
}

#[test]
fn patience_shrinks_slowly() {
    let (mut world, hosts) = quiet(6, 3, &fast(params(Profile::Lan, 4)));
    let mut is_suspected_after = |calm: Span| {
        world.run_for(calm);
        let before = suspicions(&world);
        world.pause(hosts[1]);
        world.run_for(Span::millis(80));
        world.resume(hosts[1]);
        suspicions(&world) > before
    };
    assert_eq!([0, 50, 50, 61].map(|secs| is_suspected_after(Span::secs(secs))), [true, false, false, true]);
}

#[test]
fn a_broken_link_causes_no_suspicion() {
    let (mut world, hosts) = quiet(7, 3, &fast(params(Profile::Lan, 4)));
    for (from, to) in [(0, 1), (1, 0)] {
        world.network.set_link(hosts[from], hosts[to], Link { loss_permille: 1_000, ..Link::default() });
    }
    world.run_for(Span::secs(20));
    let silences = total(&world, |counters| counters.fast_silences);
    assert!((2..40).contains(&silences), "{silences}");
    assert_eq!((suspicions(&world), failures(&world)), (0, 0));
}

#[test]
fn short_delays_of_the_fast_timer_leave_the_health_alone() {
    let lags = |params: Params| {
        let (mut world, hosts) = quiet(8, 4, &params);
        for _ in 0..100 {
            world.pause(hosts[0]);
            world.run_for(Span::millis(35));
            world.resume(hosts[0]);
            world.run_for(Span::millis(102));
        }
        total(&world, |counters| counters.lag_extensions)
    };
    let (without, with) = (lags(params(Profile::Lan, 4)), lags(fast(params(Profile::Lan, 4))));
    assert!(with <= without + 10, "{with} and {without} of 100 pauses");
}

#[test]
fn fast_pings_carry_no_rumors() {
    let (mut world, hosts) = quiet(9, 12, &fast(params(Profile::Lan, 16)));
    let before = world.tally();
    world.run_for(Span::secs(1));
    let sent = world.tally().sent - before.sent;
    assert!((12 * 200..12 * 206).contains(&sent), "{sent}");
    let rumor = Publication { topic: Topic::new("t"), class: Class::Normal, payload: b"x" };
    world.publish(hosts[0], rumor).expect("there is room");
    world.run_for(Span::millis(50));
    assert!(total(&world, |counters| counters.rumors_told) <= 2, "only an ordinary probe can have taken it along");
}

#[test]
fn most_pings_leave_with_an_ack() {
    /// The moments at which each host has sent datagrams.
    #[derive(Default)]
    struct Moments(BTreeSet<(HostId, bruit::Instant)>);

    impl Observer for Moments {
        fn sent(&mut self, passing: &Passing<'_>) {
            self.0.insert((passing.from, passing.at));
        }
    }

    let mut world = World::watched(12, Bounds::default(), Moments::default());
    let (params, mut seeds) = (fast(params(Profile::Lan, 32)), Vec::new());
    for n in 0..24 {
        let host = world.start(&Spec::new(&name(n), params.clone()), &seeds).expect("a good spec");
        seeds = vec![world.addr(host)];
        world.run_for(Span::micros(103_700));
    }
    world.run_for(Span::secs(5));
    world.observer.0.clear();
    world.run_for(Span::secs(1));
    // Each node sends 100 pings and 100 acks.
    let moments = world.observer.0.len() / 24;
    assert!((100..150).contains(&moments), "{moments}");
}

#[test]
fn other_zones_and_slow_links_get_no_fast_pings() {
    let mut world = World::new(10);
    let params = fast(params(Profile::Lan, 16));
    let mut hosts: Vec<HostId> = Vec::new();
    for n in 0..8 {
        let seeds: Vec<_> = hosts.first().map(|first| world.addr(*first)).into_iter().collect();
        let spec = Spec { zone: ["a", "b"][n % 2].to_owned(), ..Spec::new(&name(n), params.clone()) };
        hosts
            .push(world.start_build(&spec, Build::default().with_loops(1 + n as u8 % 3), &seeds).expect("a good spec"));
    }
    run_until_all_see(&mut world, 8, Span::secs(60));
    world.run_for(Span::secs(3));
    hosts.iter().step_by(2).for_each(|host| world.pause(*host));
    world.run_for(Span::millis(300));
    assert_eq!(
        total(&world, |counters| counters.fast_silences),
        0,
        "a whole zone is silent, and the other is not watching"
    );
    hosts.iter().step_by(2).for_each(|host| world.resume(*host));
    world.run_for(Span::secs(2));
    world.pause(hosts[0]);
    world.run_for(Span::millis(65));
    assert!([2, 4, 6].iter().all(|n| world.sees(hosts[*n], world.id(hosts[0])) == Some(State::Suspect)));

    let mut world = World::new(11);
    world.network.set_all(Link { latency: Latency::Constant(Span::millis(11)), ..Link::default() });
    cluster(&mut world, 4, &params);
    world.run_for(Span::secs(20));
    assert!(total(&world, |counters| counters.fast_pings) < 4 * 2 * 40);
}

#[test]
fn settings_are_checked() {
    let refusal = |interval_ms, silence_ms, datagrams_per_second| {
        let mut settings = FastSuspicion::default();
        (settings.interval, settings.silence) = (Duration::from_millis(interval_ms), Duration::from_millis(silence_ms));
        let few = Config { eager_per_second: 1, strangers_per_second: 1, repair_per_second: 1, ..Config::default() };
        let params = Params::try_from(Config { datagrams_per_second, ..few }).expect("consistent");
        params.with_fast_suspicion(settings).err().map(|error| error.to_string())
    };
    assert_eq!([refusal(1, 3, 10_000), refusal(10, 1_000, 400)], [None, None]);
    let cases = [
        (refusal(0, 50, 10_000), "fast_interval is 0s; it can be 1ms to "),
        (refusal(10, 50, 200), "fast_interval is 10ms; it can be 20ms to "),
        (refusal(10, 29, 10_000), "3 * fast_interval (30ms) is above fast_silence (29ms); lower the first"),
        (refusal(10, 1_001, 10_000), "fast_silence is 1001ms; it can be 30ms to 1s"),
    ];
    for (said, expected) in cases {
        assert!(said.as_ref().is_some_and(|said| said.starts_with(expected)), "{said:?}");
    }
}
