//! Describes the data folder. The library reads and writes its files.

use std::time::UNIX_EPOCH;

use bruit::net::Handle;

use crate::protocol::view::Storage;
use crate::running::convert;

/// Describes the data folder, if the node has one. Waits neither for the event loop nor for the disk.
pub fn described(handle: &Handle) -> Option<Storage> {
    let storage = handle.storage()?;
    let since_1970 = storage.stored_at.map(|at| at.duration_since(UNIX_EPOCH).unwrap_or_default());
    Some(Storage {
        dir: storage.dir.display().to_string(),
        stored_at_ms: since_1970.map(convert::millis),
        stored_ago_ms: storage.stored_at.map(|at| convert::millis(at.elapsed().unwrap_or_default())),
        current: storage.is_current,
        bytes: storage.bytes,
        snapshots: storage.stored,
        failures: storage.failures,
        failing: storage.is_failing,
        error: storage.last_error.filter(|_| storage.is_failing),
    })
}
