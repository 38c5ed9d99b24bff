//! The agent's part in the data folder: it describes the folder, and waits for the last snapshot. The library reads
//! and writes the files.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, UNIX_EPOCH};

use bruit::net::Handle;
use bruit_config::Settings;

use super::signals::Signal;
use super::{Agent, Message, answers};
use crate::event::Level;
use crate::view::Storage;

/// How long an agent that ends waits for its disk.
const STORED_WITHIN: Duration = Duration::from_secs(10);

/// Whether the data folder has a snapshot. A node with one can find its cluster without a seed.
pub fn has_snapshot(settings: &Settings) -> bool {
    settings.data_dir().is_some_and(|dir| bruit::folder::FILES.iter().any(|name| dir.join(name).exists()))
}

/// Describes the data folder, if the node has one. Waits neither for the event loop nor for the disk.
pub fn described(handle: &Handle) -> Option<Storage> {
    let storage = handle.storage()?;
    let since_1970 = storage.stored_at.map(|at| at.duration_since(UNIX_EPOCH).unwrap_or_default());
    Some(Storage {
        dir: storage.dir.display().to_string(),
        stored_at_ms: since_1970.map(answers::millis),
        stored_ago_ms: storage.stored_at.map(|at| answers::millis(at.elapsed().unwrap_or_default())),
        current: storage.is_current,
        bytes: storage.bytes,
        snapshots: storage.stored,
        failures: storage.failures,
        failing: storage.is_failing,
        error: storage.last_error.filter(|_| storage.is_failing),
    })
}

impl Agent {
    /// Waits until the stopped node has stored its last snapshot. A signal ends the wait.
    pub(super) fn wait_for_last_snapshot(&self) {
        if self.settings.data_dir().is_none() {
            return;
        }
        let end = Instant::now() + STORED_WITHIN;
        while !self.shared.ended.load(Ordering::Relaxed) {
            let message = self.inbox.recv_timeout(end.saturating_duration_since(Instant::now()));
            if matches!(message, Ok(Message::Signal(Signal::End)) | Err(_)) {
                return self.log.say(Level::Warn, "ending before the disk has stored the last changes");
            }
        }
        if let Some(error) = described(&self.shared.handle).and_then(|storage| storage.error) {
            self.log.say(Level::Warn, &format!("the last changes are not in the data folder: {error}"));
        }
    }
}
