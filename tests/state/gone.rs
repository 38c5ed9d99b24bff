//! Tests members that join, write one value and go. Their writes must remain, but 10,000 such members must not fill
//! the memory of the others.

use std::collections::BTreeSet;

use bruit::wire::State;
use bruit::{Class, Config, Limits, MergeRule, Params, Phase, SharedOp, SharedValue, SharedWrite, Span, Voters};
use bruit_sim::{Bounds, Death, HostId, Spec};

use super::shared::seen;
use super::support::{Cluster, converged, durable, replicas, value_at, write};
use crate::common::clusters::{formed, short_link};
use crate::common::params::params_with;

/// The number of members that stay up during the whole test.
const PERMANENT: u32 = 3;

/// Returns the default settings. Debug builds have fewer writers, and so a smaller store.
fn small() -> Params {
    with_keys(if cfg!(debug_assertions) { 256 } else { Limits::default().state_keys })
}

fn with_keys(state_keys: u32) -> Params {
    params_with(
        &Config::default(),
        &Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys, ..Limits::for_members(PERMANENT + 8) },
    )
}

/// Returns the number of entries that no member may exceed.
fn entries_max() -> u32 {
    small().limits().state_keys * 11 / 8
}

/// Returns a cluster of the members that stay up. The simulation also has room for all writers, which join later.
fn permanent_members(seed: u64) -> (Cluster, Vec<HostId>) {
    permanent_members_with(seed, &small())
}

fn permanent_members_with(seed: u64, params: &Params) -> (Cluster, Vec<HostId>) {
    let bounds = Bounds { hosts: PERMANENT + writers(), events: 0, ..Bounds::default() };
    let tags = vec![("stays".to_owned(), "yes".to_owned())];
    let spec = |n| Spec { tags: tags.clone(), ..Spec::new(&format!("n{n}"), params.clone()) };
    let specs: Vec<Spec> = (0..PERMANENT).map(spec).collect();
    formed(seed, bounds, short_link(0), &specs)
}

fn shared<'a>(op: SharedOp<'a>, rule: MergeRule) -> SharedWrite<'a> {
    SharedWrite { key: b"k", op, rule: Some(rule), class: Class::Normal, wall_ms: 1_000 }
}

fn joined(world: &Cluster, host: HostId) -> bool {
    world.node(host).is_some_and(|node| node.phase() == Phase::Joined)
}

/// Starts a member that writes one value. Waits until the other members hold this value, and returns the writer.
fn join_and_write(world: &mut Cluster, hosts: &[HostId], name: &str, write: &SharedWrite<'_>) -> HostId {
    let spec = Spec::new(name, small());
    let seed = world.addr(hosts[0]);
    let writer = world.start(&spec, &[seed]).expect("a good name");
    world.run_until(Span::secs(10), |world| world.node(writer).is_some_and(bruit::Node::is_ready)).expect("it joins");
    world.write_shared(writer, *write).unwrap_or_else(|refusal| panic!("{name}: {refusal}"));
    let (owner, generation, version) = world.node(writer).expect("it runs").last_write();
    let held = |world: &Cluster, host: &HostId| {
        world.node(*host).is_some_and(|node| node.watermark(owner, generation) >= version)
    };
    world.run_until(Span::secs(10), |world| hosts.iter().all(|host| held(world, host))).expect("all hold it");
    writer
}

/// Starts a member that writes one value and leaves. A fold would wait for one that had crashed.
fn write_and_leave(world: &mut Cluster, hosts: &[HostId], name: &str, write: &SharedWrite<'_>) {
    let writer = join_and_write(world, hosts, name, write);
    let id = world.id(writer);
    world.leave(writer).expect("it is a member");
    world
        .run_until(Span::secs(10), |world| hosts.iter().all(|host| world.sees(*host, id) == Some(State::Left)))
        .expect("it leaves");
    world.crash(writer, Death::Refusing);
}

/// The number of members that write one value and leave. Debug builds are slow, so they have fewer.
const fn writers() -> u32 {
    if cfg!(debug_assertions) { 400 } else { 10_000 }
}

fn value(world: &Cluster, host: HostId) -> String {
    match world.node(host).expect("it runs").shared(b"k") {
        Some((_, SharedValue::Bytes(value))) => String::from_utf8_lossy(value).into_owned(),
        other => format!("{other:?}"),
    }
}

/// Describes for an error message what each member has written to the shared key, according to one host. Says which of
/// these values were replaced by later ones.
fn describe_contributions(world: &Cluster, host: HostId) -> String {
    let node = world.node(host).expect("it runs");
    let all = node.shared_contributions(b"k").map(|held| {
        let said = String::from_utf8_lossy(held.said).into_owned();
        format!("{}{said} of {:?}", if held.dominated { "written over: " } else { "" }, held.stamp)
    });
    all.collect::<Vec<_>>().join(", ")
}

#[test]
fn ordered_writes_leave_one_value() {
    for rule in [MergeRule::Conflict, MergeRule::Latest] {
        let (mut world, hosts) = permanent_members(1);
        let (mut most_keys, mut most_owners) = (0, 0);
        for n in 0..writers() {
            let text = n.to_string();
            write_and_leave(&mut world, &hosts, &format!("w{n}"), &shared(SharedOp::Set(text.as_bytes()), rule));
            for host in &hosts {
                assert_eq!(value(&world, *host), text, "{}", describe_contributions(&world, *host));
                let (keys, owners, _) = world.node(*host).expect("it runs").state_used();
                (most_keys, most_owners) = (most_keys.max(keys), most_owners.max(owners));
            }
        }
        let conflicts = hosts.iter().map(|host| world.node(*host).expect("it runs").counters().state_conflicts);
        assert_eq!(conflicts.sum::<u64>(), 0, "conflicts among ordered writes");
        println!("{}: at most {most_keys} keys and {most_owners} owners", rule.name());
        assert!(most_keys <= entries_max(), "{most_keys} keys held");
        world.run_for(Span::secs(10));
        assert!(converged(&world, &hosts));
        let left = |host: &HostId| world.node(*host).expect("it runs").shared_contributions(b"k").count();
        assert!(hosts.iter().all(|host| left(host) == 1));
    }
}

#[test]
fn one_unset_removes_all_contributions() {
    let (mut world, hosts) = replicas(2, 40, &Config::default(), 0);
    for (n, host) in hosts.iter().enumerate() {
        let element = n.to_string();
        world
            .write_shared(*host, SharedWrite { key: b"n", ..shared(SharedOp::Add(1), MergeRule::Counter) })
            .expect("taken");
        let insert = shared(SharedOp::Insert(element.as_bytes()), MergeRule::Set);
        world.write_shared(*host, SharedWrite { key: b"s", ..insert }).expect("taken");
    }
    world.run_for(Span::secs(10));
    let of = |world: &Cluster, key: &[u8]| {
        let all = hosts.iter().map(|host| format!("{:?}", world.node(*host).expect("it runs").shared(key)));
        let mut all: Vec<String> = all.collect();
        all.dedup();
        all.join(" or ")
    };
    assert!(of(&world, b"n").contains("Number(40)"), "{}", of(&world, b"n"));
    for key in [b"n", b"s"] {
        world
            .write_shared(hosts[7], SharedWrite { key, rule: None, ..shared(SharedOp::Unset, MergeRule::Set) })
            .expect("taken");
    }
    world.run_for(Span::secs(2));
    for key in [&b"n"[..], b"s"] {
        assert!(of(&world, key).ends_with("Absent))") && !of(&world, key).contains(" or "), "{}", of(&world, key));
    }
    world.run_for(Span::secs(20));
    assert!(converged(&world, &hosts));
}

/// Returns the different values that these hosts have for the shared key, as text. If the hosts agree, there is one.
fn values(world: &Cluster, hosts: &[HostId]) -> Vec<String> {
    let of = |host: &HostId| match world.node(*host).expect("it runs").shared(b"k") {
        Some((_, SharedValue::Set)) => {
            let node = world.node(*host).expect("it runs");
            let elements: BTreeSet<&[u8]> = node.shared_elements(b"k").collect();
            format!("{} elements", elements.len())
        }
        Some((_, value)) => format!("{value:?}"),
        None => "nothing".to_owned(),
    };
    let mut all: Vec<String> = hosts.iter().map(of).collect();
    all.dedup();
    all
}

#[test]
fn contributions_outlive_their_writers() {
    let counters = [3, 17].map(|seed| (MergeRule::Counter, "Number", seed));
    for (rule, what, seed) in
        counters.into_iter().chain([(MergeRule::Set, "elements", 3), (MergeRule::Max, "Bytes", 3)])
    {
        let (mut world, hosts) = permanent_members(seed);
        let mut most_keys = 0;
        for n in 0..writers() {
            let text = if rule == MergeRule::Set { format!("e{}", n % 8) } else { format!("{n}") };
            let op = match rule {
                MergeRule::Counter => SharedOp::Add(1),
                MergeRule::Set => SharedOp::Insert(text.as_bytes()),
                MergeRule::Max | MergeRule::Min | MergeRule::Conflict | MergeRule::Latest => {
                    SharedOp::Set(text.as_bytes())
                }
            };
            write_and_leave(&mut world, &hosts, &format!("w{n}"), &shared(op, rule));
            let expected = match rule {
                MergeRule::Counter => format!("Number({})", n + 1),
                MergeRule::Set => format!("{} elements", (n + 1).min(8)),
                MergeRule::Max | MergeRule::Min | MergeRule::Conflict | MergeRule::Latest => {
                    format!("{:?}", SharedValue::Bytes(text.as_bytes()))
                }
            };
            assert_eq!(values(&world, &hosts), [expected], "after {n}: {}", describe_contributions(&world, hosts[0]));
            let keys = hosts.iter().map(|host| world.node(*host).expect("it runs").state_used().0);
            most_keys = most_keys.max(keys.max().unwrap_or(0));
        }
        println!("{what}: at most {most_keys} keys");
        assert!(most_keys <= entries_max(), "{what}: {most_keys} keys held");
        world.run_for(Span::secs(60));
        assert!(converged(&world, &hosts));
        let dropped = |host: &HostId| world.node(*host).expect("it runs").counters().state_writes_dropped;
        assert_eq!(hosts.iter().map(dropped).sum::<u64>(), 0);
        world.write_shared(hosts[1], shared(SharedOp::Unset, rule)).expect("taken");
        world.run_for(Span::secs(5));
        // A fold may have removed the unset as well.
        assert!(matches!(&values(&world, &hosts)[..], [one] if one == "Absent" || one == "nothing"), "{what}");
    }
}

/// Writers crash faster than folds can make room, since these wait for `down_retention`. Nothing is lost: writes are
/// refused meanwhile, and the members say for whom they wait.
#[test]
fn crashing_writers_are_refused_until_a_fold_is_safe() {
    // Each writer copies the whole store when it joins, and here the store is nearly always full.
    // Most of the members crash at once, which would strand the others if all members counted.
    let voters = Voters::new(PERMANENT).expect("not 0").with_tag("stays", "yes");
    let (params, entries_max) = (with_keys(256).with_voters(voters), 256 * 11 / 8);
    let (mut world, hosts) = permanent_members_with(5, &params);
    let (add, mut refusals) = (shared(SharedOp::Add(1), MergeRule::Counter), 0);
    for n in 0..writers() {
        let writer =
            world.start(&Spec::new(&format!("w{n}"), params.clone()), &[world.addr(hosts[0])]).expect("a good name");
        world.run_until(Span::secs(10), |world| joined(world, writer)).expect("it joins");
        let began = world.now();
        while world.write_shared(writer, add).is_err() {
            refusals += 1;
            world.run_for(Span::secs(20));
            let folding = world.node(hosts[0]).expect("it runs").folding();
            let has_room = world.node(writer).expect("it runs").state_used().0 < entries_max;
            assert!(folding.waits_for.is_some() || has_room, "{folding:?}");
            assert!(world.now().since(began) < Span::secs(1_300), "no fold after twice the retention");
        }
        let expected = [format!("Number({})", n + 1)];
        world.run_until(Span::secs(10), |world| values(world, &hosts) == expected).expect("all count it once");
        world.crash(writer, Death::Refusing);
    }
    assert!(refusals > 0);
}

#[test]
fn a_paused_member_counts_nothing_twice() {
    const WRITERS: usize = 120;
    for seed in 1..=3 {
        let (mut world, hosts) = permanent_members(seed);
        let paused = hosts[1 + seed as usize % 2];
        let others: Vec<HostId> = hosts.iter().copied().filter(|host| *host != paused).collect();
        let add = shared(SharedOp::Add(1), MergeRule::Counter);
        (0..WRITERS).for_each(|n| write_and_leave(&mut world, &hosts, &format!("w{n}"), &add));
        let expected = [format!("Number({WRITERS})")];
        world.pause(paused);
        world.run_for(Span::secs(2));
        assert_eq!(values(&world, &others), expected, "seed {seed}");
        world.resume(paused);
        for _ in 0..500 {
            world.run_for(Span::millis(10));
            assert_eq!(values(&world, &hosts), expected, "seed {seed}: {}", describe_contributions(&world, paused));
        }
    }
}

/// A member that was away has a contribution that the others have dropped. So it requests its own log to compare it.
#[test]
fn writes_spread_while_their_owner_compares_its_log() {
    let mut compared = 0;
    for seed in 1..=8 {
        let (mut world, hosts) = replicas(seed, 4, &Config::default(), 0);
        let (owner, others) = (hosts[3], &hosts[..3]);
        world.write_shared(owner, shared(SharedOp::Set(b"old"), MergeRule::Conflict)).expect("taken");
        world.run_for(Span::secs(3));
        world.network.partition(&[others, &[owner]]);
        let new = shared(SharedOp::Set(b"new"), MergeRule::Conflict);
        world.write_shared_with_ttl(others[0], &new, Span::secs(20)).expect("taken");
        world.run_for(Span::secs(60));
        world.network.heal();
        let compares = |world: &Cluster| world.node(owner).expect("it runs").counters().state_diverged > 0;
        if world.run_until(Span::secs(60), compares).is_none() {
            continue;
        }
        compared += 1;
        for value in ["1", "2", "3", "4"] {
            let write = SharedWrite { key: b"new", ..shared(SharedOp::Set(value.as_bytes()), MergeRule::Conflict) };
            world.write_shared(owner, write).expect("taken");
            // This is the time of two gossip rounds.
            world.run_for(Span::millis(210));
            let holds = |host: &HostId| seen(&world, *host, "new") == value;
            assert!(others.iter().all(holds), "seed {seed}, write {value}");
        }
        // Each comparison needs one request for the owner's log. The owner also lacks the log of the member that has
        // overwritten its contribution.
        let counters = world.node(owner).expect("it runs").counters();
        let (requests, comparisons) = (counters.state_fetches, counters.state_diverged);
        assert!(requests <= comparisons + 2, "seed {seed}: {requests} requests for {comparisons} comparisons");
    }
    assert!(compared > 0, "the owner never compared its log");
}

#[test]
fn healed_halves_continue_one_counter() {
    for seed in 1..=5 {
        let (mut world, hosts) = replicas(seed, 6, &Config::default(), 0);
        for host in &hosts {
            world.write_shared(*host, shared(SharedOp::Add(1), MergeRule::Counter)).expect("taken");
        }
        world.run_for(Span::secs(5));
        // Each side of the partition declares the members of the other side dead. Then both sides write again.
        let (left, right) = hosts.split_at(3);
        world.network.partition(&[left, right]);
        world.run_for(Span::secs(60));
        for host in [hosts[0], hosts[4]] {
            world.write_shared(host, shared(SharedOp::Add(1), MergeRule::Counter)).expect("taken");
        }
        world.run_for(Span::secs(20));
        assert_eq!(values(&world, left), ["Number(7)"], "seed {seed}: {}", describe_contributions(&world, hosts[0]));
        assert_eq!(values(&world, right), ["Number(7)"], "seed {seed}: {}", describe_contributions(&world, hosts[4]));
        world.network.heal();
        world.run_until(Span::secs(120), |world| converged(world, &hosts)).expect("they agree again");
        assert_eq!(values(&world, &hosts), ["Number(8)"], "seed {seed}: {}", describe_contributions(&world, hosts[0]));
        for host in &hosts {
            world.write_shared(*host, shared(SharedOp::Add(1), MergeRule::Counter)).expect("taken");
        }
        world.run_for(Span::secs(20));
        assert_eq!(values(&world, &hosts), ["Number(14)"], "seed {seed}: {}", describe_contributions(&world, hosts[0]));
    }
}

#[test]
fn unset_keys_do_not_return() {
    let (mut world, hosts) = replicas(6, 3, &Config::default(), 0);
    world.write_shared(hosts[1], shared(SharedOp::Add(5), MergeRule::Counter)).expect("taken");
    world.run_for(Span::secs(3));
    world.network.partition(&[&hosts[..2], &hosts[2..]]);
    world.run_for(Span::secs(60));
    world.write_shared(hosts[1], shared(SharedOp::Unset, MergeRule::Counter)).expect("taken");
    world.network.heal();
    world.run_until(Span::secs(120), |world| converged(world, &hosts)).expect("they agree again");
    assert_eq!(values(&world, &hosts), ["Absent"], "{}", describe_contributions(&world, hosts[0]));
    world.run_for(Span::secs(1_500));
    assert!(
        matches!(&values(&world, &hosts)[..], [one] if one == "Absent" || one == "nothing"),
        "{}",
        describe_contributions(&world, hosts[0])
    );
}

#[test]
fn entries_behind_unfillable_gaps_are_dropped() {
    let mut stranded = 0;
    for wait_ms in [1_500, 2_000, 2_500, 3_000] {
        let (mut world, hosts) = replicas(4, 4, &Config::default(), 0);
        let (writer, others) = (hosts[3], &hosts[..3]);
        let holds = |world: &Cluster, key: &str| others.iter().any(|h| value_at(world, *h, writer, key).is_some());
        world.network.partition(&[others, &[writer]]);
        write(&mut world, writer, durable("first", "1")).expect("taken");
        // The partition lasts about as long as gossip rounds send a write. So the others may never receive this write.
        world.run_for(Span::millis(wait_ms));
        world.network.heal();
        // No request for the first write reaches the writer.
        others.iter().for_each(|other| world.network.cut(*other, writer));
        write(&mut world, writer, durable("second", "2")).expect("taken");
        let has_entries = |world: &Cluster| others.iter().any(|h| world.node(*h).expect("it runs").state_used().0 > 0);
        world.run_until(Span::secs(5), has_entries).expect("it is told");
        world.crash(writer, Death::Refusing);
        if holds(&world, "first") {
            continue;
        }
        stranded += 1;
        let dropped = |world: &Cluster| converged(world, others) && !has_entries(world);
        assert!(world.run_until(Span::secs(60), dropped).is_some(), "after {wait_ms} ms");
    }
    assert!(stranded > 0, "the first write was never lost");
}
