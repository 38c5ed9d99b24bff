//! Measures the latency of one hop: the time from the publication of an urgent rumor at one node until the reader of
//! another node has it, over loopback.
//!
//! Measured: two sides send a message of 64 bytes back and forth, and a hop is half of a round trip. `bruit` is two
//! real nodes, and `plain` two bare UDP sockets that do the same without a protocol. Both take turns of a few
//! milliseconds, so that other work on the machine disturbs them alike. After each case, two lines compare these turns.
//!
//! | case | threads of a side | between them | the thread with the socket |
//! |---|---|---|---|
//! | `thread/waits` | one for the application, one for the socket | a queue in each direction | sleeps in the kernel |
//! | `thread/spins` | the same | the same | asks again and again for 50 µs, and then sleeps |
//! | `own/waits` | one | | sleeps in the kernel |
//! | `own/spins` | one | | never sleeps |
//!
//! Spinning threads give way to others that wait for their core. But only with a core for each thread do they show what
//! spinning gains: four for `thread/spins`, two for `own/spins`.

#![allow(missing_docs, reason = "`criterion_group!` writes a public function without a doc")]

mod hops;

use std::time::Duration;

use criterion::{Criterion, SamplingMode, Throughput, criterion_group, criterion_main};

use hops::game::Game;
use hops::{own_loop, threads};

/// The number of round trips after which it is the other pair's turn.
const TURN: u64 = 50;
/// The time for which `thread/spins` asks before it sleeps.
const SPIN: Duration = Duration::from_micros(50);

/// A turn with fewer round trips than this does not count in the comparison.
const TURN_MIN: u64 = 10;

/// The times of a hop in each turn, in nanoseconds: those of the plain sockets, and those of the nodes.
type Turns = [Vec<f64>; 2];

/// Lets both pairs play in turns until each has made `hops` hops. Returns the time that each of them took.
fn play(pairs: &mut [Game; 2], hops: u64, turns: &mut Turns) -> [Duration; 2] {
    let mut took = [Duration::ZERO; 2];
    let mut left = hops.div_ceil(2);
    while left > 0 {
        let trips = left.min(TURN);
        left -= trips;
        for ((pair, took), turns) in pairs.iter_mut().zip(&mut took).zip(turns.iter_mut()) {
            let turn = pair.play(trips);
            *took += turn;
            if trips >= TURN_MIN {
                turns.push(turn.as_nanos() as f64 / (2 * trips) as f64);
            }
        }
    }
    // An odd number of hops was rounded up to whole round trips.
    took.map(|took| took.mul_f64(hops as f64 / (2 * hops.div_ceil(2)) as f64))
}

/// Prints the times of both pairs at a percentile of their turns.
fn print(turns: &Turns, what: &str, percentile: usize) {
    let [plain, bruit] = turns.each_ref().map(|times| times[times.len() * percentile / 100] / 1e3);
    let (ratio, more) = (bruit / plain, bruit - plain);
    println!("    {what}: plain {plain:.2} µs, bruit {bruit:.2} µs: {ratio:.2} times, {more:.2} µs more");
}

fn compare(c: &mut Criterion, case: &str, start: impl Fn() -> [Game; 2]) {
    // Criterion calls a bench once for each sample. All calls share the pairs, so that the warm-up has an effect.
    let (mut pairs, mut turns) = (None, Turns::default());
    let mut group = c.benchmark_group(format!("hop/{case}"));
    group.throughput(Throughput::Elements(1)).sampling_mode(SamplingMode::Flat);
    for (nth, name) in ["plain", "bruit"].into_iter().enumerate() {
        group.bench_function(name, |b| {
            let pairs = pairs.get_or_insert_with(&start);
            b.iter_custom(|hops| play(pairs, hops, &mut turns)[nth]);
        });
    }
    group.finish();
    if turns[0].is_empty() {
        return;
    }
    turns.iter_mut().for_each(|times| times.sort_by(f64::total_cmp));
    println!("hop/{case}, {} turns of each pair", turns[0].len());
    print(&turns, "median", 50);
    print(&turns, "fastest tenth", 10);
    println!();
}

fn hop(c: &mut Criterion) {
    for (case, spin) in [("thread/waits", Duration::ZERO), ("thread/spins", SPIN)] {
        compare(c, case, || [threads::plain(spin), threads::bruit(spin)]);
    }
    for (case, spins) in [("own/waits", false), ("own/spins", true)] {
        compare(c, case, || [own_loop::plain(spins), own_loop::bruit(spins)]);
    }
}

criterion_group!(benches, hop);
criterion_main!(benches);
