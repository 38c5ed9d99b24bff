//! Snapshots: the data with which a node survives a restart. This file schedules them, and records their results.
//!
//! `src/snapshot` defines the records. `src/state/disk` copies the replicated state, and `src/members/away/former.rs`
//! the members. If the driver can append, a change is stored as an *addition* to the last snapshot.
//!
//! To store something more of a component, write its record in `write_own_records`, read it in `restore.rs`, and add a
//! field to [`Facts`] that changes with it. To learn that it is on disk, take a ticket from `States::request_snapshot`.

pub(super) mod expected;
mod majority;
mod origin;
mod restore;
pub(crate) mod write;

use arrayvec::ArrayVec;

use super::Node;
use crate::config::PROFILE_BYTES_MAX;
use crate::events::Notice;
use crate::fences::voter::StoredMark;
use crate::members::table::encode_tags;
use crate::members::{LOCAL_SLOT, TagsError};
use crate::seal::KeyId;
use crate::types::{ClusterKey, Instant, Span};

/// The pause before an addition, and the shortest one between snapshots, unless the next one was requested. Also the
/// pause after a first failure.
const PAUSE_MIN: Span = Span::secs(1);
/// The longest pause after a snapshot.
const PAUSE_MAX: Span = Span::secs(30);
/// The pause after a snapshot keeps the average rate of writing below this many bytes per millisecond.
const BYTES_PER_MS: u64 = 500;
/// A snapshot takes additions until they are as long as itself, or have this many bytes if it is shorter.
const ADDED_MIN: u64 = 32 << 10;
/// The pause after a failure doubles at most this many times.
const DOUBLINGS_MAX: u32 = 3;
/// Consecutive failures are reported when their count is a power of this number, or a multiple of [`REPORTED_EVERY`].
const REPORTED_POWER: u32 = 8;
const REPORTED_EVERY: u32 = 512;

/// The snapshots of a node so far, see [`Node::snapshot_status`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct SnapshotStatus {
    /// The number of snapshots and additions that were stored since the start.
    pub stored: u64,
    /// The time at which the last of them was stored.
    pub stored_at: Option<Instant>,
    /// The wall clock at the end of the last stored snapshot, which may be the restored one.
    pub stored_wall_ms: Option<u64>,
    /// The length of that snapshot with its additions, in bytes.
    pub bytes: u64,
    /// The number of attempts to store a snapshot that have failed.
    pub failures: u64,
    /// Whether the last attempt has failed.
    pub is_failing: bool,
    /// The error code of the operating system for the last failure, if it had one.
    pub os_error: Option<i32>,
    /// Whether nothing has changed since the last snapshot that this node has stored.
    pub is_current: bool,
    /// The number of entries that the node held after it was restored.
    pub restored_keys: u32,
}

/// The data outside the replicated state whose change makes a snapshot due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Facts {
    /// The number of changes of the membership and of the configured tags.
    changes: u64,
    /// This node's generation. Changing the node's tags raises it, so the tags need no field here.
    generation: u32,
    clusters: (ClusterKey, Option<ClusterKey>),
    key: Option<KeyId>,
    /// The number of changes of the missing members.
    missing: u64,
    voters: Option<StoredMark>,
}

/// A stored snapshot with its additions so far, which a further addition can continue.
#[derive(Clone, Copy, Debug)]
struct Base {
    /// The length of the snapshot, and that of its additions.
    len: u64,
    added: u64,
    /// The time and the wall clock at the end of the snapshot.
    clocks: (Instant, u64),
    /// The hash of the node's own records that were written last.
    own_hash: u64,
}

/// The progress of the present snapshot or addition.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// No snapshot is in progress.
    Idle,
    /// The driver is reading the snapshot with [`Node::poll_snapshot`].
    Writing(write::Writing),
    /// The last part was handed out, and the driver has not reported the result yet.
    Storing(write::Writing),
}

/// The schedule, buffer and status of a node's snapshots.
#[derive(Debug)]
pub(crate) struct Snapshots {
    stage: Stage,
    /// Whether the driver takes additions.
    appends: bool,
    /// `None` if the next change needs a new snapshot.
    base: Option<Base>,
    /// The encoded records that the driver reads next.
    records: Vec<u8>,
    /// The running count of changes of the membership and of the configured tags.
    changes: u64,
    /// The node's data outside the replicated state, as of the last stored snapshot.
    stored_facts: Option<Facts>,
    /// The earliest time for the next snapshot.
    next_at: Instant,
    /// The earliest time for the next addition.
    addition_at: Instant,
    /// The earliest time for the next snapshot if it was requested.
    urgent_at: Instant,
    /// The number of failures since the last snapshot that was stored.
    failures: u32,
    /// The tags of the configuration. The present tags differ from them by the changes that were made while running.
    configured_tags: ArrayVec<u8, { PROFILE_BYTES_MAX as usize }>,
    /// The id of the encryption key that was configured for sending when the node started.
    configured_key: Option<KeyId>,
    /// `None` unless the node has restored keys.
    origin: Option<origin::Origin>,
    status: SnapshotStatus,
}

impl Snapshots {
    /// Notes a change of the membership, after which this node is a member together with others, or is not.
    pub const fn note_members(&mut self, has_others: bool) {
        self.changes += 1;
        if has_others && let Some(origin) = &mut self.origin {
            origin.confirm();
        }
    }
}

impl Node {
    /// Enables snapshots, from which [`Node::restore`] rebuilds this node after a restart. Call this before
    /// [`Node::join`]. The first call allocates the memory for snapshots.
    ///
    /// A snapshot has the shared keys and the durable keys of all owners, the addresses of the members, the generation,
    /// the tags, and the id of the key that seals. It has no secret key, and is not encrypted.
    /// [`folder`](crate::folder) keeps snapshots in files.
    ///
    /// ```
    /// # use bruit::{BootId, Config, Identity, Instant, Node, Params};
    /// # fn main() -> Result<(), Box<dyn core::error::Error>> {
    /// # let (now, wall_ms) = (Instant::ZERO, 1_700_000_000_000);
    /// # let start = || -> Result<Node, Box<dyn core::error::Error>> {
    /// #     let (name, addr) = ("alpha".parse()?, "127.0.0.1:4100".parse()?);
    /// #     let identity = Identity { name, cluster: "example", addr, boot: BootId::random(), zone: "", tags: &[] };
    /// #     Ok(Node::new(Params::try_from(Config::default())?.unsealed(), &identity, 7, now)?)
    /// # };
    /// let mut node = start()?;
    /// node.keep_snapshots();
    /// node.join(now, &[])?;
    ///
    /// let (mut file, mut buf) = (Vec::new(), [0; 4_096]);
    /// while let Some(part) = node.poll_snapshot(now, wall_ms, &mut buf) {
    ///     if part.is_first {
    ///         file.clear();
    ///     }
    ///     file.extend_from_slice(&buf[..part.len]);
    ///     if part.is_last {
    ///         node.snapshot_stored(now); // only when the file is on the disk
    ///     }
    /// }
    ///
    /// let mut restarted = start()?;
    /// restarted.restore(now, wall_ms, &file)?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn keep_snapshots(&mut self) {
        if self.snapshots.is_some() {
            return;
        }
        let limits = &self.cx.params.limits;
        self.states.keep_snapshots(limits);
        if let Some(fences) = &mut self.fences {
            fences.use_folder();
        }
        self.snapshots = Some(Box::new(Snapshots {
            stage: Stage::Idle,
            appends: false,
            base: None,
            records: Vec::with_capacity(write::records_len_max(limits)),
            changes: 0,
            stored_facts: None,
            next_at: self.cx.now(),
            addition_at: self.cx.now(),
            urgent_at: self.cx.now(),
            failures: 0,
            configured_tags: self.members.table.texts(LOCAL_SLOT).2.iter().copied().collect(),
            configured_key: self.members.sender_key_id(),
            origin: None,
            status: SnapshotStatus::default(),
        }));
    }

    /// Lets [`Node::poll_snapshot`] hand out changes as [additions](write::SnapshotPart::is_addition) to the last
    /// snapshot, whose cost does not depend on the number of keys. A new snapshot begins when the additions have become
    /// as long as the last one. Call this after [`Node::keep_snapshots`] or [`Node::restore`].
    ///
    /// Pass to [`Node::restore`] the snapshot and its complete additions, one after the other. A crash can tear the last
    /// one, so store a checksum with each. [`folder`](crate::folder) does all of this.
    pub fn append_changes(&mut self) {
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.appends = true;
        }
    }

    /// Returns the stored snapshot if an addition can express the changes since.
    fn base_to_continue(&self, snapshots: &Snapshots, facts: &Facts) -> Option<Base> {
        // Only the first record has the labels.
        let has_same_labels = snapshots.stored_facts.as_ref().is_some_and(|stored| stored.clusters == facts.clusters);
        let base = snapshots.base?;
        (has_same_labels && !self.is_copy && self.states.store.can_continue_copy()).then_some(base)
    }

    fn facts(&self, snapshots: &Snapshots) -> Facts {
        Facts {
            changes: snapshots.changes,
            generation: self.members.table.get(LOCAL_SLOT).incarnation.generation(),
            clusters: (self.cx.me.cluster, self.cx.me.also_accepted),
            key: self.members.sender_key_id(),
            missing: self.members.missing.changes(),
            voters: self.fences.as_ref().map(|fences| fences.stored_mark()),
        }
    }

    /// Returns the time, possibly in the past, at which [`Node::poll_snapshot`] has data. Returns `None` if nothing has
    /// changed, or while a snapshot is being stored. Any input can change the result, and [`Node::poll_timeout`] does
    /// not include it.
    ///
    /// Snapshots are 1 to 30 s apart, depending on their length, and additions 1 s. The pause is shorter if a member
    /// waits for the next one.
    #[must_use]
    pub fn snapshot_due(&self) -> Option<Instant> {
        if self.states.is_damaged {
            // The last good snapshot must stay.
            return None;
        }
        let snapshots = self.snapshots.as_ref()?;
        match snapshots.stage {
            Stage::Idle => {}
            Stage::Writing(_) => return Some(self.cx.now()),
            Stage::Storing(_) => return None,
        }
        let facts = self.facts(snapshots);
        if facts.generation == 0 {
            // A node that has never been a member would only replace the snapshot from which it was restored.
            return None;
        }
        let urgent = |facts: Facts| (facts.generation, facts.voters);
        let is_urgent = snapshots.stored_facts.map(urgent) != Some(urgent(facts));
        let is_requested = self.states.is_snapshot_awaited() || is_urgent && snapshots.failures == 0;
        let has_unstored =
            self.states.has_unstored() || self.rumors.origins.has_unstored() || self.rumors.marks.has_unstored();
        if !is_requested && snapshots.stored_facts == Some(facts) && !has_unstored {
            return None;
        }
        Some(match self.base_to_continue(snapshots, &facts) {
            Some(_) if is_requested || self.states.store.is_copy_pressing() => Instant::ZERO,
            Some(_) => snapshots.addition_at,
            None if is_requested => snapshots.urgent_at,
            None => snapshots.next_at,
        })
    }

    /// Makes a snapshot or an addition due as soon as possible, even if nothing has changed.
    #[doc(hidden)]
    pub fn request_snapshot(&mut self) {
        let _ticket = self.states.request_snapshot();
    }

    /// Makes a whole snapshot due at once, because the node is being stopped. A snapshot in progress is abandoned: do not
    /// report its result. Call this after [`Node::leave`] has ended.
    pub fn request_last_snapshot(&mut self) {
        let Some(snapshots) = &mut self.snapshots else { return };
        (snapshots.stage, snapshots.base, snapshots.urgent_at) = (Stage::Idle, None, Instant::ZERO);
        self.request_snapshot();
    }

    /// Tells the node that its last snapshot or addition is on stable storage. There may be datagrams to send afterwards.
    pub fn snapshot_stored(&mut self, now: Instant) {
        self.set_now(now);
        let Some(snapshots) = &mut self.snapshots else { return };
        let Stage::Storing(written) = snapshots.stage else { return };
        (snapshots.stage, snapshots.stored_facts) = (Stage::Idle, Some(written.facts));
        let base = written.result();
        (snapshots.base, snapshots.addition_at) = (snapshots.appends.then_some(base), now + PAUSE_MIN);
        if written.base.is_none() {
            // A slow disk gets time for the work of other programs, even if members wait.
            let took = now.since(written.began_at);
            snapshots.urgent_at = now + (took / 2).min(PAUSE_MIN);
            snapshots.next_at =
                now + Span::millis(written.len / BYTES_PER_MS).max(took * 4).clamp(PAUSE_MIN, PAUSE_MAX);
        }
        let status = &mut snapshots.status;
        (status.stored, status.stored_at) = (status.stored + 1, Some(now));
        (status.stored_wall_ms, status.bytes) = (Some(written.wall_ms), base.len + base.added);
        let failures = core::mem::take(&mut snapshots.failures);
        if failures > 0 {
            self.cx.notify(Notice::StoreRecovered { failures });
        }
        if let Some(mark) = written.facts.voters {
            self.with_fences(|fences, cx, members| fences.note_stored(cx, members, mark));
        }
        // The snapshot of a copy has no writes, so it confirms none.
        if !self.is_copy {
            self.states.note_stored(&mut self.cx, &self.members);
            self.serve_state_requests();
        }
    }

    /// Tells the node that the present snapshot cannot be stored. `os_error` is the error code of the operating system.
    /// The node reports [`Notice::StoreFailed`], and begins another snapshot after 1 to 8 s. Until that one is stored,
    /// it confirms no write as stored. So also call this between two snapshots, if the stored ones are lost.
    pub fn snapshot_failed(&mut self, now: Instant, os_error: Option<i32>) {
        self.set_now(now);
        let Some(snapshots) = &mut self.snapshots else { return };
        (snapshots.stage, snapshots.base, snapshots.stored_facts) = (Stage::Idle, None, None);
        snapshots.urgent_at = now + PAUSE_MIN;
        snapshots.next_at = now + PAUSE_MIN * (1 << snapshots.failures.min(DOUBLINGS_MAX));
        self.states.store.stop_copy();
        self.report_failure(os_error);
    }

    /// Tells the node that its disk does not answer. This counts as a failure, but the present snapshot goes on: a disk
    /// that is only very slow would otherwise never store one.
    #[cfg(feature = "net")]
    pub(crate) fn snapshot_hangs(&mut self, now: Instant) {
        self.set_now(now);
        self.report_failure(None);
    }

    fn report_failure(&mut self, os_error: Option<i32>) {
        let Some(snapshots) = &mut self.snapshots else { return };
        let failures = snapshots.failures.saturating_add(1);
        snapshots.failures = failures;
        (snapshots.status.failures, snapshots.status.os_error) = (snapshots.status.failures + 1, os_error);
        if REPORTED_POWER.pow(failures.ilog(REPORTED_POWER)) == failures || failures % REPORTED_EVERY == 0 {
            self.cx.notify(Notice::StoreFailed { os_error, failures });
        }
        self.states.note_not_stored();
    }

    /// Returns statistics about the snapshots so far, or `None` if this node keeps none.
    #[doc(hidden)]
    #[must_use]
    pub fn snapshot_status(&self) -> Option<SnapshotStatus> {
        let snapshots = self.snapshots.as_ref()?;
        let is_current = snapshots.stored_facts == Some(self.facts(snapshots)) && !self.states.has_unstored();
        Some(SnapshotStatus { is_current, is_failing: snapshots.failures > 0, ..snapshots.status })
    }

    /// Tells the node with which tags it will be created at its next start, because its configuration has changed. This
    /// does not change its present tags. [`Node::restore`] keeps the differences between the two.
    ///
    /// # Errors
    /// If a tag is too long or contains a control character, or if there is no room for all tags.
    #[doc(hidden)]
    pub fn set_configured_tags<'a>(
        &mut self,
        tags: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), TagsError> {
        let (name, zone, _) = self.members.table.texts(LOCAL_SLOT);
        let tags = encode_tags(tags, name.len() + zone.len(), self.cx.params.limits.profile_bytes as usize)?;
        if let Some(snapshots) = self.snapshots.as_mut().filter(|snapshots| snapshots.configured_tags != tags) {
            (snapshots.configured_tags, snapshots.changes) = (tags, snapshots.changes + 1);
        }
        Ok(())
    }

    /// Reports that a file of the data folder is damaged.
    pub(crate) fn report_damaged_file(&mut self, file: &'static str) {
        self.cx.notify(Notice::FileDamaged { file });
    }
}
