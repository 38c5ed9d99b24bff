//! Measures how many joins and departures per second a cluster can take. Members join and leave at a fixed rate. This
//! is repeated with higher rates until the other nodes learn of these changes too late.
//!
//! The experiment measures two times. The first is the time from the start of a new member until 99 % of the other
//! nodes see it as up. The second is the time from a member's departure until 99 % of the nodes that saw it as up know
//! that it is gone. Only nodes that are present during the whole of that time count. As long as the bandwidth limits of
//! the nodes have room for all updates, these spread as fast as a single one. At higher rates updates have to wait, and
//! the times become longer and longer.
//!
//! The cluster *lags* at a rate if more than a twentieth of the joins, or of the departures, is late. A change is late
//! if it becomes known later than [`Setup::lag`] allows, or never. A departure is *skipped* if the chosen node has not
//! joined yet. It then counts as late too, because fewer members have left than the rate demands. Each new node joins
//! through one random member.
//!
//! For comparison, the limit of memberlist at 10,000 nodes follows from its constants. Every 200 ms it sends one packet
//! of 1,400 bytes to each of 3 peers, and it sends each update of about 100 bytes 20 times. That is enough for about
//! 4.5 joins and as many departures per second, at 21 kB per node and second.

use bruit::wire::State;
use bruit::{BootId, Instant, Node, Params, Phase, Profile, Span};

use super::distribution::Distribution;
use super::known_changes::{KnownChanges, SpreadingChange};
use super::runs::{MemoryNeed, Progress, Runs, trace_of};
use super::{Base, Memory, SetupError, check_capacities, check_range, millis};
use crate::{Death, HostId, Spec, World};

/// The cluster lags at a rate if more than 1/`LATE_MAX_ONE_IN` of the joins, or of the departures, become known too
/// late.
const LATE_MAX_ONE_IN: u64 = 20;

/// The parameters of the experiment, which measures how many joins and departures per second a cluster can take.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes at the beginning, their configuration, and the properties of their network.
    pub base: Base,
    /// The rates to try, one after the other, in joins per second. The same number of members leaves per second. The
    /// experiment ends with the first rate at which more than a twentieth of these changes becomes known too late.
    pub rates: Vec<f64>,
    /// The time for which members join and leave at each rate.
    pub watch: Span,
    /// The time within which 99 % of the nodes must know of a join or a departure. The cluster is too slow for a rate
    /// if more than a twentieth of the joins, or of the departures, take longer.
    pub lag: Span,
    /// The number of runs, and the seed of the first.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes and one run. The rates double from 5 to 320 joins per second and last 20 s each.
    /// A join or a departure is late if 99 % of the nodes know of it only after more than 2 s.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(1_000, profile),
            rates: (0..7).map(|k| 5.0 * f64::from(1 << k)).collect(),
            watch: Span::secs(20),
            lag: Span::secs(2),
            runs: Runs { count: 1, seed: 1 },
        }
    }

    /// Returns the parameters that the nodes need at this rate of joins, and the memory that all of them need together.
    fn params(&self, rate: f64) -> Result<(Params, MemoryNeed), SetupError> {
        // The member tables need room for all members that join at this rate, because departed members keep their slots
        // for a while.
        let params = self.base.params(self.changes(rate).saturating_add(64))?;
        let need = self.base.memory_need(&params)?;
        Ok((params, need))
    }

    /// Returns the number of nodes that join in total at this rate. The same number of nodes leaves.
    fn changes(&self, rate: f64) -> u32 {
        (rate * self.watch.as_micros() as f64 / 1e6).ceil() as u32
    }
}

/// The results for one rate of joins and departures, over all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The number of joins per second. The same number of members leaves per second.
    pub rate: f64,
    /// The time from the start of a new node until 99 % of the nodes saw it as up, in milliseconds.
    pub join_known_ms: Distribution,
    /// The time from the command to leave until 99 % of the nodes knew that the member was gone, in milliseconds.
    pub leave_known_ms: Distribution,
    /// The number of joins and departures that more than 1 % of the nodes still did not know 5 s after the last change.
    pub unknown: u64,
    /// The number of departures that did not happen, because the chosen node had not joined yet.
    pub skipped: u64,
    /// The UDP payload that each node sent per second on average, in bytes.
    pub bytes_per_node_s: f64,
    /// The number of times that a node declared a member dead, or believed such a claim, although the member had not
    /// left.
    pub false_deaths: u64,
    /// Whether more than a twentieth of the joins, or of the departures, became known too late.
    pub lags: bool,
    /// The memory that the nodes allocate, with room for the new members.
    pub memory: Memory,
}

/// The results of the experiment, which measures how many joins and departures per second a cluster can take.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// One row for each rate that was tried.
    pub rows: Vec<Row>,
    /// The highest rate, in joins per second, at which the nodes learned of joins and departures in time. `None` if
    /// they were late at every rate.
    pub ceiling: Option<f64>,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Measures how many joins and departures per second a cluster can take.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_watched(10, setup.runs, setup.watch)?;
    setup.rates.iter().try_for_each(|rate| check_range("rate", *rate, 0.01..=10_000.0))?;
    let mut report = Report { rows: Vec::new(), ceiling: None, trace_hash: 0 };
    let mut traces = Vec::new();
    let all: Vec<_> = setup.rates.iter().map(|rate| setup.params(*rate)).collect::<Result<_, _>>()?;
    let each = setup.runs.count;
    for ((rate, (params, need)), nth) in setup.rates.iter().zip(&all).zip(0..) {
        let memory = setup.base.memory(params);
        let progress = |done, _| progress(each * nth + done, each * all.len() as u32);
        let played = setup.runs.try_play(*need, &progress, |seed| play(setup, *rate, params, seed))?;
        traces.extend(played.iter().map(|p| p.trace));
        let row = row(setup, *rate, memory, &played);
        let lags = row.lags;
        report.rows.push(row);
        if lags {
            break;
        }
        report.ceiling = Some(*rate);
    }
    report.trace_hash = trace_of(traces);
    Ok(report)
}

/// The results of one run at one rate. The times are those of [`KnownChanges::times_ms`].
struct RunResult {
    join_known_ms: Vec<Option<f64>>,
    leave_known_ms: Vec<Option<f64>>,
    skipped: u64,
    bytes_per_node_s: f64,
    false_deaths: u64,
    trace: u64,
}

/// Summarizes the runs at one rate.
fn row(setup: &Setup, rate: f64, memory: Memory, played: &[RunResult]) -> Row {
    let all = |of: fn(&RunResult) -> &Vec<Option<f64>>| played.iter().flat_map(of).copied().collect::<Vec<_>>();
    let (joins, leaves) = (all(|p| &p.join_known_ms), all(|p| &p.leave_known_ms));
    let known = |times: &[Option<f64>]| times.iter().copied().flatten().collect::<Distribution>();
    let (join_known_ms, leave_known_ms) = (known(&joins), known(&leaves));
    let unknown = joins.iter().chain(&leaves).filter(|time| time.is_none()).count() as u64;
    let skipped = played.iter().map(|p| p.skipped).sum();
    let late =
        |times: &[Option<f64>]| times.iter().filter(|ms| ms.is_none_or(|ms| ms > millis(setup.lag))).count() as u64;
    let too_many = |late: u64, of: u64| late * LATE_MAX_ONE_IN > of;
    let lags =
        too_many(late(&joins), joins.len() as u64) || too_many(late(&leaves) + skipped, leaves.len() as u64 + skipped);
    Row {
        rate,
        join_known_ms,
        leave_known_ms,
        unknown,
        skipped,
        bytes_per_node_s: played.iter().map(|p| p.bytes_per_node_s).sum::<f64>() / played.len() as f64,
        false_deaths: played.iter().map(|p| p.false_deaths).sum(),
        lags,
        memory,
    }
}

/// The simulated cluster while one rate is tried.
struct ChurningCluster<'a> {
    world: World<KnownChanges>,
    params: &'a Params,
    /// The nodes that are not leaving. Some of them may still be joining.
    members: Vec<HostId>,
    /// The nodes that are leaving or have left, and whose process still runs.
    leaving: Vec<HostId>,
    /// The number of nodes that have joined so far.
    joins: u32,
    /// The number of departures that did not happen, because the chosen node had not joined yet.
    skipped: u64,
}

fn play(setup: &Setup, rate: f64, params: &Params, seed: u64) -> Result<RunResult, SetupError> {
    let changes = setup.changes(rate);
    let mut world = setup.base.watched(seed, changes.saturating_add(1), KnownChanges::default());
    let members = world.form(&setup.base.specs(params))?;
    world.run_for(Span::secs(20));
    let (sent, begin) = (world.tally().bytes, world.now());
    let mut cluster = ChurningCluster { world, params, members, leaving: Vec::new(), joins: 0, skipped: 0 };
    let gap = Span::nanos((1e9 / rate) as u64);
    for change in 0..changes {
        cluster.join_and_leave(begin + gap * change, gap)?;
    }
    let lasted = cluster.world.now().since(begin).as_micros() as f64 / 1e6;
    let bytes_per_node_s = (cluster.world.tally().bytes - sent) as f64 / lasted / f64::from(setup.base.nodes);
    cluster.world.run_for(Span::secs(5));
    check_capacities(&cluster.world)?;
    let changes = &cluster.world.observer;
    Ok(RunResult {
        join_known_ms: KnownChanges::times_ms(&changes.joins),
        leave_known_ms: KnownChanges::times_ms(&changes.leaves),
        skipped: cluster.skipped,
        bytes_per_node_s,
        false_deaths: changes.false_deaths,
        trace: cluster.world.trace(),
    })
}

impl ChurningCluster<'_> {
    /// Returns the index of a random node in `members`.
    fn draw_member(&mut self) -> usize {
        self.world.rng().below(self.members.len() as u32) as usize
    }

    /// Returns a random host through which a new node can join. If possible, this is a host that has joined itself. A
    /// host that is still joining could leave again before it can admit the new node.
    fn draw_seed(&mut self) -> HostId {
        let drawn = self.draw_member();
        let (before, from) = self.members.split_at(drawn);
        let member = from.iter().chain(before).find(|host| self.has_joined(**host));
        *member.unwrap_or(&self.members[drawn])
    }

    fn has_joined(&self, host: HostId) -> bool {
        self.world.node(host).is_some_and(|node| node.phase() == Phase::Joined)
    }

    fn boot_id(&self, host: HostId) -> Option<BootId> {
        self.world.node(host).map(|node: &Node| node.me().boot)
    }

    /// Lets one node join and one leave, each at a random moment between `from` and `from + gap`. The moments are
    /// random because changes at regular intervals could all fall into the same phase of the gossip rounds, which would
    /// distort the measured times.
    fn join_and_leave(&mut self, from: Instant, gap: Span) -> Result<(), SetupError> {
        let micros = gap.as_micros() as u32;
        let mut at = || from + Span::micros(u64::from(self.world.rng().below(micros.max(1))));
        let (join_at, leave_at) = (at(), at());
        self.world.run_for(join_at.min(leave_at).since(self.world.now()));
        if join_at <= leave_at {
            self.join_one()?;
            self.world.run_for(leave_at.since(self.world.now()));
            self.let_one_leave();
        } else {
            self.let_one_leave();
            self.world.run_for(join_at.since(self.world.now()));
            self.join_one()?;
        }
        self.world.run_for((from + gap).since(self.world.now()));
        self.stop_departed();
        Ok(())
    }

    /// Starts a new node, which joins through a random member.
    fn join_one(&mut self) -> Result<(), SetupError> {
        let seed = self.draw_seed();
        let seed = self.world.addr(seed);
        let joined = self.members.iter().copied().filter(|host| self.has_joined(*host));
        let change = SpreadingChange::among(joined, self.world.now());
        self.joins += 1;
        let host = self.world.start(&Spec::new(&format!("c{}", self.joins), self.params.clone()), &[seed])?;
        if let Some(boot) = self.boot_id(host) {
            self.world.observer.joins.insert(boot, change);
        }
        self.members.push(host);
        Ok(())
    }

    /// Lets a random member leave. Counts the departure as skipped if the chosen node has not joined yet.
    fn let_one_leave(&mut self) {
        let at = self.draw_member();
        let host = self.members[at];
        let (id, boot, now) = (self.world.id(host), self.boot_id(host), self.world.now());
        let sees_it_up = |other: &HostId| *other != host && self.world.sees(*other, id).is_some_and(State::is_up);
        let change = SpreadingChange::among(self.members.iter().copied().filter(sees_it_up), now);
        if self.has_joined(host) && self.world.leave(host).is_ok() {
            self.members.swap_remove(at);
            self.world.observer.stop_waiting_for(host, now);
            self.leaving.push(host);
            boot.map(|boot| self.world.observer.leaves.insert(boot, change));
        } else {
            self.skipped += 1;
        }
    }

    /// Stops the processes of the nodes that have left.
    fn stop_departed(&mut self) {
        let left =
            |world: &World<KnownChanges>, host: HostId| world.node(host).is_none_or(|node| node.phase() == Phase::Left);
        for at in (0..self.leaving.len()).rev() {
            if left(&self.world, self.leaving[at]) {
                self.world.crash(self.leaving.swap_remove(at), Death::Silent);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_joins_or_leaves_mean_lag() {
        let setup = Setup::new(Profile::Lan);
        let memory = Memory { node_bytes: 0, all_bytes: 0 };
        let lags = |join_known_ms: Vec<Option<f64>>, leave_known_ms: Vec<Option<f64>>, skipped| {
            let played =
                RunResult { join_known_ms, leave_known_ms, skipped, bytes_per_node_s: 0.0, false_deaths: 0, trace: 0 };
            row(&setup, 1.0, memory, &[played]).lags
        };
        let of = |late: usize, how: Option<f64>| {
            let mut times = vec![Some(2_000.0); 100];
            times[..late].fill(how);
            times
        };
        for late in [None, Some(2_001.0)] {
            assert!(!lags(of(5, late), of(5, late), 0), "a twentieth may be late");
            assert!(lags(of(6, late), of(0, late), 0) && lags(of(0, late), of(6, late), 0), "{late:?}");
        }
        assert!(!lags(of(0, None), of(0, None), 5) && lags(of(0, None), of(0, None), 6), "skipped");
        assert!(!lags(Vec::new(), Vec::new(), 0), "nothing was late");
    }
}
