//! Decides how much of a snapshot a round of the event loop copies.
//!
//! Usually a round takes one step, and only a few buffers wait for the disk. If the keys change faster than that, the
//! snapshot is *behind*. The loop then waits until all buffers are free, and *sprints*: it copies in each round without
//! waiting for the disk, and takes more steps. Their number rises until it outruns the changes of one round. These are
//! bounded, so the steps are too, whatever the size of the store.

/// The maximum number of buffers in flight, except in a sprint. The other buffers stay untouched, and so take no
/// physical memory.
pub(super) const IN_FLIGHT_MAX: usize = 4;
/// The steps of a round are multiplied by this when the snapshot falls behind, and whenever it has grown by as much
/// again as until then.
const SPEED_UP: u32 = 4;

/// The progress of the present snapshot.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The number of bytes that were copied, including those of beginnings that were discarded.
    copied: u64,
    /// The value of `copied` when the snapshot fell behind.
    behind_at: Option<u64>,
    is_sprinting: bool,
}

impl Pace {
    /// Whether the loop may begin another buffer, while the thread has `in_flight` jobs and `free` buffers are left.
    pub(super) const fn may_begin_buffer(&self, in_flight: usize, free: usize) -> bool {
        match self.behind_at {
            None => in_flight < IN_FLIGHT_MAX,
            Some(_) => in_flight == 0 || self.is_sprinting && free > 0,
        }
    }

    /// Notes that the loop has begun a buffer, after which `free` ones are left.
    pub(super) const fn note_buffer(&mut self, free: usize) {
        self.is_sprinting = self.behind_at.is_some() && free > 0;
    }

    /// Notes a step that has copied `len` bytes.
    pub(super) fn note_step(&mut self, len: usize, is_behind: bool) {
        self.copied += len as u64;
        if is_behind {
            self.behind_at.get_or_insert(self.copied.max(1));
        }
    }

    /// Returns the number of steps for a round.
    pub(super) fn steps(&self) -> u32 {
        self.behind_at.map_or(1, |at| SPEED_UP.saturating_pow((self.copied / at).min(u32::MAX.into()) as u32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_rise_only_while_the_snapshot_stays_behind() {
        let mut pace = Pace::default();
        let steps = [(900, false), (100, true), (999, true), (1, true), (1_000, true)].map(|(len, is_behind)| {
            pace.note_step(len, is_behind);
            pace.steps()
        });
        assert_eq!(steps, [1, 4, 4, 16, 64]);
    }

    #[test]
    fn a_sprint_begins_with_all_buffers_and_ends_with_the_last() {
        let mut pace = Pace::default();
        assert!(pace.may_begin_buffer(IN_FLIGHT_MAX - 1, 9) && !pace.may_begin_buffer(IN_FLIGHT_MAX, 9));
        pace.note_step(1, true);
        assert!(!pace.may_begin_buffer(1, 9) && pace.may_begin_buffer(0, 10));
        pace.note_buffer(9);
        assert!(pace.may_begin_buffer(9, 1));
        pace.note_buffer(0);
        assert!(!pace.may_begin_buffer(1, 9));
    }
}
