//! The status of a data folder, which its writer thread and the event loop publish for handles.

use crate::net::lock::Lock;
use core::sync::atomic::Ordering::{Acquire, Release};
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::time::SystemTime;

/// The longest time for which the end of a node waits for its last snapshot.
pub(crate) const LAST_SNAPSHOT_WITHIN: Duration = Duration::from_secs(10);

/// The state of the data folder of a node, see [`Handle::storage`](crate::net::Handle::storage).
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
    /// Whether the last attempt has failed or hangs, or the folder has lost its files since.
    pub is_failing: bool,
    /// The cause of the last failure, even if a later attempt has succeeded.
    pub last_error: Option<String>,
    /// Whether nothing has changed since the last snapshot that this node has stored.
    pub is_current: bool,
    /// The number of entries that the node took from the folder at its start.
    pub restored_keys: u32,
}

impl Storage {
    pub(crate) fn note_failure(&mut self, error: &io::Error) {
        (self.failures, self.is_failing) = (self.failures + 1, true);
        self.last_error = Some(match error.kind() {
            io::ErrorKind::NotFound => format!("the folder or a file in it was deleted or overwritten: {error}"),
            _ => error.to_string(),
        });
    }
}

/// The status of a data folder, which its writer thread and the event loop share with the handles. The event loop never
/// takes the lock.
#[derive(Debug)]
pub(crate) struct StorageStatus {
    pub storage: Mutex<Storage>,
    pub is_current: AtomicBool,
    /// Whether the disk has hung, and no snapshot was stored or has failed since.
    pub is_hanging: AtomicBool,
    /// The number of times that the disk has hung.
    pub hangs: AtomicU64,
    pub is_closed: AtomicBool,
    /// The total length of the buffers for writing snapshots, in bytes.
    pub memory_bytes: usize,
}

impl StorageStatus {
    pub(crate) fn storage(&self) -> MutexGuard<'_, Storage> {
        self.storage.locked()
    }

    /// Returns the findings of the writer thread together with those of the event loop.
    pub(crate) fn read(&self) -> Storage {
        let (is_current, is_hanging) = (self.is_current.load(Acquire), self.is_hanging.load(Acquire));
        let (mut storage, hangs) = (self.storage().clone(), self.hangs.load(Acquire));
        if is_hanging || hangs > 0 && storage.last_error.is_none() {
            storage.last_error = Some("the disk hangs: a call has not returned for 8 s or more".to_owned());
        }
        storage.failures += hangs;
        storage.is_failing |= is_hanging;
        storage.is_current = is_current && !storage.is_failing;
        storage
    }

    pub(crate) fn set_current(&self, is_current: bool) {
        self.is_current.store(is_current, Release);
    }

    pub(crate) fn close(&self) {
        self.is_closed.store(true, Release);
    }
}
