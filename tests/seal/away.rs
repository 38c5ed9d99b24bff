//! Members that are cut off or paused while the others change their keys.

use bruit::seal::Sealing;
use bruit::{Notice, Span};
use bruit_sim::{Death, HostId, Spec, World};

use super::{key, params, sealing};
use crate::common::clusters::{in_zone, join_all};

const NODES: usize = 9;

/// Starts a cluster. With `zones`, the last three hosts are in another zone than the others.
fn sealed_nodes(seed: u64, sealing: Sealing, zones: bool) -> (World, Vec<HostId>) {
    let (mut world, params) = (World::new(seed), params(sealing));
    let zone = |nth| match zones {
        false => "",
        true if nth < NODES - 3 => "east",
        true => "west",
    };
    let specs = (0..NODES).map(|nth| in_zone(&format!("n{nth}"), zone(nth), &params));
    let hosts = join_all(&mut world, specs, Span::secs(30));
    world.run_for(Span::secs(10));
    (world, hosts)
}

#[derive(Clone, Copy, Debug)]
enum Away {
    Cut(Span),
    Paused(Span),
}

/// Takes the hosts `gone` away, leads the others through these settings, and brings the hosts back.
fn change_without(world: &mut World, gone: &[HostId], away: Away, steps: &[Sealing]) {
    match away {
        Away::Cut(_) => world.network.partition(&[gone]),
        Away::Paused(_) => gone.iter().for_each(|host| world.pause(*host)),
    }
    for step in steps {
        world.hosts().filter(|host| !gone.contains(host)).for_each(|host| world.set_sealing(host, step.clone()));
        world.run_for(Span::millis(100));
    }
    let (Away::Cut(span) | Away::Paused(span)) = away;
    world.run_for(span);
    match away {
        Away::Cut(_) => world.network.heal(),
        Away::Paused(_) => gone.iter().for_each(|host| world.resume(*host)),
    }
}

fn refused(world: &World) -> u64 {
    world.running().flat_map(|(_, node)| node.seal_drops().named()).map(|(_, count)| count).sum()
}

/// Checks that the hosts `gone` adopt the key `nth` and nobody else does, and that all datagrams are accepted then.
fn check_return(world: &mut World, gone: &[HostId], nth: u8, case: &str) {
    let id = key(nth).id();
    let adopted =
        |world: &World| world.running().all(|(host, node)| node.adopted_key() == gone.contains(&host).then_some(id));
    let took = world.run_until(Span::secs(30), |world| adopted(world) && world.all_see(NODES));
    assert!(took.is_some(), "{case}");
    world.run_for(Span::secs(10));
    let before = refused(world);
    world.run_for(Span::secs(30));
    assert!(world.all_see(NODES) && adopted(world) && refused(world) == before, "{case}");
    let told = |host: &HostId| world.notices(*host).any(|(_, notice)| matches!(notice, Notice::KeyAdopted { .. }));
    assert!(gone.iter().all(told), "{case}");
}

#[test]
fn members_with_the_new_key_come_back() {
    let (short, dead, forgotten) = (Span::millis(100), Span::secs(40), Span::secs(700));
    let ways = [Away::Cut(short), Away::Cut(dead), Away::Cut(forgotten), Away::Paused(dead)];
    for (seed, away) in ways.into_iter().enumerate() {
        for (count, zones) in [(1, false), (4, false), (7, false), (3, true)] {
            let (mut world, hosts) = sealed_nodes(seed as u64, sealing(&[0, 1]), zones);
            let gone = &hosts[NODES - count..];
            change_without(&mut world, gone, away, &[sealing(&[1, 0]), sealing(&[1])]);
            check_return(&mut world, gone, 1, &format!("{count} of them, {away:?}, zones: {zones}"));
        }
    }
}

#[test]
fn members_that_missed_the_start_of_sealing_come_back() {
    for (count, away) in [(1, Away::Paused(Span::secs(40))), (3, Away::Cut(Span::secs(40)))] {
        let (mut world, hosts) = sealed_nodes(6, sealing(&[0]).accept_unsealed(true).send_unsealed(true), false);
        let gone = &hosts[NODES - count..];
        change_without(&mut world, gone, away, &[sealing(&[0]).accept_unsealed(true), sealing(&[0])]);
        check_return(&mut world, gone, 0, &format!("{away:?}"));
    }
}

#[test]
fn a_member_returns_to_a_key_that_the_others_have_chosen_again() {
    let (mut world, hosts) = sealed_nodes(7, sealing(&[1, 0]), false);
    hosts.iter().for_each(|host| world.set_sealing(*host, sealing(&[0, 1])));
    change_without(&mut world, &hosts[8..], Away::Cut(Span::secs(40)), &[sealing(&[1, 0]), sealing(&[1])]);
    check_return(&mut world, &hosts[8..], 1, "it has sealed with this key before");
}

#[test]
fn members_that_restart_with_the_old_key_come_back() {
    for seeds in [0, 2] {
        let (mut world, hosts) = sealed_nodes(10, sealing(&[0, 1]), false);
        world.crash(hosts[0], Death::Silent);
        hosts[1..].iter().for_each(|host| world.set_sealing(*host, sealing(&[1])));
        world.run_for(Span::secs(40));
        let seeds: Vec<_> = hosts[1..][..seeds].iter().map(|host| world.addr(*host)).collect();
        world.restart(hosts[0], None, &seeds).expect("a good spec");
        check_return(&mut world, &hosts[..1], 1, &format!("with the seeds {seeds:?}"));
    }
}

fn missing_keys(world: &World) -> Vec<Option<bruit::seal::KeyId>> {
    world.running().map(|(_, node)| node.missing_key()).collect()
}

#[test]
fn members_without_the_new_key_know_that_they_are_locked_out() {
    let ways = [Away::Cut(Span::secs(40)), Away::Cut(Span::secs(700)), Away::Paused(Span::secs(40))];
    for (away, last_step) in ways.into_iter().zip([&[1][..], &[1], &[1, 0]]) {
        for (count, zones) in [(1, false), (3, true)] {
            let (mut world, hosts) = sealed_nodes(8, sealing(&[0]), zones);
            let gone = &hosts[NODES - count..];
            change_without(&mut world, gone, away, &[sealing(&[0, 1]), sealing(&[1, 0]), sealing(last_step)]);
            let expected: Vec<_> = hosts.iter().map(|host| gone.contains(host).then(|| key(1).id())).collect();
            // This lasts beyond the time after which dead members are forgotten.
            for span in [Span::secs(90), Span::secs(700)] {
                world.run_for(span);
                assert_eq!(missing_keys(&world), expected, "{count} of them, {away:?}, zones: {zones}, {span:?}");
                assert!(world.running().all(|(host, node)| node.is_ready() != gone.contains(&host)));
                assert!(world.running().all(|(_, node)| node.adopted_key().is_none()), "nobody returns to the old key");
            }
            gone.iter().for_each(|host| world.set_sealing(*host, sealing(&[1, 0])));
            world.run_until(Span::secs(30), |world| world.all_see(NODES)).expect("they are let in");
            assert_eq!(missing_keys(&world), [None; NODES]);
        }
    }
}

#[test]
fn forged_key_ids_neither_lock_out_nor_change_the_key() {
    let (mut world, hosts) = sealed_nodes(9, sealing(&[0, 1]), false);
    let recorded = super::record_all(&mut world);
    world.run_for(Span::secs(3));
    // Four members leave, and two of the other five crash.
    hosts[5..].iter().for_each(|host| world.leave(*host).expect("a member"));
    hosts[3..5].iter().for_each(|host| world.crash(*host, Death::Silent));
    world.run_for(Span::secs(40));
    let ids = [1, 2].map(|nth| key(nth).id().get());
    for (nth, sent) in recorded.take().into_iter().enumerate() {
        // The id of a key that the nodes have, or of an unknown one. Half of the datagrams look like a refusal.
        let mut bytes = sent.bytes;
        bytes[3] = ids[nth % 2];
        if nth % 4 < 2 {
            bytes[4..8].fill(0);
        }
        world.inject(sent.from, hosts[nth % 3], &bytes);
        world.run_for(Span::millis(20));
        for node in hosts[..3].iter().filter_map(|host| world.node(*host)) {
            assert_eq!((node.missing_key(), node.adopted_key(), node.members_up()), (None, None, 3));
        }
    }
}

/// The size and the keys of one side.
type Side = (usize, &'static [u8]);

/// Starts two sides that have never met.
fn strangers(sides: [Side; 2]) -> (World, [Vec<HostId>; 2]) {
    let mut world = World::new(11);
    let hosts = [0, 1].map(|side| {
        let (count, keys) = sides[side];
        let mut hosts: Vec<HostId> = Vec::new();
        for nth in 0..count {
            let seeds: Vec<_> = hosts.first().map(|first| world.addr(*first)).into_iter().collect();
            let spec = Spec::new(&format!("n{side}-{nth}"), params(sealing(keys)));
            hosts.push(world.start(&spec, &seeds).expect("a good spec"));
        }
        hosts
    });
    world.run_for(Span::secs(10));
    (world, hosts)
}

#[test]
fn a_side_that_has_never_met_the_other_adopts_its_key() {
    let (mut world, [new, old]) = strangers([(2, &[1]), (2, &[0, 1])]);
    world.join(new[0], &[world.addr(old[0])]);
    let has_adopted =
        |world: &World| world.running().all(|(host, node)| node.adopted_key().is_some() == old.contains(&host));
    assert!(world.run_until(Span::secs(30), |world| world.all_see(4) && has_adopted(world)).is_some());
}

#[test]
fn both_sides_report_that_keys_keep_them_apart() {
    let cases: [(&[u8], Side, [&str; 2], &str); 3] = [
        (&[1], (2, &[0]), ["unknown_key", "unknown_key"], "neither has the key of the other"),
        (&[1], (3, &[0, 1]), ["unknown_key", "key_refused"], "a smaller side changes no key"),
        (&[1, 0], (2, &[0]), ["key_refused", "unknown_key"], "nobody returns to a retired key"),
    ];
    for (new_keys, old_side, notices, why) in cases {
        let (mut world, sides) = strangers([(2, &[0]), old_side]);
        sides[0].iter().for_each(|host| world.set_sealing(*host, sealing(new_keys)));
        world.join(sides[0][0], &[world.addr(sides[1][0])]);
        // The reports go on for as long as the sides are apart.
        world.run_for(Span::secs(3_000));
        let since = world.now() - Span::secs(600);
        for (side, name) in sides.iter().zip(notices) {
            assert_eq!(world.node(side[0]).map(|node| node.members_up() as usize), Some(side.len()), "{why}");
            assert!(world.notices(side[0]).any(|(at, notice)| at > since && notice.name() == name), "{name}: {why}");
        }
    }
}
