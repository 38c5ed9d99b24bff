//! Tests stores that have no room for the entries of other members: they say so, and unsets empty them.

use std::time::Duration;

use bruit::{Config, Limits, Profile, Refusal, SharedOp, SharedWrite, Span};
use bruit_sim::{Bounds, Death, HostId, Spec};

use super::folds::add_and_restart;
use super::shared::{all_see, op, seen, set};
use super::support::{Cluster, converged};
use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::params_with;

/// The log of one member takes several pages.
const KEYS: u32 = 128;
const SIDES: u32 = 5;

type Write = fn(&str) -> SharedWrite<'_>;

const WRITES: [Write; 3] =
    [|key| set(key, "v"), |key| op(key, SharedOp::Add(1)), |key| op(key, SharedOp::Insert(b"e"))];

fn keys_of(side: usize) -> impl Iterator<Item = String> {
    (0..KEYS).map(move |nth| format!("{side}.{nth:020}"))
}

/// Returns a cluster whose members have each filled their store alone, and have met again.
fn overfull(seed: u64, write: Write) -> (Cluster, Vec<HostId>) {
    let limits = Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys: KEYS, ..Limits::for_members(16) };
    let specs = numbered(SIDES, params_with(&Config::new(Profile::Lan), &limits));
    let (mut world, hosts) = formed(seed, Bounds::default(), short_link(0), &specs);
    world.network.partition(&hosts.chunks(1).collect::<Vec<_>>());
    for (side, host) in hosts.iter().enumerate() {
        keys_of(side).for_each(|key| world.write_shared(*host, write(&key)).expect("there is room"));
    }
    world.run_for(Span::secs(2));
    world.network.heal();
    world.run_until(Span::secs(120), |world| ready_count(world, &hosts) == 0).expect("no member stays ready");
    world.run_for(Span::secs(30));
    (world, hosts)
}

fn ready_count(world: &Cluster, hosts: &[HostId]) -> usize {
    hosts.iter().filter(|host| world.node(**host).expect("it runs").is_ready()).count()
}

fn held_keys(world: &Cluster, host: HostId) -> Vec<String> {
    let all = (0..SIDES as usize).flat_map(keys_of);
    all.filter(|key| !["unknown", "absent"].contains(&&*seen(world, host, key))).collect()
}

/// Lets one member unset all keys that it holds, until no member has any.
fn empty_from(world: &mut Cluster, hosts: &[HostId]) {
    for _ in 0..6 {
        for key in held_keys(world, hosts[0]) {
            world
                .write_shared(hosts[0], op(&key, SharedOp::Unset))
                .unwrap_or_else(|refusal| panic!("{key}: {refusal}"));
            world.run_for(Span::millis(50));
        }
        world.run_for(Span::secs(20));
    }
}

fn check_empty(world: &mut Cluster, hosts: &[HostId]) {
    let is_well = |world: &Cluster| ready_count(world, hosts) == hosts.len() && converged(world, hosts);
    world.run_until(Span::secs(120), is_well).expect("they agree, and are ready");
    hosts.iter().for_each(|host| assert_eq!(held_keys(world, *host), [""; 0]));
    world.write_shared(hosts[1], set("new", "v")).expect("there is room");
    world.run_for(Span::secs(2));
    all_see(world, hosts, "new", "v");
}

#[test]
fn a_node_that_has_refused_an_entry_is_not_ready() {
    let (mut world, hosts) = overfull(1, WRITES[0]);
    for _ in 0..20 {
        world.run_for(Span::secs(15));
        assert_eq!(ready_count(&world, &hosts), 0);
    }
    assert!(world.node(hosts[0]).expect("it runs").lacks_room());
    assert_eq!(world.write_shared(hosts[0], set("new", "v")), Err(Refusal::NotReady));
}

/// The two lack the same keys, and hear only of each other.
#[test]
fn full_stores_that_agree_stay_unready() {
    let (mut world, hosts) = overfull(1, WRITES[0]);
    let twin = Spec { name: "twin".parse().expect("a name"), ..world.spec(hosts[0]).clone() };
    world.network.partition(&[&hosts[..1], &hosts[1..]]);
    let both = [hosts[0], world.start(&twin, &[world.addr(hosts[0])]).expect("a good spec")];
    assert_eq!(world.run_until(Span::secs(600), |world| ready_count(world, &both) > 0), None);
}

#[test]
fn overfull_members_learn_of_a_departure() {
    let (mut world, hosts) = overfull(1, WRITES[0]);
    let key = b"bruit.leaving";
    let leaving = bruit::Write { key, value: Some(b"1"), class: bruit::Class::Urgent, durable: false, ttl: None };
    assert_eq!(world.write(hosts[0], leaving), Ok(()));
    world.run_for(Span::secs(5));
    for node in hosts.iter().filter_map(|host| world.node(*host)) {
        assert_eq!(node.candidates(bruit::owners::Among::ALL).count(), hosts.len() - 1);
    }
}

#[test]
fn each_member_unsets_its_own_keys() {
    for write in WRITES {
        let (mut world, hosts) = overfull(2, write);
        for nth in 0..KEYS as usize {
            for (side, host) in hosts.iter().enumerate() {
                let key = keys_of(side).nth(nth).expect("there are so many");
                world.write_shared(*host, op(&key, SharedOp::Unset)).expect("an unset has room");
            }
        }
        check_empty(&mut world, &hosts);
    }
}

#[test]
fn one_member_unsets_the_keys_of_all() {
    for write in WRITES {
        let (mut world, hosts) = overfull(3, write);
        empty_from(&mut world, &hosts);
        check_empty(&mut world, &hosts);
    }
}

#[test]
fn the_keys_of_ended_writers_can_be_unset() {
    for write in WRITES {
        let (mut world, hosts) = overfull(4, write);
        for host in &hosts[3..] {
            world.crash(*host, Death::Refusing);
        }
        world.run_for(Span::secs(30));
        empty_from(&mut world, &hosts[..3]);
        // The unsets of accounts keep their room while a longer account may turn up.
        world.run_for(Span::from(Config::default().down_retention));
        check_empty(&mut world, &hosts[..3]);
    }
}

#[test]
fn a_member_that_has_missed_the_unsets_finds_them_behind_a_refused_entry() {
    for write in WRITES {
        let (mut world, hosts) = overfull(5, write);
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        world.run_for(Span::secs(30));
        empty_from(&mut world, &hosts[1..]);
        world.network.heal();
        keys_of(0).for_each(|key| world.write_shared(hosts[0], op(&key, SharedOp::Unset)).expect("it has room"));
        check_empty(&mut world, &hosts);
    }
}

#[test]
fn a_total_that_returns_with_a_checkpoint_after_a_long_partition_is_reported() {
    let config = Config { down_retention: Duration::from_secs(60), ..Config::new(Profile::Lan) };
    let limits = Limits { rumors: 64, rumor_bytes: 32 << 10, state_keys: 32, ..Limits::for_members(64) };
    let (mut world, hosts) = formed(6, Bounds::default(), short_link(0), &numbered(10, params_with(&config, &limits)));
    let (majority, minority) = hosts.split_at(6);
    add_and_restart(&mut world, majority[1], majority[0], 1);
    world.run_for(Span::secs(5));
    let sides: Vec<_> = minority.chunks(1).chain([majority]).collect();
    world.network.partition(&sides);
    for (side, host) in minority.iter().enumerate() {
        keys_of(side).take(28).for_each(|key| world.write_shared(*host, set(&key, "v")).expect("there is room"));
    }
    world.network.partition(&[minority, majority]);
    world.run_until(Span::secs(120), |world| ready_count(world, minority) == 0).expect("the stores overflow");
    world.write_shared(minority[0], op("n", SharedOp::Unset)).expect("an unset has room");
    world.run_for(Span::secs(5));
    for (side, host) in minority.iter().enumerate() {
        keys_of(side)
            .take(28)
            .for_each(|key| world.write_shared(*host, op(&key, SharedOp::Unset)).expect("it has room"));
    }
    world.run_for(Span::secs(200));
    add_and_restart(&mut world, majority[1], majority[0], 14);
    world.run_for(Span::secs(30));
    world.network.heal();
    world.run_until(Span::secs(300), |world| converged(world, &hosts)).expect("they agree");
    world.run_for(Span::secs(30));
    all_see(&world, &hosts, "n", "15");
    assert!(world.notices(minority[0]).any(|(_, notice)| notice.name() == "more_writes_dropped"));
}
