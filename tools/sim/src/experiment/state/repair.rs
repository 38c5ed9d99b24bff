//! Measures how many bytes and round trips two nodes need to agree again. Both hold the keys of thousands of owners,
//! and only a few keys differ.
//!
//! The experiment counts all datagrams about replicated state in both directions. The time begins with the first of
//! them, and is given in round trips. The wait after a lost datagram counts too, so loss raises this number.

use core::time::Duration;

use bruit::wire::Kind;
use bruit::{Config, Instant, Profile, Sends, Span};

use super::feed::{OwnerKeys, feed, params_for_owners};
use super::{KEYS, STATE_KINDS};
use crate::experiment::runs::MemoryNeed;
use crate::experiment::{Distribution, Progress, Runs, SetupError, check_capacities, check_range, trace_of};
use crate::{Bounds, Fate, HostId, Latency, Link, Observer, Passing, Spec, World};

/// The latency of a datagram.
const LATENCY: Span = Span::millis(2);
/// The longest time that the nodes may need to agree.
const LIMIT: Span = Span::secs(600);

/// The parameters of the experiment, which measures the repair of a difference between two nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of owners whose keys both nodes hold.
    pub owners: u32,
    /// The number of keys that differ between the two nodes. They belong to different owners, as long as there are
    /// enough owners.
    pub differ: u32,
    /// The share of datagrams that are lost in each direction, in thousandths.
    pub loss_permille: u32,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Default for Setup {
    /// Returns a setup of 1,000 owners, 1 differing key, no loss and 20 runs.
    fn default() -> Self {
        Self { owners: 1_000, differ: 1, loss_permille: 0, runs: Runs { count: 20, seed: 1 } }
    }
}

/// The measured cost of a repair. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Bytes of UDP payload in all datagrams about replicated state that both nodes together sent until they agreed.
    pub bytes: Distribution,
    /// Datagrams about replicated state that both nodes together sent until they agreed.
    pub datagrams: Distribution,
    /// Round trips from the first datagram about replicated state until both nodes agreed.
    pub round_trips: Distribution,
    /// The number of datagrams with checksums of the sender's state, with which a comparison begins.
    pub comparisons: Distribution,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// An observer that counts the datagrams about replicated state.
#[derive(Debug, Default)]
struct SyncTraffic {
    datagrams: u64,
    bytes: u64,
    /// The time of the first datagram about state.
    first_at: Option<Instant>,
    /// The number of datagrams with keys and values.
    pages: u64,
    /// The number of datagrams with checksums of the sender's keys and values.
    sums: u64,
}

impl Observer for SyncTraffic {
    fn sent(&mut self, passing: &Passing<'_>) {
        if STATE_KINDS.iter().any(|kind| passing.has(*kind)) {
            self.datagrams += 1;
            self.bytes += passing.bytes.len() as u64;
            self.first_at = self.first_at.or(Some(passing.at));
            self.sums += u64::from(passing.has(Kind::StateSums));
            self.pages += u64::from(passing.has(Kind::StatePage));
        }
    }
}

/// The results of one run.
struct RunResult {
    bytes: f64,
    datagrams: f64,
    round_trips: f64,
    comparisons: f64,
    trace: u64,
}

/// Measures how many bytes and round trips two nodes need to agree again.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    check_range("owners", setup.owners, 1..=super::OWNERS_MAX)?;
    check_range("differ", setup.differ, 1..=setup.owners.saturating_mul(KEYS))?;
    setup.runs.check()?;
    let played = setup.runs.try_play(MemoryNeed::NEGLIGIBLE, progress, |seed| play(setup, seed))?;
    let over_runs = |figure: fn(&RunResult) -> f64| played.iter().map(figure).collect();
    Ok(Report {
        bytes: over_runs(|run| run.bytes),
        datagrams: over_runs(|run| run.datagrams),
        round_trips: over_runs(|run| run.round_trips),
        comparisons: over_runs(|run| run.comparisons),
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

fn play(setup: &Setup, seed: u64) -> Result<RunResult, SetupError> {
    // The long suspicion ensures that no node is declared dead while probes are lost. With one send per update, hardly
    // any traffic disturbs the measurement.
    let config = Config {
        pause_to_forgive: Duration::from_secs(60),
        sends: Sends::Times(1),
        bytes_per_second: 1 << 30,
        ..Config::new(Profile::Lan)
    };
    let params = params_for_owners(&config, 2, setup.owners)?;
    let mut world = World::watched(seed, Bounds { events: 0, ..Bounds::default() }, SyncTraffic::default());
    world.network.set_all(Link { latency: Latency::Constant(LATENCY), ..Link::default() });
    let hosts = world.form(&["a", "b"].map(|name| Spec::new(name, params.clone())))?;
    let [a, b] = [hosts[0], hosts[1]];
    world.run_for(Span::secs(10));
    // Drop all datagrams about state while the nodes receive their different states.
    let drop_state = |passing: &Passing<'_>| {
        if STATE_KINDS.iter().any(|kind| passing.has(*kind)) { Fate::Drop } else { Fate::Pass }
    };
    world.meddle(Some(Box::new(drop_state)));
    for (host, sender) in [(a, b), (b, a)] {
        feed(&mut world, host, sender, (0..setup.owners).map(|nth| (nth, OwnerKeys::All)));
    }
    let stride = (setup.owners / setup.differ).max(1);
    let differing =
        (0..setup.differ).map(|nth| (nth * stride % setup.owners, OwnerKeys::Rewritten(nth / setup.owners)));
    // One of the two nodes also gets the keys that differ. The seed decides which node this is.
    let (host, sender) = if seed.is_multiple_of(2) { (a, b) } else { (b, a) };
    let (pages, sums) = (|count: &SyncTraffic| count.pages, |count: &SyncTraffic| count.sums);
    run_until_constant(&mut world, pages, Span::secs(5));
    feed(&mut world, host, sender, differing);
    run_until_constant(&mut world, pages, Span::secs(5));
    // The nodes may still repeat checksums, because the datagrams with them were dropped. Wait until this ends.
    run_until_constant(&mut world, sums, Span::millis(500));
    world.meddle(None);
    world.network.set_all(Link {
        latency: Latency::Constant(LATENCY),
        loss_permille: setup.loss_permille,
        ..Link::default()
    });
    world.observer = SyncTraffic::default();
    let root = |world: &World<SyncTraffic>, host: HostId| world.node(host).map(|node| node.state_root());
    assert_ne!(root(&world, a), root(&world, b), "seed {seed}: the two nodes differ");
    let began = world.now();
    while root(&world, a) != root(&world, b) && world.now().since(began) < LIMIT {
        world.step();
    }
    check_capacities(&world)?;
    let SyncTraffic { bytes, datagrams, first_at, sums, .. } = world.observer;
    let took = world.now().since(first_at.unwrap_or(began));
    Ok(RunResult {
        bytes: bytes as f64,
        datagrams: datagrams as f64,
        round_trips: took.as_nanos() as f64 / (LATENCY * 2).as_nanos() as f64,
        comparisons: sums as f64,
        trace: world.trace(),
    })
}

/// Runs the simulation until the number that `count_of` returns has not changed for the length of `pause`.
fn run_until_constant(world: &mut World<SyncTraffic>, count_of: impl Fn(&SyncTraffic) -> u64, pause: Span) {
    let began = world.now();
    while world.now().since(began) < LIMIT {
        let before = count_of(&world.observer);
        world.run_for(pause);
        if count_of(&world.observer) == before {
            return;
        }
    }
    panic!("the nodes do not stop sending");
}
