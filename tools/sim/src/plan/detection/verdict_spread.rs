//! Computes how long it takes until all members know that a member was declared dead. Each member forwards this verdict
//! at the first receipt (eager push). Gossip rounds then reach the members that forwarding has missed.
//!
//! - *Forwarding* takes a few hops. Let f be the fanout and s the share of datagrams that arrive. The verdict follows a
//!   graph in which each member has f senders and f receivers. It misses a member if none of the senders reaches it, so
//!   it misses a share u of the members, with `u = (1 - s + s·u)^f`. With the same probability it stops among the first
//!   few members, so that nearly all others are missed. If f·s is at most 1,
//!   forwarding always stops early.
//! - *A gossip round* reduces the uninformed share u to u·e^(-f·s·(1-u)), as in [`model`](crate::plan::model). A verdict
//!   travels as a *claim*, like every update about a member. A node sends the first claims without delay. Later claims
//!   must wait, because their rate is limited to [`claims_per_second`](bruit::Config::claims_per_second).
//!
//! The number of members that are still uninformed has nearly a Poisson distribution, because each of them is missed
//! nearly independently of the others.

use bruit::internals::CLAIMS_BURST;
use libm::{exp, log};

use super::Watch;
use crate::plan::PlanError;
use crate::plan::error::within;
use crate::plan::event::poisson_at_most;
use crate::plan::model::share_of;

/// The computation ends when the chance that too few members know the verdict is at most this.
const UNREACHED_MAX: f64 = 1e-9;
/// The maximum number of rounds that are computed. If the verdict needs more rounds to spread, the result treats it as
/// if it had spread in the last computed round.
const ROUNDS_MAX: u32 = 10_000;

/// Returns the time that forwarding takes, in seconds: the number of hops to the last member, times the one-way
/// latency.
pub fn forwarding_seconds(watch: &Watch) -> f64 {
    let branching = (f64::from(watch.config.fanout) * (1.0 - watch.loss)).max(1.5);
    let hops = (log(f64::from(watch.members)) / log(branching)).ceil();
    hops * watch.round_trip.as_secs_f64() / 2.0
}

/// Returns how long it takes from the verdict until this share of the living members knows it. The result is a
/// distribution: pairs of a time in seconds and its chance, the shortest time first.
pub fn seconds_to_share(watch: &Watch, share: f64) -> Result<Vec<(f64, f64)>, PlanError> {
    within("coverage", share, f64::MIN_POSITIVE, 1.0)?;
    let members = f64::from(watch.members);
    let uninformed_max = f64::from(watch.members - share_of(watch.members, share));
    let (fanout, arrives) = (f64::from(watch.config.fanout), 1.0 - watch.loss);
    let pushes = fanout * arrives;
    let nearly_all = 1.0 - 1.0 / members;
    // Solve the equation for u, which is in the head of this file, by iteration.
    let step = |u: f64, _| (1.0 - arrives + arrives * u).powi(watch.config.fanout as i32);
    let stops_early = if pushes > 1.0 { (0..200).fold(0.0, step) } else { 1.0 };
    let missed = stops_early.min(nearly_all);
    // The share of uninformed members in two cases: if forwarding has reached most members, and if it has stopped
    // early.
    let (mut uninformed, mut uninformed_if_stopped) = (missed, nearly_all);
    let (mut distribution, mut reached) = (Vec::new(), 0.0);
    for round in 0..ROUNDS_MAX {
        let enough = |uninformed: f64| poisson_at_most(members * uninformed, uninformed_max);
        let reached_now = (1.0 - stops_early) * enough(uninformed) + stops_early * enough(uninformed_if_stopped);
        debug_assert!(reached_now >= reached - UNREACHED_MAX, "no member forgets the verdict");
        distribution.push((forwarding_seconds(watch) + rounds_seconds(watch, round), reached_now - reached));
        reached = reached_now;
        if reached >= 1.0 - UNREACHED_MAX {
            break;
        }
        uninformed *= exp(-pushes * (1.0 - uninformed));
        uninformed_if_stopped *= exp(-pushes * (1.0 - uninformed_if_stopped));
    }
    // If nearly all datagrams are lost, the share may not be reached within `ROUNDS_MAX` rounds. Add the remaining
    // chance to the last computed time, although the spread takes longer.
    if let Some((_, chance)) = distribution.last_mut().filter(|_| reached < 1.0 - UNREACHED_MAX) {
        *chance += 1.0 - reached;
    }
    Ok(distribution)
}

/// Returns how long a member takes to repeat a verdict in this many gossip rounds, in seconds.
///
/// The limit on claims (updates about members) per second delays only the later rounds. A node may send a claim to
/// `fanout` members [`CLAIMS_BURST`] times before the limit applies. The first of these times is the forwarding.
fn rounds_seconds(watch: &Watch, rounds: u32) -> f64 {
    let c = &watch.config;
    let interval = c.gossip_interval.as_secs_f64();
    let interval_at_limit = f64::from(c.fanout) / f64::from(c.claims_per_second.max(1));
    let unlimited = rounds.min(CLAIMS_BURST - 1);
    f64::from(unlimited) * interval + f64::from(rounds - unlimited) * interval.max(interval_at_limit)
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use bruit::Config;

    use super::*;

    fn watch(fanout: u32, loss: f64) -> Watch {
        let config = Config { fanout, ..Config::default() };
        Watch { members: 1_000, loss, round_trip: Duration::from_micros(500), config }
    }

    fn mean(distribution: &[(f64, f64)]) -> f64 {
        distribution.iter().map(|(time, chance)| time * chance).sum()
    }

    #[test]
    fn forwarding_alone_reaches_all_without_loss() {
        let all = seconds_to_share(&watch(4, 0.0), 1.0).expect("makes sense");
        assert!(all.len() == 1 && (all[0].1 - 1.0).abs() < 1e-6, "{all:?}");
    }

    #[test]
    fn gossip_rounds_reach_the_members_that_forwarding_misses() {
        let all = seconds_to_share(&watch(4, 0.2), 1.0).expect("makes sense");
        assert!((all.iter().map(|(_, chance)| chance).sum::<f64>() - 1.0).abs() < 1e-6, "{all:?}");
        // Forwarding misses a little more than 0.2^4 of the members: 1.64 of 1,000. After one gossip round 0.07 of them
        // are left on average.
        assert!((all[0].1 - exp(-1.64)).abs() < 0.01 && (all[0].1 + all[1].1 - exp(-0.07)).abs() < 0.01, "{all:?}");
        let most = seconds_to_share(&watch(4, 0.2), 0.97).expect("makes sense");
        assert!(most[0].1 > 0.97, "{most:?}");
    }

    #[test]
    fn weak_forwarding_leaves_only_rounds() {
        // By Pittel's formula, push with fanout 1 takes log2 N + ln N + 1.17 rounds for N nodes. The first three rounds
        // take 0.1 s each. After them, the limit on claims per second allows only five rounds per second.
        let rounds = libm::log2(1_000.0) + log(1_000.0) + 1.17;
        let one = mean(&seconds_to_share(&watch(1, 0.0), 1.0).expect("makes sense"));
        assert!((one - (0.3 + 0.2 * (rounds - 3.0))).abs() < 1.0, "{one} s, {rounds} rounds");
        // With half of the datagrams lost it takes longer than without loss.
        let lossy = mean(&seconds_to_share(&watch(2, 0.5), 1.0).expect("makes sense"));
        assert!(lossy > mean(&seconds_to_share(&watch(2, 0.0), 1.0).expect("makes sense")) * 1.5, "{lossy} s");
    }

    #[test]
    fn invalid_share_is_refused() {
        assert!([0.0, -0.1, 1.1, f64::NAN].into_iter().all(|share| seconds_to_share(&watch(4, 0.0), share).is_err()));
    }
}
