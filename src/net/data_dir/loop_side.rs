//! The event loop's side of a data folder: fills buffers with the parts of snapshots, and reads the results. It never
//! waits for the thread, and allocates nothing.

use core::sync::atomic::Ordering::Release;
use std::sync::Arc;

use super::pace::Pace;
use super::wall_ms;
use super::watchdog::{Finding, Watchdog};
use super::writer::{Finished, Job};
use crate::net::channels::storage::StorageStatus;
use crate::net::lock_free::queue::Outlet;
use crate::net::wakeups::mailbox::Sender;
use crate::node::{Node, SnapshotPart};
use crate::types::Instant;

/// The highest number of bytes that one step copies. They are some hundred entries.
const STEP_LEN: usize = 32 << 10;

/// The queues to the writer thread, and the pool of free buffers.
pub(crate) struct SnapshotSender {
    pub(super) jobs: Sender<Job>,
    pub(super) finished: Outlet<Finished>,
    pub(super) ended_node: Sender<Node>,
    /// A stack of the free buffers. All buffers together have room for a whole snapshot.
    pub(super) free: Vec<Box<[u8]>>,
    /// The number of jobs that the thread has not returned yet.
    pub(super) in_flight: usize,
    /// The number of snapshots that could not be stored so far.
    pub(super) attempt: u64,
    /// The buffer that is being filled, and the part that it holds so far.
    pub(super) filling: Option<(SnapshotPart, Box<[u8]>)>,
    pub(super) pace: Pace,
    pub(super) watchdog: Watchdog,
    pub(super) status: Arc<StorageStatus>,
}

impl SnapshotSender {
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

    fn send(&mut self, part: Option<(SnapshotPart, Box<[u8]>)>) {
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
            self.filling = Some((empty, self.free.pop()?));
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
