//! Tests when a node begins its probe rounds. A node that is told to align them (`Node::align_probes`) begins them at
//! multiples of a given time. Each round shows in the ping that it sends to the only other member.

use bruit::internals::wire::{Datagram, Section, Sections};
use bruit::{Instant, Phase, Profile, Span};

use crate::common::bare::{BareNetwork, Driver};
use crate::common::pair::joined_pair;
use crate::common::params::params;

/// The time at which the node joins.
const JOINED: Instant = Instant::from_nanos(3);

/// Returns two members. The first begins its probe rounds at multiples of `grid`.
fn pair(seed: u64, grid: Span) -> BareNetwork {
    let params = params(Profile::Lan, 4);
    let pair = joined_pair(&params, seed, JOINED, |node| node.align_probes(grid));
    assert!(pair.nodes.iter().all(|node| node.phase() == Phase::Joined && node.members().count() == 2));
    pair
}

fn is_ping(bytes: &[u8]) -> bool {
    let datagram = Datagram::parse(bytes).expect("a header");
    let mut sections = Sections::check(datagram.body()).expect("well-formed");
    sections.any(|section| matches!(section, Section::Ping(_)))
}

/// Runs both nodes until the first one begins a probe round. Returns the time.
fn round(pair: &mut BareNetwork) -> Instant {
    let mut pinged = false;
    while !pinged {
        pair.step(|from, bytes| pinged |= from == 0 && is_ping(bytes));
    }
    pair.now
}

#[test]
fn aligned_rounds_stay_on_the_grid() {
    let grid = Span::millis(250);
    let on_grid = |at: Instant| at.as_nanos().is_multiple_of(grid.as_nanos());
    let mut moments = [0; 4];
    for seed in 0..64 {
        let first = round(&mut pair(seed, grid));
        assert!(on_grid(first) && first <= JOINED + Span::secs(1) + grid, "{first:?}");
        moments[(first.as_nanos() / grid.as_nanos() % 4) as usize] += 1;
        for (late, next) in [(Span::millis(7), Some(first + Span::secs(1))), (Span::millis(4_007), None)] {
            // The same nodes again, but the timer of the first round fires late.
            let mut pair = pair(seed, grid);
            run_before(&mut pair, first);
            pair.now = first + late;
            pair.tick(|_, _| ());
            let second = round(&mut pair);
            assert!(on_grid(second) && second > first + late, "{late:?} late: {second:?}");
            assert!(next.is_none_or(|next| next == second), "{late:?} late: {second:?}");
        }
    }
    assert!(moments.iter().all(|&n| n > 5), "spread over the moments: {moments:?}");
}

/// Runs the timers that are due before `end`.
fn run_before(pair: &mut BareNetwork, end: Instant) {
    while pair.nodes.next_timer().is_some_and(|(at, _)| at < end) {
        pair.step(|_, _| ());
    }
}

#[test]
fn unaligned_rounds_begin_anywhere() {
    let beyond = (0..64).filter(|&seed| !round(&mut pair(seed, Span::ZERO)).as_nanos().is_multiple_of(1_000_000));
    assert_eq!(beyond.count(), 64);
}
