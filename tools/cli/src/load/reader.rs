//! Reads rumors at each node and measures their ages.

use std::time::{Duration, Instant};

use bruit::net::{Delivery, Handle};

use super::ages::{AgeCounts, Ages};
use super::{Progress, STAMP};

/// How long a reader waits for a rumor before it checks whether the load test is over.
pub const PATIENCE: Duration = Duration::from_millis(100);
/// The number of rumors for which a reader reads the clock once, if so many wait.
const READS_AT_ONCE: usize = 16;
/// How many times in a row a reader takes so many rumors before it checks whether the load test is over.
const READS_MAX: usize = 16;
/// The timestamp that marks a greeting. A greeting is a rumor that is not part of the load test. It only shows whether
/// the other nodes receive the rumors of its origin.
pub const GREETING: u64 = u64::MAX;

/// The rumors that the readers have received.
#[derive(Debug, Default)]
pub struct Heard {
    /// The age of each rumor in microseconds, from its scheduled time until it was read.
    pub ages_us: AgeCounts,
    /// The ages that the agents measured, from publication until arrival at the agent. Empty if the nodes are in this
    /// process.
    pub agent_ages_us: AgeCounts,
    /// The time at which the last rumor was read, since the start of the load test.
    pub last: Duration,
    /// How many rumors were lost because no node had them any more.
    pub lost: u64,
    /// How many rumors were lost because a reader was too slow.
    pub unread: u64,
}

/// The rumors that all readers together have received.
#[derive(Debug, Default)]
pub struct Arrivals {
    /// How many rumors each reader has received.
    pub by_node: Vec<u64>,
    /// The ages of all rumors, from their scheduled time.
    pub ages: Ages,
    /// The ages that the agents measured, from publication until arrival at the agent. Empty unless the rumors were
    /// read through the control sockets of agents.
    pub agent_ages: Ages,
    /// The time at which the last rumor was read, since the start of the load test.
    pub last: Duration,
    /// How many rumors were lost because no node had them any more.
    pub lost: u64,
    /// How many rumors were lost because a reader was too slow.
    pub unread: u64,
}

impl Arrivals {
    /// Combines what several readers have received.
    pub fn new(each: Vec<Heard>) -> Self {
        let (mut all, mut ages, mut agent_ages) = (Self::default(), AgeCounts::default(), AgeCounts::default());
        for one in each {
            all.by_node.push(one.ages_us.rumors());
            ages.append(one.ages_us);
            agent_ages.append(one.agent_ages_us);
            all.last = all.last.max(one.last);
            all.lost += one.lost;
            all.unread += one.unread;
        }
        Self { ages: ages.into(), agent_ages: agent_ages.into(), ..all }
    }
}

impl Heard {
    /// Adds what was read at the time `now`. Returns how many deliveries are settled by it. The memory of the payload
    /// goes to `spare`.
    fn delivery(&mut self, delivery: Delivery, now: Duration, spare: &mut Vec<u8>) -> u64 {
        match delivery {
            Delivery::Rumor(rumor) => {
                let meant = stamp(&rumor.payload).filter(|stamp| *stamp != GREETING);
                meant.into_iter().for_each(|meant| self.rumor(Duration::from_nanos(meant), now));
                *spare = rumor.payload;
                u64::from(meant.is_some())
            }
            Delivery::Lost { from, to, .. } => {
                self.lost += to - from + 1;
                to - from + 1
            }
            Delivery::Resync { lost } => {
                self.unread += lost;
                lost
            }
            Delivery::Reread { .. } => 0,
        }
    }

    /// Adds a rumor. `meant` is its scheduled time and `read` the time at which it was read, both since the start of
    /// the load test.
    pub fn rumor(&mut self, meant: Duration, read: Duration) {
        self.ages_us.push(u32::try_from(read.saturating_sub(meant).as_micros()).unwrap_or(u32::MAX));
        self.last = self.last.max(read);
    }
}

/// Reads rumors until the load test is over.
///
/// Like a program that has to keep up, it takes several rumors at once if they wait, and reuses the memory of payloads.
pub fn read(node: &Handle, start: Instant, progress: &Progress) -> Heard {
    let (mut heard, mut payload) = (Heard::default(), Vec::new());
    while !progress.is_over() {
        let Some(first) = node.next_rumor(PATIENCE) else { continue };
        let mut settled = heard.delivery(first, start.elapsed(), &mut payload);
        'waiting: for _ in 0..READS_MAX {
            let now = start.elapsed();
            for _ in 0..READS_AT_ONCE {
                let Some(next) = node.next_rumor_reusing(Duration::ZERO, &mut payload) else { break 'waiting };
                settled += heard.delivery(next, now, &mut payload);
            }
        }
        progress.settle(settled);
    }
    heard
}

/// Returns the scheduled time from a payload.
fn stamp(payload: &[u8]) -> Option<u64> {
    payload.first_chunk::<STAMP>().map(|bytes| u64::from_le_bytes(*bytes))
}
