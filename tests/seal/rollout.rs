//! Clusters that begin to seal, change their keys and ciphers, and stop while they run, and nodes that have missed this.

use bruit::seal::{Key, Sealing};
use bruit::{Class, Event, Notice, Params, Phase, Publication, Span, Topic};
use bruit_sim::{Death, HostId, Spec, World};

use super::{key, params, plain_params, sealing};
use crate::common::clusters::run_until_all_see;

const NODES: usize = 8;

fn start(world: &mut World, nth: usize, params: &Params) -> HostId {
    let seeds: Vec<_> = world.hosts().take(2).map(|host| world.addr(host)).collect();
    world.start(&Spec::new(&format!("n{nth}"), params.clone()), &seeds).expect("a good spec")
}

/// Starts nodes that join through the first two.
fn with_two_seeds(seed: u64, params: &Params) -> (World, Vec<HostId>) {
    let mut world = World::new(seed);
    let hosts = (0..NODES).map(|nth| start(&mut world, nth, params)).collect();
    run_until_all_see(&mut world, NODES, Span::secs(30));
    (world, hosts)
}

/// Gives the nodes these settings, one after the other. Each of them publishes a rumor then, which must reach the others.
fn roll(world: &mut World, hosts: &[HostId], sealing: &Sealing) {
    let received = |world: &World, host: &HostId| world.node(*host).expect("it runs").counters().rumors_new;
    let before: Vec<u64> = hosts.iter().map(|host| received(world, host)).collect();
    for host in hosts {
        world.set_sealing(*host, sealing.clone());
        let rumor = Publication { topic: Topic::from_u64(1), class: Class::Urgent, payload: b"news" };
        world.publish(*host, rumor).expect("room for a rumor");
        world.run_for(Span::millis(700));
    }
    world.run_for(Span::secs(10));
    for (host, before) in hosts.iter().zip(before) {
        assert_eq!(received(world, host) - before, NODES as u64 - 1, "rumors at {}", world.name(*host));
    }
}

/// Checks that no member was ever suspected, and that no datagram was dropped because of its seal.
fn check_calm(world: &World, nodes: usize) {
    assert!(world.all_see(nodes));
    for host in world.hosts() {
        let suspected = world.events(host).any(|(_, e)| matches!(e, Event::Suspected(_) | Event::Failed(_)));
        assert!(!suspected, "at {}", world.name(host));
        let drops = world.node(host).expect("it runs").seal_drops();
        assert!(drops.named().all(|(_, n)| n == 0), "{drops:?} at {}", world.name(host));
    }
}

#[test]
fn a_cluster_begins_and_stops_to_seal() {
    let steps = [(true, true), (true, false), (false, false)];
    let steps = steps.map(|(accept, send)| sealing(&[0]).accept_unsealed(accept).send_unsealed(send));
    let (mut world, hosts) = with_two_seeds(1, &params(steps[0].clone()));
    // A node without a key takes part before the others begin to seal, and leaves then.
    let keyless = start(&mut world, NODES, &plain_params());
    world.run_until(Span::secs(10), |world| world.all_see(NODES + 1)).expect("it joins");
    world.run_for(Span::secs(10));
    world.leave(keyless).expect("it is a member");
    world.run_for(Span::secs(5));
    for step in [1, 2, 1, 0] {
        roll(&mut world, &hosts, &steps[step]);
        check_calm(&world, NODES);
    }
}

#[test]
fn keys_and_ciphers_are_replaced_in_three_steps() {
    let (mut world, hosts) = with_two_seeds(2, &params(sealing(&[0])));
    // Two successive keys are for different ciphers.
    for (old, new) in [(0, 1), (1, 2), (2, 3)] {
        for keys in [&[old, new][..], &[new, old], &[new]] {
            roll(&mut world, &hosts, &sealing(keys));
            check_calm(&world, NODES);
        }
    }
}

#[test]
fn nodes_without_the_key_wait_for_it() {
    let (mut world, _) = with_two_seeds(3, &params(sealing(&[1])));
    let late = [
        start(&mut world, NODES, &params(sealing(&[0]))),
        start(&mut world, NODES + 1, &params(sealing(&[0]))),
        start(&mut world, NODES + 2, &params(sealing(&[1]).send_unsealed(true))),
    ];
    // The two with the old key can talk to each other, and could found a cluster of their own.
    world.join(late[1], &[world.addr(late[0])]);
    world.run_for(Span::secs(120));
    for (nth, host) in late.into_iter().enumerate() {
        let node = world.node(host).expect("it runs");
        assert_eq!(node.phase(), Phase::Joining, "{nth}");
    }
    let told = |world: &World, host| world.notices(host).map(|(_, notice)| notice).collect::<Vec<_>>();
    let names_key = |notice: &Notice| matches!(notice, Notice::UnknownKey { key: id, .. } if *id == key(1).id());
    assert!(told(&world, late[0]).iter().any(names_key), "{:?}", told(&world, late[0]));
    for host in late {
        world.set_sealing(host, sealing(&[1, 0]));
    }
    world.run_until(Span::secs(1), |world| world.all_see(NODES + 3)).expect("they join at once");
}

#[test]
fn both_sides_report_another_key_with_the_same_id() {
    let (mut world, _) = with_two_seeds(5, &params(sealing(&[0])));
    let all = (0..=u16::MAX).map(|n| Key::from_bytes(&core::array::from_fn(|at| n.to_le_bytes()[at % 2])));
    let twin = all.skip(1).find(|other| other.id() == key(0).id()).expect("there are only 255 ids");
    let stranger = start(&mut world, NODES, &params(twin.into()));
    world.run_for(Span::secs(5));
    let has_told = |host| world.notices(host).any(|(_, notice)| matches!(notice, Notice::UnknownKey { .. }));
    assert!(has_told(stranger) && world.hosts().take(NODES).any(has_told));
    assert_eq!(world.node(stranger).expect("it runs").phase(), Phase::Joining);
}

#[test]
fn nodes_that_seal_too_early_found_no_cluster() {
    let (mut world, _) = with_two_seeds(5, &params(sealing(&[0])));
    // The new key comes first in their files, but the members do not have it yet.
    let early = [0, 1].map(|nth| start(&mut world, NODES + nth, &params(sealing(&[1, 0]))));
    world.join(early[1], &[world.addr(early[0])]);
    world.run_for(Span::secs(120));
    assert_eq!(early.map(|host| world.node(host).expect("it runs").phase()), [Phase::Joining; 2]);
    let members = world.hosts().take(NODES).collect::<Vec<_>>();
    let is_named = |notice: &Notice| matches!(notice, Notice::UnknownKey { key: id, .. } if *id == key(1).id());
    assert!(members.iter().any(|host| world.notices(*host).any(|(_, notice)| is_named(&notice))), "they tell");
    members.iter().for_each(|host| world.set_sealing(*host, sealing(&[0, 1])));
    world.run_until(Span::secs(25), |world| world.all_see(NODES + 2)).expect("they join");
}

#[test]
fn a_wrong_key_at_one_node_does_not_stop_the_others() {
    let mut world = World::new(4);
    let wrong = start(&mut world, 0, &params(sealing(&[1])));
    world.crash(wrong, Death::Silent);
    let right: Vec<HostId> = (1..4).map(|nth| start(&mut world, nth, &params(sealing(&[0])))).collect();
    let seeds: Vec<_> = right.iter().map(|host| world.addr(*host)).collect();
    world.restart(wrong, None, &seeds).expect("a good spec");
    right.iter().for_each(|host| world.join(*host, &seeds));
    let joined = |world: &World| right.iter().all(|host| world.up_at(*host) == 3);
    world.run_until(Span::secs(60), joined).expect("three nodes form a cluster");
    world.run_for(Span::secs(60));
    assert_eq!(world.node(wrong).expect("it runs").phase(), Phase::Joining);
}
