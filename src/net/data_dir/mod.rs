//! Gives a node a data folder: restores the node from it, and starts a thread that writes its snapshots there.
//!
//! ```text
//!  event loop (loop_side.rs)  -- full buffers -->  thread (writer.rs)  -->  crate::folder  -->  disk.rs
//!                             <-- buffers and results --
//! ```
//! `pace.rs` decides how much a round copies. While the thread is idle, `watchdog.rs` lets it check the folder.
//! It also notices if the thread hangs.

mod disk;
mod files;
mod loop_side;
mod pace;
mod watchdog;
mod writer;

pub(crate) use loop_side::SnapshotSender;

use core::fmt;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use std::{io, thread};

use self::disk::RealDisk;
use self::pace::{IN_FLIGHT_MAX, Pace};
use self::watchdog::Watchdog;
use self::writer::{Closing, Writer};
use crate::folder::{Folder, FolderError};
use crate::net::channels::shared::Shared;
use crate::net::channels::storage::{Storage, StorageStatus};
use crate::net::error::{StartError, os};
use crate::net::lock_free::queue::to_loop;
use crate::net::wakeups::mailbox::from_loop;
use crate::net::wall_clock::wall_ms;
use crate::node::Node;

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

/// Restores a node from a folder, and starts the thread that writes its snapshots.
pub(crate) fn open(dir: &Path, node: &mut Node, shared: &Arc<Shared>) -> Result<SnapshotSender, StartError> {
    let dir = std::path::absolute(dir).map_err(|error| refusal(dir, FolderError::Io(error)))?;
    let open = |disk| Folder::open(disk, node, shared.now(), wall_ms());
    let mut folder = RealDisk::open(&dir).and_then(open).map_err(|cause| refusal(&dir, cause))?;
    folder.disk_mut().accept().map_err(|cause| refusal(&dir, cause))?;
    let storage = restored_storage(dir, node);
    // An eighth more is for the changes during a sprint.
    let buffers = (node.snapshot_len_max() / 8 * 9).div_ceil(BUFFER_LEN).max(IN_FLIGHT_MAX);
    let status = Arc::new(StorageStatus {
        storage: Mutex::new(storage),
        is_current: AtomicBool::new(false),
        is_hanging: AtomicBool::new(false),
        hangs: AtomicU64::new(0),
        is_closed: AtomicBool::new(false),
        memory_bytes: buffers * BUFFER_LEN,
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
    let free = (0..buffers).map(|_| vec![0; BUFFER_LEN].into_boxed_slice()).collect();
    let watchdog = Watchdog::new(shared.now());
    Ok(SnapshotSender {
        jobs,
        finished,
        ended_node,
        free,
        in_flight: 0,
        attempt: 0,
        filling: None,
        pace: Pace::default(),
        watchdog,
        status,
    })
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
