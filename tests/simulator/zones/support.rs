//! Starts a simulated cluster in several zones, and records what travels between them.

use std::collections::BTreeMap;

use bruit::internals::wire::{Section, rumor_ids};
use bruit::{
    Class, Config, Event, Instant, Limits, Node, Order, Publication, RumorId, SharedOp, SharedValue, SharedWrite, Span,
    Topic, ZoneLinks,
};
use bruit_sim::{HostId, Latency, Link, Observer, Passing, World};

use crate::common::clusters::{all_agree, busy, form, in_zone};
use crate::common::params::params_with;

pub const ZONES: [&str; 3] = ["eu", "us", "ap"];

/// Records deliveries, deaths and the traffic between zones.
#[derive(Default)]
pub struct Watch {
    /// The zone of each host.
    pub zones: Vec<usize>,
    /// The number of copies of each rumor that were sent to another zone, by zone.
    pub copies: BTreeMap<(RumorId, usize), u32>,
    pub delivered: BTreeMap<RumorId, Vec<Instant>>,
    /// The datagrams sent within a zone and between zones.
    pub datagrams: [u64; 2],
    /// The bytes that were sent to each zone from the others in each second of the simulation, with the headers of IP
    /// and UDP.
    pub crossed: Vec<[u64; ZONES.len()]>,
    pub deaths: Vec<(HostId, Event)>,
}

impl Observer for Watch {
    fn sent(&mut self, passing: &Passing<'_>) {
        let (Some(from), Some(to)) = (self.zone(passing.from), passing.to.and_then(|to| self.zone(to))) else { return };
        self.datagrams[usize::from(from != to)] += 1;
        if from == to {
            return;
        }
        let second = (passing.at.as_nanos() / 1_000_000_000) as usize;
        if self.crossed.len() <= second {
            self.crossed.resize(second + 1, [0; ZONES.len()]);
        }
        self.crossed[second][to] += passing.bytes.len() as u64 + 28;
        for section in passing.sections().into_iter().flatten() {
            if let Section::Rumors(rumors) = section {
                rumor_ids(rumors).for_each(|id| *self.copies.entry((id, to)).or_default() += 1);
            }
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        match event {
            Event::Rumor(rumor) => self.delivered.entry(rumor.id).or_default().push(at),
            Event::Failed(_) => self.deaths.push((host, *event)),
            _ => {}
        }
    }
}

impl Watch {
    fn zone(&self, host: HostId) -> Option<usize> {
        self.zones.get(host.index()).copied()
    }
}

pub type Cluster = World<Watch>;

/// Returns a running cluster with `each` members in each of the first `zones` zones. Within a zone, a datagram takes
/// 250 µs. `between` is the link between zones.
pub fn linked_zones(seed: u64, zones: usize, each: u32, between: Link, links: &ZoneLinks) -> (Cluster, Vec<HostId>) {
    let nodes = zones as u32 * each;
    let limits = Limits {
        origins: 256,
        rumors: 1_024,
        rumor_bytes: 1 << 18,
        state_value: 4_096,
        ..Limits::for_members(nodes + 8)
    };
    let params = params_with(&Config::default(), &limits);
    let params = params.with_zone_links(links.clone()).expect("in range");
    let zone = |n: u32| (n % zones as u32) as usize;
    let spec = |n| in_zone(&format!("n{n}"), ZONES[zone(n)], &params);
    let watch = Watch { zones: (0..nodes).map(zone).collect(), ..Watch::default() };
    let mut world = World::watched(seed, busy(nodes + 8), watch);
    for from in ZONES {
        for to in ZONES {
            world.network.set_zones(from, to, if from == to { Link::default() } else { between });
        }
    }
    let hosts = form(&mut world, (0..nodes).map(spec), Span::secs(10));
    for host in &hosts {
        world.subscribe(*host, None, Order::Arrival).expect("room");
    }
    (world, hosts)
}

/// Returns a link with this one-way latency in milliseconds and this loss in thousandths.
pub fn link(latency_ms: u64, loss_permille: u32) -> Link {
    Link { latency: Latency::Constant(Span::millis(latency_ms)), loss_permille, ..Link::default() }
}

pub fn publish(world: &mut Cluster, host: HostId, class: Class) -> RumorId {
    let publication = Publication { topic: Topic::new("test"), class, payload: &[7; 64] };
    world.publish(host, publication).expect("taken")
}

/// Writes a shared key.
pub fn write(world: &mut Cluster, host: HostId, key: &[u8], value: &[u8], class: Class) {
    let write = SharedWrite { key, op: SharedOp::Set(value), rule: None, class, wall_ms: 0 };
    world.write_shared(host, write).expect("taken");
}

/// Returns the delays, sorted, with which the members received a rumor that was published at `from`.
pub fn delays(world: &Cluster, id: RumorId, from: Instant) -> Vec<Span> {
    let mut delays: Vec<Span> = world.observer.delivered[&id].iter().map(|at| at.since(from)).collect();
    delays.sort_unstable();
    delays
}

/// Returns whether all running nodes have this value of a shared key.
pub fn all_have(world: &Cluster, key: &[u8], value: &[u8]) -> bool {
    let has = |node: &Node| node.shared(key).is_some_and(|(_, found)| found == SharedValue::Bytes(value));
    world.running().all(|(_, node)| has(node))
}

/// Returns whether all running nodes have the same members and keys.
pub fn agree(world: &Cluster) -> bool {
    all_agree(world, |node| (node.members_up(), node.state_root()))
}
