//! Tests that a process which wakes up yields to the one that has taken its name meanwhile.

use bruit::{Class, Event, Handover, Notice, Phase, Profile, SharedOp, SharedWrite, Span};
use bruit_sim::{HostId, World};

use super::support::{boot, own_incarnation};
use crate::common::clusters::{join_one, name, settled};
use crate::common::params::params;

/// Returns a cluster of five that has run for a while.
fn five(seed: u64) -> (World, Vec<HostId>) {
    settled(seed, 5, &params(Profile::Lan, 16), Span::secs(10))
}

/// Starts a new host with the name of the last one of [`five`].
fn replace(world: &mut World) -> HostId {
    let new = join_one(world, &name(4), &params(Profile::Lan, 16));
    world.run_for(Span::secs(10));
    assert_eq!(world.node(new).map(bruit::Node::phase), Some(Phase::Joined));
    new
}

fn restart(world: &mut World, host: HostId, seed: HostId) {
    world.restart(host, None, &[world.addr(seed)]).expect("it starts");
    world.run_for(Span::secs(5));
}

/// Wakes `old` up, and checks that it yields and says why, and that `new` stays a member.
fn assert_yields(world: &mut World, old: HostId, new: HostId, case: &str) {
    let woken_at = world.now();
    world.resume(old);
    world.network.heal();
    world.run_for(Span::secs(40));
    let has_lost = |(at, event)| at >= woken_at && matches!(event, Event::NameConflict { kept: false, .. });
    assert_eq!([old, new].map(|host| world.events(host).any(has_lost)), [true, false], "{case}");
    let by = world.addr(new);
    assert!(world.notices(old).any(|(_, notice)| notice == Notice::Replaced { by }), "{case}");
    for (host, node) in world.running().filter(|(host, _)| *host != old) {
        let held = node.member(world.id(new)).filter(|member| member.state.is_up()).map(|member| member.boot);
        assert_eq!(held, Some(boot(world, new)), "at {}: {case}", world.name(host));
    }
}

#[test]
fn a_replaced_process_yields_without_disturbing_its_successor() {
    // After 0 s it is not dead yet, and after 400 s it is forgotten.
    for (away_s, is_removed) in [(0, false), (20, false), (20, true), (400, false)] {
        for side in [0, 1, 2] {
            let case = format!("away for {away_s} s, removed {is_removed}, {side} hosts cut off");
            let (mut world, hosts) = five(away_s + side as u64);
            if side == 0 {
                world.pause(hosts[4]);
            } else {
                world.network.partition(&[&hosts[5 - side..]]);
            }
            world.run_for(Span::secs(away_s));
            if is_removed {
                world.remove(hosts[0], world.id(hosts[4])).expect("it is dead");
            }
            let new = replace(&mut world);
            let generation = own_incarnation(&world, new).generation();
            assert_yields(&mut world, hosts[4], new, &case);
            assert_eq!(own_incarnation(&world, new).generation(), generation, "{case}");
        }
    }
}

#[test]
fn a_process_that_nobody_remembers_yields_too() {
    // The successor gets the first generation, which is equal to that of the old process, or lower.
    for restarts in [0, 2] {
        let (mut world, hosts) = five(restarts);
        (0..restarts).for_each(|_| restart(&mut world, hosts[4], hosts[0]));
        world.pause(hosts[4]);
        // Until it is forgotten, the members would pass it on to those that restart.
        world.run_for(Span::secs(620));
        (0..4).for_each(|nth| restart(&mut world, hosts[nth], hosts[(nth + 1) % 4]));
        let new = replace(&mut world);
        assert_eq!(own_incarnation(&world, new).generation(), 1);
        assert_yields(&mut world, hosts[4], new, &format!("{restarts} restarts"));
    }
}

#[test]
fn the_later_replacement_counts() {
    let (mut world, hosts) = five(1);
    world.pause(hosts[4]);
    world.run_for(Span::secs(20));
    let second = replace(&mut world);
    world.pause(second);
    world.run_for(Span::secs(20));
    world.resume(hosts[4]);
    world.run_for(Span::secs(20));
    assert_yields(&mut world, second, hosts[4], "the first process has taken the name back");
}

#[test]
fn a_member_keeps_its_name_against_a_duplicate_that_could_not_reach_it() {
    let (mut world, hosts) = five(1);
    let duplicate = join_one(&mut world, &name(4), &params(Profile::Lan, 16));
    world.network.cut(duplicate, hosts[4]);
    world.network.cut(hosts[4], duplicate);
    world.run_for(Span::secs(20));
    world.network.heal();
    world.run_for(Span::secs(20));
    let phases = [hosts[4], duplicate].map(|host| world.node(host).map(bruit::Node::phase));
    assert_eq!(phases, [Some(Phase::Joined), Some(Phase::Joining)]);
}

#[test]
fn a_process_that_has_started_behind_the_partition_yields() {
    let (mut world, hosts) = five(1);
    world.network.partition(&[&hosts[4..]]);
    world.run_for(Span::secs(20));
    world.restart(hosts[4], None, &[]).expect("it starts");
    world.run_for(Span::secs(20));
    world.join(hosts[4], &[world.addr(hosts[0])]);
    let new = replace(&mut world);
    assert_yields(&mut world, hosts[4], new, "it has never met a member");
}

#[test]
fn a_replaced_process_hands_nothing_over_until_it_has_its_name_back() {
    let (mut world, hosts) = five(1);
    world.network.partition(&[&hosts[4..]]);
    let write = SharedWrite { key: b"color", op: SharedOp::Set(b"red"), rule: None, class: Class::Normal, wall_ms: 0 };
    world.write_shared(hosts[4], write).expect("there is room");
    world.run_for(Span::secs(20));
    let new = replace(&mut world);
    assert_yields(&mut world, hosts[4], new, "it was cut off");
    let hand_over = |world: &mut World| {
        world.hand_over(hosts[4], Span::secs(2));
        world.run_for(Span::secs(2));
        let has_arrived = world.node(hosts[0]).is_some_and(|node| node.shared(b"color").is_some());
        (world.node(hosts[4]).and_then(bruit::Node::handover), has_arrived)
    };
    assert_eq!(hand_over(&mut world), (Some(Handover::Failed), false));
    world.leave(new).expect("it is a member");
    world.run_for(Span::secs(60));
    assert_eq!(hand_over(&mut world), (Some(Handover::Done), true));
}

/// Cuts the last two hosts of [`five`] off until both sides hold the other as dead.
fn five_with_an_island(seed: u64) -> (World, Vec<HostId>) {
    let (mut world, hosts) = five(seed);
    world.network.partition(&[&hosts[3..]]);
    world.run_for(Span::secs(30));
    (world, hosts)
}

#[test]
fn a_successor_that_has_restarted_keeps_the_name() {
    for seed in 0..4 {
        let (mut world, hosts) = five_with_an_island(seed);
        let new = replace(&mut world);
        (0..=seed).for_each(|_| restart(&mut world, new, hosts[0]));
        assert_yields(&mut world, hosts[4], new, "the name has changed hands twice");
    }
}

#[test]
fn a_replaced_host_that_restarts_on_the_smaller_side_yields() {
    let (mut world, hosts) = five_with_an_island(1);
    (0..3).for_each(|_| restart(&mut world, hosts[4], hosts[3]));
    let new = replace(&mut world);
    assert_yields(&mut world, hosts[4], new, "it is older, and has the higher generation");
}

#[test]
fn a_successor_that_knows_of_no_predecessor_keeps_the_name() {
    let (mut world, hosts) = five_with_an_island(1);
    world.run_for(Span::secs(620));
    (0..3).for_each(|nth| restart(&mut world, hosts[nth], hosts[(nth + 1) % 3]));
    let new = replace(&mut world);
    assert_eq!(own_incarnation(&world, new).generation(), 1);
    world.join(hosts[3], &[world.addr(hosts[0])]);
    assert_yields(&mut world, hosts[4], new, "the old process has always had company");
}

#[test]
fn a_successor_keeps_the_name_although_the_old_process_cannot_reach_it() {
    for seed in 0..4 {
        let (mut world, hosts) = five(seed);
        world.pause(hosts[4]);
        world.run_for(Span::secs(20));
        let new = replace(&mut world);
        world.network.cut(new, hosts[4]);
        world.network.cut(hosts[4], new);
        world.resume(hosts[4]);
        world.run_for(Span::secs(10));
        // The old process now defends the name without an opponent.
        world.pause(new);
        world.run_for(Span::secs(6));
        world.resume(new);
        world.run_for(Span::secs(20));
        assert_yields(&mut world, hosts[4], new, "their link was cut");
    }
}

#[test]
fn a_member_keeps_its_name_against_a_duplicate_on_the_smaller_side() {
    let (mut world, hosts) = five(1);
    world.network.partition(&[&hosts[..1]]);
    world.run_for(Span::secs(60));
    let duplicate = join_one(&mut world, &name(4), &params(Profile::Lan, 16));
    world.network.heal();
    world.network.partition(&[&[hosts[0], duplicate]]);
    world.run_for(Span::secs(20));
    let phases = |world: &World| [hosts[4], duplicate].map(|host| world.node(host).map(bruit::Node::phase));
    assert_eq!(phases(&world), [Some(Phase::Joined); 2]);
    world.network.heal();
    world.run_for(Span::secs(40));
    assert_eq!(phases(&world), [Some(Phase::Joined), Some(Phase::Joining)]);
}
