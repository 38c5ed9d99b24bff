//! Tests that members repair their keys and their member tables while these keep changing. Several members lack the same
//! data, so each of them often hears a fingerprint that equals its own.

use bruit::internals::wire::Section;
use bruit::{Config, Profile, Span};
use bruit_sim::{Bounds, Fate, HostId};

use super::support::{Cluster, own, replicas, value_at, write};
use crate::common::clusters::{formed, in_zone, short_link};
use crate::common::params::{params, smallest_budget};

/// Returns a running cluster of eight members. The second half is in the zone `zones[1]`.
fn halves(seed: u64, zones: [&str; 2]) -> (Cluster, Vec<HostId>) {
    let params = params(Profile::Lan, 16);
    let spec = |n: usize| in_zone(&format!("n{n}"), zones[n / 4], &params);
    formed(seed, Bounds { events: 0, ..Bounds::default() }, short_link(0), &(0..8).map(spec).collect::<Vec<_>>())
}

/// Drops the datagrams to the hosts `deaf` that have a section for which `is_hidden` holds.
fn hide(world: &mut Cluster, deaf: &[HostId], is_hidden: impl Fn(Section<'_>) -> bool + 'static) {
    let deaf = deaf.to_vec();
    world.meddle(Some(Box::new(move |passing| {
        let is_for_deaf = passing.to.is_some_and(|to| deaf.contains(&to));
        if is_for_deaf && passing.sections().into_iter().flatten().any(&is_hidden) { Fate::Drop } else { Fate::Pass }
    })));
}

/// Calls `change` ten times a second, with a new text each time.
fn keep_changing(world: &mut Cluster, seconds: u32, mut change: impl FnMut(&mut Cluster, &str)) {
    for _ in 0..seconds * 10 {
        let text = world.now().as_nanos().to_string();
        change(world, &text);
        world.run_for(Span::millis(100));
    }
}

#[test]
fn a_missed_write_is_repaired_while_others_write() {
    for (seed, zones) in (0..).zip([["", ""], ["a", "b"], ["", ""], ["a", "b"]]) {
        let (mut world, hosts) = halves(seed, zones);
        // Each write has a key of its own. A key that is overwritten before it settles would not change the fingerprint.
        let change = |world: &mut Cluster, text: &str| write(world, hosts[1], own(text, "")).expect("there is room");
        keep_changing(&mut world, 2, change);
        hide(&mut world, &hosts[4..], |section| matches!(section, Section::StatePage(_)));
        write(&mut world, hosts[0], own("k", "v")).expect("there is room");
        keep_changing(&mut world, 2, change);
        world.meddle(None);
        keep_changing(&mut world, 30, change);
        let holders = hosts.iter().filter(|host| value_at(&world, **host, hosts[0], "k").is_some()).count();
        assert_eq!(holders, 8, "seed {seed}, {zones:?}");
    }
}

#[test]
fn a_missed_update_is_repaired_while_others_change() {
    for (seed, zones) in (0..).zip([["", ""], ["a", "b"], ["", ""], ["a", "b"]]) {
        let (mut world, hosts) = halves(seed, zones);
        let change = |world: &mut Cluster, text: &str| world.set_tags(hosts[5], &[("busy", text)]).expect("short tags");
        keep_changing(&mut world, 2, change);
        let id = world.id(hosts[0]);
        hide(&mut world, &hosts[4..], move |section| match section {
            Section::Profiles(profiles) => profiles.into_iter().any(|profile| profile.claim.subject == id),
            _ => false,
        });
        world.set_tags(hosts[0], &[("k", "v")]).expect("short tags");
        keep_changing(&mut world, 2, change);
        world.meddle(None);
        keep_changing(&mut world, 30, change);
        let informed =
            world.running().filter(|(_, node)| node.member(id).is_some_and(|member| member.tags().count() == 1));
        assert_eq!(informed.count(), 8, "seed {seed}, {zones:?}");
    }
}

#[test]
fn requested_pages_leave_while_gossip_uses_up_the_budget() {
    let (mut world, hosts) = replicas(1, 8, &Config { fanout: 6, ..smallest_budget() }, 0);
    let change = |world: &mut Cluster, text: &str| {
        for key in ["a", "b"] {
            write(world, hosts[0], own(key, &format!("{text:.<500}"))).expect("there is room");
        }
    };
    keep_changing(&mut world, 2, change);
    // Gossip carries only the last two keys, so the others have to be requested.
    for key in 0..10 {
        write(&mut world, hosts[0], own(&format!("k{key}"), &"v".repeat(500))).expect("there is room");
    }
    keep_changing(&mut world, 5, change);
    assert_eq!(hosts.iter().filter(|host| value_at(&world, **host, hosts[0], "k5").is_some()).count(), 8);
}
