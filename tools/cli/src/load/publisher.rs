//! Publishes rumors on a schedule. If a node is slow, the scheduled times of later rumors stay the same.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bruit::net::CommandError;
use bruit_agent::protocol::load::Published;
use bruit_agent::protocol::measuring::Pacer;
use bruit_nodes::Nodes;

use super::{Load, Progress, STAMP, topic};

/// The pause before trying again when a node's queue is full.
const RETRY: Duration = Duration::from_micros(50);

/// Publishes rumors on schedule. A rumor that is late is published at once.
pub fn publish(load: &Load, nodes: &Nodes, start: Instant, progress: &Progress) -> Published {
    let (schedule, mut payload) = (load.schedule(), vec![0x2a; load.size]);
    let mut pacer = Pacer::new(schedule, start);
    for n in 0..schedule.rumors {
        pacer.wait(Duration::MAX);
        payload[..STAMP].copy_from_slice(&(schedule.due(n).as_nanos() as u64).to_le_bytes());
        let node = &nodes[n as usize % load.publishers];
        while node.try_publish(topic(), load.class.into(), &payload) == Err(CommandError::QueueFull) {
            if pacer.give_up_after(load.given_up_after()) {
                return pacer.done;
            }
            std::thread::sleep(RETRY);
        }
        pacer.note_delay();
        pacer.done.published += 1;
        progress.published.fetch_add(1, Ordering::Relaxed);
    }
    pacer.done
}
