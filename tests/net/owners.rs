//! Tests that views name the same owners as a bare node.

use bruit::net::{Handle, View, ViewMember};
use bruit::owners::{Among, Owner, Shards};
use bruit::testing::{self, Network};
use bruit::{Class, NodeId, Span, Write};
use bruit_sim::{Spec, World};

use crate::common::real::{keyed_builder, loopback};
use crate::common::waiting::until;

/// The name, the zone and the role of each member. The last one announces its departure.
const MEMBERS: [[&str; 3]; 5] =
    [["a", "eu", "db"], ["b", "eu", "web"], ["c", "us", "db"], ["d", "", "db"], ["e", "us", "db"]];

fn ids(members: &[&ViewMember]) -> Vec<NodeId> {
    members.iter().map(|member| member.id()).collect()
}

#[test]
fn views_and_bare_nodes_name_the_same_owners() {
    let (network, mut world) = (Network::new(), World::new(1));
    let nodes =
        MEMBERS.map(|[name, zone, role]| network.builder(name).zone(zone).tag("role", role).start().expect("valid"));
    let hosts = MEMBERS.map(|[name, zone, role]| {
        let spec =
            Spec { zone: zone.into(), tags: vec![("role".into(), role.into())], ..Spec::new(name, testing::params()) };
        let seeds: Vec<_> = world.hosts().take(1).map(|first| world.addr(first)).collect();
        world.start(&spec, &seeds).expect("valid")
    });
    world.run_for(Span::secs(10));
    let leaving = Write { key: b"bruit.leaving", value: Some(b"1"), class: Class::Urgent, durable: false, ttl: None };
    world.write(hosts[4], leaving).expect("room");
    world.run_for(Span::secs(5));
    until("all have joined", || nodes.iter().all(|node| node.is_ready()));
    nodes[4].write(&leaving).expect("room");
    nodes[1].set_attribute("ready", "true").expect("room");

    let is_complete = |view: &View| {
        let ready = view.select().with_attribute("ready", "true");
        view.members().len() == 5 && view.select().members().count() == 4 && ready.members().count() == 1
    };
    let mut views = Vec::new();
    until("all know everything", || {
        views = nodes.iter().map(Handle::view).collect();
        views.iter().all(is_complete)
    });
    let bare = world.node(hosts[0]).expect("it runs");
    for (view, key) in views.iter().flat_map(|view| (0..50).map(move |key| (view, key.to_string()))) {
        let expected = |among, n| {
            bare.owners(&key, among, &mut vec![Owner::default(); n]).iter().map(Owner::id).collect::<Vec<_>>()
        };
        assert_eq!(ids(&view.owners(&key, usize::MAX)), expected(Among::ALL, 5));
        let databases = view.select().with_tag("role", "db").owners(&key, 2);
        assert!(!databases.spilled() && ids(&databases) == expected(Among::ALL.with_tag("role", "db"), 2));
        assert_eq!(ids(&view.select().with_attribute("ready", "true").owners(&key, 2)), [nodes[1].id()]);
    }

    let mut gained = Vec::new();
    for view in &views {
        let (mut shards, all) = (Shards::new(40), view.select());
        let moves = shards.update(&all);
        assert!(moves.gained.iter().all(|shard| all.owner_of_shard(&shards, *shard) == Some(view.me())));
        gained.extend(moves.gained);
    }
    gained.sort_unstable();
    assert!(gained.into_iter().eq(0..40), "each shard has one owner");
}

#[test]
fn a_node_owns_nothing_before_it_joins() {
    let builder = keyed_builder("a").bind(loopback());
    let node = builder.seed_name("peers.test").resolver(|_, _| Ok(Vec::new())).start().expect("a free port");
    assert!(node.view().owners("key", 1).is_empty());
    node.join(&[]).expect("it founds a cluster");
    until("it owns the key", || node.view().owners("key", 1).len() == 1);
}
