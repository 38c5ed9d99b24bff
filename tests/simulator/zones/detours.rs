//! Tests zones that answer some members, but not others.

use bruit::{Class, Notice, Publication, SharedOp, SharedWrite, Span, Topic};
use bruit_sim::{Death, HostId};

use super::sites::{Sites, cut, params, see_down, sites, zone_notices};
use super::support::link;

/// Returns how many probes of all members have ended in an accusation.
fn accusations(world: &Sites) -> u64 {
    world.running().map(|(_, node)| node.counters().accusations).sum()
}

/// Checks that a rumor and a write of each of `origins` reach all members.
fn assert_data_flows(world: &mut Sites, origins: [HostId; 2]) {
    let others = world.running().count() - 1;
    for (origin, key) in origins.into_iter().zip([b"a", b"b"]) {
        let publication = Publication { topic: Topic::new("t"), class: Class::Normal, payload: key };
        let id = world.publish(origin, publication).expect("room");
        let write = SharedWrite { key, op: SharedOp::Set(b"1"), rule: None, class: Class::Normal, wall_ms: 0 };
        world.write_shared(origin, write).expect("room");
        let has_arrived = |world: &Sites| {
            world.observer.delivered.get(&id) == Some(&others)
                && world.running().all(|(_, node)| node.shared(key).is_some())
        };
        assert!(world.run_until(Span::secs(25), has_arrived).is_some(), "{:?}", world.observer.delivered);
    }
}

#[test]
fn a_host_without_a_route_blames_itself() {
    for (seed, (outward, inward)) in [(true, true), (true, false), (false, true)].into_iter().enumerate() {
        let (mut world, [eu, us]) = sites(seed as u64, [("eu", 4), ("us", 4)], &params(20));
        cut(&mut world, &eu[..usize::from(outward)], &us);
        cut(&mut world, &us, &eu[..usize::from(inward)]);
        world.run_for(Span::secs(90));
        assert_data_flows(&mut world, [eu[0], us[0]]);
        assert_eq!(world.observer.failures, 0, "case {seed}");
        assert!(world.notices(eu[0]).any(|(_, notice)| matches!(notice, Notice::ZoneDetour { same_zone: true, .. })));
        world.network.heal();
        world.run_for(Span::secs(5));
        assert_eq!(zone_notices(&world, eu[0]), ["zone_detour", "zone_direct"], "case {seed}");
        assert!(eu[1..].iter().chain(&us).all(|host| zone_notices(&world, *host).is_empty()), "case {seed}");
    }
}

#[test]
fn sites_without_a_link_hear_each_other_through_a_third() {
    for (seed, (hub, spoke)) in [(3, 4), (1, 4), (3, 2), (4, 1)].into_iter().enumerate() {
        let (mut world, [eu, _, ap]) = sites(seed as u64, [("eu", 4), ("us", hub), ("ap", spoke)], &params(20));
        cut(&mut world, &eu, &ap);
        cut(&mut world, &ap, &eu);
        world.run_for(Span::secs(90));
        assert_data_flows(&mut world, [eu[0], ap[0]]);
        assert_eq!(world.observer.failures, 0, "case {seed}");
        world.crash(ap[0], Death::Silent);
        assert!(world.run_until(Span::secs(40), |world| see_down(world, &eu, &ap[..1])).is_some(), "case {seed}");
    }
}

#[test]
fn a_detour_ends_when_nobody_hears_the_zone() {
    let (mut world, [eu, us]) = sites(1, [("eu", 4), ("us", 4)], &params(3_600));
    cut(&mut world, &us, &eu[..1]);
    world.run_for(Span::secs(20));
    cut(&mut world, &us, &eu);
    assert!(world.run_until(Span::secs(15), |world| see_down(world, &eu, &us)).is_some());
    assert_eq!(zone_notices(&world, eu[0]), ["zone_detour", "zone_unreachable"]);
}

#[test]
fn a_link_that_fails_one_way_is_reported_once() {
    let (mut world, [eu, us]) = sites(2, [("eu", 4), ("us", 4)], &params(3_600));
    cut(&mut world, &eu, &us);
    world.run_for(Span::secs(120));
    assert!(see_down(&world, &eu, &us) && see_down(&world, &us, &eu));
    world.network.heal();
    world.run_for(Span::secs(5));
    for host in eu.iter().chain(&us) {
        assert!(see_down(&world, &[*host], &[]));
        assert_eq!(zone_notices(&world, *host), ["zone_unreachable", "zone_reachable"]);
    }
}

#[test]
fn a_near_member_with_a_bad_route_is_reached_through_its_own_site() {
    for (seed, site) in ["", "edge"].into_iter().enumerate() {
        for is_outward in [true, false] {
            let (mut world, [eu, edge]) = sites(seed as u64, [("eu", 12), (site, 2)], &params(20));
            if is_outward {
                cut(&mut world, &edge[..1], &eu)
            } else {
                cut(&mut world, &eu, &edge[..1])
            }
            world.run_for(Span::secs(60));
            assert_eq!(accusations(&world), 0, "at {site:?}, outward: {is_outward}");
        }
    }
}

#[test]
fn members_without_a_zone_serve_as_a_third_site() {
    let (mut world, [eu, edge, _]) = sites(1, [("eu", 12), ("edge", 1), ("", 1)], &params(20));
    cut(&mut world, &edge, &eu);
    world.run_for(Span::secs(60));
    assert_eq!(accusations(&world), 0);
}

#[test]
fn a_distant_helper_gets_time_for_its_way() {
    // In the second case, the way from b to c is shorter through a than directly.
    for (seed, a_to_c) in [(0, 60), (1, 2)] {
        let (mut world, [a, b, _]) = sites(seed, [("a", 1), ("b", 1), ("c", 1)], &params(20));
        for (from, to, latency_ms) in [("a", "b", 2), ("a", "c", a_to_c), ("b", "c", 60)] {
            world.network.set_zones(from, to, link(latency_ms, 0));
            world.network.set_zones(to, from, link(latency_ms, 0));
        }
        world.run_for(Span::secs(120));
        let before = accusations(&world);
        cut(&mut world, &a, &b);
        world.run_for(Span::secs(60));
        assert_eq!((accusations(&world), world.observer.failures), (before, 0), "seed {seed}");
    }
}

#[test]
fn two_bad_routes_at_once_kill_nobody() {
    for seed in 0..9 {
        let (mut world, [eu, us, ap]) =
            sites(seed, [("eu", 2 + seed as usize % 3), ("us", 2), ("ap", 2)], &params(3_600));
        cut(&mut world, &eu, &ap);
        cut(&mut world, &ap, &eu);
        world.run_for(Span::secs(30));
        // The only path between this host and `ap` then has two detours, so they accuse each other.
        cut(&mut world, &eu[..1], &us);
        world.run_for(Span::secs(60));
        assert!(accusations(&world) > 0, "seed {seed}");
        assert_eq!(world.observer.failures, 0, "seed {seed}");
        world.crash(eu[0], Death::Silent);
        let others = [&eu[1..], &us, &ap].concat();
        assert!(world.run_until(Span::secs(20), |world| see_down(world, &others, &eu[..1])).is_some(), "seed {seed}");
    }
}

#[test]
fn a_zone_that_is_small_for_a_moment_loses_no_member_to_bad_routes() {
    for seed in 0..12 {
        let (mut world, [eu, us, ap]) = sites(seed, [("eu", 3), ("us", 3), ("ap", 3)], &params(3_600));
        cut(&mut world, &eu, &ap);
        cut(&mut world, &ap, &eu);
        world.run_for(Span::secs(20));
        cut(&mut world, &eu[..1], &us);
        for pause in [300, 1_000, 2_000] {
            world.run_for(Span::secs(6));
            world.leave(eu[1]).expect("it is a member");
            world.run_for(Span::millis(pause));
            world.restart(eu[1], None, &[world.addr(us[0])]).expect("the same spec");
        }
        world.run_for(Span::secs(10));
        let deaths_heard = |host: &HostId| world.node(*host).expect("it runs").counters().deaths_heard;
        assert_eq!(eu.iter().chain(&us).map(deaths_heard).sum::<u64>(), 0, "seed {seed}");
    }
}

#[test]
fn a_new_tag_in_a_zone_of_three_ends_no_detour() {
    let (mut world, [eu, us]) = sites(1, [("eu", 4), ("us", 3)], &params(20));
    cut(&mut world, &eu[..1], &us);
    world.run_for(Span::secs(90));
    world.set_tags(us[0], &[("version", "2")]).expect("a good tag");
    world.run_for(Span::secs(60));
    world.network.heal();
    world.run_for(Span::secs(5));
    assert_eq!(zone_notices(&world, eu[0]), ["zone_detour", "zone_direct"]);
}
