//! Tests that a key does not depend on who has heard of it, or of its unset.

use bruit::internals::Rng;
use bruit::{Class, Config, MergeRule, Node, Phase, Refusal, SharedOp, SharedValue, SharedWrite, Span, Write};
use bruit_sim::{Death, HostId};

use super::{all_see, op, seen, set, with};
use crate::state::support::{Cluster, converged, replicas};

fn write(world: &mut Cluster, host: HostId, write: SharedWrite<'_>) {
    let wall_ms = world.wall_clock_ms(host);
    world.write_shared(host, SharedWrite { wall_ms, ..write }).expect("there is room");
    world.run_for(Span::millis(300));
}

fn cut_off_last(world: &mut Cluster, hosts: &[HostId]) {
    let (others, last) = hosts.split_at(hosts.len() - 1);
    world.network.partition(&[others, last]);
}

fn heal(world: &mut Cluster, hosts: &[HostId]) {
    world.network.heal();
    world.run_for(Span::secs(40));
    assert!(converged(world, hosts));
}

#[test]
fn a_value_without_a_rule_follows_the_rule_of_its_key() {
    let cases = [
        (MergeRule::Max, "99", "100", "100"),
        (MergeRule::Max, "101", "101", "101"),
        (MergeRule::Min, "3", "3", "3"),
        (MergeRule::Min, "101", "100", "7"),
        (MergeRule::Latest, "99", "99", "7"),
    ];
    for (rule, unheard, merged, after_7) in cases {
        let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
        cut_off_last(&mut world, &hosts);
        write(&mut world, hosts[0], with(rule, set("k", "100")));
        write(&mut world, hosts[2], set("k", unheard));
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "k", merged);
        write(&mut world, hosts[1], set("k", "7"));
        all_see(&world, &hosts, "k", after_7);
        for node in hosts.iter().filter_map(|host| world.node(*host)) {
            assert_eq!((node.shared(b"k").map(|(rule, _)| rule), node.counters().state_conflicts), (Some(rule), 0));
        }
        write(&mut world, hosts[1], op("k", SharedOp::Unset));
        all_see(&world, &hosts, "k", "absent");
    }
}

#[test]
fn rules_that_were_both_named_conflict() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    cut_off_last(&mut world, &hosts);
    write(&mut world, hosts[0], with(MergeRule::Max, set("k", "100")));
    write(&mut world, hosts[2], with(MergeRule::Conflict, set("k", "99")));
    heal(&mut world, &hosts);
    all_see(&world, &hosts, "k", "conflict 100 99");
}

#[test]
fn an_unset_extreme_leaves_that_of_the_concurrent_writes() {
    for seed in 0..24 {
        let (mut rng, rule) = (Rng::from_seed(seed), if seed % 2 == 0 { MergeRule::Max } else { MergeRule::Min });
        let (mut world, hosts) = replicas(seed, 3, &Config::default(), 0);
        let mut write_some = |world: &mut Cluster| {
            let values: Vec<_> = (0..=rng.below(4)).map(|_| rng.below(100)).collect();
            for value in &values {
                write(world, hosts[2], with(rule, set("k", &value.to_string())));
            }
            if rule == MergeRule::Max { values.into_iter().max() } else { values.into_iter().min() }
        };
        write_some(&mut world);
        world.run_for(Span::secs(2));
        cut_off_last(&mut world, &hosts);
        write(&mut world, hosts[0], op("k", SharedOp::Unset));
        let concurrent = write_some(&mut world).expect("one at least").to_string();
        heal(&mut world, &hosts);
        all_see(&world, &hosts, "k", &concurrent);
        // The unset is forgotten by then, and a write that is not extreme must not bring an old value back.
        world.run_for(Span::secs(120));
        write(&mut world, hosts[2], set("k", if rule == MergeRule::Max { "-1" } else { "100" }));
        all_see(&world, &hosts, "k", &concurrent);
    }
}

#[test]
fn no_unset_maximum_returns_after_many_or_long_writes() {
    for (writes, padding) in [(200, 0), (3, 150), (3, 600)] {
        let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
        let value = |number: u32| format!("{number:03}{}", "x".repeat(padding));
        write(&mut world, hosts[2], with(MergeRule::Max, set("k", &value(999))));
        cut_off_last(&mut world, &hosts);
        write(&mut world, hosts[0], op("k", SharedOp::Unset));
        (0..writes).rev().for_each(|number| write(&mut world, hosts[2], set("k", &value(number))));
        heal(&mut world, &hosts);
        assert!(hosts.iter().all(|host| seen(&world, *host, "k") != value(999)));
    }
}

/// The writer is cut off until its overwrite has expired, and crashes as soon as all members have confirmed it.
#[test]
fn a_confirmed_overwrite_that_has_expired_leaves_no_former_value() {
    let rules = [MergeRule::Conflict, MergeRule::Latest];
    for (seed, rule) in (0..12).flat_map(|seed| rules.map(|rule| (seed, rule))) {
        let (former_writer, waits_at_once, is_busy) = (seed as usize % 3, seed % 2 == 0, seed >= 6);
        let (mut world, hosts) = replicas(seed, 3, &Config::default(), 0);
        let writer = hosts[2];
        write(&mut world, hosts[former_writer], with(rule, set("k", "old")));
        world.run_for(Span::secs(10));
        cut_off_last(&mut world, &hosts);
        let brief = SharedWrite { wall_ms: world.wall_clock_ms(writer), ..with(rule, set("k", "new")) };
        world.write_shared_with_ttl(writer, &brief, Span::millis(100)).expect("there is room");
        // A later write shows the others that versions are missing, so they learn at once that these have expired.
        world.write_shared(writer, set("later", "1")).expect("there is room");
        world.run_for(Span::millis(if waits_at_once { 0 } else { 200 }));
        world.survey(writer, world.node(writer).expect("it runs").last_write()).expect("a member asks");
        world.run_for(Span::millis(200));
        world.network.heal();
        if is_busy {
            world
                .write_shared(writer, SharedWrite { class: Class::Urgent, ..set("later", "2") })
                .expect("there is room");
        }
        let is_held = |world: &Cluster| world.node(writer).and_then(|it| it.coverage()).is_some_and(|it| it.held == 3);
        assert!(world.run_until(Span::secs(20), is_held).is_some(), "seed {seed}, {rule:?}");
        world.crash(writer, Death::Silent);
        world.run_for(Span::secs(30));
        for host in &hosts[..2] {
            assert_ne!(seen(&world, *host, "k"), "old", "seed {seed}, {rule:?}");
        }
    }
}

/// The writer has lost its name when its overwrite expires, so it is no member and may open no log.
#[test]
fn an_overwrite_that_expires_during_a_rejoin_leaves_no_former_value() {
    for (seed, rule) in (0..4).flat_map(|seed| [MergeRule::Conflict, MergeRule::Latest].map(|rule| (seed, rule))) {
        let (mut world, hosts) = replicas(seed, 3, &Config::default(), 0);
        let (writer, case) = (hosts[2], format!("seed {seed}, {rule:?}"));
        let phase = |world: &Cluster| world.node(writer).map(Node::phase);
        write(&mut world, hosts[0], with(rule, set("k", "old")));
        world.run_for(Span::secs(10));
        cut_off_last(&mut world, &hosts);
        world.run_for(Span::secs(30));
        let successor = world.start(&world.spec(writer).clone(), &[world.addr(hosts[0])]).expect("a good spec");
        world.network.partition(&[&[hosts[0], hosts[1], successor], &[writer]]);
        world.run_for(Span::secs(5));
        let brief = SharedWrite { wall_ms: world.wall_clock_ms(writer), ..with(rule, set("k", "new")) };
        world.write_shared_with_ttl(writer, &brief, Span::secs(30)).expect("there is room");
        world.network.heal();
        world.run_until(Span::secs(29), |world| phase(world) == Some(Phase::Joining)).expect("it yields");
        world.run_for(Span::secs(30));
        let node = world.node(writer).expect("it runs");
        assert!(node.shared_contributions(b"k").any(|it| it.absent), "{case}");
        assert_eq!(seen(&world, hosts[0], "k"), "old", "{case}");

        world.crash(successor, Death::Silent);
        world.run_until(Span::secs(300), |world| phase(world) == Some(Phase::Joined)).expect("the name is free");
        world.survey(writer, world.node(writer).expect("it runs").last_write()).expect("a member asks");
        let is_held = |world: &Cluster| world.node(writer).and_then(|it| it.coverage()).is_some_and(|it| it.held == 3);
        assert!(world.run_until(Span::secs(20), is_held).is_some(), "{case}");
        world.crash(writer, Death::Silent);
        world.run_for(Span::secs(30));
        assert!(hosts[..2].iter().all(|host| ["absent", "unknown"].contains(&&*seen(&world, *host, "k"))), "{case}");
    }
}

/// Lets each member in turn be the witness: the only survivor that has had the overwrite. It has never had the former value.
#[test]
fn a_witness_of_an_overwrite_that_has_expired_ends_the_former_value() {
    for (turn, rule) in (0..6).flat_map(|turn| [MergeRule::Conflict, MergeRule::Latest].map(|rule| (turn, rule))) {
        let (mut world, mut hosts) = replicas(turn, 3, &Config::default(), 0);
        hosts.rotate_left(turn as usize % 3);
        let [holder, writer, witness] = hosts[..] else { unreachable!("there are three") };
        world.network.partition(&[&[holder, writer], &[witness]]);
        write(&mut world, holder, with(rule, set("k", "old")));
        world.run_for(Span::secs(2));
        world.network.heal();
        world.network.partition(&[&[holder], &[writer, witness]]);
        world.network.cut(witness, writer);
        let brief = SharedWrite { wall_ms: world.wall_clock_ms(writer), class: Class::Urgent, ..set("k", "new") };
        world.write_shared_with_ttl(writer, &brief, Span::secs(1)).expect("there is room");
        world.run_until(Span::millis(900), |world| seen(world, witness, "k") == "new").expect("it arrives");
        world.crash(writer, Death::Silent);
        world.run_for(Span::secs(if turn < 3 { 2 } else { 60 }));
        assert_eq!(seen(&world, witness, "k"), "unknown");
        world.network.heal();
        let is_back = world.run_until(Span::secs(40), |world| seen(world, witness, "k") == "old").is_some();
        assert!(!is_back && converged(&world, &[holder, witness]), "turn {turn}, {rule:?}");
        all_see(&world, &[holder, witness], "k", "unknown");
    }
}

#[test]
fn the_write_after_an_expired_overwrite_still_replaces_the_former_value() {
    let (mut world, hosts) = replicas(1, 2, &Config::default(), 0);
    let [holder, writer] = hosts[..] else { unreachable!("there are two") };
    write(&mut world, holder, set("k", "old"));
    world.run_for(Span::secs(5));
    cut_off_last(&mut world, &hosts);
    world.write_shared_with_ttl(writer, &set("k", "brief"), Span::millis(50)).expect("there is room");
    world.run_for(Span::millis(1_500));
    world.write_shared(writer, SharedWrite { class: Class::Urgent, ..set("k", "next") }).expect("there is room");
    world.network.heal();
    world.run_until(Span::secs(20), |world| seen(world, holder, "k").contains("next")).expect("it arrives");
    assert_eq!(seen(&world, holder, "k"), "next");
}

#[test]
fn an_overwrite_that_expires_must_name_a_former_value() {
    let (mut world, hosts) = replicas(1, 2, &Config::default(), 0);
    write(&mut world, hosts[0], with(MergeRule::Latest, set("k", "old")));
    let longest = "x".repeat(bruit::Limits::default().state_value as usize - 12);
    let refusal = world.write_shared_with_ttl(hosts[1], &set("k", &longest), Span::secs(1));
    assert_eq!(refusal, Err(Refusal::ValueTooLong { got: longest.len(), max: longest.len() - 18 }));
}

#[test]
fn an_overwrite_that_expires_unheard_ends_more_values_than_it_can_name() {
    let (mut world, hosts) = replicas(1, 5, &Config::default(), 0);
    let long = "x".repeat(bruit::Limits::default().state_value as usize - 12 - 18);
    hosts[..4].iter().for_each(|host| write(&mut world, *host, with(MergeRule::Latest, set("k", "old"))));
    world.run_for(Span::secs(5));
    cut_off_last(&mut world, &hosts);
    let brief = SharedWrite { wall_ms: world.wall_clock_ms(hosts[4]), ..set("k", &long) };
    world.write_shared_with_ttl(hosts[4], &brief, Span::millis(100)).expect("there is room for one name");
    world.run_for(Span::millis(500));
    world.network.heal();
    world.run_for(Span::secs(30));
    assert!(hosts.iter().all(|host| world.node(*host).is_some_and(|node| node.merged(b"k").is_none())));
}

#[test]
fn an_extreme_is_that_of_the_exact_numbers() {
    let cases = [
        (MergeRule::Max, "100000000000000000", "99999999999999999"),
        (MergeRule::Max, "-9007199254740992", "-9007199254740993"),
        (MergeRule::Max, "inf", "5"),
        (MergeRule::Min, "5", "inf"),
        (MergeRule::Min, "5", ""),
        (MergeRule::Min, "5", "12ms"),
        (MergeRule::Min, "2031-05-17", "2031-06-01"),
    ];
    let (mut world, hosts) = replicas(1, 2, &Config::default(), 0);
    cut_off_last(&mut world, &hosts);
    for (nth, (rule, winner, loser)) in cases.into_iter().enumerate() {
        write(&mut world, hosts[0], with(rule, set(&format!("k{nth}"), winner)));
        write(&mut world, hosts[1], with(rule, set(&format!("k{nth}"), loser)));
    }
    heal(&mut world, &hosts);
    for (nth, (_, winner, _)) in cases.into_iter().enumerate() {
        all_see(&world, &hosts, &format!("k{nth}"), winner);
    }
    assert_eq!(world.write_shared(hosts[0], set("k3", "3ms")), Err(Refusal::NotANumber));
}

#[test]
fn a_node_reads_a_conflict_as_its_last_value() {
    let (mut world, hosts) = replicas(1, 2, &Config::default(), 0);
    cut_off_last(&mut world, &hosts);
    write(&mut world, hosts[0], set("flag", "on"));
    write(&mut world, hosts[1], set("flag", "off"));
    write(&mut world, hosts[0], op("mixed", SharedOp::Add(7)));
    write(&mut world, hosts[1], with(MergeRule::Max, set("mixed", "3")));
    heal(&mut world, &hosts);
    for node in hosts.iter().filter_map(|host| world.node(*host)) {
        assert_eq!(node.shared(b"flag"), Some((MergeRule::Conflict, SharedValue::Bytes(b"off"))));
        assert_eq!(node.shared(b"mixed"), Some((MergeRule::Conflict, SharedValue::Number(7))));
    }
    all_see(&world, &hosts, "flag", "conflict off on");
}

#[test]
fn a_node_refuses_keys_that_views_would_hide() {
    let (mut world, hosts) = replicas(1, 2, &Config::default(), 0);
    let attribute = Write { key: b"bruit.color", value: Some(b"red"), class: Class::Urgent, durable: false, ttl: None };
    let results = [
        world.write_shared(hosts[0], set("bruit.color", "red")),
        world.write_shared_with_ttl(hosts[0], &set("bruit.color", "red"), Span::secs(1)),
        world.write(hosts[0], attribute),
    ];
    assert_eq!(results, [Err(Refusal::ReservedKey); 3]);
}
