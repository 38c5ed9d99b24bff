//! Tests that anti-entropy begins soon if a write has reached only one half of the ring.
//!
//! Each node at the border then gets equal fingerprints from one neighbour and different ones from the other, in turns.

use bruit::wire::Kind;
use bruit::{Config, Span};
use bruit_sim::Fate;

use super::support::{own, replicas, write};

/// Returns the time from the end of the loss until all members hold the write.
fn time_to_repair(seed: u64) -> Span {
    let (mut world, mut ring) = replicas(seed, 4, &Config::default(), 0);
    ring.sort_by_key(|host| world.id(*host));
    let missing = [Some(ring[2]), Some(ring[3])];
    world.meddle(Some(Box::new(move |passing| {
        if missing.contains(&passing.to) && passing.has(Kind::StatePage) { Fate::Drop } else { Fate::Pass }
    })));
    write(&mut world, ring[0], own("k", "v")).expect("there is room");
    let (owner, generation, version) = world.node(ring[0]).expect("it runs").last_write();
    world.run_for(Span::secs(1));
    world.meddle(None);
    let repaired = world.run_until(Span::secs(60), |world| {
        world.running().all(|(_, node)| node.watermark(owner, generation) >= version)
    });
    repaired.unwrap_or_else(|| panic!("seed {seed}: no repair"))
}

#[test]
fn repair_does_not_wait_for_a_random_probe() {
    let mut times: Vec<Span> = (0..100).map(time_to_repair).collect();
    times.sort_unstable();
    println!("median {}, at most {}", times[50], times[99]);
    assert!(times[99] <= Span::secs(3), "{}", times[99]);
}
