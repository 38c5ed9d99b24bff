//! Measures how fast rumors spread within a zone and to other zones, and how much traffic crosses between zones.

use std::collections::BTreeMap;
use std::sync::Arc;

use bruit::internals::wire::{MIN_MAX_DATAGRAM, Section, rumor_ids};
use bruit::{Class, Event, Instant, Order, Params, Profile, Publication, RumorId, Span, Topic};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::{Base, Retained, SetupError, check_capacities, check_range, millis};
use crate::network::HEADER_BYTES;
use crate::{HostId, Latency, Link, Observer, Passing, Spec, World};

/// The time after the start of a cluster by which all members have announced themselves to the others.
const SETTLED: Span = Span::secs(20);
/// The time between two rumors. A rumor that has not reached a member by then does not count as received.
const BETWEEN_RUMORS: Span = Span::secs(3);
/// The parameters of the experiment, which measures the spread of rumors and the traffic in several zones.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes in all zones together, their configuration, and the links within a zone.
    pub base: Base,
    /// The number of zones.
    pub zones: u32,
    /// The link between two zones.
    pub between: Link,
    /// The number of rumors that are published, one after the other.
    pub rumors: u32,
    /// The time for which the traffic of the cluster is measured before the first rumor.
    pub watch: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 300 nodes in 3 zones with links of 40 ms between them, and one run with 20 rumors.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(300, profile),
            zones: 3,
            between: Link { latency: Latency::Constant(Span::millis(40)), ..Link::default() },
            rumors: 20,
            watch: Span::secs(60),
            runs: Runs { count: 1, seed: 1 },
        }
    }
}

/// The measured times and traffic.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Milliseconds from the publication until a member of the publisher's zone received the rumor. There is one value
    /// for each rumor and member.
    pub inside_ms: Distribution,
    /// Milliseconds from the publication until a member of another zone received the rumor. There is one value for each
    /// rumor and member.
    pub across_ms: Distribution,
    /// The number of copies of a rumor that were sent to another zone. There is one value for each rumor and zone.
    pub copies: Distribution,
    /// The number of members that did not receive a rumor within 3 s, summed over all rumors.
    pub late: u64,
    /// Bytes per second from one zone to another while no rumor is published, with the headers of IP and UDP.
    pub quiet_bytes_between_s: f64,
    /// Bytes per second that a node sends within its zone while no rumor is published, with the headers of IP and UDP.
    pub quiet_bytes_inside_per_node_s: f64,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// An observer that records which hosts received the last rumor, how many copies of rumors went to other zones, and how
/// many bytes were sent.
#[derive(Default)]
struct ZoneTraffic {
    /// The number of zones.
    zones: u32,
    /// The hosts that have received the last rumor, each with the time.
    delivered: Vec<(HostId, Instant)>,
    /// The number of copies of each rumor that were sent to each zone from other zones.
    copies: BTreeMap<(RumorId, u32), u32>,
    /// The bytes sent within zones (first) and between zones (second).
    bytes: [u64; 2],
}

impl ZoneTraffic {
    /// Returns the number of the zone of a host.
    const fn zone(&self, host: HostId) -> u32 {
        host.index() as u32 % self.zones
    }
}

impl Observer for ZoneTraffic {
    fn sent(&mut self, passing: &Passing<'_>) {
        let Some(to) = passing.to.map(|to| self.zone(to)) else { return };
        let crosses = self.zone(passing.from) != to;
        self.bytes[usize::from(crosses)] += (passing.bytes.len() + HEADER_BYTES) as u64;
        if !crosses {
            return;
        }
        for section in passing.sections().into_iter().flatten() {
            if let Section::Rumors(rumors) = section {
                rumor_ids(rumors).for_each(|id| *self.copies.entry((id, to)).or_default() += 1);
            }
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        if let Event::Rumor(_) = event {
            self.delivered.push((host, at));
        }
    }
}

/// The results of one run.
struct RunResult {
    inside_ms: Vec<f64>,
    across_ms: Vec<f64>,
    copies: Vec<f64>,
    late: u64,
    /// The bytes sent within zones (first) and between zones (second) while no rumor was published.
    quiet_bytes: [u64; 2],
    trace: u64,
}

/// Measures how fast rumors spread within a zone and to other zones, and how much traffic crosses between zones.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    check_range("zones", setup.zones, 2..=50)?;
    check_range("rumors", setup.rumors, 1..=10_000)?;
    setup.base.check_watched(setup.zones * 3, setup.runs, setup.watch)?;
    let (origins, bytes) = (setup.rumors.min(setup.base.nodes), 64 * MIN_MAX_DATAGRAM as u32);
    let params = setup.base.publishing(0, Retained { origins, window: 64, rumors: 1_024, bytes })?;
    let need = setup.base.memory_need(&params)?;
    let played = setup.runs.try_play(need, progress, |seed| play(setup, &params, seed))?;
    let all = |of: fn(&RunResult) -> &Vec<f64>| played.iter().flat_map(of).copied().collect();
    let seconds = setup.watch.as_nanos() as f64 / 1e9 * played.len() as f64;
    let quiet_bytes_s = |crosses: usize| played.iter().map(|p| p.quiet_bytes[crosses]).sum::<u64>() as f64 / seconds;
    let pairs = f64::from(setup.zones * (setup.zones - 1));
    Ok(Report {
        inside_ms: all(|p| &p.inside_ms),
        across_ms: all(|p| &p.across_ms),
        copies: all(|p| &p.copies),
        late: played.iter().map(|p| p.late).sum(),
        quiet_bytes_between_s: quiet_bytes_s(1) / pairs,
        quiet_bytes_inside_per_node_s: quiet_bytes_s(0) / f64::from(setup.base.nodes),
        trace_hash: trace_of(played.iter().map(|p| p.trace)),
    })
}

fn play(setup: &Setup, params: &Params, seed: u64) -> Result<RunResult, SetupError> {
    let mut world = setup.base.watched(seed, 0, ZoneTraffic { zones: setup.zones, ..ZoneTraffic::default() });
    let names: Vec<String> = (0..setup.zones).map(|zone| format!("z{zone}")).collect();
    for from in &names {
        for to in names.iter().filter(|to| *to != from) {
            world.network.set_zones(from, to, setup.between);
        }
    }
    let params = Arc::new(params.clone());
    let zone = |n: u32| names[(n % setup.zones) as usize].clone();
    let spec = |n| Spec { zone: zone(n), ..Spec::new(&format!("n{n}"), params.clone()) };
    let hosts = world.form(&(0..setup.base.nodes).map(spec).collect::<Vec<_>>())?;
    world.run_for(SETTLED);
    world.observer.bytes = [0; 2];
    world.run_for(setup.watch);
    let quiet_bytes = world.observer.bytes;
    for host in &hosts {
        world
            .subscribe(*host, None, Order::Arrival)
            .map_err(|_| SetupError::Together("a node refused to subscribe"))?;
    }
    let mut played = RunResult { inside_ms: vec![], across_ms: vec![], copies: vec![], late: 0, quiet_bytes, trace: 0 };
    for _ in 0..setup.rumors {
        let publisher = hosts[world.rng().below(hosts.len() as u32) as usize];
        publish_one(&mut world, publisher, &mut played)?;
    }
    check_capacities(&world)?;
    Ok(RunResult { trace: world.trace(), ..played })
}

/// Publishes a rumor, and adds the times at which members receive it to `played`.
fn publish_one(world: &mut World<ZoneTraffic>, publisher: HostId, played: &mut RunResult) -> Result<(), SetupError> {
    let (begin, zones) = (world.now(), world.observer.zones);
    world.observer.delivered.clear();
    let publication = Publication { topic: Topic::new("zones"), class: Class::Urgent, payload: &[0; 64] };
    let id = world.publish(publisher, publication).map_err(|_| SetupError::Together("a node refused to publish"))?;
    world.run_for(BETWEEN_RUMORS);
    let home = world.observer.zone(publisher);
    for (host, at) in &world.observer.delivered {
        let times = if world.observer.zone(*host) == home { &mut played.inside_ms } else { &mut played.across_ms };
        times.push(millis(at.since(begin)));
    }
    let copies = |zone: u32| world.observer.copies.get(&(id, zone)).copied().unwrap_or(0);
    played.copies.extend((0..zones).filter(|zone| *zone != home).map(|zone| f64::from(copies(zone))));
    played.late += (world.hosts().count() - 1 - world.observer.delivered.len()) as u64;
    Ok(())
}
