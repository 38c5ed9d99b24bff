//! Decides when the data folder is checked, and when its disk counts as hanging.

use crate::types::{Instant, Span};

/// The time between two looks at the writer thread.
const LOOK_EVERY: Span = Span::secs(2);
/// The disk hangs if the thread has been busy at this many looks in a row, and has finished nothing. Looks are counted
/// in place of the time, so that a pause of the whole process is no finding.
const BUSY_LOOKS: u32 = 5;

/// The result of a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// The thread is idle, and can check the folder.
    Idle,
    /// The disk has begun to count as hanging.
    Hangs,
}

/// Looks at the writer thread at regular intervals.
#[derive(Debug)]
pub(super) struct Watchdog {
    due: Instant,
    busy_looks: u32,
}

impl Watchdog {
    pub(super) fn new(now: Instant) -> Self {
        Self { due: now + LOOK_EVERY, busy_looks: 0 }
    }

    /// Returns the time of the next look.
    pub(super) const fn due(&self) -> Instant {
        self.due
    }

    /// Notes that the thread has finished a job.
    pub(super) const fn note_progress(&mut self) {
        self.busy_looks = 0;
    }

    /// Takes a look, if one is due.
    pub(super) fn look(&mut self, now: Instant, is_busy: bool) -> Option<Finding> {
        if now < self.due {
            return None;
        }
        self.due = now + LOOK_EVERY;
        if !is_busy {
            return Some(Finding::Idle);
        }
        self.busy_looks = self.busy_looks.saturating_add(1);
        (self.busy_looks == BUSY_LOOKS).then_some(Finding::Hangs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a busy thread is found to hang.
    fn hangs_at(looks: impl Iterator<Item = u64>, progress: &[u64]) -> Vec<u64> {
        let mut watchdog = Watchdog::new(Instant::ZERO);
        let hangs = |second: &u64| {
            if progress.contains(second) {
                watchdog.note_progress();
            }
            watchdog.look(Instant::ZERO + Span::secs(*second), true) == Some(Finding::Hangs)
        };
        looks.filter(hangs).collect()
    }

    #[test]
    fn only_a_thread_without_progress_hangs() {
        assert_eq!(hangs_at(0..60, &[]), [10], "one finding for one hang");
        assert_eq!(hangs_at(0..60, &[31]), [10, 40], "a second hang");
        assert!(hangs_at(0..30, &[7, 15, 23]).is_empty(), "a slow disk");
        assert!(hangs_at((0..3).chain(600..604), &[]).is_empty(), "a pause of the process");
    }
}
