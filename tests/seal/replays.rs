//! An attacker without the key records datagrams, and sends them again later or to other nodes.

use core::net::SocketAddr;
use std::sync::Arc;

use bruit::internals::wire::Datagram;
use bruit::seal::SealDrop;
use bruit::{Event, Instant, Node, Phase, Span};
use bruit_sim::{Death, Fate, HostId, Spec, World};

use super::{Recorded, params, record_all, sealing};
use crate::common::bare::{Driver, addr};
use crate::common::pair::joined_pair;
use crate::common::params::identity;

fn start(world: &mut World, name: &str, seeds: &[SocketAddr]) -> HostId {
    world.start(&Spec::new(name, params(sealing(&[0]))), seeds).expect("a good spec")
}

/// Sends the datagrams to a host, and checks that this causes no event there.
fn replay_in_vain(world: &mut World, to: HostId, recorded: &[Recorded]) {
    let since = world.now();
    for sent in recorded {
        world.inject(sent.from, to, &sent.bytes);
        world.run_for(Span::millis(2));
    }
    world.run_for(Span::secs(5));
    let is_news = |event: &Event| !matches!(event, Event::Forgotten(_));
    let events: Vec<_> = world.events(to).filter(|(at, event)| *at > since && is_news(event)).collect();
    assert_eq!(events, []);
}

fn dropped(world: &World, host: HostId) -> u64 {
    let node = world.node(host).expect("it runs");
    node.seal_drops().of(SealDrop::Replayed) + node.counters().dropped_total()
}

#[test]
fn nothing_is_accepted_again_after_many_instances() {
    for has_one_name in [false, true] {
        let mut world = World::new(1);
        let seed = start(&mut world, "seed", &[]);
        let (recorded, seeds) = (record_all(&mut world), [world.addr(seed)]);
        let mut guest = None;
        for nth in 0..400 {
            let host = match guest.filter(|_| has_one_name) {
                Some(host) => world.restart(host, None, &seeds).map(|()| host).expect("a good spec"),
                None => start(&mut world, &format!("g{nth}"), &seeds),
            };
            world.run_until(Span::secs(5), |world| world.up_at(seed) == 2).expect("it joins");
            world.leave(host).expect("a member");
            world.run_for(Span::millis(200));
            world.crash(host, Death::Silent);
            guest = Some(host);
        }
        world.run_for(Span::secs(700));
        let mut recorded = recorded.take();
        recorded.retain(|sent| sent.to == seeds[0]);
        let before = dropped(&world, seed);
        replay_in_vain(&mut world, seed, &recorded);
        assert_eq!(dropped(&world, seed) - before, recorded.len() as u64);
        assert!(recorded.len() > 1_200, "{}", recorded.len());
    }
}

#[test]
fn a_sender_whose_window_was_evicted_is_heard_again() {
    let mut world = World::new(2);
    let seed = start(&mut world, "seed", &[]);
    let seeds = [world.addr(seed)];
    let sleeper = start(&mut world, "sleeper", &seeds);
    world.run_until(Span::secs(5), |world| world.all_see(2)).expect("it joins");
    world.network.partition(&[&[sleeper]]);
    world.run_for(Span::secs(700));
    let guest = start(&mut world, "guest", &seeds);
    for _ in 0..1_000 {
        world.run_for(Span::millis(50));
        world.restart(guest, None, &seeds).expect("a good spec");
    }
    world.network.heal();
    world.run_until(Span::secs(10), |world| world.all_see(3)).expect("it is a member again");
    assert!(world.node(seed).expect("it runs").seal_drops().of(SealDrop::Replayed) > 0, "it was challenged");
}

#[test]
fn datagrams_that_were_held_back_bring_no_member_back() {
    let mut world = World::new(3);
    let seed = start(&mut world, "seed", &[]);
    let seeds = [world.addr(seed)];
    let guest = start(&mut world, "guest", &seeds);
    // The first pings of a new member contain its profile. Only the first of them arrives.
    world.run_until(Span::secs(5), |world| world.up_at(seed) == 2).expect("it joins");
    world.network.cut(seed, guest);
    world.meddle(Some(Box::new(move |passing| if passing.from == guest { Fate::Hold } else { Fate::Pass })));
    world.set_tags(guest, &[("load", "1")]).expect("a short tag");
    world.run_for(Span::secs(2));
    world.crash(guest, Death::Silent);
    world.run_for(Span::secs(700));
    assert!(world.release() > 0);
    replay_in_vain(&mut world, seed, &[]);
}

#[test]
fn recorded_introductions_do_nothing_at_a_new_instance() {
    let mut world = World::new(4);
    let recorded = record_all(&mut world);
    let hosts = ["a", "b"].map(|name| start(&mut world, name, &[]));
    let addrs = hosts.map(|host| world.addr(host));
    world.run_for(Span::secs(100));
    // Members send hellos, which say that they have run for long. Then each answers a datagram for its former instance
    // with its profile.
    hosts.iter().for_each(|host| world.join(*host, &addrs));
    world.run_until(Span::secs(5), |world| world.all_see(2)).expect("they meet");
    world.network.partition(&[&hosts[..1]]);
    world.restart(hosts[1], None, &[]).expect("a good spec");
    world.set_tags(hosts[0], &[("padding", "x")]).expect("a short tag");
    world.network.heal();
    world.run_until(Span::secs(30), |world| world.all_see(2)).expect("they meet again");
    world.crash(hosts[1], Death::Silent);
    world.restart(hosts[0], None, &[]).expect("a good spec");
    world.run_for(Span::secs(1));
    replay_in_vain(&mut world, hosts[0], &recorded.take());
}

#[test]
fn recorded_hellos_of_joining_nodes_found_no_cluster() {
    let mut world = World::new(5);
    let (recorded, silent) = (record_all(&mut world), SocketAddr::from(([10, 9, 9, 9], 4_100)));
    let mut hosts: Vec<HostId> = (0..3).map(|nth| start(&mut world, &format!("n{nth}"), &[silent])).collect();
    // The node with the smallest id founds the cluster.
    hosts.sort_by_key(|host| world.id(*host));
    world.run_for(Span::secs(1));
    hosts[1..].iter().for_each(|host| world.crash(*host, Death::Silent));
    for sent in recorded.take() {
        world.inject(silent, hosts[0], &sent.bytes);
        world.run_for(Span::millis(200));
    }
    world.run_for(Span::secs(60));
    assert_eq!(world.node(hosts[0]).expect("it runs").phase(), Phase::Joining);
}

#[test]
fn an_echo_founds_no_cluster() {
    let (seed, other) = (SocketAddr::from(([10, 9, 9, 9], 4_100)), SocketAddr::from(([10, 9, 9, 8], 4_100)));
    for from in [seed, other] {
        let mut world = World::new(6);
        let recorded = record_all(&mut world);
        let host = start(&mut world, "a", &[seed]);
        for _ in 0..600 {
            for sent in recorded.take() {
                assert!(Datagram::parse(&sent.bytes).is_ok_and(|hello| hello.header.receiver.is_none()));
                world.inject(from, host, &sent.bytes);
            }
            world.run_for(Span::millis(50));
        }
        let node = world.node(host).expect("it runs");
        assert!(node.phase() == Phase::Joining && node.counters().dropped_total() > 10, "{:?}", node.phase());
    }
}

#[test]
fn a_datagram_that_another_event_loop_passes_on_late_is_no_replay() {
    let params = params(sealing(&[0]));
    let mut pair = joined_pair(&params, 1, Instant::ZERO + Span::secs(1), |_| ());
    let mut sent = Vec::new();
    while sent.len() < 1_200 {
        pair.step(|from, bytes| sent.extend((from == 1).then(|| bytes.to_vec())));
    }
    let (now, first) = (pair.now, &pair.nodes[0]);
    let own = first.members().find(|member| member.addr == addr(0)).expect("it lists itself");
    let identity = identity(own.name, "pair", own.addr, own.boot);
    let mut second = Node::new(params, &identity, 1, now).expect("an identity");
    second.divide(1, 2, Arc::default());
    first.members().for_each(|member| second.copy_member(now, None, Some((&member, 0))));
    second.follow(now, Phase::Joined, (0, 0));
    // The two are further apart than a replay window is long.
    for nth in [1_199, 100] {
        second.on_passed_datagram(now, addr(1), &sent[nth]);
    }
    assert_eq!((second.seal_drops().of(SealDrop::Replayed), second.counters().dropped_total()), (0, 0));
}
