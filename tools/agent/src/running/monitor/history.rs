//! Remembers the events and samples that later requests for the status and the metrics need.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Instant;

use bruit::net::Handle;
use bruit::{Event, Notice, Phase};

use super::keys_in_conflict::KeysInConflict;
use super::minute::Minute;
use super::rates::Rates;
use super::reachability::Reachability;
use super::snapshot::LastKnown;
use crate::config::Settings;
use crate::running::threads::locked;

/// The data that the agent keeps in order to answer later requests for its status and its metrics.
#[derive(Debug, Default)]
pub struct Monitor {
    /// The zones for whose links the configuration has settings of their own.
    pub(super) linked_zones: BTreeSet<String>,
    pub(super) rates: Rates,
    pub minute: Minute,
    pub(super) conflicts: KeysInConflict,
    pub(super) last_known: LastKnown,
    pub(super) reachability: Reachability,
    /// The node from which different keys have last kept this member apart.
    pub(super) apart_from: Mutex<Option<SocketAddr>>,
    /// The last time at which files of the data folder were found to be deleted.
    pub(super) files_lost_at: Mutex<Option<Instant>>,
}

impl Monitor {
    /// Creates the monitor of an agent with these settings.
    pub fn new(settings: &Settings) -> Self {
        Self { linked_zones: settings.zones.linked(), ..Self::default() }
    }

    /// Notes an event of the node.
    pub fn note(&self, event: &Event) {
        self.conflicts.note(event);
    }

    /// Notes a notice of the node.
    pub fn note_notice(&self, notice: &Notice, handle: &Handle) {
        self.reachability.note(notice, handle);
        if let Notice::UnknownKey { at, .. } | Notice::KeyRefused { at, .. } | Notice::Unsealed { at } = *notice {
            *locked(&self.apart_from) = (handle.phase() == Phase::Joined).then_some(at);
        }
        if let Notice::StoreFailed { os_error: Some(code), .. } = notice
            && io::Error::from_raw_os_error(*code).kind() == io::ErrorKind::NotFound
        {
            *locked(&self.files_lost_at) = Some(Instant::now());
        }
    }
}
