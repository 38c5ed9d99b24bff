//! Measures what encryption adds to the time that a node takes for a full datagram.
//!
//! Measured: `handle_input` of datagrams of 1,200 bytes with claims that the node knows already, without encryption
//! (`plain`) and with it (`sealed`). `cipher` is the time in which AEGIS-128L alone decrypts as many bytes and checks
//! their tag. Criterion reports the time for one datagram.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

mod support;

use std::hint::black_box;
use std::time::{Duration, Instant};

use aegis::aegis128l::Aegis128L;
use bruit::internals::Rng;
use bruit::seal::Key;
use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};

use support::cluster::{Cluster, DATAGRAM};

/// The number of datagrams that are written before the clock starts. Each node accepts a sealed datagram only once.
const ROUND: u64 = 256;
/// The header, which is not encrypted, and the tag.
const HEADER: usize = 36;
const TAG: usize = 16;
/// The bytes that the tag covers besides the encrypted ones.
const CONTEXT: usize = 64;

/// Returns the number of claims that the node has received although it knew them.
fn known(cluster: &Cluster) -> u64 {
    cluster.node.counters().named().find(|(name, _)| *name == "claims_known").map_or(0, |(_, count)| count)
}

/// Hands `count` new datagrams to the node and returns the time for that.
fn receive(cluster: &mut Cluster, count: u64, dice: &mut Rng) -> Duration {
    let (mut left, mut spent, mut buf) = (count, Duration::ZERO, [0; DATAGRAM]);
    while left > 0 {
        let round = left.min(ROUND);
        let claims = cluster.redundant_claims(round as usize, dice);
        let before = known(cluster);
        let start = Instant::now();
        for input in claims.inputs() {
            cluster.node.handle_input(cluster.now, black_box(input)).expect("a datagram is never an error");
        }
        spent += start.elapsed();
        assert!(known(cluster) > before, "they were read");
        while cluster.node.poll_transmit(cluster.now, &mut buf).is_some() {}
        left -= round;
    }
    spent
}

fn sealed(c: &mut Criterion) {
    let mut group = c.benchmark_group("full_datagram");
    group.throughput(Throughput::Elements(1));
    let mut dice = Rng::from_seed(3);
    let key = Key::from_bytes(&core::array::from_fn(|i| i as u8));
    for (name, mut cluster) in [("plain", Cluster::quiet(1_000)), ("sealed", Cluster::sealed(1_000, &key))] {
        group.bench_function(name, |b| b.iter_custom(|count| receive(&mut cluster, count, &mut dice)));
    }
    let (key, nonce, mut text) = ([1; 16], [2; 16], [3; DATAGRAM - HEADER - TAG]);
    let cipher = || Aegis128L::<TAG>::new(black_box(&key), black_box(&nonce));
    let tag = cipher().encrypt_in_place(&mut text, &[4; CONTEXT]);
    group.bench_function("cipher", |b| {
        let open = |text: &mut [u8; _]| cipher().decrypt_in_place(text, &tag, &[4; CONTEXT]).expect("it is authentic");
        b.iter_batched_ref(|| text, open, BatchSize::SmallInput);
    });
    group.finish();
}

criterion_group!(benches, sealed);
criterion_main!(benches);
