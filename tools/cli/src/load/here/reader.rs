//! Reads rumors at each node and measures their ages.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bruit::net::{Delivery, Handle};
use bruit_agent::protocol::load::Tally;

/// How long a reader waits for a rumor before it checks whether the load test is over.
const PATIENCE: Duration = Duration::from_millis(100);
/// The number of rumors for which a reader reads the clock once, if so many wait.
const READS_AT_ONCE: usize = 16;
/// How many times in a row a reader takes so many rumors before it checks whether the load test is over.
const READS_MAX: usize = 16;
/// The payload of a rumor that is not part of the load test. It only shows whether the other nodes receive the rumors of
/// its origin, and is too short for a timestamp.
pub const GREETING: &[u8] = b"hello";

/// The data that the readers of all nodes share with the publishers.
#[derive(Debug)]
pub struct Readers {
    /// The start of the load test.
    pub start: Instant,
    settled: AtomicU64,
    is_over: AtomicBool,
}

impl Readers {
    /// Starts the clock of a load test.
    pub fn new() -> Self {
        Self { start: Instant::now(), settled: AtomicU64::new(0), is_over: AtomicBool::new(false) }
    }

    /// Returns how many deliveries have arrived or are known to be lost.
    pub fn settled(&self) -> u64 {
        self.settled.load(Ordering::Relaxed)
    }

    /// Makes all readers return.
    pub fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// Reads the rumors of one node until the load test is over.
    ///
    /// Like a program that has to keep up, it takes several rumors at once if they wait, and reuses the memory of payloads.
    pub fn read(&self, node: &Handle) -> Tally {
        let (mut tally, mut payload) = (Tally::default(), Vec::new());
        while !self.is_over.load(Ordering::Relaxed) {
            let Some(first) = node.next_rumor(PATIENCE) else { continue };
            let mut now = self.start.elapsed();
            let mut settled = count(&mut tally, first, now, &mut payload);
            'waiting: for _ in 0..READS_MAX {
                now = self.start.elapsed();
                for _ in 0..READS_AT_ONCE {
                    let Some(next) = node.next_rumor_reusing(Duration::ZERO, &mut payload) else { break 'waiting };
                    settled += count(&mut tally, next, now, &mut payload);
                }
            }
            tally.figures.span_us = now.as_micros() as u64;
            self.settled.fetch_add(settled, Ordering::Relaxed);
        }
        tally
    }
}

/// Counts what was read at the time `now`. Returns how many deliveries are settled by it. The memory of the payload goes
/// to `spare`.
fn count(tally: &mut Tally, delivery: Delivery, now: Duration, spare: &mut Vec<u8>) -> u64 {
    match delivery {
        Delivery::Rumor(rumor) => {
            *spare = rumor.payload;
            let Some(stamp) = spare.first_chunk() else { return 0 };
            tally.ages.record(now.saturating_sub(Duration::from_nanos(u64::from_le_bytes(*stamp))));
            tally.figures.delivered += 1;
            1
        }
        Delivery::Lost { from, to, .. } => {
            tally.figures.lost += to - from + 1;
            to - from + 1
        }
        Delivery::Resync { lost } => {
            tally.figures.unread += lost;
            lost
        }
        Delivery::Reread { .. } => 0,
    }
}
