//! Publishes rumors on a schedule. If a node is slow, the scheduled times of later rumors stay the same.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bruit::net::CommandError;
use bruit_nodes::Nodes;

use super::{Load, Progress, STAMP, topic};

/// The pause before trying again when a node's queue is full.
const RETRY: Duration = Duration::from_micros(50);

/// How many rumors were published, refused or given up, and how late they were.
#[derive(Clone, Debug, Default)]
pub struct Published {
    /// How many rumors were passed to a node.
    pub offered: u64,
    /// How many of the `offered` rumors a node refused.
    pub refused: u64,
    /// The reason that a node gave for a refusal.
    pub refused_because: Option<String>,
    /// How many rumors were given up at the time limit, before they could be passed to a node.
    pub given_up: u64,
    /// The longest delay between a rumor's scheduled time and when it was passed to a node.
    pub latest: Duration,
}

impl Published {
    /// Combines the results of two publishers.
    pub fn and(self, other: Self) -> Self {
        Self {
            offered: self.offered + other.offered,
            refused: self.refused + other.refused,
            refused_because: self.refused_because.or(other.refused_because),
            given_up: self.given_up + other.given_up,
            latest: self.latest.max(other.latest),
        }
    }

    /// Returns how many rumors were published.
    pub const fn taken(&self) -> u64 {
        self.offered.saturating_sub(self.refused)
    }
}

/// Publishes rumors on schedule. A rumor that is late is published at once.
pub fn publish(load: &Load, nodes: &Nodes, start: Instant, progress: &Progress) -> Published {
    let mut published = Published::default();
    let mut payload = vec![0x2a; load.size];
    let schedule = load.schedule();
    for n in 0..schedule.rumors {
        let due = schedule.due(n);
        let early = due.saturating_sub(start.elapsed());
        if !early.is_zero() {
            std::thread::sleep(early);
        }
        payload[..STAMP].copy_from_slice(&(due.as_nanos() as u64).to_le_bytes());
        let node = &nodes[n as usize % load.publishers];
        while node.try_publish(topic(), load.class.into(), &payload) == Err(CommandError::QueueFull) {
            if start.elapsed() > load.given_up_after() {
                published.given_up = schedule.rumors - n;
                return published;
            }
            std::thread::sleep(RETRY);
        }
        published.offered += 1;
        published.latest = published.latest.max(start.elapsed().saturating_sub(due));
        progress.published.fetch_add(1, Ordering::Relaxed);
    }
    published
}
