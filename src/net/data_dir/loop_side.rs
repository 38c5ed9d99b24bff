//! The event loop's side of a data folder: fills buffers with the parts of snapshots, and reads the results. It never
//! waits for the thread, and allocates nothing.

use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender};

use super::wall_ms;
use super::writer::{Finished, Job};
use crate::net::channels::storage::StorageStatus;
use crate::node::Node;
use crate::types::Instant;

/// The maximum number of buffers in flight, unless the snapshot lags behind the writes. The other buffers stay
/// untouched, and so take no physical memory.
pub(super) const IN_FLIGHT_MAX: usize = 4;

/// The queues to the writer thread, and the pool of free buffers.
pub(crate) struct SnapshotSender {
    pub(super) jobs: Sender<Job>,
    pub(super) finished: Receiver<Finished>,
    pub(super) ended_node: Sender<Node>,
    /// A stack of the free buffers. All buffers together have room for a whole snapshot.
    pub(super) free: Vec<Box<[u8]>>,
    pub(super) in_flight: usize,
    /// The number of snapshots that could not be stored so far.
    pub(super) attempt: u64,
    /// Whether the keys change faster than the writer thread stores them. The rest of the snapshot is then copied in
    /// one round of the event loop.
    pub(super) is_behind: bool,
    pub(super) status: Arc<StorageStatus>,
}

impl SnapshotSender {
    /// Returns when the next part of a snapshot can be copied. The writer thread wakes the loop when it returns a
    /// buffer.
    pub(crate) fn due(&self, node: &Node) -> Option<Instant> {
        let has_buffers = if self.is_behind { self.in_flight == 0 } else { self.in_flight < IN_FLIGHT_MAX };
        if has_buffers { node.snapshot_due() } else { None }
    }

    /// Passes the results of the writer thread to the node. Returns whether a snapshot was stored or has failed.
    pub(crate) fn take_results(&mut self, now: Instant, node: &mut Node) -> bool {
        let mut has_result = false;
        while let Ok((job, written)) = self.finished.try_recv() {
            self.free.push(job.buffer);
            self.in_flight -= 1;
            match written {
                Ok(()) if job.attempt == self.attempt && job.part.is_last => node.snapshot_stored(now),
                Err(os_error) if job.attempt == self.attempt => {
                    (self.attempt, self.is_behind) = (self.attempt + 1, false);
                    node.snapshot_failed(now, os_error);
                }
                Ok(()) | Err(_) => continue,
            }
            has_result = true;
        }
        has_result
    }

    /// Passes the next part of a snapshot to the thread, if one is due.
    pub(crate) fn pass_part(&mut self, now: Instant, node: &mut Node) {
        if self.due(node).is_none_or(|at| at > now) {
            return;
        }
        let (takes_all, wall_ms) = (self.is_behind, wall_ms());
        while let Some(mut buffer) = self.free.pop() {
            let Some(part) = node.poll_snapshot(now, wall_ms, &mut buffer) else { return self.free.push(buffer) };
            (self.in_flight, self.is_behind) = (self.in_flight + 1, part.is_behind);
            // The queue has room for all buffers, and the thread runs until the node ends.
            let _ = self.jobs.try_send(Job { attempt: self.attempt, part, buffer });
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
        let _ = self.ended_node.try_send(node);
    }
}
