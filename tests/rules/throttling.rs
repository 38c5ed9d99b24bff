//! Tests members that have a quota of processor time and use it up, so that each runs only for a part of every 100 ms.

use bruit::{Profile, Span};
use bruit_sim::{Death, HostId, World};

use crate::common::clusters::joined;
use crate::common::params::params;
use crate::rules::support::failures;

const PERIOD_MS: u64 = 100;
const STEP_MS: u64 = 5;

/// How long a host runs in each period, and by how much its period begins after that of the host before it.
#[derive(Clone, Copy, Debug)]
struct Quota {
    runs_ms: u64,
    shift_ms: u64,
}

impl Quota {
    /// Lets the hosts run under this quota for whole periods, until `is_done`. Returns whether that came within `seconds`.
    fn run(self, world: &mut World, hosts: &[HostId], seconds: u64, is_done: impl Fn(&World) -> bool) -> bool {
        for millis in (0..seconds * 1_000).step_by(STEP_MS as usize) {
            if millis.is_multiple_of(PERIOD_MS) && is_done(world) {
                return true;
            }
            for (nth, host) in (0..).zip(hosts) {
                match (millis + nth * self.shift_ms) % PERIOD_MS {
                    0 => world.resume(*host),
                    at if at == self.runs_ms => world.pause(*host),
                    _ => {}
                }
            }
            world.run_for(Span::millis(STEP_MS));
        }
        false
    }
}

#[test]
fn throttled_members_declare_only_the_failed_one_dead() {
    for (seed, runs_ms) in (0..).zip([10, 10, 20, 20, 30, 50, 70]) {
        for (shift_ms, death) in [(0, Death::Silent), (25, Death::Silent), (0, Death::Refusing), (25, Death::Refusing)]
        {
            let quota = Quota { runs_ms, shift_ms };
            let (mut world, hosts) = joined(seed, 5, &params(Profile::Lan, 8));
            quota.run(&mut world, &hosts, 30, |_| false);
            assert_eq!(failures(&world), 0, "{quota:?}");
            world.crash(hosts[4], death);
            let all_know = |world: &World| failures(world) == 4;
            assert!(quota.run(&mut world, &hosts[..4], 20, all_know), "{quota:?}, {death:?}: {}", failures(&world));
            quota.run(&mut world, &hosts[..4], 10, |_| false);
            assert!(failures(&world) == 4 && world.all_see(4), "{quota:?}, {death:?}");
        }
    }
}
