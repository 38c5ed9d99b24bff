//! Tests two kinds of overload. If a node suspects more members than it has room for, it detects deaths later. If the
//! names and tags of a new member do not fit, the new member is refused. In both cases no live member may be declared
//! dead or stay suspected for ever (R28).

use bruit::wire::State;
use bruit::{Capacity, Config, Event, Limits, Node, Params, Phase, Profile, Span};
use bruit_sim::{Death, HostId, Spec, World};

use crate::common::clusters::{joined, run_until_all_see, settled};
use crate::common::params::params_with;
use crate::rules::support::{events, failures, run_until_all_hold, sum};

fn with_limits(limits: Limits) -> Params {
    params_with(&Config::new(Profile::Lan), &limits)
}

/// Returns parameters with which a node can suspect at most `suspects` members at the same time.
fn few_suspects(suspects: u32) -> Params {
    with_limits(Limits { suspects, ..Limits::for_members(64) })
}

/// Crashes the nodes in `subjects`. Returns how long it took until all running nodes knew that these nodes are dead.
fn all_dead(world: &mut World, subjects: &[HostId], within: Span) -> Span {
    let begin = world.now();
    subjects.iter().for_each(|host| {
        run_until_all_hold(world, *host, State::Dead, within);
    });
    world.now().since(begin)
}

#[test]
fn mass_failures_need_few_suspicion_records() {
    let mut took = Vec::new();
    for suspects in [1, 4, 256] {
        for death in [Death::Silent, Death::Refusing] {
            let (mut world, hosts) = settled(91, 32, &few_suspects(suspects), Span::secs(5));
            hosts[16..].iter().for_each(|host| world.crash(*host, death));
            took.push(all_dead(&mut world, &hosts[16..], Span::secs(120)));
            let waited = sum(&world, |c| c.suspicions_waiting);
            // How many suspicions must wait for a free record depends on chance. With a single record some always wait.
            // With 16 records or more none does.
            assert!(waited > 0 || suspects > 1, "{suspects} records: {waited} waited");
            assert!(waited == 0 || suspects < 16, "{suspects} records: {waited} waited");
            assert!(world.all_see(16), "{suspects} records: only the dead are down");
            world.run_for(Span::secs(20));
            assert!(world.all_see(16), "{suspects} records: some of the 16 were lost later");
        }
    }
    println!("until all are dead: {took:?}");
    let enough = took[4].max(took[5]);
    assert!(took.iter().all(|t| *t <= enough * 8), "with one record or four: {took:?}");
}

#[test]
fn waiting_suspicions_can_be_refuted() {
    for suspects in [1, 3] {
        let (mut world, hosts) = settled(92, 24, &few_suspects(suspects), Span::secs(5));
        for round in 0..4 {
            // Pause some members for long enough that they are suspected, but mostly not long enough that they are
            // declared dead.
            hosts[12..].iter().for_each(|host| world.pause(*host));
            world.run_for(Span::millis(1_500 + round * 500));
            hosts[12..].iter().for_each(|host| world.resume(*host));
            run_until_all_see(&mut world, 24, Span::secs(60));
            let calm =
                |w: &World| w.running().all(|(_, node)| node.members().all(|member| member.state == State::Alive));
            assert!(world.run_until(Span::secs(60), calm).is_some(), "somebody stays suspected, {suspects} records");
        }
        assert!(sum(&world, |c| c.suspicions_waiting) > 0);
        assert!(events(&world, |e| matches!(e, Event::Refuted(_))) > 0);
        // The node suspects no member any more, so it has room for new suspicions and detects a death as quickly as
        // before.
        let before = failures(&world);
        world.crash(hosts[20], Death::Silent);
        all_dead(&mut world, &hosts[20..21], Span::secs(15));
        assert!(failures(&world) > before);
    }
}

/// Returns parameters for 8 members, whose names, zones and tags share 128 bytes. New members cannot use 16 of these
/// bytes: they are reserved for members that restart with a longer name, zone or tags.
fn few_texts() -> Params {
    with_limits(Limits { text_bytes: 16, profile_bytes: 64, ..Limits::for_members(8) })
}

fn tagged(name: &str, params: &Params, value: &str) -> Spec {
    Spec { tags: vec![("k".to_owned(), value.to_owned())], ..Spec::new(name, params.clone()) }
}

#[test]
fn newcomers_without_text_room_are_refused() {
    let mut world = World::new(93);
    let params = few_texts();
    // Each of the four members takes 24 bytes: 4 for its name and 20 for its tag.
    let long = "x".repeat(17);
    let hosts: Vec<HostId> = (0..4)
        .map(|n| {
            let seeds: Vec<_> = world.hosts().next().map(|first| world.addr(first)).into_iter().collect();
            world.start(&tagged(&format!("n{n:03}"), &params, &long), &seeds).expect("a good spec")
        })
        .collect();
    run_until_all_see(&mut world, 4, Span::secs(10));
    let filling = |e: &Event| matches!(e, Event::TableFilling { capacity: Capacity::TextBytes, max: 128, .. });
    assert_eq!(events(&world, filling), 0);
    let seeds = [world.addr(hosts[0])];
    let late = world.start(&tagged("late", &params, &long), &seeds).expect("a good spec");
    world.run_for(Span::secs(20));
    assert_eq!(world.node(late).map(|n| n.phase()), Some(Phase::Joining), "24 of 128 - 96 bytes, 16 reserved");
    let full = |e: &Event| matches!(e, Event::TableFull { capacity: Capacity::TextBytes, max: 128, .. });
    assert!(events(&world, full) > 0 && sum(&world, |c| c.members_refused) > 0, "no event or no count of the refusal");
    assert!(hosts.iter().all(|host| world.up_at(*host) == 4));
    assert_eq!((failures(&world), sum(&world, |c| c.suspicions)), (0, 0));
    // When a member leaves, there is room for the node that was refused.
    world.leave(hosts[3]).expect("it runs");
    world.run_for(Span::secs(1));
    world.crash(hosts[3], Death::Silent);
    run_until_all_see(&mut world, 4, Span::secs(60));
    assert_eq!(world.node(late).map(|n| n.phase()), Some(Phase::Joined));
}

#[test]
fn returning_members_use_the_text_reserve() {
    // The names and tags of the 8 members leave 20 bytes of the member table free. A member restarts with a longer tag,
    // which just fits in the first case, and is one byte too long in the second.
    for (longer, fits) in [(17, true), (18, false)] {
        let params = few_texts();
        let (mut world, mut hosts) = joined(94, 4, &params);
        let seeds = [world.addr(hosts[0])];
        for n in 0..4 {
            let spec = tagged(&format!("long{n}"), &params, &"x".repeat(15));
            hosts.push(world.start(&spec, &seeds).expect("a good spec"));
            world.run_for(Span::secs(2));
        }
        assert!(world.all_see(8));
        assert_eq!(usage(&world, hosts[0], "text_bytes"), (4 * 4 + 4 * (5 + 18), 128));
        world.crash(hosts[2], Death::Silent);
        let again = world.start(&tagged("n002", &params, &"x".repeat(longer)), &seeds).expect("a good spec");
        if !fits {
            world.run_for(Span::secs(30));
            assert!(sum(&world, |c| c.members_refused) > 0, "not counted");
            assert_eq!(world.up_at(hosts[0]), 7, "the old generation is gone, and the new one does not fit");
            // The returning member tries again, and is accepted after another member has gone.
            world.crash(hosts[7], Death::Silent);
        }
        let id = world.id(again);
        let known = |node: &Node| node.member(id).is_some_and(|m| m.tags().any(|(_, value)| value.len() == longer));
        let all_know = |w: &World| w.running().all(|(_, node)| known(node));
        assert!(world.run_until(Span::secs(120), all_know).is_some(), "{longer}");
        let (all, evicted) = (if fits { 8 } else { 7 }, sum(&world, |c| c.down_evicted));
        run_until_all_see(&mut world, all, Span::secs(30));
        assert_eq!(evicted > 0, !fits, "a dead member is evicted only if room is needed");
    }
}

/// Returns how much of a limited resource a node uses, and the limit.
fn usage(world: &World, host: HostId, name: &str) -> (u32, u32) {
    let node = world.node(host).expect("a running node");
    let (_, used, max) = node.usage().into_iter().find(|(of, _, _)| *of == name).expect("a capacity of this name");
    (used, max)
}
