//! Measures the time to apply claims about known members. A claim says that one member is alive, suspected or dead.
//!
//! Measured: `handle_input` alone, for one full datagram (1,200 bytes) with 48 claims about random members of a cluster
//! of N. This includes the checksum of the datagram, but not the sending of the datagrams that the claims cause.
//!
//! Inputs:
//! - `redundant`: the node knows every claim already.
//! - `news`: every subject has raised its incarnation, so every claim changes the member table and is queued for
//!   gossip.
//! - `suspicion`, `refutation`: every claim accuses a living member, or refutes the suspicion. This also sets and
//!   cancels timers and produces events. At N = 10,000 there are more suspicions than records for them, so most
//!   suspicions wait for a free record.
//!
//! Criterion reports the time for one claim.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

mod support;

use std::time::Duration;

use bruit::Span;
use bruit::internals::Rng;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

use support::cluster::{Batch, CLAIMS_IN_FULL, Cluster};

/// Applies claims that the node knows already, and returns the time for that.
fn redundant(cluster: &mut Cluster, batch: &Batch, count: u64) -> Duration {
    let known = cluster.node.counters().claims_known;
    let spent = cluster.time_repeated(batch, count);
    let claims = count * cluster.claims_in_full() as u64;
    assert_eq!(cluster.node.counters().claims_known - known, claims, "nothing was news");
    spent
}

/// Applies the datagrams of a batch one by one, and returns the time for that. Draining the output is not measured.
fn take(cluster: &mut Cluster, batch: &Batch) -> Duration {
    let news = cluster.node.counters().claims_news;
    let spent = cluster.time_each(batch);
    cluster.step(Span::millis(1));
    let claims = batch.len() * cluster.claims_in_full();
    assert_eq!(cluster.node.counters().claims_news - news, claims as u64, "everything was news");
    spent
}

/// Divides `count` datagrams into batches, calls `one` with the size of each batch, and returns the sum of the times. A
/// batch has at most as many datagrams as it takes to send one claim about every peer.
fn in_rounds(cluster: &mut Cluster, count: u64, mut one: impl FnMut(&mut Cluster, usize) -> Duration) -> Duration {
    let round = cluster.datagrams_in_round() as u64;
    let batches = count.div_ceil(round);
    (0..batches).map(|i| one(cluster, usize::try_from(round.min(count - i * round)).expect("fits"))).sum()
}

fn claims_apply(c: &mut Criterion) {
    for members in [100, 1_000, 10_000] {
        let mut cluster = Cluster::quiet(members);
        let mut dice = Rng::from_seed(3);
        let known = cluster.redundant_claims(cluster.datagrams_in_round(), &mut dice);
        let mut group = c.benchmark_group("claims_apply");
        group.throughput(Throughput::Elements(CLAIMS_IN_FULL as u64));
        group.bench_function(BenchmarkId::new("redundant", members), |b| {
            b.iter_custom(|count| redundant(&mut cluster, &known, count));
        });
        group.bench_function(BenchmarkId::new("news", members), |b| {
            b.iter_custom(|count| {
                in_rounds(&mut cluster, count, |cluster, n| {
                    let news = cluster.news(n, &mut dice);
                    take(cluster, &news)
                })
            });
        });
        group.bench_function(BenchmarkId::new("suspicion", members), |b| {
            b.iter_custom(|count| {
                in_rounds(&mut cluster, count, |cluster, n| {
                    let (accuse, clear) = cluster.suspicions(n, &mut dice);
                    let accusing = take(cluster, &accuse);
                    take(cluster, &clear);
                    accusing
                })
            });
        });
        group.bench_function(BenchmarkId::new("refutation", members), |b| {
            b.iter_custom(|count| {
                in_rounds(&mut cluster, count, |cluster, n| {
                    let (accuse, clear) = cluster.suspicions(n, &mut dice);
                    take(cluster, &accuse);
                    take(cluster, &clear)
                })
            });
        });
        group.finish();
    }
}

criterion_group!(benches, claims_apply);
criterion_main!(benches);
