//! Simulates a cluster in which every other node contributes a number, and measures the errors of the estimates.

use std::collections::BTreeMap;

use bruit::internals::wire::Section;
use bruit::{Profile, Span};
use bruit_sim::{HostId, Latency, Link, Observer, Passing, Spec, World};

use crate::common::clusters::{busy, formed};
use crate::common::params::params;

pub const NAME: &[u8] = b"load";

/// Counts the datagrams that all nodes send, their bytes, and the datagrams with averages.
#[derive(Default)]
pub struct Watch {
    pub datagrams: u64,
    pub bytes: u64,
    pub averages: u64,
}

impl Observer for Watch {
    fn sent(&mut self, passing: &Passing<'_>) {
        self.datagrams += 1;
        self.bytes += passing.bytes.len() as u64;
        let averages = |section: Section<'_>| matches!(section, Section::Averages(_));
        self.averages += u64::from(passing.sections().into_iter().flatten().any(averages));
    }
}

pub type Cluster = World<Watch>;

pub fn spec(nth: usize, zone: &str, room: u32) -> Spec {
    let params = params(Profile::Lan, room);
    Spec { zone: zone.into(), ..Spec::new(&format!("n{nth}"), params) }
}

/// Forms a cluster of `nodes` idle members. Every third one is in zone `b`. The one-way latency is 100 to 400 µs, and
/// nothing is lost.
pub fn two_zones(seed: u64, nodes: usize) -> (Cluster, Vec<HostId>) {
    let room = nodes as u32 + 32;
    let specs: Vec<Spec> = (0..nodes).map(|n| spec(n, if n % 3 == 0 { "b" } else { "a" }, room)).collect();
    formed(seed, busy(room), link(0), &specs)
}

fn link(loss_permille: u32) -> Link {
    let latency = Latency::Uniform(Span::micros(100), Span::micros(400));
    Link { latency, loss_permille, duplicate_permille: 10, ..Link::default() }
}

pub fn set_loss(world: &mut Cluster, loss_permille: u32) {
    world.network.set_all(link(loss_permille));
}

/// Runs the simulation for `n` gossip rounds of 100 ms.
pub fn rounds(world: &mut Cluster, n: u64) {
    world.run_for(Span::millis(100 * n));
}

/// The numbers that are averaged, by the index of the host that contributes each one.
pub type Numbers = BTreeMap<usize, f64>;

/// Lets every other host contribute a random number between 0 and 100.
pub fn contribute(world: &mut Cluster, hosts: &[HostId]) -> Numbers {
    let mut numbers = Numbers::new();
    for host in hosts.iter().step_by(2) {
        let number = f64::from(world.rng().below(1_001)) / 10.0;
        world.contribute(*host, NAME, Some(number)).expect("a member with room");
        numbers.insert(host.index(), number);
    }
    numbers
}

/// Returns the largest relative error of the mean, sum and count that `hosts` estimate. It is infinite if a host has no
/// estimate.
pub fn worst(world: &Cluster, hosts: &[HostId], numbers: &Numbers) -> f64 {
    let of: Vec<f64> = hosts.iter().filter_map(|host| numbers.get(&host.index()).copied()).collect();
    let (sum, count) = (of.iter().sum::<f64>(), of.len() as f64);
    let off = |host: &HostId| {
        let Some(estimate) = world.node(*host).expect("it runs").estimate(NAME) else { return f64::INFINITY };
        let pairs = [(estimate.mean, sum / count), (estimate.sum, sum), (estimate.count, count)];
        pairs.iter().map(|(got, is)| (got / is - 1.0).abs()).fold(0.0, f64::max)
    };
    hosts.iter().map(off).fold(0.0, f64::max)
}
