//! Tests keys with the rule `latest` after a write by a wrong wall clock.

use bruit::{Class, Config, MergeRule, SharedOp, SharedValue, SharedWrite, Span};
use bruit_sim::{Death, HostId};

use super::support::{Cluster, replicas};

/// The time of the right clocks, in milliseconds since 1970.
const NOW: u64 = 1_800_000_000_000;
const YEAR: u64 = 365 * 86_400_000;

fn latest(value: Option<&[u8]>, wall_ms: u64) -> SharedWrite<'_> {
    let op = value.map_or(SharedOp::Unset, SharedOp::Set);
    SharedWrite { key: b"k", op, rule: Some(MergeRule::Latest), class: Class::Urgent, wall_ms }
}

/// Checks the value at all members that run, now and when replaced writes have been removed.
#[track_caller]
fn assert_all_hold(world: &mut Cluster, value: Option<&[u8]>) {
    for wait in [Span::millis(200), Span::secs(10)] {
        world.run_for(wait);
        for (host, node) in world.running() {
            let held = node.shared(b"k").map_or(SharedValue::Absent, |(_, held)| held);
            assert_eq!(held, value.map_or(SharedValue::Absent, SharedValue::Bytes), "{host:?} after {wait}");
        }
    }
}

fn write(world: &mut Cluster, host: HostId, value: Option<&[u8]>, wall_ms: u64) {
    world.write_shared(host, latest(value, wall_ms)).expect("taken");
    assert_all_hold(world, value);
}

#[test]
fn the_later_write_wins_whatever_the_clocks_show() {
    for wrong in [NOW + 59_000, NOW + 61_000, NOW + YEAR, u64::MAX, 0] {
        let (mut world, hosts) = replicas(1, 4, &Config::default(), 0);
        write(&mut world, hosts[0], Some(b"first"), NOW);
        write(&mut world, hosts[3], Some(b"wrong"), wrong);
        write(&mut world, hosts[0], Some(b"other writer"), NOW);
        write(&mut world, hosts[3], Some(b"wrong again"), wrong);
        write(&mut world, hosts[3], Some(b"clock set right"), NOW);
        write(&mut world, hosts[3], None, wrong);
        write(&mut world, hosts[1], Some(b"after an unset"), NOW);
        write(&mut world, hosts[3], Some(b"last words"), wrong);
        world.crash(hosts[3], Death::Refusing);
        write(&mut world, hosts[2], None, NOW);
        write(&mut world, hosts[0], Some(b"last"), NOW);
    }
}

/// Earlier builds refuse to write a key while they hold a write that is more than a minute ahead.
#[test]
fn a_wrong_time_leaves_with_its_write() {
    let (mut world, hosts) = replicas(1, 4, &Config::default(), 0);
    write(&mut world, hosts[3], Some(b"wrong"), NOW + YEAR);
    write(&mut world, hosts[0], Some(b"right"), NOW);
    for (_, node) in world.running() {
        assert_eq!(node.shared_contributions(b"k").map(|held| held.wall_ms).collect::<Vec<_>>(), [NOW]);
    }
    for (nth, (earlier, later)) in (1..).zip([(hosts[1], hosts[2]), (hosts[2], hosts[1])]) {
        world.write_shared(earlier, latest(Some(b"earlier"), NOW + nth * 10)).expect("taken");
        write(&mut world, later, Some(b"later"), NOW + nth * 10 + 1);
    }
}

#[test]
fn a_value_without_room_for_stamps_wins_too() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    write(&mut world, hosts[2], Some(b"wrong"), NOW + YEAR);
    let bytes = [7; 2_000];
    let longest =
        (0..bytes.len()).rev().find(|len| world.write_shared(hosts[0], latest(Some(&bytes[..*len]), NOW)).is_ok());
    assert_all_hold(&mut world, Some(&bytes[..longest.expect("some value fits")]));
}

#[test]
fn a_replaced_write_expires_without_its_successor() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    world.write_shared_with_ttl(hosts[2], &latest(Some(b"wrong"), NOW + YEAR), Span::secs(5)).expect("taken");
    world.run_for(Span::millis(4_900));
    write(&mut world, hosts[0], Some(b"right"), NOW);
}

#[test]
fn a_concurrent_value_stays_behind_a_later_unset() {
    let config = Config { tombstone_retention: std::time::Duration::from_secs(40), ..Config::default() };
    let (mut world, hosts) = replicas(1, 3, &config, 0);
    world.write_shared(hosts[0], latest(Some(b"earlier"), NOW)).expect("taken");
    write(&mut world, hosts[1], None, NOW + 1);
    world.run_for(Span::secs(200));
    assert_all_hold(&mut world, None);
}
