//! The thread that writes the snapshots of a node. When the node ends, the thread gets it, and writes the last one.

use core::sync::atomic::Ordering::Release;
use core::time::Duration;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use super::disk::RealDisk;
use super::{BUFFER_LEN, wall_ms};
use crate::folder::{FILES, Folder};
use crate::net::channels::shared::Shared;
use crate::net::channels::storage::StorageStatus;
use crate::net::lock_free::queue::Queue;
use crate::net::system::folders::survive_file_size_limit;
use crate::net::wakeups::mailbox::Receiver;
use crate::node::{Node, SnapshotPart};

/// Work for the thread that writes to disk.
#[derive(Debug)]
pub(super) struct Job {
    /// The number of failed snapshots when the job was made. Results for an earlier number are outdated.
    pub attempt: u64,
    /// A part of a snapshot with its buffer, or `None` for a check of the folder.
    pub part: Option<(SnapshotPart, Box<[u8]>)>,
}

/// A completed job, with the error code of the system if it has failed.
pub(super) type Finished = (Job, Result<(), Option<i32>>);

/// The state of the thread that writes snapshots to disk.
pub(super) struct Writer {
    pub folder: Folder<RealDisk>,
    pub jobs: Receiver<Job>,
    pub finished: Arc<Queue<Finished>>,
    /// Receives the node when it ends, just before `jobs` ends.
    pub ended_node: Receiver<Node>,
    pub shared: Arc<Shared>,
    /// This must stay after `folder`: fields are dropped in order, and the lock must be free before the end is reported.
    pub status: Closing,
    /// The number of bytes of the present snapshot and its additions that were written.
    pub len: u64,
}

/// Reports that the folder is closed when it is dropped.
pub(super) struct Closing(pub Arc<StorageStatus>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Writer {
    pub(super) fn run(mut self) {
        survive_file_size_limit();
        let mut failed_attempt = None;
        while let Ok(job) = self.jobs.sleep_for(Duration::MAX) {
            let written = if failed_attempt == Some(job.attempt) {
                Err(None)
            } else if let Some((part, buffer)) = &job.part {
                self.write(*part, buffer).map_err(|error| error.raw_os_error())
            } else {
                self.check().map_err(|error| error.raw_os_error())
            };
            if written.is_err() {
                failed_attempt = Some(job.attempt);
            }
            // The queue has room for all buffers, so this fails only if the node has ended.
            let _ = self.finished.push(|_| (job, written));
            self.shared.wake();
        }
        if let Ok(mut node) = self.ended_node.try_take() {
            // Both files get the last snapshot, so that damage to one of them loses nothing.
            let is_stored = FILES.iter().all(|_| self.write_last(&mut node));
            self.status.0.is_hanging.store(false, Release);
            self.status.0.set_current(is_stored);
        }
    }

    /// Writes a snapshot of a node that has ended. Returns whether it is stored.
    fn write_last(&mut self, node: &mut Node) -> bool {
        let (mut buffer, now, wall_ms) = (vec![0; BUFFER_LEN], self.shared.now(), wall_ms());
        node.request_last_snapshot();
        while let Some(part) = node.poll_snapshot(now, wall_ms, &mut buffer) {
            let is_written = self.write(part, &buffer).is_ok();
            if !is_written || part.is_last {
                return is_written;
            }
        }
        false
    }

    /// Writes a part, and publishes the result for the handles.
    fn write(&mut self, part: SnapshotPart, bytes: &[u8]) -> io::Result<()> {
        self.len = if part.is_first { 0 } else { self.len } + part.len as u64;
        let written = self.folder.write(part, bytes);
        let mut storage = self.status.0.storage();
        match &written {
            Ok(()) if part.is_last => {
                (storage.stored, storage.stored_at) = (storage.stored + 1, Some(SystemTime::now()));
                (storage.bytes, storage.is_failing) = (self.len, false);
            }
            Ok(()) => {}
            Err(error) => storage.note_failure(error),
        }
        written
    }

    /// Checks the folder, and publishes a failure for the handles.
    fn check(&mut self) -> io::Result<()> {
        self.folder.disk_mut().check().inspect_err(|error| self.status.0.storage().note_failure(error))
    }
}
