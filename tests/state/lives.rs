//! Tests which keys remain after their owner has failed or left, and when keys expire.

use core::time::Duration;

use bruit::internals::wire::Kind;
use bruit::{Class, Config, Span, Write};
use bruit_sim::{Death, Fate};

use super::support::{Cluster, converged, durable, held, own, removed, replicas, value_at, write};

#[test]
fn only_durable_keys_outlive_their_owner() {
    let (mut world, hosts) = replicas(1, 10, &Config::default(), 0);
    write(&mut world, hosts[4], own("load", "1")).expect("taken");
    write(&mut world, hosts[4], durable("config", "a")).expect("taken");
    world.run_for(Span::secs(5));
    world.crash(hosts[4], Death::Refusing);
    world.run_for(Span::secs(10));
    let others: Vec<_> = hosts.iter().copied().filter(|host| *host != hosts[4]).collect();
    assert!(others.iter().all(|host| held(&world, *host).len() == 1), "the durable one is left");
    assert!(converged(&world, &others));
    world.restart(hosts[4], None, &[world.addr(hosts[0])]).expect("as before");
    world.run_for(Span::secs(10));
    assert!(converged(&world, &hosts), "the owner has its durable key back");
    assert_eq!(value_at(&world, hosts[4], hosts[4], "config").as_deref(), Some("a"));
    assert_eq!(value_at(&world, hosts[1], hosts[4], "load"), None);
    // After a restart, the owner can change the key that it wrote before, and can write new keys.
    write(&mut world, hosts[4], durable("config", "b")).expect("taken");
    write(&mut world, hosts[4], own("load", "2")).expect("taken");
    world.run_for(Span::secs(5));
    assert!(converged(&world, &hosts));
    assert_eq!(value_at(&world, hosts[1], hosts[4], "config").as_deref(), Some("b"));
    assert_eq!(value_at(&world, hosts[1], hosts[4], "load").as_deref(), Some("2"));
}

#[test]
fn a_new_generation_wins_with_a_lower_version() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    for _ in 0..20 {
        write(&mut world, hosts[2], durable("config", "old")).expect("taken");
        write(&mut world, hosts[2], own("load", "old")).expect("taken");
    }
    world.run_for(Span::secs(5));
    // The attributes are written again, in the first versions of a new generation.
    world.set_tags(hosts[2], &[("role", "new")]).expect("a short tag");
    world.run_for(Span::secs(5));
    assert!(hosts.iter().all(|host| value_at(&world, *host, hosts[2], "load").is_some()));
    world.crash(hosts[2], Death::Refusing);
    world.restart(hosts[2], None, &[world.addr(hosts[0])]).expect("as before");
    world.run_for(Span::secs(10));
    write(&mut world, hosts[2], durable("config", "new")).expect("taken");
    world.run_for(Span::secs(5));
    for host in &hosts {
        assert_eq!(value_at(&world, *host, hosts[2], "config").as_deref(), Some("new"));
    }
}

#[test]
fn a_late_write_of_a_former_generation_loses() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    let (owner, urgent) = (hosts[2], |value| Write { class: Class::Urgent, ..own("load", value) });
    world.meddle(Some(Box::new(|passing| if passing.has(Kind::StatePage) { Fate::Hold } else { Fate::Pass })));
    for _ in 0..20 {
        write(&mut world, owner, urgent("old")).expect("taken");
    }
    world.run_for(Span::millis(50));
    world.meddle(None);
    world.set_tags(owner, &[("role", "new")]).expect("a short tag");
    write(&mut world, owner, urgent("new")).expect("taken");
    world.run_for(Span::secs(1));
    let (.., version) = world.node(owner).expect("it runs").last_write();
    assert!(version < 20, "the late write has the higher version");
    assert!(world.release() > 0);
    let is_wrong = |world: &Cluster| value_at(world, hosts[0], owner, "load").as_deref() != Some("new");
    assert_eq!(world.run_until(Span::secs(5), is_wrong), None);
}

#[test]
fn an_owner_rises_above_any_forgotten_generation() {
    let config = Config { down_retention: Duration::from_secs(5), ..Config::default() };
    // A listing has four bits of a generation.
    for (ahead, writes) in (1..=17).flat_map(|ahead| [(ahead, false), (ahead, true)]) {
        let (mut world, hosts) = replicas(1, 3, &config, 0);
        let restart = |world: &mut Cluster, nth: usize, seeds: &[usize]| {
            let seeds: Vec<_> = seeds.iter().map(|seed| world.addr(hosts[*seed])).collect();
            world.restart(hosts[nth], None, &seeds).expect("as before");
            world.run_for(Span::secs(5));
        };
        for _ in 0..ahead {
            world.crash(hosts[0], Death::Refusing);
            restart(&mut world, 0, &[1]);
        }
        write(&mut world, hosts[0], durable("config", "a")).expect("taken");
        world.run_for(Span::secs(5));
        world.crash(hosts[0], Death::Refusing);
        world.run_for(Span::secs(30));
        // The successors of the others have the key, but no record of its owner.
        for (nth, seed) in [(1, 2), (2, 1)] {
            world.crash(hosts[nth], Death::Refusing);
            restart(&mut world, nth, &[seed]);
        }
        restart(&mut world, 0, &[]);
        if writes {
            write(&mut world, hosts[0], own("load", "1")).expect("taken");
        }
        let seed = world.addr(hosts[1]);
        world.join(hosts[0], &[seed]);
        world.run_for(Span::secs(30));
        assert!(converged(&world, &hosts), "{ahead} generations ahead");
        assert_eq!(value_at(&world, hosts[0], hosts[0], "config").as_deref(), Some("a"), "{ahead} generations ahead");
    }
}

#[test]
fn falsely_dead_owners_regain_their_keys() {
    let (mut world, hosts) = replicas(2, 10, &Config::default(), 0);
    write(&mut world, hosts[4], own("load", "1")).expect("taken");
    world.run_for(Span::secs(5));
    world.pause(hosts[4]);
    let dead = world.run_until(Span::secs(60), |w| value_at(w, hosts[0], hosts[4], "load").is_none());
    assert!(dead.is_some(), "it is declared dead at some time");
    world.resume(hosts[4]);
    let back = world.run_until(Span::secs(10), |w| converged(w, &hosts) && held(w, hosts[0]).len() == 1);
    assert!(back.is_some());
}

#[test]
fn the_log_of_a_forgotten_owner_goes_and_returns_with_it() {
    let config = Config { down_retention: Duration::from_secs(20), ..Config::default() };
    let (mut world, hosts) = replicas(9, 3, &config, 0);
    write(&mut world, hosts[2], own("load", "1")).expect("taken");
    world.run_for(Span::secs(5));
    world.pause(hosts[2]);
    world.run_for(Span::secs(120));
    assert_eq!(world.node(hosts[0]).expect("it runs").state_used(), (0, 0, 0));
    world.resume(hosts[2]);
    let back = world.run_until(Span::secs(60), |w| converged(w, &hosts) && held(w, hosts[0]).len() == 1);
    assert!(back.is_some());
}

#[test]
fn a_survey_outlasts_the_generation_of_its_write() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    world.pause(hosts[2]);
    write(&mut world, hosts[0], own("load", "1")).expect("taken");
    let last = world.node(hosts[0]).expect("it runs").last_write();
    world.survey(hosts[0], last).expect("it is a member");
    world.set_tags(hosts[0], &[("role", "new")]).expect("a short tag");
    world.run_for(Span::millis(500));
    world.resume(hosts[2]);
    world.run_for(Span::secs(10));
    let node = world.node(hosts[0]).expect("it runs");
    assert_eq!((node.state_used().1, node.coverage().map(|coverage| coverage.held)), (1, Some(3)));
}

#[test]
fn leases_expire_everywhere_together() {
    let (mut world, hosts) = replicas(3, 20, &Config::default(), 0);
    for host in &hosts {
        world.watch(*host, b"").expect("room");
    }
    let lease = Write { ttl: Some(Span::secs(10)), ..own("lease", "mine") };
    write(&mut world, hosts[0], lease).expect("taken");
    world.run_for(Span::millis(9_500));
    assert!(hosts.iter().all(|host| held(&world, *host).len() == 1));
    world.run_for(Span::secs(1));
    assert!(hosts.iter().all(|host| held(&world, *host).is_empty()));
    let ends: Vec<_> = world.observer.changed.iter().filter(|(.., c)| c.removed).map(|(at, ..)| *at).collect();
    let (first, last) = (ends.iter().min().expect("some"), ends.iter().max().expect("some"));
    assert_eq!(ends.len(), hosts.len());
    assert!(last.since(*first) <= Span::millis(20), "{:?}", last.since(*first));
    assert!(converged(&world, &hosts));
}

#[test]
fn removed_keys_stay_removed_after_partitions() {
    // A member that missed the removal of a key must not bring the key back, even after the others have forgotten the
    // removal (R14).
    let config = Config { tombstone_retention: std::time::Duration::from_secs(20), ..Config::default() };
    let (mut world, hosts) = replicas(4, 9, &config, 0);
    write(&mut world, hosts[0], durable("old", "x")).expect("taken");
    write(&mut world, hosts[0], durable("kept", "y")).expect("taken");
    write(&mut world, hosts[8], own("mine", "1")).expect("taken");
    world.run_for(Span::secs(5));
    let (away, rest) = ([hosts[8]], &hosts[..8]);
    world.network.partition(&[&away, rest]);
    world.run_for(Span::secs(2));
    write(&mut world, hosts[0], removed("old")).expect("taken");
    write(&mut world, hosts[8], own("mine", "2")).expect("taken");
    world.run_for(Span::secs(200));
    assert!(value_at(&world, hosts[8], hosts[0], "old").is_some(), "it has heard nothing");
    assert_eq!(
        world.node(hosts[1]).expect("it runs").state_used().0,
        3,
        "the removal is forgotten, and one key of each owner remains, with the header of a log"
    );
    world.network.heal();
    let healed = world.run_until(Span::secs(60), |w| converged(w, &hosts));
    assert!(healed.is_some(), "{:?} and {:?}", held(&world, hosts[8]), held(&world, hosts[0]));
    assert_eq!(value_at(&world, hosts[8], hosts[0], "old"), None, "nothing is resurrected");
    assert_eq!(value_at(&world, hosts[3], hosts[8], "mine").as_deref(), Some("2"), "and nothing of its own lost");
}

#[test]
fn removals_outlive_their_owner() {
    let (mut world, hosts) = replicas(5, 8, &Config::default(), 0);
    write(&mut world, hosts[0], durable("a", "x")).expect("taken");
    write(&mut world, hosts[0], durable("b", "x")).expect("taken");
    write(&mut world, hosts[0], durable("c", "kept")).expect("taken");
    world.run_for(Span::secs(5));
    let (away, rest) = ([hosts[7]], &hosts[..7]);
    world.network.partition(&[&away, rest]);
    // Remove one durable key. Give another one an ephemeral value, which is valid only while its owner is up.
    write(&mut world, hosts[0], removed("a")).expect("taken");
    write(&mut world, hosts[0], own("b", "y")).expect("taken");
    world.run_for(Span::secs(10));
    world.crash(hosts[0], Death::Silent);
    // Wait until the other members have forgotten the dead owner.
    world.run_for(Span::secs(700));
    world.network.heal();
    let others = &hosts[1..];
    let healed = world.run_until(Span::secs(60), |w| converged(w, others));
    assert!(healed.is_some(), "{:?} and {:?}", held(&world, hosts[7]), held(&world, hosts[1]));
    for host in others {
        let values = held(&world, *host);
        assert_eq!(values.into_values().collect::<Vec<_>>(), ["kept"], "{}", world.name(*host));
    }
}
