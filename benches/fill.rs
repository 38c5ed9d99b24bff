//! Measures the time to fill a datagram with waiting claims.
//!
//! Measured: `poll_transmit` alone. It writes an ack, adds as many waiting claims as fit into a datagram of 1,200 bytes
//! (47 claims), beginning with those that were sent least often, and adds the checksum. Handing in the ping is not
//! measured.
//!
//! Input: `waiting` claims in the queue of a node that knows N members. The queue is refilled, unmeasured, before any
//! claim leaves it. Criterion reports the time for one datagram.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

mod support;

use std::hint::black_box;
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

use support::cluster::{CLAIMS_BESIDE_ACK, Cluster, DATAGRAM};

/// The minimum number of times that a claim is sent before it leaves the queue. In a cluster of 100, an urgent claim is
/// sent 13 times (ln(100 · 1,000) / 0.9, rounded up). A claim about a member that nobody suspects is sent up to 9 times
/// fewer, so at least 4 times.
const SENDS: usize = 4;

/// Fills `count` datagrams from a queue of `waiting` claims and returns the time for that.
fn fill(cluster: &mut Cluster, dice: &mut Rng, waiting: usize, count: u64) -> Duration {
    let mut spent = Duration::ZERO;
    let mut left = usize::try_from(count).expect("fits");
    let mut buf = [0; DATAGRAM];
    // A claim leaves the queue after a number of transmissions. Refill the queue when half of them are used up, so that
    // no claim leaves it.
    let before_renewal = waiting * SENDS / 2 / CLAIMS_BESIDE_ACK;
    while left > 0 {
        let news = cluster.news_of_first(waiting, dice);
        news.inputs().for_each(|input| cluster.input(input));
        cluster.drain();
        let pings = cluster.pings(left.min(before_renewal), dice);
        let (node, now) = (&mut cluster.node, cluster.now);
        for ping in pings.inputs() {
            node.handle_input(now, ping).expect("a datagram is never an error");
            let start = Instant::now();
            let transmit = black_box(node.poll_transmit(now, &mut buf)).expect("an ack");
            spent += start.elapsed();
            assert!(transmit.len > DATAGRAM - 24, "a full datagram, and not {} bytes", transmit.len);
            while node.poll_transmit(now, &mut buf).is_some() {}
        }
        left -= pings.len();
    }
    spent
}

fn benches_of(c: &mut Criterion) {
    let mut group = c.benchmark_group("fill");
    group.throughput(Throughput::Elements(1));
    for (members, queues) in [(101, [100].as_slice()), (10_001, [100, 10_000].as_slice())] {
        let mut cluster = Cluster::quiet(members);
        let mut dice = Rng::from_seed(4);
        for &waiting in queues {
            group.bench_function(BenchmarkId::new(format!("{waiting} waiting"), members), |b| {
                b.iter_custom(|count| fill(&mut cluster, &mut dice, waiting, count));
            });
        }
    }
    group.finish();
}

criterion_group!(benches, benches_of);
criterion_main!(benches);
