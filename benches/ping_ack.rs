//! Measures the time to answer a probe: a ping comes in, its ack goes out.
//!
//! Measured: `handle_input` of a ping from a known member, and `poll_transmit` until nothing is left. The ack is
//! written and sealed with its checksum; there are no sockets. Input: one ping of 52 bytes after the other, in a
//! quiet cluster of N. In each round every member pings once, in a random order. Criterion reports the time for
//! one ping and its ack. `ping_ack_sealed` is the same with encryption, for pings of 60 bytes.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

mod support;

use std::hint::black_box;
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit::seal::Key;
use bruit::wire::Kind;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

use support::cluster::{Batch, Cluster, DATAGRAM};

/// Answers `count` pings and returns the time for that.
fn answer(cluster: &mut Cluster, pings: &Batch, count: u64) -> Duration {
    let acks = cluster.node.counters().sent(Kind::Ack);
    let (node, now) = (&mut cluster.node, cluster.now);
    let mut buf = [0; DATAGRAM];
    let start = Instant::now();
    for input in (0..).flat_map(|_| pings.inputs()).take(usize::try_from(count).expect("fits")) {
        node.handle_input(now, black_box(input)).expect("a datagram is never an error");
        while let Some(transmit) = node.poll_transmit(now, &mut buf) {
            black_box((transmit, &buf));
        }
    }
    let spent = start.elapsed();
    assert_eq!(cluster.node.counters().sent(Kind::Ack), acks + count, "every ping was answered");
    spent
}

fn ping_ack(c: &mut Criterion) {
    let mut group = c.benchmark_group("ping_ack");
    group.throughput(Throughput::Elements(1));
    for members in [100, 1_000, 10_000] {
        let mut cluster = Cluster::quiet(members);
        let mut dice = Rng::from_seed(2);
        let pings = cluster.pings(members - 1, &mut dice);
        group.bench_function(BenchmarkId::from_parameter(members), |b| {
            b.iter_custom(|count| answer(&mut cluster, &pings, count));
        });
    }
    group.finish();
}

fn ping_ack_sealed(c: &mut Criterion) {
    let mut group = c.benchmark_group("ping_ack_sealed");
    group.throughput(Throughput::Elements(1));
    let key = Key::from_bytes(&core::array::from_fn(|i| i as u8));
    for members in [100, 1_000, 10_000] {
        let mut cluster = Cluster::sealed(members, &key);
        let mut dice = Rng::from_seed(2);
        group.bench_function(BenchmarkId::from_parameter(members), |b| {
            b.iter_custom(|count| {
                let (mut left, mut spent) = (count, Duration::ZERO);
                while left > 0 {
                    // The node accepts each datagram once, so write new ones, and do not measure that.
                    let round = left.min(members as u64 - 1);
                    let pings = cluster.pings(round as usize, &mut dice);
                    spent += answer(&mut cluster, &pings, round);
                    left -= round;
                }
                spent
            });
        });
    }
    group.finish();
}

criterion_group!(benches, ping_ack, ping_ack_sealed);
criterion_main!(benches);
