//! Prints the longest call of a `Node` in each phase of the histories in `long_work`, in processor time of the thread.
//!
//! ```text
//! cargo bench -p bruit-benches --bench longest_call -- folds 4096 40960
//! ```
//! The first argument is `members`, `zones`, `chain`, `crowd`, `writers`, `elements`, `tables`, a history about keys, or `keys` for all of these. The others are sizes. Each history is
//! played three times, and a call counts with its shortest time. That removes what other programs do to the machine.

#[allow(dead_code, reason = "the tests use the rest")]
#[path = "../tests/common"]
mod common {
    pub mod bare;
}
mod long_work;

use bruit::Node;
use long_work::{Call, HISTORIES, History, Meter};
use rustix::time::{ClockId, clock_gettime};

const PLAYS: usize = 3;

struct ThreadTime;

impl Meter for ThreadTime {
    fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64 {
        let nanos = || {
            Some(clock_gettime(ClockId::ThreadCPUTime))
                .map_or(0, |time| time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
        };
        let before = nanos();
        call(node);
        nanos() - before
    }
}

/// Returns the calls of a history with their shortest times, and the number of writes that were refused.
fn shortest_calls(history: History, size: u32) -> (Vec<Call>, u64) {
    let play = || {
        let meter = &mut ThreadTime;
        let network = history(meter, size);
        (network.calls, network.refused)
    };
    let (mut calls, refused) = play();
    for _ in 1..PLAYS {
        let again = play().0;
        assert_eq!(again.len(), calls.len(), "the history is deterministic");
        calls.iter_mut().zip(again).for_each(|(call, other)| call.cost = call.cost.min(other.cost));
    }
    (calls, refused)
}

fn main() {
    // These options are for the harness of the other benches. Without a size, the histories are small anyway.
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| arg != "--bench" && arg != "--test").collect();
    let (wanted, sizes) = args.split_first().map_or(("keys", &[][..]), |(wanted, sizes)| (wanted.as_str(), sizes));
    let sizes: Vec<u32> =
        sizes.iter().map(|size| size.parse().expect("each argument after the first is a size")).collect();
    let of_keys = HISTORIES.into_iter().filter(|(name, _)| wanted == "keys" || wanted == *name);
    let of_members = [
        ("members", long_work::members as History),
        ("zones", long_work::zones),
        ("chain", long_work::chain),
        ("crowd", long_work::crowd),
        ("writers", long_work::played_writers),
        ("elements", long_work::elements),
        ("tables", long_work::tables),
    ];
    let histories: Vec<_> = of_members.into_iter().filter(|(name, _)| wanted == *name).chain(of_keys).collect();
    assert!(
        !histories.is_empty(),
        "there is no history {wanted:?}; take members, zones, chain, crowd, writers, elements, tables, keys, or one of {:?}",
        HISTORIES.map(|(name, _)| name)
    );
    println!("history\tsize\tphase\tlongest_us\tmethod\tall_ms\trefused");
    for (name, history) in histories {
        for &size in if sizes.is_empty() { &[1_024][..] } else { &sizes } {
            let (calls, refused) = shortest_calls(history, size);
            for phase in calls.chunk_by(|a, b| a.phase == b.phase) {
                let Call { phase: title, method, cost } =
                    *phase.iter().max_by_key(|call| call.cost).expect("a chunk has a call");
                let all = phase.iter().map(|call| call.cost).sum::<u64>();
                println!(
                    "{name}\t{size}\t{title}\t{:.1}\t{method}\t{:.0}\t{refused}",
                    cost as f64 / 1e3,
                    all as f64 / 1e6
                );
            }
        }
    }
}
