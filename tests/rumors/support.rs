//! Starts a simulated cluster, and records which rumors its members receive.

use std::collections::BTreeMap;

use bruit::internals::wire::{Section, rumor_ids};
use bruit::{Class, Config, Event, Instant, Limits, Order, Publication, RumorId, Span, Topic};
use bruit_sim::{Bounds, HostId, Observer, Passing, World};

use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::params_with;

/// The topic of all rumors in these tests.
pub const TOPIC: &str = "test";

/// Records which host received each rumor and when, and how many copies of rumors were sent.
#[derive(Default)]
pub struct Receipts {
    pub at: BTreeMap<RumorId, Vec<(HostId, Instant)>>,
    /// The rumors that each host has received, in the order of delivery.
    pub order: BTreeMap<HostId, Vec<RumorId>>,
    pub lost: Vec<(HostId, u64, u64)>,
    pub copies: u64,
    pub bytes: u64,
    /// The number of datagrams that request rumors, and the number of publishers that they name.
    pub asking: (u64, u64),
    pub suspicions: u64,
    /// All events that the other fields do not count.
    pub events: Vec<Event>,
    /// A delivered rumor reports its age. These are the largest and the smallest error of this age, in nanoseconds.
    pub age_error: (i64, i64),
    pub published: BTreeMap<RumorId, Instant>,
}

impl Observer for Receipts {
    fn sent(&mut self, passing: &Passing<'_>) {
        self.bytes += passing.bytes.len() as u64;
        for section in passing.sections().into_iter().flatten() {
            match section {
                Section::Rumors(rumors) => self.copies += rumor_ids(rumors).count() as u64,
                Section::RumorWants(wants) => {
                    self.asking = (self.asking.0 + 1, self.asking.1 + wants.len() as u64);
                }
                _ => {}
            }
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        match event {
            Event::Rumor(rumor) => {
                let receipts = self.at.entry(rumor.id).or_default();
                assert!(receipts.iter().all(|(other, _)| *other != host), "{} twice at {host:?}", rumor.id);
                receipts.push((host, at));
                self.order.entry(host).or_default().push(rumor.id);
                if let Some(published) = self.published.get(&rumor.id) {
                    let error = rumor.age.as_nanos() as i64 - at.since(*published).as_nanos() as i64;
                    self.age_error = (self.age_error.0.max(error), self.age_error.1.min(error));
                }
            }
            Event::RumorsLost { from, to, .. } => self.lost.push((host, *from, *to)),
            Event::Suspected(_) | Event::Failed(_) => self.suspicions += 1,
            other => self.events.push(*other),
        }
    }
}

pub type Cluster = World<Receipts>;

/// Returns a running cluster of `nodes` members, which all subscribe to rumors. The one-way latency is 100 µs.
pub fn subscribers(seed: u64, nodes: u32, config: &Config, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    let limits = Limits {
        origins: 64,
        rumors: 1_024,
        rumor_bytes: 1 << 18,
        rumor_window: 1_024,
        ..Limits::for_members(nodes + 8)
    };
    subscribers_with(seed, nodes, config, &limits, loss_permille, Order::Arrival)
}

pub fn subscribers_with(
    seed: u64,
    nodes: u32,
    config: &Config,
    limits: &Limits,
    loss_permille: u32,
    order: Order,
) -> (Cluster, Vec<HostId>) {
    let params = params_with(config, limits);
    let bounds = Bounds { hosts: nodes + 8, events: 0, in_flight: 1 << 22, ..Bounds::default() };
    let (mut world, hosts) = formed(seed, bounds, short_link(loss_permille), &numbered(nodes, params));
    for host in &hosts {
        world.subscribe(*host, None, order).expect("room");
    }
    (world, hosts)
}

/// Publishes a rumor of 64 bytes.
pub fn publish(world: &mut Cluster, host: HostId, class: Class) -> RumorId {
    let publication = Publication { topic: Topic::new(TOPIC), class, payload: &[7; 64] };
    let id = world.publish(host, publication).expect("taken");
    let now = world.now();
    world.observer.published.insert(id, now);
    id
}

/// Publishes like [`publish`], but waits while the node refuses, as a program does whose members have all fallen silent.
pub fn publish_waiting(world: &mut Cluster, host: HostId, class: Class) -> RumorId {
    let publication = Publication { topic: Topic::new(TOPIC), class, payload: &[7; 64] };
    let attempt = |_| world.publish(host, publication).inspect_err(|_| world.run_for(Span::millis(100))).ok();
    (0..300).find_map(attempt).expect("silent members are declared dead")
}

/// Returns how long after `begin` each member received a rumor, in microseconds and sorted.
pub fn times(world: &Cluster, id: RumorId, begin: Instant) -> Vec<u64> {
    let receipts = world.observer.at.get(&id).map(Vec::as_slice).unwrap_or_default();
    let mut times: Vec<u64> = receipts.iter().map(|(_, at)| at.since(begin).as_micros()).collect();
    times.sort_unstable();
    times
}
