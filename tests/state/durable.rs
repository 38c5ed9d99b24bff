//! Tests that durable attributes neither return nor get lost, and that they are no shared keys for the program.

use core::time::Duration;

use bruit::{Config, Instant, KEY_MAX, Limits, Refusal, Span, Write};
use bruit_sim::{Death, HostId, Spec};

use super::support::{Cluster, converged, durable, held, own, removed, replicas, value_at, write};
use crate::common::clusters::{busy, formed, short_link};
use crate::common::params::params_with;

fn restart(world: &mut Cluster, host: HostId, seeds: &[HostId]) {
    let seeds: Vec<_> = seeds.iter().map(|seed| world.addr(*seed)).collect();
    world.crash(host, Death::Refusing);
    world.restart(host, None, &seeds).expect("as before");
    world.run_for(Span::secs(5));
}

/// Asserts the value of an attribute of `owner` at these members.
#[track_caller]
fn assert_all(world: &Cluster, hosts: &[HostId], (owner, key): (HostId, &str), value: Option<&str>, reason: &str) {
    for host in hosts {
        assert_eq!(value_at(world, *host, owner, key).as_deref(), value, "{key} at {host:?}: {reason}");
    }
}

#[test]
fn a_removed_value_stays_removed_after_any_number_of_generations() {
    let config = Config { tombstone_retention: Duration::from_secs(10), ..Config::default() };
    let brief = Write { ttl: Some(Span::secs(3)), ..durable("grant", "brief") };
    let removals = [own("grant", "guest"), removed("grant"), brief];
    for (removal, restarts_first) in removals.into_iter().flat_map(|removal| [(removal, false), (removal, true)]) {
        let params = params_with(&config, &Limits { state_keys: 32, state_owners: 16, ..Limits::for_members(16) });
        let specs: Vec<Spec> = (0..5).map(|n| Spec::new(&format!("n{n}"), params.clone())).collect();
        let (mut world, hosts): (Cluster, _) = formed(1, busy(16), short_link(0), &specs);
        write(&mut world, hosts[1], own("load", "1")).expect("taken");
        write(&mut world, hosts[0], durable("grant", "admin")).expect("taken");
        world.run_for(Span::secs(2));
        world.network.partition(&[&hosts[..3], &hosts[3..]]);
        if restarts_first {
            restart(&mut world, hosts[0], &[hosts[1]]);
        }
        write(&mut world, hosts[0], removal).expect("taken");
        world.run_for(Span::secs(2));
        (0..10).for_each(|_| restart(&mut world, hosts[0], &[hosts[1]]));
        world.crash(hosts[0], Death::Refusing);
        for step in 0..100 {
            world.set_tags(hosts[1], &[("step", &step.to_string())]).expect("a short tag");
            world.run_for(Span::millis(300));
        }
        assert_all(&world, &hosts[3..], (hosts[0], "grant"), Some("admin"), "they have heard nothing");
        world.network.heal();
        world.run_for(Span::secs(90));
        assert_all(&world, &hosts[1..], (hosts[0], "grant"), None, &format!("{removal:?}, {restarts_first}"));
        assert!(converged(&world, &hosts[1..]));
    }
}

/// Lets two processes of one name write in the same generation. One member knows of each, and is cut off from the other. The
/// wall clock moves by `step_s` between them.
fn two_processes(first: &[Write<'_>], second: &[Write<'_>], step_s: i64) -> (Cluster, Vec<HostId>) {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    let generation = |world: &Cluster| world.node(hosts[0]).expect("it runs").me().incarnation.generation();
    first.iter().for_each(|it| write(&mut world, hosts[0], *it).expect("taken"));
    world.run_for(Span::secs(5));
    let former = generation(&world);
    world.network.partition(&[&[hosts[0], hosts[2]], &[hosts[1]]]);
    world.pause(hosts[2]);
    world.step_wall_clock(hosts[0], step_s);
    restart(&mut world, hosts[0], &[]);
    restart(&mut world, hosts[2], &[hosts[0]]);
    assert_eq!(generation(&world), former);
    second.iter().for_each(|it| write(&mut world, hosts[0], *it).expect("taken"));
    world.run_for(Span::secs(5));
    (world, hosts)
}

#[test]
fn a_reused_generation_loses_no_write_and_revives_none() {
    let first = [durable("a", "1"), durable("gone", "1"), durable("b", "1"), removed("gone"), durable("both", "1")];
    let second = [durable("both", "2"), durable("c", "2"), durable("lost", "2"), removed("lost"), durable("d", "2")];
    for has_ended in [true, false] {
        let (mut world, hosts) = two_processes(&first, &second, 0);
        if has_ended {
            world.crash(hosts[0], Death::Refusing);
        }
        world.network.heal();
        world.join(hosts[1], &[world.addr(hosts[2])]);
        world.run_for(Span::secs(90));
        for host in &hosts[usize::from(has_ended)..] {
            let all: Vec<_> = held(&world, *host).into_iter().map(|((_, key), value)| key + &value).collect();
            assert_eq!(all, ["a1", "b1", "both2", "c2", "d2"], "has ended: {has_ended}");
        }
    }
}

#[test]
fn the_running_process_wins_against_a_later_clock() {
    let second = [durable("set", "2"), durable("unset", "2"), removed("unset"), own("covered", "2")];
    let (mut world, hosts) = two_processes(&["set", "unset", "covered"].map(|key| durable(key, "1")), &second, -3_600);
    world.network.heal();
    world.run_for(Span::secs(90));
    assert_all(&world, &hosts, (hosts[0], "covered"), Some("2"), "the owner runs");
    world.crash(hosts[0], Death::Refusing);
    world.run_for(Span::secs(30));
    for (key, value) in [("set", Some("2")), ("unset", None), ("covered", None)] {
        assert_all(&world, &hosts[1..], (hosts[0], key), value, "the owner has gone");
    }
}

#[test]
fn each_kind_of_write_replaces_the_other_and_shows_as_an_attribute() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    let (key, value) = ("k".repeat(KEY_MAX), "v".repeat(Limits::for_members(1).state_value as usize));
    let (owner, too_long) = (hosts[0], value.clone() + "v");
    world.watch(hosts[1], b"kk").expect("the first watch");
    let refusal = Refusal::ValueTooLong { got: too_long.len(), max: value.len() };
    assert_eq!(write(&mut world, owner, durable(&key, &too_long)), Err(refusal));
    let steps = [durable(&key, &value), own(&key, "1"), durable(&key, "2"), durable(&key, &value), removed(&key)];
    for step in steps {
        world.observer.changed.clear();
        write(&mut world, owner, step).expect("taken");
        world.run_for(Span::secs(5));
        let node = world.node(hosts[1]).expect("it runs");
        let shown = node.state(Instant::ZERO, world.id(owner), key.as_bytes());
        assert_eq!(shown.map(|it| (it.value, it.durable, it.shared)), step.value.map(|it| (it, step.durable, false)));
        assert_eq!(held(&world, hosts[1]).len(), usize::from(step.value.is_some()), "it is listed once");
        assert!(node.shared(key.as_bytes()).is_none());
        let (.., last) = world.observer.changed.last().expect("the change is reported");
        assert_eq!((last.owner, last.key.as_bytes(), last.shared), (world.id(owner), key.as_bytes(), false));
        assert_eq!((node.state_at(Instant::ZERO, last), last.removed), (shown, shown.is_none()));
        restart(&mut world, hosts[2], &[hosts[1]]);
        assert!(converged(&world, &hosts));
    }
    assert_eq!(write(&mut world, owner, removed(&key)), Err(Refusal::NoSuchKey));
}

#[test]
fn a_reset_keeps_the_attributes_of_an_owner_that_has_gone() {
    let (mut world, hosts) = replicas(1, 3, &Config::default(), 0);
    write(&mut world, hosts[0], durable("rack", "r1")).expect("taken");
    world.run_for(Span::secs(5));
    world.crash(hosts[0], Death::Refusing);
    world.reset_state(hosts[1]).expect("it is a member");
    world.run_for(Span::secs(30));
    assert_all(&world, &hosts[1..], (hosts[0], "rack"), Some("r1"), "after the reset");
}
