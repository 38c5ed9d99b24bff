//! Compares the planner's predictions with simulated clusters of real nodes: detection times, false accusations, and
//! the traffic of updates and of idle members.

use std::time::Duration;

use bruit::internals::wire::{Kind, OVERHEAD_INTRO, RawHello, SECTION_HEADER, State};
use bruit::{Config, Counters, Limits, Profile, Span};
use bruit_sim::experiment::Base;
use bruit_sim::plan::cost::{self, Rates};
use bruit_sim::plan::{Demand, Detect, Detection, Fixed, Ground, Milestone, Mode, Model, Scenario, Watch, solve};
use bruit_sim::{Death, HostId, Link, World};

use crate::common::clusters::{form, join_all, numbered};
use crate::common::params::params_with;

const MEMBERS: u32 = 24;

fn config(profile: Profile) -> Config {
    Config { kernel_evidence: false, ..Config::new(profile) }
}

fn at_rest(seed: u64, config: &Config) -> (World, Vec<HostId>) {
    let params = params_with(config, &Limits::for_members(64));
    let mut world = World::new(seed);
    let hosts = join_all(&mut world, numbered(MEMBERS, params), Span::secs(20));
    world.run_for(Span::secs(60));
    (world, hosts)
}

fn planned(profile: Profile, loss: f64) -> Detection {
    let round_trip = Duration::from_micros(500);
    Detection::of(Watch { members: MEMBERS, loss, round_trip, config: config(profile) }).expect("makes sense")
}

fn sum(world: &World, of: impl Fn(&Counters) -> u64) -> u64 {
    world.running().map(|(_, node)| of(node.counters())).sum()
}

/// Crashes and restarts `count` nodes, one after the other. Returns how many seconds each stage of the detection took.
/// Fails if a stage takes longer than `known`, or if a restarted node is not a member again within `back`.
fn crashes(world: &mut World, hosts: &[HostId], count: usize, [known, back]: [Span; 2]) -> [Vec<f64>; 3] {
    let mut took = [const { Vec::new() }; 3];
    for i in 0..count {
        let pause = Span::millis(3_000 + u64::from(world.rng().below(1_000)));
        world.run_for(pause);
        let victim = hosts[1 + i % (hosts.len() - 1)];
        let id = world.id(victim);
        world.crash(victim, Death::Silent);
        let counts = |w: &World, state: &[State]| {
            w.running().filter(|(h, _)| w.sees(*h, id).is_some_and(|s| state.contains(&s))).count()
        };
        let all = hosts.len() - 1;
        let mut since = Span::ZERO;
        for (took, (states, needed)) in took.iter_mut().zip([
            (&[State::Suspect, State::Dead][..], 1),
            (&[State::Dead][..], 1),
            (&[State::Dead][..], all),
        ]) {
            let found = world.run_until(known, |w| counts(w, states) >= needed);
            since = since + found.unwrap_or_else(|| panic!("found, seed {}", world.seed()));
            took.push(since.as_micros() as f64 * 1e-6);
        }
        let seed = world.addr(hosts[0]);
        world.restart(victim, None, &[seed]).expect("a good spec");
        assert!(world.run_until(back, |w| w.all_see(hosts.len())).is_some(), "seed {}", world.seed());
    }
    took
}

/// Returns the datagrams and the bytes that a departure costs each member, as shares of the planned ones.
fn departure_cost(nodes: u32, seed: u64) -> [f64; 2] {
    const WATCHED: Span = Span::secs(20);
    let base = Base::new(nodes, Profile::Lan);
    let mut world = base.world(seed, 0);
    let hosts = form(&mut world, base.specs(&base.params(0).expect("agrees with itself")), Span::secs(30));
    let watch = Watch { members: nodes, loss: 0.0, round_trip: Duration::from_micros(500), config: base.config };
    let (interval, fanout) = (watch.config.gossip_interval, watch.config.fanout);
    let scenario = Scenario { nodes, mode: Mode::Push, fanout, loss: 0.0, dead: 0.0 };
    let model = Model::try_from(scenario).expect("makes sense");
    let planned = Rates::of(&model, &Detection::of(watch).expect("makes sense"), interval, 24, 0.0);
    let others = || hosts.iter().filter(|host| **host != hosts[7]);
    let hellos = |world: &World| -> u64 {
        others().filter_map(|host| world.node(*host)).map(|node| node.counters().sent(Kind::Hello)).sum()
    };
    let (before, hellos_before) = (world.tally(), hellos(&world));
    world.leave(hosts[7]).expect("a member leaves");
    world.run_for(WATCHED);
    let after = world.tally();
    let beyond = |sent: u64, quiet: f64| sent as f64 / f64::from(nodes - 1) - quiet * 20.0;
    // The plan covers the update. The greetings to the address that was left do not depend on the cluster's size.
    let greetings = hellos(&world) - hellos_before;
    assert!((100..220).contains(&greetings), "{nodes} nodes, seed {seed}: {greetings} greetings");
    let greeting_bytes = greetings * (OVERHEAD_INTRO + SECTION_HEADER + size_of::<RawHello>()) as u64;
    let datagrams = beyond(after.sent - before.sent - greetings, planned.quiet.datagrams);
    let bytes = beyond(after.bytes - before.bytes - greeting_bytes, planned.quiet.bytes);
    [datagrams / planned.piece.datagrams, bytes / planned.piece.bytes]
}

#[test]
fn departure_cost_matches_the_plan() {
    // Random probes are the noise, so the smaller cluster needs more runs.
    for (nodes, runs) in [(100, 4), (400, 1)] {
        let costs: Vec<_> = (31..31 + runs).map(|seed| departure_cost(nodes, seed)).collect();
        for nth in 0..2 {
            let mean = costs.iter().map(|cost| cost[nth]).sum::<f64>() / runs as f64;
            assert!((mean - 1.0).abs() < 0.08, "{nodes} nodes, from seed 31: {costs:?}");
        }
    }
}

#[test]
fn detection_times_match_the_plan() {
    let (mut world, hosts) = at_rest(17, &config(Profile::Lan));
    let plan = planned(Profile::Lan, 0.0);
    let took = crashes(&mut world, &hosts, 60, [60, 20].map(Span::secs));
    for (mut took, milestone) in took.into_iter().zip(Milestone::ALL) {
        took.sort_by(f64::total_cmp);
        let n = took.len() as f64;
        let mean = took.iter().sum::<f64>() / n;
        let error = (took.iter().map(|t| (t - mean).powi(2)).sum::<f64>() / (n * (n - 1.0))).sqrt();
        let (median, planned) = (took[took.len() / 2], plan.quantile(milestone, 0.5));
        assert!(
            (median - planned).abs() < 0.15 + 4.0 * error,
            "{milestone:?}: {median} s, planned {planned} s, seed 17"
        );
    }
}

#[test]
fn recommended_settings_meet_the_demand() {
    const CRASHES: usize = 100;
    for (within, loss) in [(Duration::from_secs(8), 0.0), (Duration::from_secs(15), 0.1)] {
        let config = config(Profile::Lan);
        let watch = Watch { members: MEMBERS, loss, round_trip: Duration::from_micros(500), config };
        let scenario = Scenario { nodes: MEMBERS, mode: Mode::Push, fanout: watch.config.fanout, loss, dead: 0.0 };
        let ground =
            Ground { watch, scenario, payload: 24, news_per_second: 0.0, latency: None, fixed: Fixed::default() };
        let demand = Demand {
            detect: Some(Detect { within, milestone: Milestone::Known }),
            know_within: None,
            coverage: 1.0,
            confidence: 0.9,
            bytes_max: None,
            false_positives_max: Some(0.1),
        };
        let answer = solve(&ground, &demand).expect("makes sense");
        assert!(answer.met, "{answer:?}");
        let (mut world, hosts) = at_rest(29, &answer.watch.config);
        world.network.set_all(Link { loss_permille: (loss * 1e3) as u32, ..Link::default() });
        let [_, _, mut known] = crashes(&mut world, &hosts, CRASHES, [100, 60].map(Span::secs));
        known.sort_by(f64::total_cmp);
        // The plan promises that 90 of 100 crashes are detected in time. The number varies by chance, so 81 suffice,
        // which is three standard errors less.
        let in_time = known.partition_point(|took| *took <= within.as_secs_f64());
        assert!(in_time >= 81, "{loss}: {in_time} of {CRASHES} within {within:?}, seed 29: {:?}", answer.watch.config);
        // The median must be close to the prediction too. If detection were much faster than planned, it would waste
        // traffic.
        let (median, planned) = (known[CRASHES / 2], answer.detection.quantile(Milestone::Known, 0.5));
        assert!((median / planned - 1.0).abs() < 0.15, "{loss}: {median} s, planned {planned} s, seed 29");
    }
}

#[test]
fn false_accusations_match_the_plan() {
    // A node also takes other datagrams than acks as a sign of life. The planner ignores this, so there may be up to a
    // tenth fewer accusations than it predicts.
    for (profile, permille) in [(Profile::Lan, 300), (Profile::Local, 400)] {
        let config = Config { expected_loss_permille: permille, ..config(profile) };
        let (mut world, _) = at_rest(19, &config);
        world.network.set_all(Link { loss_permille: permille, ..Link::default() });
        let before = (sum(&world, |c| c.probes), sum(&world, |c| c.accusations));
        world.run_for(Span::secs(600));
        let (probes, accused) = (sum(&world, |c| c.probes) - before.0, sum(&world, |c| c.accusations) - before.1);
        let planned = planned(profile, f64::from(permille) / 1e3).probe().accuses * probes as f64;
        let off = (accused as f64 - planned).abs();
        let said = format!("{accused} of {probes} probes at {permille} permille, planned {planned}, seed 19");
        assert!(planned > 30.0 && off < 0.1 * planned + 4.0 * planned.sqrt(), "{said}");
    }
}

#[test]
fn idle_traffic_matches_the_plan() {
    let (mut world, hosts) = at_rest(23, &config(Profile::Lan));
    let sent = |w: &World| (sum(w, |c| c.datagrams_sent), sum(w, |c| c.bytes_sent));
    let before = sent(&world);
    let seconds = 100;
    world.run_for(Span::secs(seconds));
    let after = sent(&world);
    let per = |n: u64| n as f64 / hosts.len() as f64 / seconds as f64;
    let (datagrams, bytes) = (per(after.0 - before.0), per(after.1 - before.1));
    let planned = cost::quiet(&planned(Profile::Lan, 0.0));
    assert!((datagrams - planned.datagrams).abs() < 0.02 * planned.datagrams, "{datagrams}, planned {planned:?}");
    assert!((bytes - planned.bytes).abs() < 0.02 * planned.bytes, "{bytes}, planned {planned:?}");
    assert_eq!((planned.datagrams, planned.bytes), (2.25, 117.0));
}
