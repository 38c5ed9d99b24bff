//! Measures how many rumors the nodes can deliver at most. The next rumors are published as soon as the readers have
//! read enough of the earlier ones.
//!
//! A delivery is under way from the publication of a rumor until one reader has read it. The number of deliveries under
//! way is limited, so that no reader's queue overflows. So the load test runs at the highest rate without losses. To
//! see what happens at higher rates, give a rate with `--rate` instead.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle};
use bruit::{Class, RumorId};
use bruit_agent::nodes::Nodes;
use bruit_agent::protocol::load::Published;

use super::nodes::UNREAD_MAX;
use super::{Load, Progress, STAMP, topic};

/// The most rumors that are published together.
const BATCH_MAX: u64 = 256;
/// The most deliveries that may be under way at the same time. A delivery is one rumor on its way to one reader. The
/// limit is the length of one reader's queue, since all deliveries may wait for the same reader.
const UNDER_WAY_MAX: u64 = UNREAD_MAX as u64;
/// The pause before checking again how many rumors have been read.
const RETRY: Duration = Duration::from_micros(50);

/// Makes all publishers publish rumors, each on its own thread.
pub fn publish(load: &Load, nodes: &Nodes, start: Instant, progress: &Progress) -> Published {
    std::thread::scope(|scope| {
        let publishers: Vec<_> = nodes
            .iter()
            .take(load.publishers)
            .map(|node| scope.spawn(move || publish_at(load, node, start, progress)))
            .collect();
        publishers.into_iter().fold(Published::default(), |all, one| sum(all, one.join().expect("it does not panic")))
    })
}

/// Combines the results of two publishers.
fn sum(one: Published, other: Published) -> Published {
    Published {
        published: one.published + other.published,
        refused: one.refused + other.refused,
        refused_because: one.refused_because.or(other.refused_because),
        given_up: one.given_up + other.given_up,
        ..Published::default()
    }
}

fn publish_at(load: &Load, node: &Handle, start: Instant, progress: &Progress) -> Published {
    let (mut published, class) = (Published::default(), Class::from(load.class));
    let mut payload = vec![0x2a; load.size];
    // All publishers may publish a batch at the same time, and each rumor causes one delivery per reader. So divide the
    // limit for deliveries by the number of publishers and by the number of readers.
    let most = UNDER_WAY_MAX / (load.publishers as u64 * load.readers());
    let batch = most.clamp(1, BATCH_MAX);
    while start.elapsed() < load.duration {
        // Count the rumors before publishing them, because readers may receive them before `publish` returns.
        if !progress.publish_within(load, batch, UNDER_WAY_MAX) {
            std::thread::sleep(RETRY);
            continue;
        }
        payload[..STAMP].copy_from_slice(&(start.elapsed().as_nanos() as u64).to_le_bytes());
        let results: Vec<_> = (0..batch).map(|_| node.publish(topic(), class, &payload)).collect();
        let not_taken = count(&mut published, &results);
        if not_taken > 0 {
            progress.published.fetch_sub(not_taken, Ordering::Relaxed);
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
