//! Gives a node a data folder: restores the node from it, and starts a thread that writes its snapshots there. When the
//! node ends, the thread gets it, and writes the last one.
//!
//! ```text
//!  event loop (loop_side.rs)  -- full buffers -->  thread (Writer)  -->  crate::folder  -->  disk.rs
//!                             <-- buffers and results --
//! ```

mod disk;
mod loop_side;

use core::fmt;
use core::sync::atomic::Ordering::Release;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{io, thread};

use self::disk::RealDisk;
use crate::config::Params;
use crate::folder::{FILES, Folder, FolderError};
use crate::net::channels::shared::Shared;
use crate::net::channels::storage::{Storage, StorageStatus};
use crate::net::error::{StartError, os};
use crate::net::lock_free::queue::{Queue, to_loop};
use crate::net::system::clock::wall_ms;
use crate::net::system::folders::survive_file_size_limit;
use crate::net::wakeups::mailbox::{Receiver, from_loop};
use crate::node::{Node, SnapshotPart};
use loop_side::IN_FLIGHT_MAX;

pub use disk::has_unused_keys;
pub(crate) use loop_side::SnapshotSender;

/// The length of a buffer in bytes.
const BUFFER_LEN: usize = 128 << 10;

/// The reason why a data folder cannot be used.
#[derive(Debug)]
struct Refused {
    dir: PathBuf,
    cause: FolderError,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.dir, self.cause)
    }
}

impl core::error::Error for Refused {}

pub(crate) fn refusal(dir: &Path, cause: FolderError) -> StartError {
    let kind = match &cause {
        FolderError::Io(error) => error.kind(),
        FolderError::InUse => io::ErrorKind::ResourceBusy,
        FolderError::Damaged | FolderError::NewerFormat { .. } | FolderError::Restore(_) => io::ErrorKind::InvalidData,
    };
    StartError::Os { doing: "opening the data folder", error: io::Error::new(kind, Refused { dir: dir.into(), cause }) }
}

impl StartError {
    /// Returns the reason why the data folder was refused, if that is why the node did not start.
    #[must_use]
    pub fn folder_error(&self) -> Option<&FolderError> {
        let Self::Os { error, .. } = self else { return None };
        error.get_ref()?.downcast_ref::<Refused>().map(|refused| &refused.cause)
    }
}

/// Returns the number of buffers that hold a whole snapshot. An eighth more is for the changes during a sprint.
fn buffers(params: &Params) -> usize {
    (Node::snapshot_len_max(&params.limits) / 8 * 9).div_ceil(BUFFER_LEN).max(IN_FLIGHT_MAX)
}

/// Returns the bytes that a data folder adds to the memory of a node.
#[must_use]
pub fn memory_bytes(params: &Params) -> usize {
    buffers(params) * BUFFER_LEN
}

/// Restores a node from a folder, and starts the thread that writes its snapshots.
pub(crate) fn open(dir: &Path, node: &mut Node, shared: &Arc<Shared>) -> Result<SnapshotSender, StartError> {
    let dir = std::path::absolute(dir).map_err(|error| refusal(dir, FolderError::Io(error)))?;
    let open = |disk| Folder::open(disk, node, shared.now(), wall_ms());
    let mut folder = RealDisk::open(&dir).and_then(open).map_err(|cause| refusal(&dir, cause))?;
    folder.disk_mut().accept().map_err(|cause| refusal(&dir, cause))?;
    let storage = restored_storage(dir, node);
    let buffers = buffers(node.params());
    let status = Arc::new(StorageStatus {
        storage: Mutex::new(storage),
        is_current: AtomicBool::new(false),
        is_hanging: AtomicBool::new(false),
        hangs: AtomicU64::new(0),
        is_closed: AtomicBool::new(false),
        memory_bytes: memory_bytes(node.params()),
    });
    // One job for each buffer, and one check.
    let (jobs, their_jobs) = from_loop(buffers + 1);
    let (their_finished, finished) = to_loop(buffers + 1);
    let (ended_node, their_node) = from_loop(1);
    let writer = Writer {
        folder,
        jobs: their_jobs,
        finished: their_finished,
        ended_node: their_node,
        shared: Arc::clone(shared),
        status: Closing(Arc::clone(&status)),
        len: 0,
    };
    let thread = thread::Builder::new().name("bruit-disk".to_owned());
    thread.spawn(move || writer.run()).map_err(os("starting the thread that writes the data folder"))?;
    shared.folder.get_or_init(|| Arc::clone(&status));
    Ok(SnapshotSender::new(shared.now(), jobs, finished, ended_node, buffers, status))
}

/// Returns the state of a folder from which `node` has just been restored.
fn restored_storage(dir: PathBuf, node: &Node) -> Storage {
    let restored = node.snapshot_status().unwrap_or_default();
    Storage {
        dir,
        stored_at: restored.stored_wall_ms.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms))),
        stored: 0,
        bytes: restored.bytes,
        failures: 0,
        is_failing: false,
        last_error: None,
        is_current: false,
        restored_keys: restored.restored_keys,
    }
}

/// Work for the thread that writes to disk.
#[derive(Debug)]
struct Job {
    /// The number of failed snapshots when the job was made. Results for an earlier number are outdated.
    attempt: u64,
    /// A part of a snapshot with its buffer, or `None` for a check of the folder.
    part: Option<(SnapshotPart, Vec<u8>)>,
}

/// A completed job, with the error code of the system if it has failed.
type Finished = (Job, Result<(), Option<i32>>);

/// The state of the thread that writes snapshots to disk.
struct Writer {
    folder: Folder<RealDisk>,
    jobs: Receiver<Job>,
    finished: Arc<Queue<Finished>>,
    /// Receives the node when it ends, just before `jobs` ends.
    ended_node: Receiver<Node>,
    shared: Arc<Shared>,
    /// This must stay after `folder`: fields are dropped in order, and the lock must be free before the end is reported.
    status: Closing,
    /// The number of bytes of the present snapshot and its additions that were written.
    len: u64,
}

/// Reports that the folder is closed when it is dropped.
struct Closing(pub Arc<StorageStatus>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Writer {
    fn run(mut self) {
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
