//! Measures when nodes receive a rumor, and how many copies of it are sent. The results allow a comparison of the rumor
//! classes, and of the rules by which nodes stop sending a rumor in their gossip rounds.
//!
//! Each rumor is published in two clusters. In one of them, nodes compare which rumors they have, and request those
//! that they lack. This cluster shows the time and the cost. In the other one, nodes request nothing. It shows the
//! share of nodes that a rumor does not reach without requests, which is the *residue* of Demers et al. (PODC 1987).
//!
//! The times are compared with a mathematical model ([`EventTime`]), in which all nodes send in gossip rounds and never
//! stop. Nodes that forward a rumor at first receipt can be faster than this model, and nodes that stop sending can be
//! slower.

use bruit::internals::wire::{Kind, Mode, Section, rumor_ids};
use bruit::{Class, Event, Instant, Order, Params, Profile, Publication, Rule, RumorId, Span, Topic};

use super::distribution::Distribution;
use super::runs::{Progress, RunEnded, Runs, trace_of};
use super::{Base, Retained, SetupError, check_capacities, millis};
use crate::plan::{EventTime, Model, Scenario};
use crate::{HostId, Latency, Observer, Passing, World};

/// The maximum number of rumors that are published in one simulated cluster, one after the other, each by a different
/// node.
const RUNS_A_CLUSTER: u32 = 50;
/// The number of gossip intervals for which a rumor is observed. By then, nodes no longer send it in gossip rounds, and
/// have requested it if they lacked it.
const WATCHED_INTERVALS: u32 = 40;
/// The number of rumors that a node retains.
const RETAINED: u32 = 256;

/// The parameters of the experiment, which measures the spread of rumors.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The priority class of the rumors, such as urgent or normal.
    pub class: Class,
    /// The rules by which nodes stop sending a rumor. Each gives one row of results. The rule has no effect on urgent
    /// rumors, so one rule is enough for them.
    pub rules: Vec<Rule>,
    /// The payload of a rumor, in bytes.
    pub payload: u32,
    /// The number of rumors, and the random seed of the first simulated cluster.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes and 100 rumors of 64 bytes. Nodes stop sending a rumor by the default rule of the
    /// profile.
    #[must_use]
    pub fn new(class: Class, profile: Profile) -> Self {
        let base = Base::new(1_000, profile);
        let rules = vec![base.config.rumor_rule];
        Self { base, class, rules, payload: 64, runs: Runs { count: 100, seed: 1 } }
    }

    /// Returns the times that the mathematical model predicts. Returns `None` if the latency is not constant.
    fn planned(&self) -> Result<Option<Planned>, SetupError> {
        let Latency::Constant(latency) = self.base.link.latency else { return Ok(None) };
        let interval = Span::from(self.base.config.gossip_interval).as_nanos() as f64;
        let model = Model::try_from(Scenario {
            nodes: self.base.nodes,
            mode: Mode::Push,
            fanout: self.base.config.fanout,
            loss: f64::from(self.base.link.loss_permille) / 1_000.0,
            dead: 0.0,
        })?;
        let model = EventTime::of(&model, latency.as_nanos() as f64 / interval)?;
        let ms = |goal, chance| model.quantile(goal, chance) * interval / 1e6;
        Ok(Some(Planned { nearly_ms: [0.5, 0.99].map(|c| ms(1, c)), all_ms: [0.5, 0.99].map(|c| ms(2, c)) }))
    }
}

/// The times that the mathematical model predicts, each as median and 99th percentile.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Planned {
    /// Milliseconds until 99.9 % of the nodes are informed.
    pub nearly_ms: [f64; 2],
    /// Milliseconds until all nodes are informed.
    pub all_ms: [f64; 2],
}

/// The results for one rule. Each [`Distribution`] summarizes the values of all rumors.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The rule by which nodes stop sending a rumor.
    pub rule: Rule,
    /// The share of nodes that a rumor does not reach if nodes do not request the rumors that they lack.
    pub residue: Distribution,
    /// The number of copies of a rumor that a node sends on average if nodes do not request the rumors that they lack.
    pub told: Distribution,
    /// The number of copies of a rumor that a node sends on average, including those that other nodes have requested.
    pub copies: Distribution,
    /// The bytes that a node sends on average in datagrams that contain a copy, or report that the receiver of a copy
    /// already had the rumor.
    pub bytes: Distribution,
    /// Milliseconds from the publication until 99.9 % of the nodes had the rumor.
    pub nearly_ms: Distribution,
    /// Milliseconds from the publication until all nodes had the rumor.
    pub all_ms: Distribution,
    /// The number of nodes that still lacked a rumor at the end of the observation, summed over all rumors.
    pub missed: u64,
}

/// The measured spread of rumors.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// One row for each rule.
    pub rows: Vec<Row>,
    /// The times that the mathematical model predicts; `None` if the latency is not constant.
    pub planned: Option<Planned>,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// An observer that notes when nodes receive the rumor that is spreading, and counts its copies.
#[derive(Debug, Default)]
struct RumorWatch {
    /// The rumor that is spreading.
    id: Option<RumorId>,
    receipts: Vec<Instant>,
    copies: u64,
    bytes: u64,
}

impl Observer for RumorWatch {
    fn sent(&mut self, passing: &Passing<'_>) {
        let Some(id) = self.id else { return };
        let before = self.copies;
        for section in passing.sections().into_iter().flatten() {
            if let Section::Rumors(rumors) = section {
                self.copies += rumor_ids(rumors).filter(|sent| *sent == id).count() as u64;
            }
        }
        if self.copies > before || passing.has(Kind::RumorFeedback) {
            self.bytes += passing.bytes.len() as u64;
        }
    }

    fn event(&mut self, at: Instant, _: HostId, event: &Event) {
        if let Event::Rumor(rumor) = event
            && self.id == Some(rumor.id)
        {
            self.receipts.push(at);
        }
    }
}

/// The spread of one rumor.
struct RumorRecord {
    /// Milliseconds until each of the other nodes received the rumor.
    receipts_ms: Vec<f64>,
    copies: u64,
    /// The bytes of payload in datagrams that contained a copy, or reported that the receiver of a copy already had the
    /// rumor.
    bytes: u64,
}

/// Measures when nodes receive a rumor, and how many copies of it are sent.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(3)?;
    setup.runs.check()?;
    let planned = setup.planned()?;
    let (mut rows, mut traces) = (Vec::new(), Vec::new());
    let each = setup.runs.count;
    let all = each * 2 * setup.rules.len() as u32;
    for (rule, nth) in setup.rules.iter().zip(0..) {
        let [without_repair, with_repair] = [false, true].map(|repairs| {
            let before = each * (2 * nth + u32::from(repairs));
            play(setup, *rule, repairs, &|done, _| progress(before + done, all))
        });
        let ((without_repair, push_traces), (with_repair, repair_traces)) = (without_repair?, with_repair?);
        rows.push(row(setup, *rule, &without_repair, &with_repair));
        traces.extend(push_traces.into_iter().chain(repair_traces));
    }
    Ok(Report { rows, planned, trace_hash: trace_of(traces) })
}

/// Summarizes the rumors that were sent with one rule, in clusters without and with requests for missing rumors.
fn row(setup: &Setup, rule: Rule, without_repair: &[RumorRecord], with_repair: &[RumorRecord]) -> Row {
    let nodes = f64::from(setup.base.nodes);
    let others = setup.base.nodes as usize - 1;
    let missed = |record: &RumorRecord| others.saturating_sub(record.receipts_ms.len());
    // Returns the time until `nth` nodes had received a rumor, for each rumor. Leaves out rumors that fewer nodes
    // received.
    let time = |nth: usize| with_repair.iter().filter_map(|record| record.receipts_ms.get(nth - 1).copied()).collect();
    let per_node = |record: &RumorRecord| record.copies as f64 / nodes;
    Row {
        rule,
        residue: without_repair.iter().map(|record| missed(record) as f64 / nodes).collect(),
        told: without_repair.iter().map(per_node).collect(),
        copies: with_repair.iter().map(per_node).collect(),
        bytes: with_repair.iter().map(|record| record.bytes as f64 / nodes).collect(),
        // This is the time until 99.9 % of the nodes have the rumor. The publisher has it from the beginning, so
        // subtract one.
        nearly_ms: time(((setup.base.nodes as usize * 999).div_ceil(1_000) - 1).max(1)),
        all_ms: time(others),
        missed: with_repair.iter().map(|record| missed(record) as u64).sum(),
    }
}

/// Publishes all rumors with one rule. `repairs`: whether nodes request rumors that they lack. Returns the records of
/// all rumors, and for each cluster a hash over its datagrams.
fn play(
    setup: &Setup,
    rule: Rule,
    repairs: bool,
    progress: Progress<'_>,
) -> Result<(Vec<RumorRecord>, Vec<u64>), SetupError> {
    let mut base = setup.base.clone();
    (base.config.rumor_rule, base.config.rumor_digests) = (rule, repairs);
    let runs_a_cluster = RUNS_A_CLUSTER.min(base.nodes);
    let bytes = RETAINED * setup.payload.max(16);
    let params = base.publishing(0, Retained { origins: runs_a_cluster, window: 64, rumors: RETAINED, bytes })?;
    let need = base.memory_need(&params)?;
    let played = setup.runs.play_in_clusters(runs_a_cluster, need, progress, |seed, count, ended| {
        let (world, hosts) = create_cluster(&base, &params, seed)?;
        play_in_cluster(setup, world, &hosts, count, ended)
    })?;
    let (records, traces): (Vec<_>, Vec<_>) = played.into_iter().unzip();
    Ok((records.into_iter().flatten().collect(), traces))
}

/// Creates a cluster in which all nodes subscribe to all topics. Lets it run for 10 s, so that no update about its
/// members is still spreading.
fn create_cluster(base: &Base, params: &Params, seed: u64) -> Result<(World<RumorWatch>, Vec<HostId>), SetupError> {
    let mut world = base.watched(seed, 0, RumorWatch::default());
    let hosts = world.form(&base.specs(params))?;
    world.run_for(Span::secs(10));
    for host in &hosts {
        world.subscribe(*host, None, Order::Arrival).expect("a subscription to all topics needs no room");
    }
    Ok((world, hosts))
}

/// Publishes `count` rumors in one cluster, each by a different node.
fn play_in_cluster(
    setup: &Setup,
    mut world: World<RumorWatch>,
    hosts: &[HostId],
    count: u32,
    ended: RunEnded<'_>,
) -> Result<(Vec<RumorRecord>, u64), SetupError> {
    let first = world.rng().below(hosts.len() as u32);
    let source = |nth: u32| hosts[(first + nth) as usize % hosts.len()];
    let records = (0..count).map(|nth| publish_one(setup, &mut world, source(nth))).inspect(|_| ended()).collect();
    check_capacities(&world)?;
    Ok((records, world.trace()))
}

/// Publishes a rumor after a random part of a gossip interval, and observes its spread.
fn publish_one(setup: &Setup, world: &mut World<RumorWatch>, source: HostId) -> RumorRecord {
    let interval = Span::from(setup.base.config.gossip_interval);
    let wait = Span::nanos(u64::from(world.rng().below(interval.as_nanos() as u32)));
    world.run_for(wait);
    let payload = vec![7; setup.payload as usize];
    let publication = Publication { topic: Topic::new("news"), class: setup.class, payload: &payload };
    // The first copies leave during the call of `publish`, so the observer must know the id beforehand.
    let boot = world.node(source).expect("no node crashes in this experiment").me().boot.tag();
    let id = RumorId { origin: world.id(source), boot, sequence: 1 };
    let begin = world.now();
    world.observer = RumorWatch { id: Some(id), ..RumorWatch::default() };
    let published = world.publish(source, publication).expect("a member with room for its origin publishes");
    assert_eq!(published, id, "seed {}: each node publishes once", world.seed());
    world.run_for(interval * WATCHED_INTERVALS);
    let receipts_ms = world.observer.receipts.iter().map(|at| millis(at.since(begin))).collect();
    RumorRecord { receipts_ms, copies: world.observer.copies, bytes: world.observer.bytes }
}
