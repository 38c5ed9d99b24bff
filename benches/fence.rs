//! Measures how long it takes to ask whether a fence is valid, and who owns a key.
//!
//! Measured: `Fence::is_valid`, which reads the clock, and `Handle::fence`, which copies the present fence of a running
//! node. The node is the only voter, so its fence is always valid. The owners are chosen among 100 members, for
//! another key each time.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

use std::time::{Duration, Instant};

use bruit::internals::net::fresh_boot;
use bruit::net::{self, Options};
use bruit::owners::{Candidate, Owner, choose};
use bruit::{Config, Identity, Limits, Name, NodeId, Params, Profile, Voters};
use criterion::{Criterion, criterion_group, criterion_main};

fn fence(c: &mut Criterion) {
    let addr = "127.0.0.1:0".parse().expect("an address");
    let (name, boot) = (Name::new("only").expect("a name"), fresh_boot().expect("random bits"));
    let identity = Identity { name, cluster: "fence", addr, boot, zone: "", tags: &[] };
    let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(8)).expect("consistent").unsealed();
    let params = params.with_fence(Voters::new(1).expect("not 0"), Duration::from_secs(5)).expect("long enough");
    let node = net::start(params, &identity, &[], &Options { bind: addr, ..Options::default() }).expect("a free port");
    let began = Instant::now();
    while !node.fence().is_valid() {
        assert!(began.elapsed() < Duration::from_secs(30), "the only voter is a majority");
        std::thread::sleep(Duration::from_millis(10));
    }
    let fence = node.fence();
    c.bench_function("fence/is_valid", |b| b.iter(|| fence.is_valid()));
    c.bench_function("fence/copy_and_ask", |b| b.iter(|| node.fence().is_valid()));
}

fn owners(c: &mut Criterion) {
    for (count, zones) in [(1, 1), (2, 1), (3, 1), (3, 3)] {
        let member = |nth: usize| Candidate::new(NodeId::from_name(&format!("n{nth}")), ["a", "b", "c"][nth % zones]);
        let members: Vec<Candidate> = (0..100).map(member).collect();
        let (mut room, mut key) = (vec![Owner::default(); count], 0_u64);
        c.bench_function(&format!("owners/{count}_of_100_in_{zones}_zones"), |b| {
            b.iter(|| {
                key += 1;
                choose(key.to_le_bytes(), members.iter().copied(), &mut room)[0].id()
            });
        });
    }
}

criterion_group!(benches, fence, owners);
criterion_main!(benches);
