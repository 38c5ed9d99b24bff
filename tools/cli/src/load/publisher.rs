//! Publishes rumors on a schedule. If a node is slow, the scheduled times of later rumors stay the same.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bruit::Publication;
use bruit::net::CommandError;
use bruit_agent::nodes::Nodes;
use bruit_agent::protocol::load::Published;
use bruit_agent::protocol::measuring::Pacer;

use super::{Load, Progress, STAMP, topic};

/// While a node's queue is full, the publisher checks this often whether to give up.
const RETRY: Duration = Duration::from_millis(10);

/// Publishes rumors on schedule. A rumor that is late is published at once.
pub fn publish(load: &Load, nodes: &Nodes, start: Instant, progress: &Progress) -> Published {
    let (schedule, mut payload) = (load.schedule(), vec![0x2a; load.size]);
    let mut pacer = Pacer::new(schedule, start);
    for n in 0..schedule.rumors {
        pacer.wait(Duration::MAX);
        payload[..STAMP].copy_from_slice(&(schedule.due(n).as_nanos() as u64).to_le_bytes());
        let node = &nodes[n as usize % load.publishers];
        let result = loop {
            match node
                .publish_within(&Publication { topic: topic(), class: load.class.into(), payload: &payload }, RETRY)
            {
                Err(CommandError::QueueFull) if pacer.give_up_after(load.given_up_after()) => return pacer.done,
                Err(CommandError::QueueFull) => {}
                result => break result,
            }
        };
        pacer.note_delay();
        if let Err(error) = result {
            pacer.done.refuse(error);
        } else {
            pacer.done.published += 1;
            progress.published.fetch_add(1, Ordering::Relaxed);
        }
    }
    pacer.done
}
