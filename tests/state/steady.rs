//! Tests what must work while entries settle faster than a datagram travels, so that no two fingerprints are equal.

use bruit::{Config, Handover, Limits, Span, Write};
use bruit_sim::{Bounds, HostId, Latency, Link};

use super::shared::{seen, set};
use super::support::{Cluster, own};
use crate::common::clusters::{formed, numbered};
use crate::common::params::params_with;

fn distant(seed: u64) -> (Cluster, Vec<HostId>) {
    let params = params_with(&Config::default(), &Limits { state_keys: 16_384, ..Limits::for_members(16) });
    let link = Link { latency: Latency::Uniform(Span::millis(10), Span::millis(20)), ..Link::default() };
    formed(seed, Bounds::default(), link, &numbered(4, params))
}

/// Lets the writers take turns with 200 writes a second, for at most `seconds`. Returns whether `is_done` came true.
fn write_until(world: &mut Cluster, writers: &[HostId], seconds: usize, is_done: impl Fn(&Cluster) -> bool) -> bool {
    writers.iter().cycle().take(200 * seconds).any(|writer| {
        let key = format!("load{}", world.now().as_nanos() / 5_000_000 % 1_000);
        world.write(*writer, own(&key, "1")).expect("there is room");
        world.run_for(Span::millis(5));
        is_done(world)
    })
}

#[test]
fn a_handover_ends_when_another_member_has_the_keys() {
    for seed in 1..=6 {
        let (mut world, hosts) = distant(seed);
        let (leaver, writers) = (hosts[0], &hosts[1..2 + seed as usize % 3]);
        write_until(&mut world, writers, 3, |_| false);
        // The key settles before any other member has it.
        world.network.partition(&[&[leaver]]);
        world.write_shared(leaver, set("k", "v")).expect("there is room");
        write_until(&mut world, writers, 2, |_| false);
        world.network.heal();
        world.hand_over(leaver, Span::secs(5));
        let is_done = |world: &Cluster| world.node(leaver).expect("it runs").handover() == Some(Handover::Done);
        assert!(write_until(&mut world, writers, 3, is_done), "seed {seed}");
        assert!(hosts[1..].iter().any(|host| seen(&world, *host, "k") == "v"), "seed {seed}");
    }
}

#[test]
fn a_survey_accepts_a_lease_that_a_member_has_missed() {
    let (mut world, hosts) = distant(1);
    world.write(hosts[0], own("kept", "1")).expect("there is room");
    world.run_for(Span::secs(10));
    world.network.partition(&[&hosts[3..]]);
    world.write(hosts[0], Write { ttl: Some(Span::secs(1)), ..own("lease", "1") }).expect("there is room");
    world.run_for(Span::secs(2));
    world.network.heal();
    write_until(&mut world, &hosts[1..2], 10, |_| false);
    world.survey(hosts[0], world.node(hosts[0]).expect("it runs").last_write()).expect("it is a member");
    let all_hold = |world: &Cluster| world.node(hosts[0]).expect("it runs").coverage().expect("it asks").held == 4;
    assert!(write_until(&mut world, &hosts[1..2], 5, all_hold));
}
