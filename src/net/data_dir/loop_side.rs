//! The event loop's side of a data folder: fills buffers with the parts of snapshots, and reads the results. It never
//! waits for the thread, and allocates nothing.

use core::sync::atomic::Ordering::Release;
use std::sync::Arc;

use super::{BUFFER_LEN, Finished, Job, wall_ms};
use crate::net::channels::storage::StorageStatus;
use crate::net::lock_free::queue::Outlet;
use crate::net::wakeups::mailbox::Sender;
use crate::node::{Node, SnapshotPart};
use crate::types::{Instant, Span};

/// The highest number of bytes that one step copies. They are some hundred entries.
const STEP_LEN: usize = 32 << 10;

/// The queues to the writer thread, and the pool of free buffers.
pub(crate) struct SnapshotSender {
    jobs: Sender<Job>,
    finished: Outlet<Finished>,
    ended_node: Sender<Node>,
    /// A stack of the free buffers. All buffers together have room for a whole snapshot.
    ///
    /// Each is empty until its first use. An allocator may write the zeros of a full one, and so make all of them resident.
    free: Vec<Vec<u8>>,
    /// The number of jobs that the thread has not returned yet.
    in_flight: usize,
    /// The number of snapshots that could not be stored so far.
    attempt: u64,
    /// The buffer that is being filled, and the part that it holds so far.
    filling: Option<(SnapshotPart, Vec<u8>)>,
    pace: Pace,
    watchdog: Watchdog,
    status: Arc<StorageStatus>,
}

impl SnapshotSender {
    /// Allocates this many `buffers` for the parts of snapshots.
    pub(super) fn new(
        now: Instant,
        jobs: Sender<Job>,
        finished: Outlet<Finished>,
        ended_node: Sender<Node>,
        buffers: usize,
        status: Arc<StorageStatus>,
    ) -> Self {
        Self {
            jobs,
            finished,
            ended_node,
            free: (0..buffers).map(|_| Vec::with_capacity(BUFFER_LEN)).collect(),
            in_flight: 0,
            attempt: 0,
            filling: None,
            pace: Pace::default(),
            watchdog: Watchdog::new(now),
            status,
        }
    }

    /// Returns when the event loop has work for the data folder.
    pub(crate) fn due(&self, node: &Node) -> Instant {
        self.part_due(node).map_or(self.watchdog.due(), |at| at.min(self.watchdog.due()))
    }

    /// Returns when the next part of a snapshot can be copied. The writer thread wakes the loop when it returns a
    /// buffer.
    fn part_due(&self, node: &Node) -> Option<Instant> {
        let has_buffer = self.filling.is_some() || self.pace.may_begin_buffer(self.in_flight, self.free.len());
        if has_buffer { node.snapshot_due() } else { None }
    }

    /// Passes the results of the writer thread to the node. Returns whether a snapshot was stored, has failed or hangs.
    pub(crate) fn take_results(&mut self, now: Instant, node: &mut Node) -> bool {
        let mut has_result = false;
        while let Some((Job { attempt, part }, written)) = self.finished.pop() {
            let is_last = part.as_ref().is_some_and(|(part, _)| part.is_last);
            self.free.extend(part.map(|(_, buffer)| buffer));
            self.in_flight -= 1;
            self.watchdog.note_progress();
            match written {
                Ok(()) if attempt == self.attempt && is_last => node.snapshot_stored(now),
                Err(os_error) if attempt == self.attempt => {
                    (self.attempt, self.pace) = (self.attempt + 1, Pace::default());
                    self.free.extend(self.filling.take().map(|(_, buffer)| buffer));
                    node.snapshot_failed(now, os_error);
                }
                Ok(()) | Err(_) => continue,
            }
            self.status.is_hanging.store(false, Release);
            has_result = true;
        }
        self.watch(now, node) || has_result
    }

    /// Lets an idle thread check the folder, and tells the node if the thread hangs. Returns whether it has done that.
    fn watch(&mut self, now: Instant, node: &mut Node) -> bool {
        let finding = self.watchdog.look(now, self.in_flight > 0);
        match finding {
            None => {}
            // After a failure, each new attempt checks the folder.
            Some(Finding::Idle) if node.snapshot_status().is_some_and(|status| status.is_failing) => {}
            Some(Finding::Idle) => self.send(None),
            Some(Finding::Hangs) => {
                self.status.hangs.fetch_add(1, Release);
                self.status.is_hanging.store(true, Release);
                node.snapshot_hangs(now);
            }
        }
        finding == Some(Finding::Hangs)
    }

    fn send(&mut self, part: Option<(SnapshotPart, Vec<u8>)>) {
        self.in_flight += 1;
        let has_room = self.jobs.put(Job { attempt: self.attempt, part });
        debug_assert!(has_room, "the queue has room for all jobs");
    }

    /// Copies a round's share of a snapshot, if one is due, and passes full buffers to the thread. Returns whether one
    /// was due.
    pub(crate) fn copy_some(&mut self, now: Instant, node: &mut Node) -> bool {
        (0..self.pace.steps()).map_while(|_| self.take_step(now, node)).count() > 0
    }

    /// Appends the next bytes of a snapshot to the present buffer. Returns `None` if none are due.
    fn take_step(&mut self, now: Instant, node: &mut Node) -> Option<()> {
        self.part_due(node).filter(|at| *at <= now)?;
        if self.filling.is_none() {
            let empty = SnapshotPart { len: 0, is_first: false, is_addition: false, is_last: false, is_behind: false };
            let mut buffer = self.free.pop()?;
            buffer.resize(BUFFER_LEN, 0);
            self.filling = Some((empty, buffer));
            self.pace.note_buffer(self.free.len());
        }
        let (whole, buffer) = self.filling.as_mut()?;
        let room = whole.len..buffer.len().min(whole.len + STEP_LEN);
        let part = node.poll_snapshot(now, wall_ms(), &mut buffer[room])?;
        if part.is_first {
            // The snapshot has begun again, so the earlier bytes are discarded.
            buffer.copy_within(whole.len..whole.len + part.len, 0);
            *whole = part;
        } else {
            *whole = SnapshotPart { len: whole.len + part.len, is_first: whole.is_first, ..part };
        }
        if part.is_last || whole.len == buffer.len() {
            let full = self.filling.take();
            self.send(full);
        }
        self.pace.note_step(part.len, part.is_behind);
        if part.is_last {
            self.pace = Pace::default();
        }
        Some(())
    }

    /// Publishes for the handles whether everything is stored.
    pub(crate) fn publish(&self, node: &Node) {
        self.status.set_current(node.snapshot_status().is_some_and(|status| status.is_current));
    }

    /// Passes a node that has ended to the thread, which writes its last snapshot.
    pub(crate) fn finish(self, node: Node) {
        self.ended_node.put(node);
    }
}

/// The maximum number of buffers in flight, except in a sprint. The other buffers stay untouched, and so take no
/// physical memory.
pub(super) const IN_FLIGHT_MAX: usize = 4;
/// The steps of a round are multiplied by this when the snapshot falls behind, and whenever it has grown by as much
/// again as until then.
const SPEED_UP: u32 = 4;

/// Decides how much of a snapshot a round of the event loop copies.
///
/// Usually a round takes one step, and only a few buffers wait for the disk. If the keys change faster than that, the
/// snapshot is *behind*. The loop then waits until all buffers are free, and *sprints*: it copies in each round without
/// waiting for the disk, and takes more steps. Their number rises until it outruns the changes of one round. These are
/// bounded, so the steps are too, whatever the size of the store.
#[derive(Debug, Default)]
struct Pace {
    /// The number of bytes that were copied, including those of beginnings that were discarded.
    copied: u64,
    /// The value of `copied` when the snapshot fell behind.
    behind_at: Option<u64>,
    is_sprinting: bool,
}

impl Pace {
    /// Whether the loop may begin another buffer, while the thread has `in_flight` jobs and `free` buffers are left.
    const fn may_begin_buffer(&self, in_flight: usize, free: usize) -> bool {
        match self.behind_at {
            None => in_flight < IN_FLIGHT_MAX,
            Some(_) => in_flight == 0 || self.is_sprinting && free > 0,
        }
    }

    /// Notes that the loop has begun a buffer, after which `free` ones are left.
    const fn note_buffer(&mut self, free: usize) {
        self.is_sprinting = self.behind_at.is_some() && free > 0;
    }

    /// Notes a step that has copied `len` bytes.
    fn note_step(&mut self, len: usize, is_behind: bool) {
        self.copied += len as u64;
        if is_behind {
            self.behind_at.get_or_insert(self.copied.max(1));
        }
    }

    /// Returns the number of steps for a round.
    fn steps(&self) -> u32 {
        self.behind_at.map_or(1, |at| SPEED_UP.saturating_pow((self.copied / at).min(u32::MAX.into()) as u32))
    }
}

/// The time between two looks at the writer thread.
const LOOK_EVERY: Span = Span::secs(2);
/// The disk hangs if the thread has been busy at this many looks in a row, and has finished nothing. Looks are counted
/// in place of the time, so that a pause of the whole process is no finding.
const BUSY_LOOKS: u32 = 5;

/// The result of a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// The thread is idle, and can check the folder.
    Idle,
    /// The disk has begun to count as hanging.
    Hangs,
}

/// Looks at the writer thread at regular intervals. Decides when the data folder is checked, and when its disk counts as
/// hanging.
#[derive(Debug)]
struct Watchdog {
    due: Instant,
    busy_looks: u32,
}

impl Watchdog {
    fn new(now: Instant) -> Self {
        Self { due: now + LOOK_EVERY, busy_looks: 0 }
    }

    /// Returns the time of the next look.
    const fn due(&self) -> Instant {
        self.due
    }

    /// Notes that the thread has finished a job.
    const fn note_progress(&mut self) {
        self.busy_looks = 0;
    }

    /// Takes a look, if one is due.
    fn look(&mut self, now: Instant, is_busy: bool) -> Option<Finding> {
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
