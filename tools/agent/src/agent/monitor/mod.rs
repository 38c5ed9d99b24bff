//! Answers the questions of people and of monitoring systems about the agent: the status document, the metrics, and
//! whether the agent is healthy and ready.
//!
//! The thread that serves a request also collects the answer. The event loop only copies the values that it is asked
//! for. While the event loop stands still, the answer contains the last known values.

mod health;
mod keys_in_conflict;
mod metrics;
mod problems;
mod rates;
mod reachability;
mod recent;
mod snapshot;
mod status;

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bruit::net::Handle;
use bruit::{Event, Notice};
use bruit_config::Settings;

pub use health::{healthy, ready};
use keys_in_conflict::KeysInConflict;
pub use metrics::{CONTENT_TYPE, metrics, metrics_without_node};
use rates::Rates;
use reachability::Reachability;
pub use recent::Recent;
use snapshot::LastKnown;
pub use snapshot::SLOW_AFTER;
pub use status::{status, status_without_node};

/// The data that the agent keeps in order to answer later requests for its status and its metrics.
#[derive(Debug, Default)]
pub struct Monitor {
    /// The zones for whose links the configuration has settings of their own.
    linked_zones: BTreeSet<String>,
    rates: Rates,
    conflicts: KeysInConflict,
    missing: problems::Missing,
    last_known: LastKnown,
    reachability: Reachability,
}

impl Monitor {
    /// Creates the monitor of an agent with these settings.
    pub fn new(settings: &Settings) -> Self {
        Self { linked_zones: settings.zones.linked(), ..Self::default() }
    }

    /// Notes an event of the node.
    pub fn note(&self, event: &Event) {
        self.conflicts.note(event);
        self.missing.note(event);
    }

    /// Notes a notice of the node.
    pub fn note_notice(&self, notice: &Notice, handle: &Handle) {
        self.reachability.note(notice, handle);
    }
}

/// Locks `mutex`, also if a thread has panicked while it held the lock. The values here are only for display, and each
/// change of them is complete in itself.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
