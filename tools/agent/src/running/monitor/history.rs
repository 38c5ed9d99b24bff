//! Remembers the events and samples that later requests for the status and the metrics need.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::{Event, Notice};
use bruit_config::Settings;

use super::keys_in_conflict::KeysInConflict;
use super::rates::Rates;
use super::reachability::Reachability;
use super::snapshot::LastKnown;
use crate::protocol::status::Status;
use crate::running::threads::locked;

/// The data that the agent keeps in order to answer later requests for its status and its metrics.
#[derive(Debug, Default)]
pub struct Monitor {
    /// The zones for whose links the configuration has settings of their own.
    pub(super) linked_zones: BTreeSet<String>,
    pub(super) rates: Rates,
    pub(super) conflicts: KeysInConflict,
    pub(super) missing: Missing,
    pub(super) last_known: LastKnown,
    pub(super) reachability: Reachability,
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
        self.missing.note(event);
    }

    /// Notes a notice of the node.
    pub fn note_notice(&self, notice: &Notice, handle: &Handle) {
        self.reachability.note(notice, handle);
        if let Notice::StoreFailed { os_error: Some(code), .. } = notice
            && io::Error::from_raw_os_error(*code).kind() == io::ErrorKind::NotFound
        {
            *locked(&self.files_lost_at) = Some(Instant::now());
        }
    }
}

/// The agent reports a failed member for this long, even if the node has already removed it from the member table.
const MISSING_FOR: Duration = Duration::from_secs(3_600);

/// The most failed members that are remembered.
const MISSING_MAX: usize = 64;

/// The members that have failed and have not come back, with the time of their failure. The node forgets dead members
/// after a while, but a person who looks later still wants to know of them.
#[derive(Debug, Default)]
pub struct Missing(Mutex<BTreeMap<String, Instant>>);

impl Missing {
    /// Notes an event of the membership.
    pub fn note(&self, event: &Event) {
        match event {
            Event::Failed(member) => {
                let mut missing = locked(&self.0);
                missing.retain(|_, since| since.elapsed() < MISSING_FOR);
                if missing.len() < MISSING_MAX {
                    missing.insert(member.name.to_string(), Instant::now());
                }
            }
            Event::Up(member) | Event::Refuted(member) | Event::Left(member) => {
                locked(&self.0).remove(member.name.as_str());
            }
            _ => {}
        }
    }

    /// Returns the members that have failed and are no longer in the member table.
    pub fn forgotten(&self, status: &Status) -> Vec<String> {
        let missing = locked(&self.0);
        let recent = missing.iter().filter(|(_, since)| since.elapsed() < MISSING_FOR).map(|(name, _)| name);
        recent.filter(|name| status.members.iter().all(|member| member.name != **name)).cloned().collect()
    }
}
