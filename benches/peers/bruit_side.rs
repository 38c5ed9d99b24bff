//! Runs the membership benchmarks with bruit. Every datagram has a checksum, and identifies its cluster and the process
//! that sent it.

use std::hint::black_box;

use bruit::internals::Rng;
use bruit::internals::wire::{OVERHEAD, RawAck, RawClaim, SECTION_HEADER};
use bruit::{Config, Input, Limits, Node, Params, Span};

use crate::calls::Calls;
use crate::side::{Engine, STORM_PINGS, Sent, Side};
use crate::support::cluster::{Batch, Cluster, DATAGRAM};

/// A bruit node and its simulated peers.
pub struct BruitSide {
    cluster: Cluster,
    dice: Rng,
}

/// Makes a node take in all datagrams of a batch.
pub fn hear(cluster: &mut Cluster, batch: &Batch) {
    for input in batch.inputs() {
        cluster.node.handle_input(cluster.now, black_box(input)).expect("a datagram is never an error");
    }
}

/// Hands a node an input, takes all its output, and lets its peers answer. Times each call of the node.
fn take_timed(cluster: &mut Cluster, input: Input<'_>, calls: &mut Calls) {
    let (now, mut buf, mut answers) = (cluster.now, [0; DATAGRAM], Batch::default());
    calls.time(|| cluster.node.handle_input(now, input)).expect("a datagram or a tick is never an error");
    while let Some(transmit) = calls.time(|| cluster.node.poll_transmit(now, &mut buf)) {
        cluster.answer_later(transmit.to, &buf[..transmit.len], &mut answers);
    }
    while calls.time(|| cluster.node.poll_event()).is_some() {}
    answers.inputs().for_each(|answer| take_timed(cluster, answer, calls));
}

impl Engine for BruitSide {
    type Batch = Batch;

    fn hear(&mut self, batch: &Batch) {
        hear(&mut self.cluster, batch);
    }

    fn serve(&mut self, batch: &Batch, sent: &mut Sent) {
        let (node, now) = (&mut self.cluster.node, self.cluster.now);
        let mut buf = [0; DATAGRAM];
        for input in batch.inputs() {
            node.handle_input(now, black_box(input)).expect("a datagram is never an error");
            while let Some(transmit) = node.poll_transmit(now, &mut buf) {
                black_box((transmit, &buf));
                sent.datagrams += 1;
                sent.bytes += transmit.len as u64;
            }
        }
    }

    fn tidy(&mut self) {
        self.cluster.step(Span::millis(1));
    }

    fn extent(batch: &Batch) -> Sent {
        Sent { datagrams: batch.len() as u64, bytes: batch.bytes() as u64, ..Sent::default() }
    }
}

impl Side for BruitSide {
    fn quiet(members: usize) -> Self {
        Self { cluster: Cluster::quiet(members), dice: Rng::from_seed(5) }
    }

    fn pings(&mut self, count: usize) -> Batch {
        self.cluster.pings(count, &mut self.dice)
    }

    fn redundant(&mut self, count: usize) -> Batch {
        self.cluster.redundant_claims(count, &mut self.dice)
    }

    fn news(&mut self, count: usize) -> Batch {
        self.cluster.news(count, &mut self.dice)
    }

    fn load(&mut self) {
        let others = self.cluster.members() - 1;
        let news = self.cluster.news_of_first(others, &mut self.dice);
        self.serve(&news, &mut Sent::default());
    }

    fn storm(&mut self, calls: &mut Calls) {
        let Self { cluster, dice } = self;
        let news = cluster.news_of_first(cluster.members() - 1, dice);
        news.inputs().for_each(|input| take_timed(cluster, input, calls));
        for _ in 0..STORM_PINGS {
            cluster.pings(1, dice).inputs().for_each(|input| take_timed(cluster, input, calls));
            cluster.now += Span::secs(1) / STORM_PINGS as u32;
            take_timed(cluster, Input::Tick, calls);
        }
    }

    fn updates_in(&self) -> usize {
        self.cluster.claims_in_full()
    }

    fn updates_told(bytes: usize) -> usize {
        (bytes - OVERHEAD - 2 * SECTION_HEADER - size_of::<RawAck>()) / size_of::<RawClaim>()
    }

    fn bytes_per_member(members: usize, _tell: bool) -> f64 {
        // All memory is allocated at the start, for the maximum number of members. All other limits are the default ones.
        let bytes = |members: usize| {
            let limits = Limits { members: u32::try_from(members).expect("a size that fits"), ..Limits::default() };
            Node::memory_bytes(&Params::new(&Config::default(), &limits).expect("limits that can be bought"))
        };
        (bytes(members) as f64 - bytes(2) as f64) / (members - 2) as f64
    }
}
