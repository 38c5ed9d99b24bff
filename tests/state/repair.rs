//! Tests how members find and repair differences between their copies of the replicated state.

use std::cell::Cell;
use std::rc::Rc;

use bruit::wire::Kind;
use bruit::{Config, Span};
use bruit_sim::{Fate, Link, Passing};

use super::support::{Cluster, converged, held, own, replicas, write};

#[test]
fn partitioned_halves_converge() {
    let (mut world, hosts) = replicas(1, 20, &Config::default(), 0);
    for host in &hosts {
        write(&mut world, *host, own("n", "0")).expect("taken");
    }
    world.run_for(Span::secs(5));
    let (one, other) = hosts.split_at(10);
    world.network.partition(&[one, other]);
    world.run_for(Span::secs(1));
    for (n, host) in hosts.iter().enumerate() {
        write(&mut world, *host, own("n", &format!("{n}"))).expect("taken");
    }
    world.run_for(Span::secs(30));
    world.network.heal();
    let healed = world.run_until(Span::secs(60), |w| converged(w, &hosts) && held(w, hosts[0]).len() == 20);
    assert!(healed.is_some());
}

#[test]
fn missed_writes_are_repaired_cheaply() {
    let (mut world, hosts) = replicas(2, 10, &Config::default(), 0);
    for key in 0..100 {
        write(&mut world, hosts[0], own(&format!("key{key}"), "value")).expect("taken");
    }
    world.run_for(Span::secs(10));
    assert!(converged(&world, &hosts));
    // The partition is too short for members to declare each other dead. But it is long enough that gossip rounds no
    // longer send the write afterwards.
    let (away, rest) = ([hosts[9]], &hosts[..9]);
    world.network.partition(&[&away, rest]);
    write(&mut world, hosts[0], own("key50", "other")).expect("taken");
    world.run_for(Span::millis(1_500));
    world.network.heal();
    let (bytes, sums) = (world.observer.bytes, world.observer.sums);
    let found = world.run_until(Span::secs(20), |w| converged(w, &hosts));
    assert!(found.is_some_and(|took| took < Span::secs(8)), "{found:?}");
    world.run_for(Span::secs(5));
    let (bytes, sums) = (world.observer.bytes - bytes, world.observer.sums - sums);
    assert!(sums <= 4, "{sums} comparisons");
    assert!(bytes < 60_000, "{bytes} bytes");
}

#[test]
fn comparisons_survive_a_lost_datagram() {
    // Two nodes compare their states in several steps. If a datagram is lost, they repeat only its step, and do not
    // begin anew.
    type IsStep = fn(&Passing<'_>) -> bool;
    let steps: [(&str, IsStep, u64); 4] = [
        ("sums", |p| p.has(Kind::StateSums), 2),
        ("listing", |p| p.has(Kind::StateListing), 2),
        ("fetch", |p| p.sections().is_some_and(|sections| sections.extensions().next().is_some()), 1),
        ("page", |p| p.has(Kind::StatePage), 1),
    ];
    for (lost, is_lost, sums) in steps {
        let (mut world, hosts) = replicas(4, 2, &Config::default(), 0);
        for host in &hosts {
            write(&mut world, *host, own("key", "value")).expect("taken");
        }
        world.run_for(Span::secs(10));
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        for host in &hosts {
            write(&mut world, *host, own("key", "other")).expect("taken");
        }
        world.run_for(Span::millis(2_500));
        world.network.heal();
        // Drop the first datagram of this kind, and note when it was sent.
        let gone = Rc::new(Cell::new(None));
        let first = Rc::clone(&gone);
        world.meddle(Some(Box::new(move |p| {
            if first.get().is_none() && is_lost(p) {
                first.set(Some(p.at));
                Fate::Drop
            } else {
                Fate::Pass
            }
        })));
        let found = world.run_until(Span::secs(60), |w| converged(w, &hosts) && gone.get().is_some());
        let since = gone.get().map(|at| world.now().since(at));
        assert!(found.is_some() && since.is_some_and(|since| since < Span::millis(300)), "{lost}: {since:?}");
        world.run_for(Span::secs(5));
        let repairs: u64 = hosts.iter().map(|host| world.node(*host).expect("it runs").counters().state_repairs).sum();
        assert_eq!(repairs, sums, "{lost}");
    }
}

#[test]
fn reset_rebuilds_state_from_owners() {
    // An operator can delete the replicated state in the whole cluster. The owners then write their keys again (R22).
    let (mut world, hosts) = replicas(3, 40, &Config::default(), 0);
    for host in &hosts {
        for key in 0..5 {
            write(&mut world, *host, own(&format!("key{key}"), "v")).expect("taken");
        }
    }
    world.run_for(Span::secs(10));
    assert!(converged(&world, &hosts));
    let bytes = world.observer.bytes;
    world.reset_state(hosts[3]).expect("a member may");
    let rebuilt = world.run_until(Span::secs(30), |w| {
        converged(w, &hosts)
            && held(w, hosts[0]).len() == 200
            && hosts.iter().all(|host| w.node(*host).expect("it runs").counters().state_resets == 1)
    });
    assert!(rebuilt.is_some_and(|took| took < Span::secs(10)), "{rebuilt:?}");
    let bytes = (world.observer.bytes - bytes) / hosts.len() as u64;
    assert!(bytes < 200_000, "{bytes} bytes a node");
}

#[test]
fn a_reset_keeps_the_durable_attributes_of_a_restarted_owner() {
    let (mut world, hosts) = replicas(3, 3, &Config::default(), 0);
    write(&mut world, hosts[1], bruit::Write { durable: true, ..own("rack", "7") }).expect("taken");
    world.run_for(Span::secs(5));
    world.restart(hosts[1], None, &[world.addr(hosts[0])]).expect("the same spec");
    world.run_for(Span::secs(5));
    for by in &hosts {
        world.reset_state(*by).expect("a member may");
        world.run_for(Span::secs(40));
        assert!(hosts.iter().all(|host| held(&world, *host).values().eq(["7"])), "reset at {by:?}");
    }
}

#[test]
fn listings_encode_versions_of_any_size() {
    // A datagram uses only as many bytes for a version as necessary. Test the greatest versions that fit into one and
    // two bytes, and the next ones.
    for writes in [255, 256, 65_535, 65_536] {
        let (mut world, hosts) = replicas(5, 3, &Config::default(), 0);
        write(&mut world, hosts[1], own("key", "few")).expect("taken");
        (1..writes).for_each(|_| write(&mut world, hosts[0], own("key", "many")).expect("taken"));
        assert!(world.run_until(Span::secs(20), |w| converged(w, &hosts) && held(w, hosts[2]).len() == 2).is_some());
        world.run_for(Span::secs(5));
        world.network.partition(&[&hosts[..2], &hosts[2..]]);
        write(&mut world, hosts[0], own("key", "last")).expect("taken");
        write(&mut world, hosts[1], own("key", "last")).expect("taken");
        world.run_for(Span::millis(1_500));
        world.network.heal();
        let last = |w: &Cluster| held(w, hosts[2]).values().all(|value| value == "last");
        let found = world.run_until(Span::secs(20), |w| converged(w, &hosts) && last(w));
        assert!(found.is_some_and(|took| took < Span::secs(8)), "{writes}: {found:?}");
    }
}

#[test]
fn incomplete_copies_remove_nothing() {
    // The members receive parts of a long series of writes. Then they compare their copies without the writer. No page of
    // theirs may claim to be complete where entries are missing, because its receivers would drop these entries.
    let value = "v".repeat(500);
    for seed in 0..20 {
        let (mut world, hosts) = replicas(seed, 5, &Config::default(), 0);
        let held_by = |world: &Cluster| hosts.iter().map(|host| held(world, *host).len()).collect::<Vec<_>>();
        (0..3).for_each(|key| write(&mut world, hosts[0], own(&format!("key{key}"), &value)).expect("taken"));
        world.run_for(Span::secs(2));
        world.network.set_all(Link { loss_permille: 700, ..Link::default() });
        (3..40).for_each(|key| write(&mut world, hosts[0], own(&format!("key{key}"), &value)).expect("taken"));
        world.run_for(Span::millis(u64::from(seed as u32) * 5));
        world.network.set_all(Link::default());
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        world.run_for(Span::secs(4));
        world.network.heal();
        let took = world.run_until(Span::secs(20), |world| held_by(world) == [40; 5]);
        assert!(took.is_some(), "seed {seed}: {:?}", held_by(&world));
    }
}
