//! Measures a steady stream: urgent rumors that one node publishes at a constant rate. After the first of them, nodes
//! send the payloads along a tree, so that each node gets about one copy.

use bruit::internals::wire::{Kind, Section, rumor_ids};
use bruit::{Class, Event, Instant, Order, Publication, RumorId, Span, Topic};

use super::distribution::Distribution;
use super::rumors::{Row, Setup};
use super::runs::{Progress, RunEnded, trace_of};
use super::{Retained, SetupError, check_capacities, check_range, millis};
use crate::{HostId, Observer, Passing, World};

/// The least number of rumors at the beginning of each stream that are not measured. While these spread, the nodes form
/// the tree along which they send the later rumors.
const WARM_UP: u32 = 100;
/// The least number of measured rumors in a stream.
const RUNS_A_WORLD: u32 = 25;
/// The time between two rumors in [`run`], in gossip intervals.
const GAP_INTERVALS: u32 = 2;
/// The most rumors in a second.
const RATE_MAX: u32 = 20_000;
/// The number of gossip intervals for which the last rumor is observed.
const WATCHED_INTERVALS: u32 = 40;
/// The least number of rumors that a node retains.
const RETAINED: u32 = 256;

/// The spread of one rumor.
#[derive(Clone, Debug)]
struct Spread {
    published_at: Instant,
    /// The time from the publication until each of the other nodes received the rumor.
    receipts: Vec<Span>,
    copies: u64,
}

/// An observer that notes the spread of the measured rumors of one publisher.
#[derive(Debug, Default)]
struct Watch {
    /// The first measured rumor.
    first: Option<RumorId>,
    rumors: Vec<Spread>,
    /// The bytes of all datagrams that contained copies of rumors, or reported that a copy was unnecessary.
    bytes: u64,
}

impl Watch {
    fn spread_of(&mut self, id: RumorId) -> Option<&mut Spread> {
        let first = self.first.filter(|first| (first.origin, first.boot) == (id.origin, id.boot))?;
        self.rumors.get_mut(usize::try_from(id.sequence.checked_sub(first.sequence)?).ok()?)
    }
}

impl Observer for Watch {
    fn sent(&mut self, passing: &Passing<'_>) {
        if self.first.is_none() {
            return;
        }
        let mut has_rumors = false;
        for section in passing.sections().into_iter().flatten() {
            if let Section::Rumors(rumors) = section {
                has_rumors = true;
                for id in rumor_ids(rumors) {
                    if let Some(spread) = self.spread_of(id) {
                        spread.copies += 1;
                    }
                }
            }
        }
        if has_rumors || passing.has(Kind::RumorFeedback) {
            self.bytes += passing.bytes.len() as u64;
        }
    }

    fn event(&mut self, at: Instant, _: HostId, event: &Event) {
        if let Event::Rumor(rumor) = event
            && let Some(spread) = self.spread_of(rumor.id)
        {
            spread.receipts.push(at.since(spread.published_at));
        }
    }
}

/// Runs the experiment with the nodes, links, payload and number of rumors of `setup`. Returns a row like those of
/// [`rumors::run`](super::rumors::run), but without [`Row::residue`] and [`Row::told`], which are measured in a cluster
/// whose nodes do not request missing rumors.
///
/// # Errors
/// If the setup is invalid, or if the simulation exceeds one of its capacities.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Row, SetupError> {
    run_with_gap(setup, Span::from(setup.base.config.gossip_interval) * GAP_INTERVALS, progress).map(|(row, _)| row)
}

/// Like [`run`], but publishes `rate` rumors in a second instead of one in two gossip intervals. Also returns a hash
/// over all datagrams.
///
/// # Errors
/// As [`run`], and if the rate is not between 1 and 20,000.
pub fn run_at(setup: &Setup, rate: u32, progress: Progress<'_>) -> Result<(Row, u64), SetupError> {
    check_range("rate", rate, 1..=RATE_MAX)?;
    run_with_gap(setup, Span::secs(1) / rate, progress)
}

/// How a stream is published.
#[derive(Clone, Copy)]
struct Pace {
    /// The time between two rumors.
    gap: Span,
    /// The number of rumors that are not measured.
    warm_up: u32,
}

fn run_with_gap(setup: &Setup, gap: Span, progress: Progress<'_>) -> Result<(Row, u64), SetupError> {
    setup.base.check_nodes(3)?;
    setup.runs.check()?;
    // A dense stream is measured for a gossip interval, after a warm-up of two.
    let in_interval = Span::from(setup.base.config.gossip_interval).as_nanos() / gap.as_nanos().max(1);
    let in_interval = in_interval.min(RATE_MAX.into()) as u32;
    let pace = Pace { gap, warm_up: WARM_UP.max(2 * in_interval) };
    let rumors = RETAINED.max(4 * in_interval).next_power_of_two();
    let retained = Retained { origins: 1, window: 2 * rumors, rumors, bytes: rumors * setup.payload.max(16) };
    let params = setup.base.publishing(0, retained)?;
    let need = setup.base.memory_need(&params)?;
    let streams =
        setup.runs.play_in_clusters(RUNS_A_WORLD.max(in_interval), need, progress, |seed, count, ended| {
            let mut world = setup.base.watched(seed, 0, Watch::default());
            let hosts = world.form(&setup.base.specs(&params))?;
            world.run_for(Span::secs(10));
            for host in &hosts {
                world.subscribe(*host, None, Order::Arrival).expect("there is room for one topic");
            }
            play(setup, &mut world, &hosts, (pace, count), ended);
            check_capacities(&world)?;
            Ok((core::mem::take(&mut world.observer), world.trace()))
        })?;
    let (streams, traces): (Vec<Watch>, Vec<u64>) = streams.into_iter().unzip();
    Ok((row(setup, &streams), trace_of(traces)))
}

/// Publishes one stream, and observes its last `count` rumors.
fn play(setup: &Setup, world: &mut World<Watch>, hosts: &[HostId], (pace, count): (Pace, u32), ended: RunEnded<'_>) {
    let source = hosts[world.rng().below(hosts.len() as u32) as usize];
    let payload = vec![7; setup.payload as usize];
    for nth in 0..pace.warm_up + count {
        world.run_for(pace.gap);
        if let Some(measured) = nth.checked_sub(pace.warm_up) {
            if measured == 0 {
                let boot = world.node(source).expect("nobody crashes here").me().boot.tag();
                world.observer.first =
                    Some(RumorId { origin: world.id(source), boot, sequence: u64::from(pace.warm_up) + 1 });
            }
            // The first copies leave during the publication, so the observer must know of the rumor beforehand.
            let published_at = world.now();
            world.observer.rumors.push(Spread { published_at, receipts: Vec::new(), copies: 0 });
            ended();
        }
        let publication = Publication { topic: Topic::new("news"), class: Class::Urgent, payload: &payload };
        // The store holds all rumors of a dense stream, and the budgets permit a sparse one.
        world.publish(source, publication).expect("a member with room for its origin publishes");
    }
    world.run_for(Span::from(setup.base.config.gossip_interval) * WATCHED_INTERVALS);
}

fn row(setup: &Setup, streams: &[Watch]) -> Row {
    let nodes = f64::from(setup.base.nodes);
    let others = setup.base.nodes as usize - 1;
    let spreads = || streams.iter().flat_map(|stream| &stream.rumors);
    let time = |nth: usize| spreads().filter_map(|spread| spread.receipts.get(nth - 1).copied().map(millis)).collect();
    let bytes_per_rumor = |stream: &Watch| stream.bytes as f64 / stream.rumors.len().max(1) as f64 / nodes;
    Row {
        rule: setup.base.config.rumor_rule,
        residue: Distribution::default(),
        told: Distribution::default(),
        copies: spreads().map(|spread| spread.copies as f64 / nodes).collect(),
        bytes: streams.iter().map(bytes_per_rumor).collect(),
        // This is the time until 99.9 % of the nodes have the rumor. The publisher is one of them, but is not in
        // `receipts`, so subtract one.
        nearly_ms: time(((setup.base.nodes as usize * 999).div_ceil(1_000) - 1).max(1)),
        all_ms: time(others),
        missed: spreads().map(|spread| others.saturating_sub(spread.receipts.len()) as u64).sum(),
    }
}
