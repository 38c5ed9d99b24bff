//! Tests keys that all members may write.

mod unheard;

use bruit::{Class, Config, Event, MergeRule, Refusal, SharedOp, SharedValue, SharedWrite, Span};
use bruit_sim::{Death, HostId};

use super::support::{Cluster, converged, replicas};

pub fn op<'a>(key: &'a str, op: SharedOp<'a>) -> SharedWrite<'a> {
    SharedWrite { key: key.as_bytes(), op, rule: None, class: Class::Normal, wall_ms: 0 }
}

pub fn set<'a>(key: &'a str, value: &'a str) -> SharedWrite<'a> {
    op(key, SharedOp::Set(value.as_bytes()))
}

pub fn with(rule: MergeRule, write: SharedWrite<'_>) -> SharedWrite<'_> {
    SharedWrite { rule: Some(rule), ..write }
}

/// Returns the value that a host has for a shared key, as text.
pub fn seen(world: &Cluster, host: HostId, key: &str) -> String {
    let node = world.node(host).expect("it runs");
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("text");
    match node.merged(key.as_bytes()) {
        None => "unknown".to_owned(),
        Some((_, SharedValue::Absent)) => "absent".to_owned(),
        Some((_, SharedValue::Bytes(value))) => text(value),
        Some((_, SharedValue::Number(n))) => n.to_string(),
        Some((_, SharedValue::Set)) => {
            let mut all: Vec<String> = node.shared_elements(key.as_bytes()).map(text).collect();
            all.sort();
            all.dedup();
            format!("{{{}}}", all.join(","))
        }
        Some((_, SharedValue::Conflict)) => {
            let standing = node.shared_contributions(key.as_bytes()).filter(|held| !held.dominated);
            let mut all: Vec<String> = standing.map(|held| text(held.said)).collect();
            all.sort();
            format!("conflict {}", all.join(" "))
        }
    }
}

pub fn all_see(world: &Cluster, hosts: &[HostId], key: &str, expected: &str) {
    for host in hosts {
        assert_eq!(seen(world, *host, key), expected, "{} of {key}", world.name(*host));
    }
}

#[test]
fn concurrent_writes_conflict_until_overwritten() {
    let (mut world, hosts) = replicas(1, 9, &Config::default(), 0);
    for (n, host) in hosts.iter().enumerate() {
        world.write_shared(*host, set("mode", &n.to_string())).expect("taken");
        world.run_for(Span::secs(2));
        all_see(&world, &hosts, "mode", &n.to_string());
    }
    world.network.partition(&[&hosts[..4], &hosts[4..]]);
    world.write_shared(hosts[0], set("mode", "a")).expect("taken");
    world.write_shared(hosts[8], set("mode", "b")).expect("taken");
    world.run_for(Span::secs(3));
    all_see(&world, &hosts[..4], "mode", "a");
    all_see(&world, &hosts[4..], "mode", "b");
    world.network.heal();
    world.run_for(Span::secs(30));
    all_see(&world, &hosts, "mode", "conflict a b");
    let told = hosts.iter().filter(|host| world.events(**host).any(|(_, event)| matches!(event, Event::Conflict(_))));
    assert_eq!(told.count(), 0, "these worlds keep no events, so the counter is checked below");
    assert!(hosts.iter().all(|host| world.node(*host).expect("it runs").counters().state_conflicts > 0));
    world.write_shared(hosts[3], set("mode", "c")).expect("taken");
    world.run_for(Span::secs(5));
    all_see(&world, &hosts, "mode", "c");
    assert!(converged(&world, &hosts));
}

#[test]
fn the_unset_of_a_counter_does_not_return_as_a_conflict() {
    let (mut world, hosts) = replicas(1, 4, &Config::default(), 0);
    // The last value has room to name only the one before it.
    let long = "v".repeat(1_024 - 12 - 18);
    let writes = [op("k", SharedOp::Add(1)), op("k", SharedOp::Unset), set("k", "short"), set("k", &long)];
    for (host, write) in hosts.iter().zip(writes) {
        world.write_shared(*host, write).expect("taken");
        world.run_for(Span::secs(20));
        if *host == hosts[0] {
            // The unset stays, since nobody cleans up for this writer.
            world.crash(*host, Death::Refusing);
        }
    }
    let held = world.node(hosts[1]).expect("it runs").shared_contributions(b"k");
    assert_eq!(held.filter(|held| held.absent && !held.dominated).count(), 1, "no value names the unset any more");
    all_see(&world, &hosts[1..], "k", &long);
}

#[test]
fn overwritten_contributions_are_withdrawn() {
    let (mut world, hosts) = replicas(2, 5, &Config::default(), 0);
    for host in &hosts {
        world.write_shared(*host, set("k", "v")).expect("taken");
        world.run_for(Span::secs(2));
    }
    world.run_for(Span::secs(60));
    for host in &hosts {
        assert_eq!(world.node(*host).expect("it runs").shared_contributions(b"k").count(), 1);
    }
    all_see(&world, &hosts, "k", "v");
}

#[test]
fn unset_keys_are_eventually_forgotten() {
    let config = Config { tombstone_retention: std::time::Duration::from_secs(20), ..Config::default() };
    let (mut world, hosts) = replicas(3, 5, &config, 0);
    world.write_shared(hosts[0], set("k", "v")).expect("taken");
    world.run_for(Span::secs(3));
    world.write_shared(hosts[1], op("k", SharedOp::Unset)).expect("taken");
    world.run_for(Span::secs(3));
    all_see(&world, &hosts, "k", "absent");
    world
        .write_shared(hosts[2], with(MergeRule::Latest, set("k", "w")))
        .expect("a key without a value may get another rule");
    world.run_for(Span::secs(3));
    all_see(&world, &hosts, "k", "w");
    world.write_shared(hosts[2], op("k", SharedOp::Unset)).expect("taken");
    world.run_for(Span::secs(120));
    all_see(&world, &hosts, "k", "unknown");
    assert!(
        hosts.iter().all(|host| world.node(*host).expect("it runs").state_used().0 == 3),
        "a header for each writer"
    );
    assert!(converged(&world, &hosts));
}

#[test]
fn each_rule_merges_concurrent_writes() {
    let (mut world, hosts) = replicas(4, 8, &Config::default(), 100);
    world.network.partition(&[&hosts[..4], &hosts[4..]]);
    for (side, host) in [hosts[0], hosts[7]].into_iter().enumerate() {
        let (value, wall) = (["9", "10"][side], [5_000, 4_000][side]);
        for (key, rule) in [("max", MergeRule::Max), ("min", MergeRule::Min), ("latest", MergeRule::Latest)] {
            let write = SharedWrite { wall_ms: wall, ..with(rule, set(key, value)) };
            world.write_shared(host, write).expect("taken");
        }
        world.write_shared(host, op("sum", SharedOp::Add([7, -3][side]))).expect("taken");
        world.write_shared(host, op("set", SharedOp::Insert(value.as_bytes()))).expect("taken");
        world.write_shared(host, op("set", SharedOp::Insert(b"both"))).expect("taken");
        world.write_shared(host, set("same", "x")).expect("taken");
        world.run_for(Span::millis(10));
    }
    world.run_for(Span::secs(5));
    world.network.heal();
    world.run_for(Span::secs(40));
    for (key, expected) in
        [("max", "10"), ("min", "9"), ("latest", "9"), ("sum", "4"), ("set", "{10,9,both}"), ("same", "x")]
    {
        all_see(&world, &hosts, key, expected);
    }
    // Removing an element removes all insertions that the writer knows of. If another member inserts the element at the
    // same time, the element remains.
    world.network.partition(&[&hosts[..4], &hosts[4..]]);
    world.write_shared(hosts[1], op("set", SharedOp::Remove(b"both"))).expect("taken");
    world.write_shared(hosts[6], op("set", SharedOp::Insert(b"both"))).expect("taken");
    world.write_shared(hosts[1], op("set", SharedOp::Remove(b"9"))).expect("taken");
    world.run_for(Span::secs(5));
    all_see(&world, &hosts[..4], "set", "{10}");
    world.network.heal();
    world.run_for(Span::secs(40));
    all_see(&world, &hosts, "set", "{10,both}");
    assert!(converged(&world, &hosts));
}

#[test]
fn restarted_writers_keep_their_contributions() {
    let (mut world, hosts) = replicas(5, 6, &Config::default(), 0);
    world.write_shared(hosts[2], op("n", SharedOp::Add(40))).expect("taken");
    world.write_shared(hosts[2], op("s", SharedOp::Insert(b"x"))).expect("taken");
    world.write_shared(hosts[2], set("c", "1")).expect("taken");
    world.run_for(Span::secs(3));
    world.crash(hosts[2], Death::Refusing);
    world.run_for(Span::secs(5));
    all_see(&world, &hosts[..2], "n", "40");
    world.restart(hosts[2], None, &[world.addr(hosts[0])]).expect("as before");
    world.run_for(Span::secs(5));
    world.write_shared(hosts[2], op("n", SharedOp::Add(2))).expect("taken");
    world.write_shared(hosts[2], op("s", SharedOp::Insert(b"y"))).expect("taken");
    world.write_shared(hosts[2], set("c", "2")).expect("taken");
    world.run_for(Span::secs(5));
    all_see(&world, &hosts, "n", "42");
    all_see(&world, &hosts, "s", "{x,y}");
    all_see(&world, &hosts, "c", "2");
    assert!(converged(&world, &hosts));
    let held = |key: &[u8]| world.node(hosts[0]).expect("it runs").shared_contributions(key).count();
    assert_eq!(held(b"c"), 1, "the contribution of the earlier generation is superseded");
    assert!(
        held(b"n") <= 2 && held(b"s") <= 2,
        "the earlier contribution is superseded, or continued by another member"
    );
}

#[test]
fn invalid_shared_writes_are_refused() {
    let (mut world, hosts) = replicas(6, 3, &Config::default(), 0);
    world.write_shared(hosts[0], op("n", SharedOp::Add(1))).expect("taken");
    let refused = |world: &mut Cluster, write| world.write_shared(hosts[0], write).expect_err("refused");
    let counter = Refusal::OtherRule { rule: MergeRule::Counter };
    assert_eq!(refused(&mut world, set("n", "x")), counter);
    assert_eq!(refused(&mut world, op("n", SharedOp::Insert(b"x"))), counter);
    assert_eq!(refused(&mut world, with(MergeRule::Set, op("n", SharedOp::Add(1)))), counter);
    world.write_shared(hosts[0], op("n", SharedOp::Add(i64::MAX - 1))).expect("taken");
    assert_eq!(refused(&mut world, op("n", SharedOp::Add(1))), Refusal::CounterOverflow);
    let late = SharedWrite { wall_ms: 100_000_000, ..with(MergeRule::Latest, set("l", "x")) };
    world.write_shared(hosts[0], late).expect("taken");
    // A write is accepted although the writer's clock is behind that of the last writer. It then counts as the latest.
    let slightly = SharedWrite { wall_ms: 99_950_000, ..with(MergeRule::Latest, set("l", "y")) };
    world.write_shared(hosts[1], SharedWrite { wall_ms: 1, ..set("other", "x") }).expect("taken");
    world.write_shared(hosts[0], slightly).expect("taken");
    assert_eq!(seen(&world, hosts[0], "l"), "y");
    let long = "v".repeat(1_020);
    assert!(matches!(refused(&mut world, set("long", &long)), Refusal::ValueTooLong { .. }));
}

#[test]
fn long_values_replace_others_or_are_refused() {
    let (mut world, hosts) = replicas(8, 3, &Config::default(), 0);
    let value = |len| "v".repeat(len);
    let too_long = |got, max| Err(Refusal::ValueTooLong { got, max });
    // Of 1,024 bytes, 12 are for the head, and 18 for each replaced write.
    assert_eq!(world.write_shared(hosts[0], set("long", &value(1_013))), too_long(1_013, 1_012));
    world.write_shared(hosts[0], set("long", &value(1_012))).expect("taken");
    world.run_for(Span::secs(2));
    world.write_shared(hosts[0], set("long", &value(1_011))).expect("its own value needs no room");
    world.run_for(Span::secs(2));
    for host in [hosts[1], hosts[2], hosts[0]] {
        assert_eq!(world.write_shared(host, set("long", &value(995))), too_long(995, 994));
        world.write_shared(host, set("long", &value(994))).expect("taken");
        world.run_for(Span::secs(2));
        all_see(&world, &hosts, "long", &value(994));
    }
}

#[test]
fn many_concurrent_writers_lose_nothing() {
    let (mut world, hosts) = replicas(7, 30, &Config::default(), 0);
    for (n, host) in hosts.iter().enumerate() {
        world.write_shared(*host, set("k", &format!("{n:02}"))).expect("taken");
    }
    world.run_for(Span::secs(10));
    let all = (0..30).map(|n| format!("{n:02}")).collect::<Vec<_>>().join(" ");
    all_see(&world, &hosts, "k", &format!("conflict {all}"));
    // Thirty members have written different values at the same time. A write can replace only 16 of these values, so
    // several writes are needed.
    let mut writes = 0;
    while seen(&world, hosts[0], "k") != "end" {
        world.write_shared(hosts[0], set("k", "end")).expect("taken");
        world.run_for(Span::secs(20));
        writes += 1;
        assert!(writes < 5, "{}", seen(&world, hosts[0], "k"));
    }
    all_see(&world, &hosts, "k", "end");
}

fn set_for(world: &mut Cluster, host: HostId, value: &str, ttl: Span) {
    world.write_shared_with_ttl(host, &set("lease", value), ttl).expect("taken");
}

#[test]
fn expired_shared_keys_are_gone_at_all_members() {
    let (mut world, hosts) = replicas(8, 9, &Config::default(), 0);
    set_for(&mut world, hosts[0], "a", Span::secs(10));
    world.run_for(Span::secs(5));
    all_see(&world, &hosts, "lease", "a");
    world.run_for(Span::millis(5_010));
    all_see(&world, &hosts, "lease", "unknown");
    world.run_for(Span::secs(5));
    assert!(converged(&world, &hosts));
}

#[test]
fn shared_keys_expire_after_their_writer_died() {
    let (mut world, hosts) = replicas(9, 9, &Config::default(), 0);
    set_for(&mut world, hosts[0], "a", Span::secs(30));
    world.run_for(Span::secs(3));
    world.crash(hosts[0], Death::Silent);
    world.run_for(Span::secs(26));
    all_see(&world, &hosts[1..], "lease", "a");
    world.run_for(Span::millis(1_010));
    all_see(&world, &hosts[1..], "lease", "unknown");
}

#[test]
fn later_writes_keep_an_expiring_key() {
    let (mut world, hosts) = replicas(10, 9, &Config::default(), 0);
    for writer in [0, 1] {
        set_for(&mut world, hosts[0], "a", Span::secs(4));
        world.run_for(Span::secs(2));
        world.write_shared(hosts[writer], set("lease", "b")).expect("taken");
        world.run_for(Span::secs(10));
        all_see(&world, &hosts, "lease", "b");
    }
    assert!(converged(&world, &hosts));
}

#[test]
fn expired_values_do_not_uncover_earlier_ones() {
    for (seed, rule) in [(11, MergeRule::Conflict), (12, MergeRule::Latest)] {
        let (mut world, hosts) = replicas(seed, 9, &Config::default(), 0);
        world.write_shared(hosts[1], with(rule, set("lease", "old"))).expect("taken");
        world.run_for(Span::secs(5));
        all_see(&world, &hosts, "lease", "old");
        // This time is too short for the first writer to remove its value, but long enough for all to hear of it.
        let write = SharedWrite { class: Class::Urgent, ..set("lease", "new") };
        world.write_shared_with_ttl(hosts[0], &write, Span::millis(100)).expect("taken");
        world.run_for(Span::millis(50));
        all_see(&world, &hosts, "lease", "new");
        for _ in 0..100 {
            world.run_for(Span::millis(60));
            for host in &hosts {
                assert!(["new", "unknown"].contains(&seen(&world, *host, "lease").as_str()), "{rule:?}");
            }
        }
        all_see(&world, &hosts, "lease", "unknown");
        assert!(converged(&world, &hosts));
    }
}

#[test]
fn only_whole_values_and_counters_have_a_time_to_live() {
    let (mut world, hosts) = replicas(13, 3, &Config::default(), 0);
    let max = with(MergeRule::Max, set("m", "1"));
    for (write, rule) in [
        (op("s", SharedOp::Insert(b"x")), MergeRule::Set),
        (op("k", SharedOp::Unset), MergeRule::Conflict),
        (max, MergeRule::Max),
    ] {
        let refused = world.write_shared_with_ttl(hosts[0], &write, Span::secs(1));
        assert_eq!(refused, Err(Refusal::OtherRule { rule }), "{write:?}");
    }
}
