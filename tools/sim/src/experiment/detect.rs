//! Measures how long it takes until a crash is noticed, and until all members know of it. One host of a cluster without
//! other faults crashes.
//!
//! In SWIM (Das, Gupta, Motivala 2002, §3.1 and §5), each of N members pings one random other member in each period T.
//! So a crashed member is pinged within a period with probability 1 - 1/e. Counted in whole periods, the first ping
//! without an answer comes after e/(e-1) = 1.582 periods on average. In a real cluster the periods of the members begin
//! at different moments. The time until the first ping then has an exponential distribution, with a mean of T and a
//! 99th percentile of 4.6 T. Neither depends on N.
//!
//! In bruit, two neighbours watch each member (see [`Config::accusers`](bruit::Config::accusers)), so the first ping
//! comes within one period. With `accusers` at 0, bruit's nodes probe in random order, as in SWIM.
//!
//! The experiment measures four times, all from the crash:
//!
//! - *First pinged*: the first member pings the crashed one. The numbers of the paper are about this time.
//! - *First detected*: the first member suspects the crashed one. This is a few ack time-outs later, because a member
//!   first pings three times and asks helpers. In a large and young cluster, members do not yet know the round-trip
//!   times to each other. They then use the time-out [`ack_prior`](bruit::Config::ack_prior).
//! - *Declared*: the first member declares the crashed one dead, at the end of the suspicion.
//! - *All detected*: all members know that the crashed one is dead.
//!
//! The whole host crashes, so no kernel reports a closed port. Each crash is at a random moment, and the crashed host
//! is back before the next crash.
//!
//! *Difference from the formulas above*: with `accusers` at 0, a member pings all others in a shuffled order (SWIM
//! §4.3). This limits the time until a given member pings the crashed one. It does not change when the first ping by
//! any member comes.

use bruit::wire::Kind;
use bruit::{Event, Instant, NodeId, Profile, Span};
use libm::{exp, expm1};

use super::distribution::Distribution;
use super::runs::{Progress, RunEnded, Runs, trace_of};
use super::{Base, Memory, SetupError, check_capacities};
use crate::plan::{Detection, Milestone, Watch as PlannedWatch};
use crate::{Death, HostId, Latency, Observer, Passing, World};

/// The maximum number of crashes in one simulated cluster, one after the other.
const RUNS_A_CLUSTER: u32 = 20;
/// The experiment waits at most this many probe intervals until all members know of a crash. After the restart of the
/// crashed node, it waits at most as long again until all nodes see each other.
const GIVE_UP_INTERVALS: u32 = 120;

/// The parameters of the experiment, which measures how soon a crash is noticed.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the properties of their network.
    pub base: Base,
    /// The time for which all nodes run before the first crash, and again after a crashed host has returned.
    pub settle: Span,
    /// The number of crashes, and the first seed. Each simulated cluster has 20 crashes, and the next cluster uses the
    /// next seed.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 100 nodes and 200 crashes, with at least 10 s before each crash.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self { base: Base::new(100, profile), settle: Span::secs(10), runs: Runs { count: 200, seed: 1 } }
    }
}

/// The measured times until a crash is noticed. All times are counted from the crash, and are in milliseconds unless
/// the field says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The time until the first member pinged the crashed one.
    pub first_pinged_ms: Distribution,
    /// The number of probe intervals until the first member pinged the crashed one, rounded up.
    pub first_pinged_periods: Distribution,
    /// The time until the first member suspected the crashed one.
    pub first_detected_ms: Distribution,
    /// The time until the first member declared the crashed one dead.
    pub declared_ms: Distribution,
    /// The time until all members knew that the crashed one was dead.
    pub all_detected_ms: Distribution,
    /// The time until the first member pinged the crashed one, for each crash, in ascending order.
    pub first_pinged: Vec<f64>,
    /// The time until all members knew that the crashed one was dead, for each crash, in ascending order.
    pub all_detected: Vec<f64>,
    /// The number of crashes that some member still did not know after 120 probe intervals.
    pub missed: u32,
    /// The number of times that a member declared a living one dead, or believed such a claim.
    pub false_positives: u64,
    /// The number of times that a member began to suspect a living one.
    pub false_suspicions: u64,
    /// The results that the SWIM paper and the mathematical model in [`plan`](crate::plan) predict.
    pub theory: Theory,
    /// The memory that the nodes allocate.
    pub memory: Memory,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results that the SWIM paper and the mathematical model in [`plan`](crate::plan) predict.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Theory {
    /// The mean number of probe intervals until the crashed member is first pinged in SWIM: e/(e-1).
    pub periods: f64,
    /// The mean time until the crashed member is first pinged in SWIM, in milliseconds. It equals the probe interval.
    /// The 99th percentile is ln 100 times as long.
    pub first_pinged_ms: f64,
    /// The time until the first suspicion as the model in [`plan`](crate::plan) predicts it: median and 99th
    /// percentile, in milliseconds.
    pub first_detected_ms: (f64, f64),
    /// The time until all members know of the crash as the model in [`plan`](crate::plan) predicts it: median and 99th
    /// percentile, in milliseconds.
    pub all_detected_ms: (f64, f64),
}

impl Theory {
    /// Returns the chance that any member pings the crashed one within this many milliseconds in SWIM.
    #[must_use]
    pub fn first_pinged_within(&self, ms: f64) -> f64 {
        -expm1(-ms / self.first_pinged_ms)
    }

    fn of(base: &Base) -> Result<Self, SetupError> {
        let one_way = match base.link.latency {
            Latency::Constant(span) => span,
            Latency::Uniform(least, most) => (least + most) / 2,
            Latency::LogNormal { median, .. } => median,
        };
        let round_trip = core::time::Duration::from_nanos((one_way * 2).as_nanos());
        let (members, loss) = (base.nodes, f64::from(base.link.loss_permille) / 1_000.0);
        let plan = Detection::of(PlannedWatch { members, loss, round_trip, config: base.config.clone() })?;
        let ms = |milestone| [0.5, 0.99].map(|chance| plan.quantile(milestone, chance) * 1e3);
        let pair = |[p50, p99]: [f64; 2]| (p50, p99);
        let e = exp(1_f64);
        Ok(Self {
            periods: e / (e - 1.0),
            first_pinged_ms: base.config.probe_interval.as_secs_f64() * 1e3,
            first_detected_ms: pair(ms(Milestone::Suspected)),
            all_detected_ms: pair(ms(Milestone::Known)),
        })
    }
}

/// Measures how long it takes until a crash is noticed, and until all members know of it.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(3)?;
    setup.runs.check()?;
    let theory = Theory::of(&setup.base)?;
    let params = setup.base.params(0)?;
    let (memory, need) = (setup.base.memory(&params), setup.base.memory_need(&params)?);
    let played = setup
        .runs
        .play_in_clusters(RUNS_A_CLUSTER, need, progress, |seed, crashes, ended| play(setup, seed, crashes, ended))?;
    let crashes: Vec<_> = played.iter().flat_map(|world| &world.crashes).collect();
    let sorted_ms = |time: fn(&Crash) -> Option<Span>| -> Vec<f64> {
        let mut sample: Vec<_> = crashes.iter().filter_map(|c| time(c)).map(|s| s.as_nanos() as f64 * 1e-6).collect();
        sample.sort_by(f64::total_cmp);
        sample
    };
    let (first_pinged, all_detected) = (sorted_ms(|c| c.pinged_after), sorted_ms(|c| c.known_after));
    let period = theory.first_pinged_ms;
    Ok(Report {
        first_pinged_ms: first_pinged.iter().copied().collect(),
        first_pinged_periods: first_pinged.iter().map(|ms| (ms / period).ceil()).collect(),
        first_detected_ms: sorted_ms(|c| c.suspected_after).into_iter().collect(),
        declared_ms: sorted_ms(|c| c.declared_after).into_iter().collect(),
        all_detected_ms: all_detected.iter().copied().collect(),
        missed: crashes.iter().filter(|c| c.known_after.is_none()).count() as u32,
        first_pinged,
        all_detected,
        false_positives: played.iter().map(|world| world.false_positives).sum(),
        false_suspicions: played.iter().map(|world| world.false_suspicions).sum(),
        theory,
        memory,
        trace_hash: trace_of(played.iter().map(|world| world.trace)),
    })
}

/// The results of one simulated cluster.
struct RunResult {
    crashes: Vec<Crash>,
    false_positives: u64,
    false_suspicions: u64,
    trace: u64,
}

fn play(setup: &Setup, seed: u64, crashes: u32, ended: RunEnded<'_>) -> Result<RunResult, SetupError> {
    let nodes = setup.base.nodes;
    let mut world = setup.base.watched(seed, 0, CrashWatch::new(nodes));
    let hosts = world.form(&setup.base.specs(&setup.base.params(0)?))?;
    let interval = Span::from(setup.base.config.probe_interval);
    let mut played = Vec::with_capacity(crashes as usize);
    for nth in 0..crashes as usize {
        // Wait for a random part of a probe interval, so that the crashes are at different moments of the members'
        // intervals.
        let wait = Span::nanos(world.rng().next_u64() % interval.as_nanos().max(1));
        world.run_for(setup.settle + wait);
        let (victim, seed_node) = (hosts[nth % hosts.len()], hosts[(nth + 1) % hosts.len()]);
        played.push(crash_one(&mut world, victim, interval * GIVE_UP_INTERVALS));
        let seed_addr = world.addr(seed_node);
        world.restart(victim, None, &[seed_addr])?;
        world.run_until(interval * GIVE_UP_INTERVALS, |world| world.all_see(nodes as usize));
        ended();
    }
    check_capacities(&world)?;
    let watch = &world.observer;
    let (false_positives, false_suspicions) = (watch.false_positives, watch.false_suspicions);
    Ok(RunResult { crashes: played, false_positives, false_suspicions, trace: world.trace() })
}

/// Crashes one host. Then waits until all other members know that it is dead, but not longer than `limit`.
fn crash_one(world: &mut World<CrashWatch>, victim: HostId, limit: Span) -> Crash {
    let (began, id) = (world.now(), world.id(victim));
    world.crash(victim, Death::Silent);
    world.observer.victim = Some((victim, id));
    world.observer.crashed_at = began;
    world.observer.crash = Crash::default();
    world.observer.knows.fill(false);
    while world.observer.crash.known_after.is_none() && world.now().since(began) < limit && world.step() {}
    world.observer.victim = None;
    world.observer.crash
}

/// The times after which one crash was noticed, counted from the crash.
#[derive(Clone, Copy, Debug, Default)]
struct Crash {
    pinged_after: Option<Span>,
    suspected_after: Option<Span>,
    declared_after: Option<Span>,
    known_after: Option<Span>,
}

/// An observer that notes when the other members ping and suspect the crashed host, and declare it dead.
struct CrashWatch {
    /// The crashed host and its node, while the experiment waits for the detection.
    victim: Option<(HostId, NodeId)>,
    crashed_at: Instant,
    crash: Crash,
    /// Whether each node knows of the crash, by host index.
    knows: Vec<bool>,
    false_positives: u64,
    false_suspicions: u64,
}

impl CrashWatch {
    fn new(nodes: u32) -> Self {
        Self {
            victim: None,
            crashed_at: Instant::ZERO,
            crash: Crash::default(),
            knows: vec![false; nodes as usize],
            false_positives: 0,
            false_suspicions: 0,
        }
    }

    fn is_victim(&self, id: NodeId) -> bool {
        self.victim.is_some_and(|(_, victim)| victim == id)
    }

    fn on_suspected(&mut self, at: Instant, id: NodeId) {
        if self.is_victim(id) {
            self.crash.suspected_after.get_or_insert(at.since(self.crashed_at));
        } else {
            self.false_suspicions += 1;
        }
    }

    fn on_failed(&mut self, at: Instant, host: HostId, id: NodeId) {
        if !self.is_victim(id) {
            self.false_positives += 1;
            return;
        }
        let after = at.since(self.crashed_at);
        self.crash.suspected_after.get_or_insert(after);
        self.crash.declared_after.get_or_insert(after);
        self.knows[host.index()] = true;
        if self.knows.iter().filter(|knows| **knows).count() + 1 == self.knows.len() {
            self.crash.known_after.get_or_insert(after);
        }
    }
}

impl Observer for CrashWatch {
    fn sent(&mut self, passing: &Passing<'_>) {
        let pings = self.victim.is_some_and(|(host, _)| passing.to == Some(host) && passing.has(Kind::Ping));
        if pings {
            self.crash.pinged_after.get_or_insert(passing.at.since(self.crashed_at));
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        if let Event::Suspected(member) = event {
            self.on_suspected(at, member.id);
        } else if let Event::Failed(member) = event {
            self.on_failed(at, host, member.id);
        }
    }
}
