//! Tests that crashes are noticed in time, whatever the mixture of zones.

use bruit::Span;
use bruit_histories::check::unwatched;
use bruit_sim::Death;

use super::sites::{params, see_down, sites};

/// The numbers of members in three zones, and without a zone.
const MIXTURES: [[usize; 4]; 6] = [[3, 3, 2, 0], [3, 3, 0, 2], [4, 4, 1, 0], [3, 3, 3, 4], [5, 2, 1, 1], [2, 2, 0, 0]];

#[test]
fn every_member_has_two_watchers() {
    for (seed, [eu, us, ap, none]) in MIXTURES.into_iter().cycle().take(24).enumerate() {
        let (mut world, zones) = sites(seed as u64, [("eu", eu), ("us", us), ("ap", ap), ("", none)], &params(3_600));
        assert_eq!(unwatched(&world), [], "seed {seed}");
        let mut running = zones.concat();
        let crashed = running.remove(seed * 5 % running.len());
        world.crash(crashed, Death::Silent);
        let took = world.run_until(Span::secs(60), |world| see_down(world, &running, &[crashed]));
        assert!(took.is_some_and(|took| took < Span::secs(5)), "seed {seed}: {took:?}");
        assert_eq!(unwatched(&world), [], "seed {seed}, after a zone has shrunk");
    }
}

#[test]
fn the_last_member_of_a_zone_finds_helpers_elsewhere() {
    let (mut world, [eu, us]) = sites(1, [("eu", 3), ("us", 3)], &params(3_600));
    eu[1..].iter().for_each(|host| world.crash(*host, Death::Silent));
    let running = [&eu[..1], &us].concat();
    let took = world.run_until(Span::secs(120), |world| see_down(world, &running, &eu[1..]));
    assert!(took.is_some_and(|took| took < Span::secs(15)), "{took:?}");
}

#[test]
fn members_without_watchers_are_found() {
    let (mut world, [hosts]) = sites(1, [("", 6)], &params(3_600));
    // The neighbours of the crashed member still watch it in place of each other.
    world.crash(hosts[0], Death::Silent);
    assert_eq!(unwatched(&world).len(), 2);
}
