//! Gives a node a data folder: restores the node from it, and starts a thread that writes its snapshots there.
//!
//! ```text
//!  event loop (loop_side.rs)  -- full buffers -->  thread (writer.rs)  -->  crate::folder  -->  disk.rs
//!                             <-- buffers and results --
//! ```

mod disk;
mod loop_side;
mod writer;

pub(super) use loop_side::Keeper;

use core::fmt;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::{Acquire, Release};
use core::time::Duration;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{io, thread};

use super::endpoint::Endpoint;
use super::error::StartError;
use super::handle::Handle;
use super::shared::{Shared, wait};
use super::socket::os;
use crate::folder::{Folder, FolderError};
use crate::node::{Phase, RestoreError};
use disk::RealDisk;
use writer::{Closing, Writer};

/// The length of a buffer in bytes. A round of the event loop fills one, with some thousand entries.
const BUFFER_LEN: usize = 128 << 10;
/// The longest time for which the end of a node waits for its last snapshot.
pub(super) const LAST_SNAPSHOT_WITHIN: Duration = Duration::from_secs(10);

/// The state of the data folder of a node, see [`Handle::storage`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Storage {
    /// The absolute path of the folder.
    pub dir: PathBuf,
    /// The time at which the state was last stored, perhaps before the start of the node. `None` if it never was.
    pub stored_at: Option<SystemTime>,
    /// The number of snapshots that were stored since the start.
    pub stored: u64,
    /// The length of the last stored snapshot in bytes.
    pub bytes: u64,
    /// The number of attempts to store a snapshot that have failed.
    pub failures: u64,
    /// Whether the last attempt has failed.
    pub is_failing: bool,
    /// The cause of the last failure, even if a later attempt has succeeded.
    pub last_error: Option<String>,
    /// Whether nothing has changed since the last snapshot that this node has stored.
    pub is_current: bool,
    /// The number of entries that the node took from the folder at its start.
    pub restored_keys: u32,
}

/// The memory that the thread and the event loop share with the handles. The event loop never takes the lock.
#[derive(Debug)]
pub(super) struct Board {
    storage: Mutex<Storage>,
    is_current: AtomicBool,
    is_closed: AtomicBool,
    /// The length of all buffers together.
    pub memory_bytes: usize,
}

impl Board {
    fn storage(&self) -> MutexGuard<'_, Storage> {
        self.storage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_current(&self, is_current: bool) {
        self.is_current.store(is_current, Release);
    }

    fn close(&self) {
        self.is_closed.store(true, Release);
    }
}

impl Shared {
    /// Waits until the last snapshot of the node is written and its folder is free, but not longer than `timeout`.
    /// Returns whether it is. A node without a folder has nothing to wait for.
    pub(super) fn wait_closed(&self, timeout: Duration) -> bool {
        self.folder.get().is_none_or(|board| wait(timeout, || board.is_closed.load(Acquire).then_some(())).is_some())
    }
}

/// A folder that was refused.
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

fn refusal(dir: &Path, cause: FolderError) -> StartError {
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

/// Returns the wall clock in milliseconds since 1970.
fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

impl Endpoint {
    /// Restores the node from a folder, and starts the thread that writes its snapshots.
    pub(super) fn open_data_dir(&mut self, dir: &Path) -> Result<(), StartError> {
        if self.keeper.is_some() || self.only_rumors || self.node.phase() != Phase::Idle {
            return Err(refusal(dir, FolderError::Restore(RestoreError::Started)));
        }
        let dir = std::path::absolute(dir).map_err(|error| refusal(dir, FolderError::Io(error)))?;
        let open = |disk| Folder::open(disk, &mut self.node, self.shared.now(), wall_ms());
        let folder = RealDisk::open(&dir).and_then(open).map_err(|cause| refusal(&dir, cause))?;
        let restored = self.node.snapshot_status().unwrap_or_default();
        let storage = Storage {
            dir,
            stored_at: restored.stored_wall_ms.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms))),
            stored: 0,
            bytes: restored.bytes,
            failures: 0,
            is_failing: false,
            last_error: None,
            is_current: false,
            restored_keys: restored.restored_keys,
        };
        let buffers = self.node.snapshot_len_max().div_ceil(BUFFER_LEN).max(loop_side::IN_FLIGHT_MAX);
        let board = Arc::new(Board {
            storage: Mutex::new(storage),
            is_current: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            memory_bytes: buffers * BUFFER_LEN,
        });
        let (jobs, their_jobs) = crossbeam_channel::bounded(buffers);
        let (their_finished, finished) = crossbeam_channel::bounded(buffers);
        let (ended_node, their_node) = crossbeam_channel::bounded(1);
        let writer = Writer {
            folder,
            jobs: their_jobs,
            finished: their_finished,
            ended_node: their_node,
            shared: Arc::clone(&self.shared),
            board: Closing(Arc::clone(&board)),
            len: 0,
        };
        let thread = thread::Builder::new().name("bruit-disk".to_owned());
        thread.spawn(move || writer.run()).map_err(os("starting the thread that writes the data folder"))?;
        self.shared.folder.get_or_init(|| Arc::clone(&board));
        let free = (0..buffers).map(|_| vec![0; BUFFER_LEN].into_boxed_slice()).collect();
        let keeper = Keeper { jobs, finished, ended_node, free, in_flight: 0, attempt: 0, is_behind: false, board };
        self.keeper = Some(Box::new(keeper));
        self.publish_members();
        self.shared.vitals.store(self.shared.now(), &self.node, self.calls);
        Ok(())
    }
}

impl Handle {
    /// Returns the state of the [data folder](super::Builder::data_dir), or `None` if the node has none. Waits neither
    /// for the event loop nor for the disk.
    #[must_use]
    pub fn storage(&self) -> Option<Storage> {
        let board = self.0.shared.folder.get()?;
        let is_current = board.is_current.load(Acquire);
        Some(Storage { is_current, ..board.storage().clone() })
    }
}
