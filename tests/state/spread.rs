//! Tests that writes and removals of keys reach all members.

use bruit::{Class, Config, Refusal, SharedOp, SharedWrite, Span, Summary, Write};
use bruit_sim::HostId;

use super::support::{Cluster, converged, own, removed, replicas, value_at, write};

#[test]
fn writes_and_removals_reach_all() {
    let (mut world, hosts) = replicas(1, 50, &Config::default(), 0);
    for host in &hosts {
        world.watch(*host, b"lo").expect("room");
    }
    write(&mut world, hosts[7], own("load", "0.3")).expect("taken");
    write(&mut world, hosts[7], own("unwatched", "1")).expect("taken");
    let took = world.run_until(Span::secs(3), |w| {
        hosts.iter().all(|host| value_at(w, *host, hosts[7], "load").as_deref() == Some("0.3"))
    });
    assert!(took.is_some(), "after 3 s some lack it");
    world.run_for(Span::secs(3));
    assert!(converged(&world, &hosts));
    let told: Vec<_> = world.observer.changed.iter().map(|(_, host, _)| *host).collect();
    assert_eq!(told.len(), hosts.len(), "one event at each member, including the writer");
    write(&mut world, hosts[7], removed("load")).expect("taken");
    world.run_for(Span::secs(5));
    assert!(hosts.iter().all(|host| value_at(&world, *host, hosts[7], "load").is_none()));
    assert!(converged(&world, &hosts));
    assert_eq!(world.observer.changed.iter().filter(|(_, _, changed)| changed.removed).count(), hosts.len());
}

fn age_at(world: &Cluster, host: HostId) -> Summary {
    world.node(host).expect("it runs").change_age().summary()
}

#[test]
fn changes_arrive_at_plausible_ages() {
    for &class in Class::ALL {
        let (mut world, hosts) = replicas(3, 20, &Config::default(), 0);
        write(&mut world, hosts[0], Write { class, ..own(class.name(), "1") }).expect("taken");
        let key = class.name();
        let took = world.run_until(Span::secs(10), |w| {
            hosts.iter().all(|host| value_at(w, *host, hosts[0], key).as_deref() == Some("1"))
        });
        let took = took.expect("all hold it").as_micros();
        for (place, host) in hosts.iter().enumerate() {
            let ages = age_at(&world, *host);
            assert_eq!(ages.count, u64::from(place > 0), "one arrival at each member but the writer");
            // Histograms have two significant digits.
            assert!(ages.max <= took * 102 / 100 + 100, "{key}: {ages:?}, and all had it after {took} us");
        }
        let oldest = hosts.iter().map(|host| age_at(&world, *host).max).max().expect("there are hosts");
        // The world is looked at every 5 ms, and each hop may lose up to 1 ms of the age.
        assert!(oldest + 15_000 >= took, "{key}: the last arrival was {oldest} us old, and all had it after {took} us");
    }
}

#[test]
fn rewritten_keys_are_never_reported_removed() {
    let (mut world, hosts) = replicas(6, 10, &Config::default(), 0);
    for host in &hosts {
        world.watch(*host, b"").expect("room");
    }
    for value in ["1", "2", "3"] {
        write(&mut world, hosts[0], own("load", value)).expect("taken");
        world.run_for(Span::secs(3));
    }
    let changed = &world.observer.changed;
    assert_eq!(changed.len(), 3 * hosts.len(), "one event for each write");
    assert!(changed.iter().all(|(_, _, changed)| !changed.removed));
}

#[test]
fn urgent_writes_arrive_within_5_ms() {
    let (mut world, hosts) = replicas(2, 100, &Config::default(), 0);
    let urgent = Write { class: Class::Urgent, ..own("leader", "n3") };
    let began = world.now();
    write(&mut world, hosts[3], urgent).expect("taken");
    let took =
        world.run_until(Span::secs(1), |w| hosts.iter().all(|host| value_at(w, *host, hosts[3], "leader").is_some()));
    assert!(took.is_some_and(|took| took <= Span::millis(5)), "{took:?} after {began:?}");
}

#[test]
fn an_urgent_write_does_not_wait_for_a_round_behind_a_burst_of_others() {
    for (seed, nodes) in [(1, 2), (2, 2), (3, 5), (4, 20)] {
        let (mut world, hosts) = replicas(seed, nodes, &Config::default(), 0);
        let mut keys: Vec<_> = (0..200).map(|nth| (format!("count/{nth}"), SharedOp::Add(1))).collect();
        keys.push(("flag".to_owned(), SharedOp::Set(b"on")));
        world.in_one_round(hosts[0], |world| {
            for (key, op) in &keys {
                let write = SharedWrite { key: key.as_bytes(), op: *op, rule: None, class: Class::Urgent, wall_ms: 1 };
                world.write_shared(hosts[0], write).expect("taken");
            }
        });
        world.run_for(Span::millis(10));
        let lacks = |host: &&HostId| world.node(**host).expect("it runs").shared(b"flag").is_none();
        assert_eq!(hosts.iter().filter(lacks).count(), 0, "of {nodes} members");
    }
}

#[test]
fn latest_write_wins_despite_loss() {
    let (mut world, hosts) = replicas(3, 30, &Config::default(), 200);
    for round in 0..50 {
        for host in &hosts[..3] {
            write(&mut world, *host, own("n", &round.to_string())).expect("taken");
        }
        world.run_for(Span::millis(40));
    }
    let last = |w: &super::support::Cluster| {
        hosts.iter().all(|host| hosts[..3].iter().all(|owner| value_at(w, *host, *owner, "n").as_deref() == Some("49")))
    };
    assert!(world.run_until(Span::secs(20), last).is_some());
    let settled = world.run_until(Span::secs(20), |w| converged(w, &hosts));
    assert!(settled.is_some());
}

#[test]
fn converged_clusters_send_no_pages() {
    let (mut world, hosts) = replicas(4, 20, &Config::default(), 0);
    for (n, host) in hosts.iter().enumerate() {
        for key in 0..10 {
            write(&mut world, *host, own(&format!("key{key}"), &n.to_string())).expect("taken");
        }
    }
    world.run_for(Span::secs(10));
    assert!(converged(&world, &hosts));
    let (datagrams, bytes, pages) = (world.observer.datagrams, world.observer.bytes, world.observer.pages);
    world.run_for(Span::secs(20));
    assert_eq!(world.observer.pages, pages, "nobody sends what all hold");
    let per_second = |n: u64| n as f64 / 20.0 / 20.0;
    let (datagrams, bytes) =
        (per_second(world.observer.datagrams - datagrams), per_second(world.observer.bytes - bytes));
    assert!(datagrams <= 2.35 && bytes <= 122.0, "{datagrams} datagrams and {bytes} bytes a node and second");
}

#[test]
fn invalid_and_excess_writes_are_refused() {
    let (mut world, hosts) = replicas(5, 3, &Config::default(), 0);
    let long = "k".repeat(65);
    let refused = |world: &mut super::support::Cluster, draft| write(world, hosts[0], draft).expect_err("refused");
    assert_eq!(refused(&mut world, own("", "v")), Refusal::KeyLength { got: 0, max: 64 });
    assert_eq!(refused(&mut world, own(&long, "v")), Refusal::KeyLength { got: 65, max: 64 });
    assert_eq!(refused(&mut world, removed("nothing")), Refusal::NoSuchKey);
    let value = "v".repeat(1_025);
    assert_eq!(refused(&mut world, own("k", &value)), Refusal::ValueTooLong { got: 1_025, max: 1_024 });
    let mut written = 0;
    let full = loop {
        match write(&mut world, hosts[0], own(&format!("{written}"), "v")) {
            Ok(()) => written += 1,
            Err(refusal) => break refusal,
        }
        world.run_for(Span::millis(1));
    };
    assert_eq!(full, Refusal::StateFull { what: "limits.state_keys", max: 4_096 });
    assert_eq!(written, 4_096);
    // The store is full, but existing keys can still be changed and removed.
    write(&mut world, hosts[0], own("7", "other")).expect("it replaces the last value");
    write(&mut world, hosts[0], removed("8")).expect("a tombstone replaces the value");
}
