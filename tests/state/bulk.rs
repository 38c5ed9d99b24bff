//! Tests large amounts of replicated state. Nodes send them as fast as the receivers accept them, and urgent writes do
//! not have to wait.

use bruit::{Class, Config, Instant, Limits, Span, Write};
use bruit_sim::{Bounds, HostId, Latency};

use super::support::{Cluster, converged, own, value_at, write};
use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::params_with;

/// The number of datagrams of 1,200 bytes that fit into the receive buffer of a Linux socket with default settings.
const SOCKET: u32 = 92;

/// Returns a running cluster with room for `megabytes` megabytes of replicated state.
fn with_megabytes(seed: u64, nodes: u32, megabytes: u32, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    let limits =
        Limits { state_keys: 4_096 * megabytes, state_bytes: (megabytes + 1) << 20, ..Limits::for_members(nodes + 8) };
    let params = std::sync::Arc::new(params_with(&Config::default(), &limits));
    let bounds = Bounds { hosts: nodes, events: 0, inbox: SOCKET, ..Bounds::default() };
    formed(seed, bounds, short_link(loss_permille), &numbered(nodes, params))
}

/// Writes `keys` keys at once, with values of 1,000 bytes.
fn write_kilobytes(world: &mut Cluster, host: HostId, prefix: &str, keys: u32) {
    let value = "v".repeat(1_000);
    (0..keys).for_each(|n| write(world, host, own(&format!("{prefix}{n}"), &value)).expect("room"));
}

fn all_hold(world: &Cluster, hosts: &[HostId], keys: u32) -> bool {
    hosts.iter().all(|host| world.node(*host).expect("it runs").state_used().0 == keys)
}

fn has_all(world: &Cluster, hosts: &[HostId], owner: HostId, key: &str, value: &str) -> bool {
    hosts.iter().all(|host| value_at(world, *host, owner, key).as_deref() == Some(value))
}

#[test]
fn one_megabyte_arrives_within_600_ms() {
    let (mut world, hosts) = with_megabytes(1, 5, 1, 0);
    let (datagrams, bytes) = (world.observer.datagrams, world.observer.bytes);
    write_kilobytes(&mut world, hosts[0], "bulk", 1_000);
    let took = world.run_until(Span::secs(20), |w| all_hold(w, &hosts, 1_000));
    let (datagrams, bytes) = (world.observer.datagrams - datagrams, world.observer.bytes - bytes);
    assert!(took.is_some_and(|took| took < Span::millis(600)), "{took:?}");
    assert!(datagrams < 4_300 && bytes < 4_700_000, "{datagrams} datagrams, {bytes} bytes");
    assert!(world.run_until(Span::secs(10), |w| converged(w, &hosts)).is_some());
}

#[test]
fn urgent_writes_overtake_earlier_ones() {
    let (mut world, hosts) = with_megabytes(3, 5, 1, 0);
    write_kilobytes(&mut world, hosts[0], "bulk", 1_000);
    for nth in 0..10 {
        world.run_for(Span::millis(37));
        let key = format!("urgent{nth}");
        write(&mut world, hosts[0], Write { class: Class::Urgent, ..own(&key, "now") }).expect("room");
        let took = world.run_until(Span::secs(10), |w| has_all(w, &hosts, hosts[0], &key, "now"));
        assert!(took.is_some_and(|took| took <= Span::millis(5)), "{key}: {took:?}");
    }
    assert!(world.run_until(Span::secs(20), |w| all_hold(w, &hosts, 1_010)).is_some());
    assert!(world.run_until(Span::secs(10), |w| converged(w, &hosts)).is_some());
}

#[test]
fn repeated_writes_send_the_latest_value() {
    let (mut world, hosts) = with_megabytes(8, 5, 1, 0);
    fn urgent<'a>(key: &'a str, value: &'a str) -> Write<'a> {
        Write { class: Class::Urgent, ..own(key, value) }
    }
    let datagrams = world.observer.datagrams;
    for nth in 0..2_000 {
        let value = nth.to_string();
        write(&mut world, hosts[0], urgent("counter", &value)).expect("room");
        world.run_for(Span::micros(500));
    }
    // After 2,000 urgent writes to one key, an urgent write to another key must still be sent at once.
    write(&mut world, hosts[0], urgent("alarm", "1")).expect("room");
    let took = world.run_until(Span::secs(5), |w| has_all(w, &hosts, hosts[0], "alarm", "1"));
    assert!(took.is_some_and(|took| took <= Span::millis(20)), "{took:?}");
    assert!(has_all(&world, &hosts, hosts[0], "counter", "1999"));
    // In one second, each of the five nodes may send 400 datagrams with urgent writes. The rest is for the initial
    // burst, gossip rounds and probes.
    let datagrams = world.observer.datagrams - datagrams;
    assert!(datagrams < 5 * 600, "{datagrams} datagrams for 2,000 writes");
}

#[test]
fn loss_slows_bulk_state_only_slightly() {
    let (mut world, hosts) = with_megabytes(4, 5, 1, 200);
    let datagrams = world.observer.datagrams;
    write_kilobytes(&mut world, hosts[0], "bulk", 1_000);
    let took = world.run_until(Span::secs(60), |w| all_hold(w, &hosts, 1_000));
    let datagrams = world.observer.datagrams - datagrams;
    assert!(took.is_some_and(|took| took < Span::millis(1_500)), "{took:?}");
    assert!(datagrams < 5_700, "{datagrams} datagrams");
}

#[test]
fn slow_receivers_never_overflow() {
    let (mut world, hosts) = with_megabytes(5, 5, 1, 0);
    // The slow node reads 64 datagrams every 50 ms, which is less than a tenth of what the others can read.
    world.starve(hosts[4], Latency::Constant(Span::millis(50)));
    write_kilobytes(&mut world, hosts[0], "bulk", 1_000);
    let others = world.run_until(Span::secs(10), |w| all_hold(w, &hosts[..4], 1_000));
    assert!(others.is_some_and(|took| took < Span::millis(600)), "{others:?}");
    assert!(world.run_until(Span::secs(20), |w| all_hold(w, &hosts, 1_000)).is_some());
    assert_eq!((world.tally().inbox_lost, world.observer.deaths), (0, 0));
}

#[test]
fn concurrent_bulk_writes_reach_all() {
    let (mut world, hosts) = with_megabytes(6, 5, 5, 0);
    for (nth, host) in hosts.iter().enumerate() {
        write_kilobytes(&mut world, *host, &format!("of{nth}-"), 1_000);
    }
    let took = world.run_until(Span::secs(60), |w| all_hold(w, &hosts, 5_000));
    assert!(took.is_some_and(|took| took < Span::secs(2)), "{took:?}");
}

#[test]
fn isolated_members_catch_up_quickly() {
    let (mut world, hosts) = with_megabytes(7, 5, 5, 0);
    world.network.partition(&[&hosts[4..]]);
    for (nth, host) in hosts[..4].iter().enumerate() {
        write_kilobytes(&mut world, *host, &format!("of{nth}-"), 500);
    }
    world.run_for(Span::secs(30));
    world.network.heal();
    assert!(world.run_until(Span::secs(60), |w| w.all_see(5)).is_some());
    let took = world.run_until(Span::secs(60), |w| all_hold(w, &hosts, 2_000));
    assert!(took.is_some_and(|took| took < Span::secs(2)), "{took:?}");
    assert!(world.run_until(Span::secs(10), |w| converged(w, &hosts)).is_some());
}

/// Returns the mean age in milliseconds of the values at one member, while 16 others write 32,000 values a second.
fn age_in_a_flood(class: Class) -> u64 {
    let (mut world, hosts) = with_megabytes(1, 17, 1, 0);
    let (mut sum, mut count) = (0, 0);
    for ms in 0..4_000_u64 {
        for key in [ms % 100, 100 + ms % 100].map(|nth| format!("k{nth}")) {
            for host in &hosts[1..] {
                write(&mut world, *host, Write { class, value: Some(&ms.to_le_bytes()), ..own(&key, "") })
                    .expect("room");
            }
        }
        world.run_for(Span::millis(1));
        if ms > 1_000 && ms % 37 == 0 {
            let (node, now) = (world.node(hosts[0]).expect("it runs"), Instant::ZERO + world.clock(hosts[0]));
            let mut slot = 0;
            while let Some((at, view)) = node.next_state_from(now, slot) {
                sum += ms - u64::from_le_bytes(view.value.try_into().expect("a time"));
                (slot, count) = (at + 1, count + 1);
            }
        }
    }
    sum / count
}

/// Members forward urgent writes even if they lack earlier ones, so they often cannot supply what is requested next.
#[test]
fn urgent_values_are_no_older_than_others_in_a_flood() {
    let [urgent, normal] = [Class::Urgent, Class::Normal].map(age_in_a_flood);
    assert!(urgent <= normal && normal < 250, "{urgent} ms and {normal} ms");
}
