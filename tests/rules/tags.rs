//! Tests how the tags of a running node change.

use bruit::wire::Kind;
use bruit::{Class, Config, Event, Limits, Profile, Span, TagsError, Write};
use bruit_sim::{Fate, HostId, Passing, World};

use super::support::{events, failures, own_incarnation};
use crate::common::clusters::{join_one, joined};
use crate::common::params::{params, params_with};

/// Whether every running node knows these tags of the node on `host`.
fn all_know(world: &World, host: HostId, tags: &[(&str, &str)]) -> bool {
    let id = world.id(host);
    world.running().all(|(_, node)| node.member(id).is_some_and(|member| member.tags().eq(tags.iter().copied())))
}

fn ups(world: &World) -> usize {
    events(world, |event| matches!(event, Event::Up(_)))
}

#[test]
fn all_members_learn_of_new_tags() {
    let (mut world, hosts) = joined(1, 6, &params(Profile::Lan, 8));
    let (host, id) = (hosts[2], world.id(hosts[2]));
    let write = Write { key: b"load", value: Some(b"1"), class: Class::Urgent, durable: false, ttl: None };
    world.write(host, write).expect("room");
    world.run_for(Span::secs(2));
    let (ups_before, first) = (ups(&world), own_incarnation(&world, host));

    let tags = [("role", "db"), ("rack", "7")];
    world.set_tags(host, &tags).expect("they are short");
    let took = world.run_until(Span::secs(5), |world| all_know(world, host, &tags)).expect("all learn of them");
    assert!(took < Span::millis(500), "{took:?}");
    world.run_for(Span::secs(5));
    assert_eq!((ups(&world) - ups_before, failures(&world)), (5, 0), "each other member reports one event");
    assert!(world.running().all(|(_, node)| node.state(world.now(), id, b"load").is_some()), "its keys remain");
    let second = own_incarnation(&world, host);
    assert_eq!(second.generation(), first.generation() + 1);

    world.set_tags(host, &tags).expect("they are the same");
    assert_eq!(own_incarnation(&world, host), second, "the same tags are no change");
    world.set_tags(host, &[]).expect("a node needs none");
    assert!(world.run_until(Span::secs(5), |world| all_know(world, host, &[])).is_some());
}

#[test]
fn joining_nodes_announce_their_latest_tags() {
    let params = params(Profile::Lan, 8);
    let (mut world, _) = joined(2, 3, &params);
    let newcomer = join_one(&mut world, "newcomer", &params);
    world.set_tags(newcomer, &[("role", "db")]).expect("it is short");
    assert!(world.run_until(Span::secs(5), |world| all_know(world, newcomer, &[("role", "db")])).is_some());
}

#[test]
fn refused_tags_leave_the_former_ones() {
    let mut world = World::new(3);
    let limits = Limits { members: 4, text_bytes: 64, profile_bytes: 200, ..Limits::for_members(4) };
    let params = params_with(&Config::new(Profile::Lan), &limits);
    let [first, second] = ["a", "b"].map(|name| join_one(&mut world, name, &params));
    assert!(world.run_until(Span::secs(20), |world| world.all_see(2)).is_some());
    let long = "v".repeat(150);
    world.set_tags(first, &[("t", &long)]).expect("there is room");
    world.run_for(Span::secs(1));

    let error = world.set_tags(second, &[("t", &"v".repeat(197))]).expect_err("longer than a profile");
    assert!(matches!(error, TagsError::ProfileTooLong { got: 201, max: 200, .. }), "{error}");
    let error = world.set_tags(second, &[("t", &long)]).expect_err("there are 256 bytes for all members");
    assert_eq!(error, TagsError::TableFull { got: 154, left: 102 });
    assert!(all_know(&world, second, &[]) && all_know(&world, first, &[("t", &long)]));
    world.set_tags(second, &[("t", &long[..98])]).expect("the last bytes are free");
    assert!(world.run_until(Span::secs(5), |world| all_know(world, second, &[("t", &long[..98])])).is_some());
}

/// A quiet node hears little else than its two neighbours in the ring. It must notice that it differs from one of them,
/// although the other one agrees.
#[test]
fn neighbours_that_both_missed_new_tags_catch_up() {
    for seed in 1..=3 {
        let (mut world, mut ring) = joined(seed, 100, &params(Profile::Lan, 108));
        ring.sort_by_key(|host| world.id(*host));
        world.run_for(Span::secs(30));
        let tags = [("role", "db")];
        let pair = [Some(ring[0]), Some(ring[1])];
        let has_update = |p: &Passing<'_>| p.has(Kind::Profiles) || p.has(Kind::Claims);
        world.meddle(Some(Box::new(
            move |p| if pair.contains(&p.to) && has_update(p) { Fate::Drop } else { Fate::Pass },
        )));
        world.set_tags(ring[6], &tags).expect("it is short");
        world.run_for(Span::secs(20));
        world.meddle(None);
        assert!(!all_know(&world, ring[6], &tags), "seed {seed}: the update was not missed");
        assert!(world.run_until(Span::secs(60), |world| all_know(world, ring[6], &tags)).is_some(), "seed {seed}");
    }
}
