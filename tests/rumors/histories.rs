//! Plays random sequences of faults (histories) in which publishers crash, leave and return, and new members join. Each
//! rumor must be delivered exactly once, and a rumor may be reported as lost only if it was.

use bruit_histories::swarm::{History, Plan, Size};

/// Seeds of histories that once failed for rare reasons:
///
/// - 91: A new member asked others which rumors are the first that it should deliver. All of these requests were lost.
/// - 1,289 and 1,389: A publisher left, and only one member still told a new member about this publisher.
/// - 1,578: A publisher left soon after it had joined. A new member missed some of its rumors, and believed that they
///   were published before its own join.
const RARE: [u64; 4] = [91, 1_289, 1_389, 1_578];

/// The test also plays all seeds below this number. A debug build plays a third of them.
const SEEDS_END: u64 = if cfg!(debug_assertions) { 20 } else { 60 };

#[test]
fn rumors_are_delivered_exactly_once() {
    for seed in (1..SEEDS_END).chain(RARE) {
        let plan = Plan::of_publishers(seed, Size::default());
        let found = History::from(plan).play(None).found;
        assert!(found.is_empty(), "seed {seed}: {}", found[0]);
    }
}
