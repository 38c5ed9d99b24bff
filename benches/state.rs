//! Measures the cost of replicated state in a cluster of 1,000, in which 100 members own keys. A key has 6 bytes, a
//! value 64.
//!
//! Measured, including hashes and checksums:
//! - `own`: `handle_input` of one write to a key that the node owns.
//! - `write_shared`, `read_shared`: one write and one read of a shared key that only this node writes.
//! - `new`: `handle_input` of a datagram with 12 new entries (1,132 bytes), per entry.
//! - `known`: `handle_input` of the same datagram again, per entry.
//! - `fill`: `poll_transmit` of an ack with as many new entries as fit beside it, per entry sent.
//! - `settle`: the tick at which 1,200 entries are old enough to be included in the fingerprint, per entry. The
//!   fingerprint is a sum of hashes, with which nodes find out whether their state differs.
//! - `in_step`: a ping in and its ack out, as in `ping_ack`, while the node holds no entries and while it holds 1,200.
//!   Both datagrams carry 16 bits of the fingerprint, and comparing them takes the same time in both cases.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

mod support;

use std::hint::black_box;
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit::{Class, Input, SharedOp, SharedWrite, Span};
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

use support::cluster::{Batch, Cluster, DATAGRAM};
use support::state::{ENTRIES_IN_FULL, VALUE, key_of, own};

const MEMBERS: usize = 1_000;
const OWNERS: usize = 100;
/// A pause after which the fingerprint of the state includes all changed entries, and the node no longer gossips them.
const REST: Span = Span::secs(10);

/// A cluster whose members write keys, and the number of times that each owner has written all its keys.
struct Written {
    cluster: Cluster,
    round: u64,
}

impl Written {
    /// Makes a cluster in which the keys of every owner have been written once.
    fn new() -> Self {
        let mut written = Self { cluster: Cluster::quiet(MEMBERS), round: 0 };
        let first = written.news();
        written.cluster.time_each(&first);
        written
    }

    /// Returns datagrams that write new values to all keys of all owners.
    fn news(&mut self) -> Batch {
        self.cluster.step(REST);
        self.round += 1;
        self.cluster.news_of_state(0..OWNERS, self.round - 1)
    }

    /// Receives `count` datagrams of new entries and returns the time for that.
    fn new_ones(&mut self, count: u64) -> Duration {
        let mut spent = Duration::ZERO;
        for left in (1..=count).rev().step_by(OWNERS) {
            let batch = self.news();
            let new = self.cluster.node.counters().state_new;
            let took = self.cluster.time_each(&batch);
            let taken = self.cluster.node.counters().state_new - new;
            assert_eq!(taken, (OWNERS * ENTRIES_IN_FULL) as u64, "all were new");
            spent += took.mul_f64(left.min(OWNERS as u64) as f64 / OWNERS as f64);
        }
        spent
    }

    fn known_ones(&mut self, count: u64) -> Duration {
        let batch = self.news();
        self.cluster.time_each(&batch);
        let known = self.cluster.node.counters().state_known;
        let spent = self.cluster.time_repeated(&batch, count);
        assert_eq!(self.cluster.node.counters().state_known - known, count, "none was new");
        spent
    }

    /// Writes `count` times, and returns the time for that. `write` makes the input from a key and its value.
    fn writes(&mut self, count: u64, write: for<'a> fn(&'a str, &'a [u8]) -> Input<'a>) -> Duration {
        let keys: Vec<String> = (0..ENTRIES_IN_FULL).map(key_of).collect();
        let mut spent = Duration::ZERO;
        for nth in 0..count {
            let value = [nth as u8; VALUE];
            let key = &keys[nth as usize % keys.len()];
            let (node, now) = (&mut self.cluster.node, self.cluster.now);
            let start = Instant::now();
            node.handle_input(now, black_box(write(key, &value))).expect("there is room");
            spent += start.elapsed();
            self.cluster.drain();
            self.cluster.now += Span::millis(1);
        }
        spent
    }

    /// Returns the time of the ticks that add `count` entries to the fingerprint. The node has received all of them at
    /// the same moment.
    fn settled(&mut self, count: u64) -> Duration {
        let mut spent = Duration::ZERO;
        for left in (1..=count).rev().step_by(OWNERS * ENTRIES_IN_FULL) {
            let batch = self.news();
            self.cluster.time_each(&batch);
            let root = self.cluster.node.state_root();
            let took = self.until_root_changes(root);
            let all = (OWNERS * ENTRIES_IN_FULL) as u64;
            spent += took.mul_f64(left.min(all) as f64 / all as f64);
        }
        spent
    }

    fn until_root_changes(&mut self, root: u64) -> Duration {
        loop {
            let due = self.cluster.node.poll_timeout().expect("something has to settle");
            self.cluster.now = self.cluster.now.max(due);
            let start = Instant::now();
            self.cluster.input(Input::Tick);
            let took = start.elapsed();
            self.cluster.drain();
            if self.cluster.node.state_root() != root {
                return took;
            }
        }
    }

    /// Writes acks that are filled up with entries, until `count` entries have been sent. Returns the time for that.
    fn told(&mut self, dice: &mut Rng, count: u64) -> Duration {
        let (mut spent, mut told) = (Duration::ZERO, 0);
        let mut buf = [0; DATAGRAM];
        while told < count {
            let batch = self.news();
            batch.inputs().for_each(|input| self.cluster.input(input));
            let pings = self.cluster.pings(OWNERS / 2, dice);
            let (node, now) = (&mut self.cluster.node, self.cluster.now);
            while node.poll_transmit(now, &mut buf).is_some() {}
            for ping in pings.inputs() {
                node.handle_input(now, ping).expect("a datagram is never an error");
                let before = node.counters().state_told;
                let start = Instant::now();
                black_box(node.poll_transmit(now, &mut buf)).expect("an ack");
                spent += start.elapsed();
                told += node.counters().state_told - before;
                while node.poll_transmit(now, &mut buf).is_some() {}
            }
            self.cluster.drain();
        }
        spent.mul_f64(count as f64 / told as f64)
    }
}

fn write_own<'a>(key: &'a str, value: &'a [u8]) -> Input<'a> {
    Input::Write(own(key, value))
}

fn write_shared<'a>(key: &'a str, value: &'a [u8]) -> Input<'a> {
    let (key, op) = (key.as_bytes(), SharedOp::Set(value));
    Input::WriteShared(SharedWrite { key, op, rule: None, class: Class::Normal, wall_ms: 0 })
}

/// Receives `count` pings, sends their acks, and returns the time for that.
fn in_step(cluster: &mut Cluster, dice: &mut Rng, count: u64) -> Duration {
    let pings = cluster.pings(1_000, dice);
    let (node, now) = (&mut cluster.node, cluster.now);
    let (mut buf, repairs) = ([0; DATAGRAM], node.counters().state_repairs);
    let start = Instant::now();
    for ping in (0..).flat_map(|_| pings.inputs()).take(usize::try_from(count).expect("fits")) {
        node.handle_input(now, black_box(ping)).expect("a datagram is never an error");
        while black_box(node.poll_transmit(now, &mut buf)).is_some() {}
    }
    let spent = start.elapsed();
    assert_eq!(node.counters().state_repairs, repairs, "nothing differs");
    spent
}

fn state(c: &mut Criterion) {
    let mut dice = Rng::from_seed(6);
    let mut group = c.benchmark_group("state");
    let mut empty = Cluster::quiet(MEMBERS);
    group.bench_function(BenchmarkId::new("in_step", 0), |b| {
        b.iter_custom(|count| in_step(&mut empty, &mut dice, count));
    });
    let mut written = Written::new();
    written.cluster.step(REST);
    group.bench_function(BenchmarkId::new("in_step", OWNERS * ENTRIES_IN_FULL), |b| {
        b.iter_custom(|count| in_step(&mut written.cluster, &mut dice, count));
    });
    group.bench_function("own", |b| b.iter_custom(|count| written.writes(count, write_own)));
    group.bench_function("settle", |b| b.iter_custom(|count| written.settled(count)));
    group.bench_function("fill", |b| b.iter_custom(|count| written.told(&mut dice, count)));
    let mut writer = Written::new();
    writer.writes(ENTRIES_IN_FULL as u64, write_shared);
    group.bench_function("write_shared", |b| b.iter_custom(|count| writer.writes(count, write_shared)));
    let key = key_of(0);
    group.bench_function("read_shared", |b| {
        b.iter(|| writer.cluster.node.shared(black_box(key.as_bytes())).expect("it was written"));
    });
    group.throughput(Throughput::Elements(ENTRIES_IN_FULL as u64));
    group.bench_function("new", |b| b.iter_custom(|count| written.new_ones(count)));
    group.bench_function("known", |b| b.iter_custom(|count| written.known_ones(count)));
    group.finish();
}

criterion_group!(benches, state);
criterion_main!(benches);
