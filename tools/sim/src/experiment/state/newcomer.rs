//! Measures how much time and how many bytes a new node needs to fetch all replicated state.
//!
//! Three members hold the keys of thousands of owners, which are not members themselves. So the experiment measures
//! only the transfer of the state, and not the cost of thousands of members. The experiment
//! [`join_storm`](crate::experiment::join_storm) measures that.

use core::time::Duration;
use std::net::SocketAddr;

use bruit::{Config, Profile, Sends, Span};

use super::feed::{OwnerKeys, feed, params_for_owners};
use super::{KEY, KEYS, VALUE};
use crate::experiment::runs::MemoryNeed;
use crate::experiment::{Distribution, Progress, Runs, SetupError, check_capacities, check_range, trace_of};
use crate::{Bounds, Latency, Link, Observer, Passing, Spec, World};

/// A run is given up if the new node still lacks some keys after this time.
const LIMIT: Span = Span::secs(300);

/// The parameters of the experiment, which measures how a new node fetches all replicated state.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of owners whose keys the members hold.
    pub owners: u32,
    /// The profile of all nodes.
    pub profile: Profile,
    /// The share of datagrams that are lost in each direction, in thousandths.
    pub loss_permille: u32,
    /// The latency of a datagram.
    pub latency: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Default for Setup {
    /// Returns a setup of 10 runs with 1,000 owners, the profile `lan`, a latency of 100 µs and no loss.
    fn default() -> Self {
        let runs = Runs { count: 10, seed: 1 };
        Self { owners: 1_000, profile: Profile::Lan, loss_permille: 0, latency: Span::micros(100), runs }
    }
}

/// The measured cost of the transfer. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Milliseconds from the start of the new node until it is a member; infinite if it has not joined.
    pub joined_ms: Distribution,
    /// Milliseconds from the start of the new node until it is a member and holds all keys and values; infinite if this
    /// took too long.
    pub complete_ms: Distribution,
    /// Bytes of UDP payload to and from the new node until it held all keys and values.
    pub bytes: Distribution,
    /// Bytes of UDP payload to and from the new node, as a multiple of the size of all keys and values.
    pub times_state: Distribution,
    /// The size of all keys and values, in bytes.
    pub state_bytes: u64,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// An observer that counts the bytes to and from one address.
#[derive(Debug, Default)]
struct AddressTraffic {
    addr: Option<SocketAddr>,
    bytes: u64,
}

impl Observer for AddressTraffic {
    fn sent(&mut self, passing: &Passing<'_>) {
        let is_counted = [Some(passing.from_addr), Some(passing.to_addr)].contains(&self.addr);
        self.bytes += if is_counted { passing.bytes.len() as u64 } else { 0 };
    }
}

/// The results of one run.
struct RunResult {
    joined_ms: f64,
    complete_ms: f64,
    bytes: f64,
    trace: u64,
}

/// Measures how much time and how many bytes a new node needs to fetch all replicated state.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    check_range("owners", setup.owners, 1..=super::OWNERS_MAX)?;
    setup.runs.check()?;
    let played = setup.runs.try_play(MemoryNeed::NEGLIGIBLE, progress, |seed| play(setup, seed))?;
    let state_bytes = u64::from(setup.owners) * u64::from(KEYS) * (KEY + VALUE) as u64;
    Ok(Report {
        joined_ms: played.iter().map(|run| run.joined_ms).collect(),
        complete_ms: played.iter().map(|run| run.complete_ms).collect(),
        bytes: played.iter().map(|run| run.bytes).collect(),
        times_state: played.iter().map(|run| run.bytes / state_bytes as f64).collect(),
        state_bytes,
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

fn play(setup: &Setup, seed: u64) -> Result<RunResult, SetupError> {
    let config =
        Config { pause_to_forgive: Duration::from_secs(60), sends: Sends::Times(1), ..Config::new(setup.profile) };
    let params = params_for_owners(&config, 8, setup.owners)?;
    let mut world = World::watched(seed, Bounds { events: 0, ..Bounds::default() }, AddressTraffic::default());
    let link = Link { latency: Latency::Constant(setup.latency), ..Link::default() };
    world.network.set_all(link);
    let hosts = world.form(&["a", "b", "c"].map(|name| Spec::new(name, params.clone())))?;
    world.run_for(Span::secs(10));
    for (nth, host) in hosts.iter().enumerate() {
        let sender = hosts[(nth + 1) % hosts.len()];
        feed(&mut world, *host, sender, (0..setup.owners).map(|nth| (nth, OwnerKeys::All)));
    }
    world.run_for(Span::secs(60));
    world.network.set_all(Link { loss_permille: setup.loss_permille, ..link });
    let seeds: Vec<SocketAddr> = hosts.iter().map(|host| world.addr(*host)).collect();
    // Start the new node twice. The first start, without seeds, only determines its address, which the observer needs
    // before the node sends anything.
    let newcomer = world.start(&Spec::new("newcomer", params), &[])?;
    world.crash(newcomer, crate::Death::Silent);
    world.observer = AddressTraffic { addr: Some(world.addr(newcomer)), bytes: 0 };
    world.restart(newcomer, None, &seeds)?;
    let began = world.now();
    let root = world.node(hosts[0]).map(|node| node.state_root());
    let mut joined = None;
    let complete = world.run_until(LIMIT, |world| {
        let Some(node) = world.node(newcomer) else { return false };
        if node.phase() == bruit::Phase::Joined {
            joined.get_or_insert(world.now().since(began));
        }
        joined.is_some() && Some(node.state_root()) == root
    });
    check_capacities(&world)?;
    let millis = |span: Option<Span>| span.map_or(f64::INFINITY, |span| span.as_nanos() as f64 / 1e6);
    Ok(RunResult {
        joined_ms: millis(joined),
        complete_ms: millis(complete),
        bytes: world.observer.bytes as f64,
        trace: world.trace(),
    })
}
