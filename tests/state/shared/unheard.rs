//! Tests that a key does not depend on who has heard of it, or of its unset.

use bruit::internals::Rng;
use bruit::{Config, MergeRule, SharedOp, SharedWrite, Span};
use bruit_sim::HostId;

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
