//! Tests that rolling restarts keep the shared keys: when a node is ready, and what it hands over before it stops.

use std::net::SocketAddr;

use bruit::wire::Kind;
use bruit::{Class, Config, Handover, Limits, Node, Notice, Phase, Profile, Refusal, SharedOp, SharedWrite, Span};
use bruit_sim::{Build, Death, Fate, HostId, Link, Spec, World};

use crate::common::clusters::{join_all, name, run_until_ready, start_all};
use crate::common::params::{params_with, sealed_if, smallest_budget};

fn limits() -> Limits {
    Limits { state_keys: 1_024, state_bytes: 1 << 20, state_value: 4_000, ..Limits::for_members(16) }
}

/// Starts `n` nodes. The first has no seeds, and is the only seed of the others.
fn with_one_seed(seed: u64, n: usize, (is_sealed, has_zones): (bool, bool)) -> (World, Vec<HostId>, SocketAddr) {
    let spec = |nth: usize| {
        let zone = if has_zones { format!("z{}", nth / 3) } else { String::new() };
        Spec { zone, ..Spec::new(&name(nth), sealed_if(is_sealed, params_with(&Config::default(), &limits()))) }
    };
    let mut world = World::new(seed);
    let hosts = join_all(&mut world, (0..n).map(spec), Span::secs(10));
    run_until_ready(&mut world);
    let first = world.addr(hosts[0]);
    (world, hosts, first)
}

fn start_joiner(world: &mut World, limits: &Limits, seed: SocketAddr) -> HostId {
    world.start(&Spec::new("joiner", params_with(&Config::default(), limits)), &[seed]).expect("a good spec")
}

fn node(world: &World, host: HostId) -> &Node {
    world.node(host).expect("it runs")
}

/// Writes the keys with these numbers, and values of `len` bytes.
fn write(world: &mut World, host: HostId, keys: impl IntoIterator<Item = usize>, len: usize) {
    for key in keys {
        let (key, value) = (format!("k{key}"), vec![b'v'; len]);
        let write = SharedWrite {
            key: key.as_bytes(),
            op: SharedOp::Set(&value),
            rule: None,
            class: Class::Normal,
            wall_ms: 0,
        };
        world.write_shared(host, write).expect("room");
    }
}

/// Returns how many of the first `keys` keys a node holds.
fn held(world: &World, host: HostId, keys: usize) -> usize {
    (0..keys).filter(|key| node(world, host).shared(format!("k{key}").as_bytes()).is_some()).count()
}

fn spread(world: &mut World, keys: usize) {
    world
        .run_until(Span::secs(20), |w| w.running().all(|(host, _)| held(w, host, keys) == keys))
        .expect("all get them");
}

fn until_ready(world: &mut World, host: HostId, within: Span) -> Span {
    let took = world.run_until(within, |w| node(w, host).is_ready());
    took.unwrap_or_else(|| panic!("seed {}: {} is not ready", world.seed(), world.name(host)))
}

fn stop(world: &mut World, host: HostId, leaves: bool) {
    if leaves {
        world.leave(host).expect("a member");
        world
            .run_until(Span::secs(1), |w| w.node(host).is_none_or(|node| node.phase() == Phase::Left))
            .expect("it leaves");
    }
    world.crash(host, if world.seed() % 2 == 0 { Death::Refusing } else { Death::Silent });
}

fn hand_over(world: &mut World, host: HostId) -> (Option<Handover>, Span) {
    world.hand_over(host, Span::secs(5));
    let took = world.run_until(Span::secs(6), |w| node(w, host).handover() != Some(Handover::Running));
    (node(world, host).handover(), took.expect("it ends in time"))
}

fn has_given_up(world: &World, host: HostId) -> bool {
    world.notices(host).any(|(_, notice)| matches!(notice, Notice::StateIncomplete { .. }))
}

#[test]
fn restarted_nodes_are_ready_only_with_all_keys() {
    let sizes = [(2, (false, false)), (3, (true, false)), (6, (true, true))];
    let mut seed = 0;
    for (n, features) in sizes {
        for pause in [0, 1, 5, 45, 900].map(Span::secs) {
            for leaves in [false, true] {
                seed += 1;
                let (mut world, hosts, first) = with_one_seed(seed / 2 + seed % 2 * 101, n, features);
                hosts.iter().enumerate().for_each(|(nth, host)| write(&mut world, *host, [nth], 10));
                spread(&mut world, n);
                for host in &hosts {
                    stop(&mut world, *host, leaves);
                    world.run_for(pause);
                    world.restart(*host, None, &[first]).expect("it starts");
                    until_ready(&mut world, *host, Span::secs(10));
                    assert_eq!(
                        held(&world, *host, n),
                        n,
                        "{n} nodes, {pause:?}, leaves {leaves}, {}",
                        world.name(*host)
                    );
                    assert!(!has_given_up(&world, *host));
                }
            }
        }
    }
}

#[test]
fn a_first_node_is_found_although_it_is_no_seed() {
    for (pause, leaves) in [(0, false), (100, true), (900, false)] {
        let (mut world, hosts, _) = with_one_seed(1, 3, (false, false));
        write(&mut world, hosts[0], [0], 10);
        spread(&mut world, 1);
        stop(&mut world, hosts[2], leaves);
        world.run_for(Span::secs(pause));
        world.restart(hosts[2], None, &[]).expect("it starts");
        until_ready(&mut world, hosts[2], Span::secs(10));
        assert_eq!(held(&world, hosts[2], 1), 1, "after {pause} s");
    }
}

#[test]
fn a_node_that_joins_an_empty_founder_waits_for_the_keys_too() {
    let (mut world, hosts, first) = with_one_seed(1, 2, (false, false));
    write(&mut world, hosts[0], [0], 10);
    spread(&mut world, 1);
    stop(&mut world, hosts[0], true);
    world.run_for(Span::secs(60));
    world.restart(hosts[0], None, &[]).expect("it starts");
    let joiner = start_joiner(&mut world, &limits(), first);
    until_ready(&mut world, joiner, Span::secs(10));
    assert_eq!(held(&world, joiner, 1), 1);
}

fn try_write(world: &mut World, host: HostId, op: SharedOp<'_>) -> Result<(), Refusal> {
    world.write_shared(host, SharedWrite { key: b"k0", op, rule: None, class: Class::Normal, wall_ms: 0 }).map(drop)
}

#[test]
fn a_new_cluster_takes_writes_once_it_is_ready() {
    for (has_folders, least, most) in [(false, 1_200, 1_400), (true, 400, 530)] {
        let specs = (0..5).map(|nth| Spec::new(&name(nth), params_with(&Config::default(), &limits())));
        let mut world = World::new(1);
        let hosts = start_all(&mut world, Build::default().with_folder(has_folders), specs);
        world.run_for(Span::millis(least));
        for host in &hosts {
            assert_eq!(try_write(&mut world, *host, SharedOp::Set(b"v")), Err(Refusal::NotReady));
        }
        world.run_for(Span::millis(most - least));
        hosts.iter().for_each(|host| assert_eq!(try_write(&mut world, *host, SharedOp::Set(b"v")), Ok(())));
    }
}

#[test]
fn a_joiner_that_waits_with_its_founder_has_not_stalled() {
    let config = Config { revive_interval: core::time::Duration::from_millis(200), ..Config::default() };
    let specs = (0..2).map(|nth| Spec::new(&name(nth), params_with(&config, &limits())));
    let mut world = World::new(1);
    let hosts = start_all(&mut world, Build::default(), specs);
    run_until_ready(&mut world);
    assert!(!has_given_up(&world, hosts[1]));
}

#[test]
fn a_seed_with_a_new_disk_is_found_however_long_it_was_away() {
    for (seed, (n, pause)) in (0..).zip([(2, 3), (3, 10), (3, 45), (5, 900), (12, 45), (12, 900)]) {
        let (mut world, hosts, first) = with_one_seed(seed, n, (false, false));
        write(&mut world, hosts[1], [0], 10);
        spread(&mut world, 1);
        stop(&mut world, hosts[0], false);
        world.run_for(Span::secs(pause) + Span::millis(37 * seed));
        world.install(hosts[0], Build::default().with_folder(true));
        world.restart(hosts[0], Some(first), &[]).expect("it starts");
        until_ready(&mut world, hosts[0], Span::secs(3));
        assert_eq!(held(&world, hosts[0], 1), 1, "{n} nodes, after {pause} s");
    }
}

#[test]
fn a_seed_without_its_folder_is_found_by_members_that_have_restarted_without_it() {
    for seed in 0..6 {
        let specs = (0..3).map(|nth| Spec::new(&name(nth), params_with(&Config::default(), &limits())));
        let mut world = World::new(seed);
        let hosts = start_all(&mut world, Build::default().with_folder(true), specs);
        run_until_ready(&mut world);
        write(&mut world, hosts[1], [0], 10);
        world.run_for(Span::secs(5));
        let first = world.addr(hosts[0]);
        hosts.iter().for_each(|host| world.crash(*host, Death::Silent));
        hosts[1..].iter().for_each(|host| world.restart(*host, None, &[first]).expect("it starts"));
        world.run_for(Span::secs(60) + Span::millis(330 * seed));
        world.install(hosts[0], Build::default());
        world.restart(hosts[0], None, &[]).expect("it starts");
        until_ready(&mut world, hosts[0], Span::secs(3));
        assert_eq!(held(&world, hosts[0], 1), 1, "seed {seed}");
    }
}

#[test]
fn members_that_restart_together_are_ready_only_with_the_keys_of_every_folder() {
    for seed in 0..8 {
        let specs = (0..5).map(|nth| Spec::new(&name(nth), params_with(&Config::default(), &limits())));
        let mut world = World::new(seed);
        let hosts = start_all(&mut world, Build::default().with_folder(true), specs);
        run_until_ready(&mut world);
        world.run_for(Span::secs(5));
        // Only one folder has the keys, and its node is slow to supply them.
        let holder = hosts[1 + seed as usize % 4];
        world.network.partition(&[&[holder]]);
        write(&mut world, holder, 0..20, 3_000);
        world.run_for(Span::secs(1));
        hosts.iter().for_each(|host| world.crash(*host, Death::Refusing));
        world.network.heal();
        let (first, supplies_from) = (world.addr(hosts[0]), world.now() + Span::secs(4));
        hosts.iter().for_each(|host| world.restart(*host, None, &[first]).expect("it starts"));
        world.meddle(Some(Box::new(move |passing| {
            let is_answer = passing.from == holder && (passing.has(Kind::Surveyed) || passing.has(Kind::StateListing));
            if is_answer && passing.at < supplies_from { Fate::Drop } else { Fate::Pass }
        })));
        let all_are_ready = |world: &World| {
            let ready: Vec<_> = hosts.iter().filter(|host| node(world, **host).is_ready()).collect();
            assert!(ready.iter().all(|host| held(world, **host, 20) == 20), "seed {seed}");
            ready.len() == hosts.len()
        };
        assert!(world.run_until(Span::secs(20), all_are_ready).is_some(), "seed {seed}");
    }
}

#[test]
fn joiners_copy_keys_that_no_fingerprint_shows_yet() {
    let (mut world, hosts, first) = with_one_seed(1, 1, (false, false));
    write(&mut world, hosts[0], 0..50, 100);
    assert_eq!(node(&world, hosts[0]).state_root(), 0);
    let joiner = start_joiner(&mut world, &limits(), first);
    world.run_until(Span::millis(100), |w| node(w, joiner).phase() == Phase::Joined).expect("it joins");
    assert_eq!((held(&world, joiner, 50), node(&world, joiner).is_ready()), (50, true));
}

#[test]
fn joiners_are_ready_only_with_all_keys() {
    // Long values are not part of the copy that a node makes before it joins.
    for (loss_permille, keys, len) in [(400, 600, 400), (0, 5, 3_000), (400, 5, 3_000)] {
        for seed in 0..4 {
            let (mut world, hosts, first) = with_one_seed(seed, 2, (false, false));
            write(&mut world, hosts[0], 0..keys, len);
            spread(&mut world, keys);
            world.network.set_all(Link { loss_permille, ..world.network.everywhere() });
            let joiner = start_joiner(&mut world, &limits(), first);
            until_ready(&mut world, joiner, Span::secs(30));
            assert_eq!(held(&world, joiner, keys), keys, "seed {seed}, loss {loss_permille}, {len} bytes");
            assert!(!has_given_up(&world, joiner));
        }
    }
}

#[test]
fn a_joiner_without_room_says_so_and_can_only_unset_keys() {
    let (mut world, hosts, first) = with_one_seed(1, 2, (false, false));
    write(&mut world, hosts[0], 0..600, 400);
    spread(&mut world, 600);
    let joiner = start_joiner(&mut world, &Limits { state_keys: 64, ..limits() }, first);
    assert!(world.run_until(Span::secs(200), |w| node(w, joiner).is_ready()).is_none());
    assert!(has_given_up(&world, joiner));
    assert_eq!(try_write(&mut world, joiner, SharedOp::Set(b"v")), Err(Refusal::NotReady));
    assert_ne!(try_write(&mut world, joiner, SharedOp::Unset), Err(Refusal::NotReady));
}

#[test]
fn joiners_whose_suppliers_are_missing_get_ready_only_with_them_or_by_their_removal() {
    for is_removed in [false, true] {
        let (mut world, hosts, first) = with_one_seed(1, 2, (false, false));
        write(&mut world, hosts[0], 0..5, 3_000);
        spread(&mut world, 5);
        let joiner = start_joiner(&mut world, &limits(), first);
        world.run_until(Span::secs(1), |w| node(w, joiner).phase() == Phase::Joined).expect("it joins");
        world.network.partition(&[&hosts]);
        world.run_for(Span::secs(60));
        // This one has never met a ready member.
        let late = world.start(&Spec::new("late", params_with(&Config::default(), &limits())), &[world.addr(joiner)]);
        let late = late.expect("a good spec");
        world.network.partition(&[&hosts]);
        assert!(world.run_until(Span::secs(200), |w| node(w, joiner).is_ready() || node(w, late).is_ready()).is_none());
        assert!(held(&world, joiner, 5) < 5 && has_given_up(&world, joiner));
        if is_removed {
            world.remove_missing(joiner).expect("they are dead");
        } else {
            world.network.heal();
        }
        for host in [joiner, late] {
            until_ready(&mut world, host, Span::secs(30));
            assert!(is_removed || held(&world, host, 5) == 5);
        }
    }
}

#[test]
fn a_stopping_node_hands_its_keys_to_an_empty_seed() {
    for (leaves, age) in [(false, 0), (true, 0), (false, 60), (true, 60)] {
        let (mut world, hosts, _) = with_one_seed(1, 2, (true, false));
        write(&mut world, hosts[0], 0..100, 400);
        spread(&mut world, 100);
        stop(&mut world, hosts[0], leaves);
        world.run_for(Span::secs(age));
        write(&mut world, hosts[1], 100..200, 400);
        world.restart(hosts[0], None, &[]).expect("it starts");
        assert_eq!(hand_over(&mut world, hosts[1]).0, Some(Handover::Done));
        assert_eq!(held(&world, hosts[0], 200), 200, "leaves {leaves}, after {age} s");
    }
}

#[test]
fn a_handover_asks_suspected_members() {
    let (mut world, hosts, _) = with_one_seed(1, 3, (true, false));
    world.network.partition(&[&hosts[..1], &hosts[1..]]);
    write(&mut world, hosts[0], [0], 10);
    let suspects = |node: &bruit::Node| node.members().filter(|it| it.state == bruit::wire::State::Suspect).count();
    assert!(world.run_until(Span::secs(30), |world| world.node(hosts[0]).map(suspects) == Some(2)).is_some());
    world.network.heal();
    assert_eq!(hand_over(&mut world, hosts[0]).0, Some(Handover::Done));
    assert!(held(&world, hosts[1], 1) + held(&world, hosts[2], 1) > 0);
}

#[test]
fn a_handover_reaches_a_seed_that_has_restarted_within_milliseconds() {
    let params = params_with(&Config::new(Profile::Local), &limits());
    for seed in 0..120 {
        let mut world = World::new(seed);
        let first = world.start(&Spec::new("a", params.clone()), &[]).expect("a good spec");
        let second = world.start(&Spec::new("b", params.clone()), &[world.addr(first)]).expect("a good spec");
        world.run_for(Span::millis(1_600));
        write(&mut world, second, [0], 10);
        spread(&mut world, 1);
        stop(&mut world, first, true);
        world.run_for(Span::millis(seed % 6));
        world.restart(first, None, &[]).expect("it starts");
        // The seed ignores the stopping node until it has its profile, so a lost introduction must be repeated.
        let mut to_lose = seed % 4;
        world.meddle(Some(Box::new(move |passing| {
            let is_lost = to_lose > 0 && passing.from == second && passing.has(Kind::Profiles);
            to_lose -= u64::from(is_lost);
            if is_lost { Fate::Drop } else { Fate::Pass }
        })));
        world.run_for(Span::millis(seed % 5));
        assert_eq!((hand_over(&mut world, second).0, held(&world, first, 1)), (Some(Handover::Done), 1), "seed {seed}");
    }
}

#[test]
fn a_handover_fits_into_the_smallest_budget() {
    for (n, has_zones, is_sealed) in [(7, false, false), (8, false, true), (3, true, true), (6, true, false)] {
        let params = sealed_if(is_sealed, params_with(&smallest_budget(), &limits()));
        let spec = |nth: usize| {
            let zone = if has_zones { format!("z{}", nth % 3) } else { String::new() };
            Spec { zone, ..Spec::new(&name(nth), params.clone()) }
        };
        let mut world = World::new(1);
        let hosts = join_all(&mut world, (0..n).map(spec), Span::secs(10));
        world.run_for(Span::secs(5));
        // The keys fill 20 datagrams, and several members ask for them at once.
        write(&mut world, hosts[0], 0..150, 120);
        let (status, took) = hand_over(&mut world, hosts[0]);
        assert!(status == Some(Handover::Done) && took < Span::secs(1), "{n} nodes: {status:?} after {took:?}");
        assert!(hosts[1..].iter().any(|host| held(&world, *host, 150) == 150), "{n} nodes");
    }
}

#[test]
fn handovers_are_short() {
    let (mut world, hosts, _) = with_one_seed(1, 3, (false, false));
    assert_eq!(hand_over(&mut world, hosts[1]), (Some(Handover::Done), Span::ZERO), "without keys");
    write(&mut world, hosts[1], [0], 10);
    world.run_for(Span::secs(5));
    let (status, took) = hand_over(&mut world, hosts[1]);
    assert!(status == Some(Handover::Done) && took < Span::millis(10), "{status:?} after {took:?}");
    world.crash(hosts[0], Death::Silent);
    let (status, took) = hand_over(&mut world, hosts[1]);
    assert!(status == Some(Handover::Done) && took <= Span::millis(300), "{status:?} after {took:?}");
    world.crash(hosts[2], Death::Silent);
    let (status, took) = hand_over(&mut world, hosts[1]);
    assert!(status == Some(Handover::Failed) && took <= Span::millis(1_100), "{status:?} after {took:?}");
}
