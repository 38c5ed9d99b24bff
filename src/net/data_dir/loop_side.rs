//! The event loop's side of a data folder: fills buffers with the parts of snapshots, and reads the results. It never
//! waits for the thread, and allocates nothing.

use core::sync::atomic::Ordering::Release;
use std::sync::Arc;

use super::wall_ms;
use super::watchdog::{Finding, Watchdog};
use super::writer::{Finished, Job};
use crate::net::channels::storage::StorageStatus;
use crate::net::lock_free::queue::Outlet;
use crate::net::wakeups::mailbox::Sender;
use crate::node::{Node, SnapshotPart};
use crate::types::Instant;

/// The maximum number of buffers in flight, unless the snapshot lags behind the writes. The other buffers stay
/// untouched, and so take no physical memory.
pub(super) const IN_FLIGHT_MAX: usize = 4;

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
    /// Whether the keys change faster than the writer thread stores them. The rest of the snapshot is then copied in
    /// one round of the event loop.
    pub(super) is_behind: bool,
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
        let has_buffers = if self.is_behind { self.in_flight == 0 } else { self.in_flight < IN_FLIGHT_MAX };
        if has_buffers { node.snapshot_due() } else { None }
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
                    (self.attempt, self.is_behind) = (self.attempt + 1, false);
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

    /// Passes the next part of a snapshot to the thread, if one is due.
    pub(crate) fn pass_part(&mut self, now: Instant, node: &mut Node) {
        if self.part_due(node).is_none_or(|at| at > now) {
            return;
        }
        let (takes_all, wall_ms) = (self.is_behind, wall_ms());
        while let Some(mut buffer) = self.free.pop() {
            let Some(part) = node.poll_snapshot(now, wall_ms, &mut buffer) else { return self.free.push(buffer) };
            self.is_behind = part.is_behind;
            self.send(Some((part, buffer)));
            if !takes_all {
                return;
            }
        }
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
