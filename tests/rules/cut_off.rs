//! Tests that the members on a small side of a partition know it about as soon as the others do.

use bruit::{Notice, Profile, Refusal, Span, Voters};
use bruit_sim::{Death, HostId, World};

use crate::common::clusters::joined;
use crate::common::params::params;

fn is_stranded(world: &World, host: &HostId) -> bool {
    world.node(*host).expect("it runs").stranded().is_some()
}

#[test]
fn a_small_side_is_stranded_within_seconds() {
    for (count, side) in [(3, 1), (5, 1), (5, 2), (16, 1), (16, 3), (60, 1), (60, 3)] {
        let (mut world, hosts) = joined(count as u64, count, &params(Profile::Lan, 64));
        let (small, large) = hosts.split_at(side);
        world.run_for(Span::secs(10));
        world.network.partition(&[small, large]);
        let all_know = |world: &World| {
            assert!(!large.iter().any(|host| is_stranded(world, host)), "{side} of {count}");
            small.iter().all(|host| is_stranded(world, host))
        };
        assert!(world.run_until(Span::secs(5), all_know).is_some(), "{side} of {count}");
        assert!(world.run_until(Span::secs(60), |world| !all_know(world)).is_none(), "{side} of {count}");
        assert!(world.notices(small[0]).any(|(_, notice)| matches!(notice, Notice::Stranded(_))));
        world.network.heal();
        let none_is = |world: &World| !hosts.iter().any(|host| is_stranded(world, host));
        assert!(world.run_until(Span::secs(60), none_is).is_some(), "{side} of {count}");
    }
}

#[test]
fn a_node_that_cannot_send_is_stranded_within_seconds() {
    for (count, voters) in [(3, None), (16, None), (60, None), (3, Some(3)), (5, Some(5))] {
        let plain = params(Profile::Lan, 64);
        let params = voters.map_or(plain.clone(), |count| plain.with_voters(Voters::new(count).expect("valid")));
        let (mut world, hosts) = joined(count as u64, count, &params);
        world.run_for(Span::secs(10));
        hosts[1..].iter().for_each(|to| world.network.cut(hosts[0], *to));
        let knows = |world: &World| is_stranded(world, &hosts[0]);
        assert!(world.run_until(Span::secs(5), knows).is_some(), "{count}, {voters:?}");
        assert!(world.run_until(Span::secs(60), |world| !knows(world)).is_none(), "{count}, {voters:?}");
        assert!(!hosts[1..].iter().any(|host| is_stranded(&world, host)), "{count}, {voters:?}");
        world.network.heal();
        assert!(world.run_until(Span::secs(60), |world| !knows(world)).is_some(), "{count}, {voters:?}");
    }
}

#[test]
fn the_survivors_of_many_crashes_are_not_stranded() {
    for (count, crashes) in [(5, 2), (17, 8), (60, 20)] {
        let (mut world, hosts) = joined(count as u64, count, &params(Profile::Lan, 64));
        let (crashed, survivors) = hosts.split_at(crashes);
        crashed.iter().for_each(|host| world.crash(*host, Death::Silent));
        let any_is = |world: &World| survivors.iter().any(|host| is_stranded(world, host));
        assert!(world.run_until(Span::secs(30), any_is).is_none(), "{crashes} of {count}");
    }
}

#[test]
fn missing_members_are_removed_only_once_they_are_dead() {
    let (mut world, hosts) = joined(1, 3, &params(Profile::Lan, 8));
    hosts[1..].iter().for_each(|host| world.crash(*host, Death::Silent));
    world.run_for(Span::millis(1_500));
    assert_eq!(world.remove_missing(hosts[0]), Err(Refusal::NotDeadYet));
    world.run_until(Span::secs(60), |world| world.all_see(1)).expect("both are declared dead");
    world.run_for(Span::secs(1));
    assert_eq!(world.remove_missing(hosts[0]), Ok(()));
    assert!(!is_stranded(&world, &hosts[0]));
}
