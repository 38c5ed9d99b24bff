//! Tests what a program sees of a zone that is lost, and how the zone is removed and forgotten.

use bruit::wire::State;
use bruit::{Class, Notice, Refusal, Span, Voters, Write};
use bruit_sim::{Death, HostId};

use super::sites::{Sites, cut, params, see_down, sites, zone_notices};
use crate::common::clusters::in_zone;

fn crash(world: &mut Sites, hosts: &[HostId]) {
    hosts.iter().for_each(|host| world.crash(*host, Death::Silent));
}

#[test]
fn members_of_a_lost_zone_are_down_until_it_is_back() {
    let (mut world, [eu, us, ap]) = sites(1, [("eu", 8), ("us", 3), ("ap", 3)], &params(3_600));
    let rest = [&eu[..], &us].concat();
    for host in rest.iter().chain(&ap) {
        let write = Write { key: b"load", value: Some(b"1"), class: Class::Normal, durable: false, ttl: None };
        world.write(*host, write).expect("room");
    }
    world.run_for(Span::secs(15));
    let counted = |world: &Sites| {
        let (node, now) = (world.node(eu[0]).expect("it runs"), world.now());
        let has_attribute = node.state(now, world.id(ap[0]), b"load").is_some();
        (node.members_up(), node.aggregate(now, b"load", None).count(), has_attribute)
    };
    assert_eq!(counted(&world), (14, 14, true));

    world.network.partition(&[&rest, &ap]);
    assert!(world.run_until(Span::secs(12), |world| see_down(world, &rest, &ap)).is_some());
    assert_eq!(counted(&world), (11, 11, false));
    let last_write = world.node(eu[0]).expect("it runs").last_write();
    world.survey(eu[0], last_write).expect("a member");
    world.run_for(Span::secs(60));
    let coverage = world.node(eu[0]).and_then(|node| node.coverage()).expect("a survey");
    assert_eq!((coverage.held, coverage.of), (11, 11));

    world.network.heal();
    assert!(world.run_until(Span::secs(5), |world| see_down(world, &rest, &[])).is_some());
    assert_eq!(counted(&world), (14, 14, true));
    assert_eq!(zone_notices(&world, eu[0]), ["zone_unreachable", "zone_reachable"]);
}

#[test]
fn restarted_members_of_a_lost_zone_do_not_fail_again() {
    let (mut world, [eu, us]) = sites(6, [("eu", 4), ("us", 3)], &params(3_600));
    crash(&mut world, &us);
    assert!(world.run_until(Span::secs(15), |world| see_down(world, &eu, &us)).is_some());
    let seeds = [world.addr(eu[0])];
    us.iter().for_each(|host| world.restart(*host, None, &seeds).expect("a good spec"));
    world.run_for(Span::secs(10));
    assert!(see_down(&world, &eu, &[]));
    assert_eq!(world.observer.failures, eu.len() * us.len());
}

#[test]
fn each_node_gives_up_a_zone_by_itself() {
    let (mut world, [eu, us]) = sites(2, [("eu", 4), ("us", 4)], &params(60));
    world.network.partition(&[&eu, &us]);
    let counts = |world: &Sites, host: HostId| {
        let zone = world.node(host).and_then(|node| node.zones().find(|zone| zone.name == "us")).expect("known");
        (zone.unreachable, zone.dead)
    };
    world.run_for(Span::secs(45));
    assert!(eu.iter().all(|host| counts(&world, *host) == (4, 0)));
    world.run_for(Span::secs(25));
    assert!(eu.iter().all(|host| counts(&world, *host) == (0, 4)));
    assert!(world.running().all(|(_, node)| node.counters().deaths_heard == 0), "no death was gossiped");
    world.network.heal();
    let all = [eu, us].concat();
    assert!(world.run_until(Span::secs(90), |world| see_down(world, &all, &[])).is_some());
}

#[test]
fn members_of_a_lost_zone_are_released_after_their_fences() {
    let params = params(3_600).with_fence(Voters::new(7).expect("not 0"), Span::secs(20).into()).expect("in range");
    let (mut world, [eu, us]) = sites(3, [("eu", 4), ("us", 3)], &params);
    let is_fenced = |world: &Sites, host: HostId| {
        let last = world.notices(host).filter(|(_, notice)| matches!(notice, Notice::Fence { .. })).last();
        last.is_some_and(|(_, notice)| notice == Notice::Fence { valid: true })
    };
    let released =
        |world: &Sites, host| world.notices(host).filter(|(_, it)| matches!(it, Notice::Released(_))).count();
    assert!(world.run_until(Span::secs(30), |world| us.iter().all(|host| is_fenced(world, *host))).is_some());
    // The requests for votes still arrive, and must not renew any fence.
    cut(&mut world, &eu, &us);
    assert!(world.run_until(Span::secs(90), |world| eu.iter().any(|host| released(world, *host) > 0)).is_some());
    assert!(us.iter().all(|host| !is_fenced(&world, *host) && released(&world, *host) == 0));
    assert!(world.run_until(Span::secs(60), |world| eu.iter().all(|host| released(world, *host) == 3)).is_some());
    world.network.heal();
    assert!(world.run_until(Span::secs(60), |world| us.iter().all(|host| is_fenced(world, *host))).is_some());
}

#[test]
fn a_lost_zone_can_be_removed() {
    for by_name in [false, true] {
        let (mut world, [eu, us, ap]) = sites(4, [("eu", 3), ("us", 3), ("ap", 4)], &params(3_600));
        let rest = [&eu[..], &us].concat();
        for (zone, refusal) in [("ap", Refusal::StillAlive), ("eu", Refusal::StillAlive), ("", Refusal::UnknownMember)]
        {
            assert_eq!(world.remove_zone(eu[0], zone), Err(refusal), "{zone}");
        }
        crash(&mut world, &ap);
        assert!(world.run_until(Span::secs(15), |world| see_down(world, &rest, &ap)).is_some());
        for host in ap.iter().filter(|_| by_name) {
            assert_eq!(world.remove(eu[0], world.id(*host)), Ok(()));
            world.run_for(Span::secs(5));
        }
        assert_eq!(world.remove_zone(eu[0], "ap"), Ok(if by_name { 0 } else { 4 }));
        world.run_for(Span::secs(2));
        for (_, node) in world.running() {
            assert!(node.members().filter(|member| member.zone == "ap").all(|member| member.state == State::Left));
            assert!(node.zones().all(|zone| zone.unreachable_since.is_none() && zone.dead == 0));
        }
        assert_eq!(world.observer.failures, rest.len() * ap.len(), "the last ones were not accused");
    }
}

#[test]
fn short_lived_zones_leave_room_for_a_real_one() {
    let params = params(3_600);
    let (mut world, [eu]) = sites(5, [("eu", 3)], &params);
    let seeds = [world.addr(eu[0])];
    let mut start = |name: String, zone: &str| {
        let host = world.start(&in_zone(&name, zone, &params), &seeds).expect("a good spec");
        world.run_for(Span::secs(1));
        host
    };
    let jobs: Vec<HostId> = (0..35).map(|nth| start(format!("job{nth}"), &format!("job{nth}"))).collect();
    (0..3).for_each(|nth| _ = start(format!("us{nth}"), "us"));
    jobs.iter().for_each(|job| world.leave(*job).expect("it runs"));
    world.run_for(Span::secs(10));
    let node = world.node(eu[0]).expect("it runs");
    assert!(node.zones().any(|zone| zone.name == "us" && zone.bridges.iter().all(Option::is_some)));
    world.run_for(Span::secs(700));
    let mut names: Vec<&str> = world.node(eu[0]).expect("it runs").zones().map(|zone| zone.name).collect();
    names.sort_unstable();
    assert_eq!(names, ["eu", "us"]);
}
