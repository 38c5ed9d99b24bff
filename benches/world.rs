//! Measures the speed of the simulator: how much time it takes to simulate one second of a quiet cluster. It also shows
//! whether the cost of a node depends on the size of its cluster.
//!
//! Measured: `World::run_for` one second. In this time each of N real nodes pings once and is pinged once, so it sends
//! and receives two datagrams. Input: a cluster of N under the `lan` profile, without an observer. Forming it is not
//! measured. An element of the throughput is one simulated second of one node.
//!
//! The benchmark also prints the memory that a node allocates, and how much each further member adds.
//!
//! The work of a node does not grow with N: `tests/simulator/flat.rs` counts it, and the benchmark `second` times it for one
//! node. But the time of each node does grow in a process with N nodes, because the member tables of more than a few
//! hundred nodes do not fit into a cache.
//!
//! 10,000 nodes take 14 GB and are measured only on request: `cargo bench --bench world -- world/10000`.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

use bruit::{Profile, Span};
use bruit_sim::World;
use bruit_sim::experiment::Base;
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

/// Returns a cluster of `nodes` that has nothing left to gossip.
fn at_rest(nodes: u32) -> World {
    let base = Base::new(nodes, Profile::Lan);
    let params = base.params(0).expect("the profile agrees with itself");
    let bought = |spare| base.memory(&base.params(spare).expect("as before")).node_bytes;
    let more = bought(nodes) - bought(0);
    println!("world/{nodes}: a node buys {} bytes; for each member more {}", bought(0), more / u64::from(nodes));
    let mut world = base.world(1, 0);
    world.form(&base.specs(&params)).expect("good specs");
    world.run_for(Span::secs(30));
    assert!(world.all_see(nodes as usize), "all know all");
    world
}

fn world(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("world");
    group.sample_size(20);
    let large = std::env::args().any(|arg| arg.ends_with("10000"));
    for nodes in [100, 1_000, 10_000].into_iter().filter(|nodes| *nodes < 10_000 || large) {
        // Form the cluster only if the filter of the command line selects this benchmark.
        let mut formed = None;
        group.throughput(Throughput::Elements(u64::from(nodes)));
        group.bench_function(BenchmarkId::from_parameter(nodes), |b| {
            let world = formed.get_or_insert_with(|| at_rest(nodes));
            b.iter(|| world.run_for(Span::secs(1)));
        });
    }
    group.finish();
}

criterion_group!(benches, world);
criterion_main!(benches);
