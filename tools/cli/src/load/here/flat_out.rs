//! Measures how many rumors the nodes can deliver at most. The next rumors are published as soon as the readers have
//! read enough of the earlier ones.
//!
//! A delivery is under way from the publication of a rumor until one reader has read it. The number of deliveries under
//! way is limited, so that no reader's queue overflows. So the load test runs at the highest rate without losses. To
//! see what happens at higher rates, give a rate with `--rate` instead.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bruit::net::{CommandError, Handle};
use bruit::{Class, RumorId};
use bruit_agent::nodes::Nodes;
use bruit_agent::protocol::measuring::Published;
use bruit_agent::terminal::progress::Line;

use super::nodes::UNREAD_MAX;
use super::reader::Readers;
use super::{LOOK_EVERY, stamp, topic};
use crate::load::{Load, tell};

/// The most rumors that are published together.
const BATCH_MAX: u64 = 256;
/// The most deliveries that may be under way at the same time. A delivery is one rumor on its way to one reader. The
/// limit is the length of one reader's queue, since all deliveries may wait for the same reader.
const UNDER_WAY_MAX: u64 = UNREAD_MAX as u64;
/// The pause before checking again how many rumors have been read.
const RETRY: Duration = Duration::from_micros(50);

/// Makes all publishers publish rumors, each on its own thread. The progress line shows the milliseconds.
pub fn publish(load: &Load, nodes: &Nodes, readers: &Readers, line: &Line) -> Published {
    let taken = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let publishers = nodes.iter().take(load.publishers);
        let publishers: Vec<_> =
            publishers.map(|node| scope.spawn(|| publish_at(load, node, readers, &taken))).collect();
        while !publishers.iter().all(|one| one.is_finished()) {
            std::thread::sleep(LOOK_EVERY);
            tell(line, readers.start.elapsed().as_millis() as u64, load.duration.as_millis() as u64);
        }
        publishers.into_iter().fold(Published::default(), |all, one| all.plus(one.join().expect("it does not panic")))
    })
}

/// Publishes at one node. `taken` counts the rumors of all publishers.
fn publish_at(load: &Load, node: &Handle, readers: &Readers, taken: &AtomicU64) -> Published {
    let (mut published, class) = (Published::default(), Class::from(load.class));
    let mut payload = vec![b'*'; load.size as usize];
    // All publishers may publish a batch at the same time, and each rumor causes one delivery per reader. So divide the
    // limit for deliveries by the number of publishers and by the number of readers.
    let most = UNDER_WAY_MAX / (load.publishers as u64 * load.readers());
    let batch = most.clamp(1, BATCH_MAX);
    while readers.start.elapsed() < load.duration {
        // Count the rumors before publishing them, because readers may receive them before `publish` returns.
        let settled = readers.settled();
        let fits = |all: &u64| (all * load.readers()).saturating_sub(settled) <= UNDER_WAY_MAX;
        if taken.try_update(Ordering::Relaxed, Ordering::Relaxed, |taken| Some(taken + batch).filter(fits)).is_err() {
            std::thread::sleep(RETRY);
            continue;
        }
        stamp(&mut payload, readers.start.elapsed());
        let results: Vec<_> = (0..batch).map(|_| node.publish(topic(), class, &payload)).collect();
        let not_taken = count(&mut published, &results);
        if not_taken > 0 {
            taken.fetch_sub(not_taken, Ordering::Relaxed);
            std::thread::sleep(RETRY);
        }
    }
    published
}

/// Counts the results for rumors that were passed to a node together. Returns how many of them were not published.
fn count(done: &mut Published, results: &[Result<RumorId, CommandError>]) -> u64 {
    let before = done.refused + done.given_up;
    for result in results {
        match result {
            Ok(_) => done.published += 1,
            Err(CommandError::Refused(refusal)) => done.refuse(refusal),
            Err(_) => done.given_up += 1,
        }
    }
    done.refused + done.given_up - before
}
