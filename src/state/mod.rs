//! The replicated state. Each member owns a map of keys to values, and every member has a replica of all maps. Only the
//! owner writes its map, and one version counter numbers all its writes (Scuttlebutt). All members may write
//! [shared keys](shared).
//!
//! # Terms
//! - *Log*: the entries that one generation of an owner has written. An entry is *held* if the store has it.
//! - *Watermark*: the version up to which a log has no gap at this node (rule R8 in `CONTRIBUTING.md`).
//! - *Floor*: the version up to which the tombstones of a log may have been garbage-collected.
//! - *Ephemeral* entry: valid only while its owner is up. All other entries are *durable*, and belong to shared
//!   keys. So do [durable attributes](shared::attributes).
//! - *Settle time*: the time in which an update reaches all members. Entries older than that are *settled*.
//! - *Fingerprint* (root): the sum of the hashes of all settled entries. Every datagram header has 16 bits of it.
//! - *Bucket*: a range of owner ids. Nodes with different fingerprints compare the sums of their buckets.
//! - *Listing*: the digests of the logs in some buckets. *Page*: a delta, with all entries of a log in a version range.
//!
//! # Papers
//! Scuttlebutt (van Renesse, Dumitriu, Gough, Thomas, LADIS 2008): owner-versioned maps and deltas. There are two
//! differences: a digest covers only the owners in buckets that differ, not all of them, and a node announces a version
//! only if it misses no earlier one.

pub(crate) mod announcements;
mod chains;
mod checkpoints;
mod chores;
mod cleanup;
pub(crate) mod disk;
pub(crate) mod encoding;
pub(crate) mod jobs;
pub(crate) mod join;
pub(crate) mod keeping;
mod keys;
mod manifest;
pub(crate) mod messages;
mod repair;
pub(crate) mod shared;
mod spread;
pub(crate) mod store;
mod surveys;

#[cfg(feature = "net")]
pub(crate) use checkpoints::Dropped;
pub use checkpoints::Folding;
#[cfg(feature = "net")]
pub(crate) use keys::changed::{AttributeEntry, SlotContent};
pub use keys::read::StateView;
#[cfg(feature = "net")]
pub(crate) use keys::reserved::is_control;
#[cfg(feature = "net")]
pub(crate) use keys::watch::TappedKeys;
pub use keys::write::Write;
#[cfg(feature = "net")]
pub(crate) use keys::write::check_key;
#[cfg(feature = "net")]
pub(crate) use keys::write::{COMMIT_KEY, MARKER_KEY};
#[cfg(feature = "net")]
pub(crate) use keys::write_all::{AttributeChange, WriteAll, check_attribute};
pub use shared::values::{SharedContribution, SharedValue};
pub use shared::{SharedOp, SharedWrite};
pub(crate) use spread::page_allowance::PageAllowance;
pub(crate) use spread::receive_pages::{PageResult, PageSource};
pub use store::Stamp;
pub use surveys::survey::{Coverage, Inability};

use arrayvec::ArrayVec;

use crate::bounded::{CompactTimers, EntrySlot, LogSlot, Marks, boxed_slice};
use crate::config::{Limits, Sends};
use crate::context::{Context, Message, Outgoing, Sender};
use crate::measure::Histogram;
use crate::members::zones::link_budget::RepairLottery;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId};
use crate::wire::StateWant;
use announcements::Resets;
use chains::Descent;
use checkpoints::Folds;
use chores::Chores;
use cleanup::capacity::{Forgetting, Scans};
use cleanup::expiry::Scrub;
use cleanup::logs::Garbage;
use disk::Kept;
use disk::estimates::Estimates;
use jobs::Jobs;
use join::bootstrap::{Copied, FirstCopy};
use join::peer_check::PeerCheck;
use keeping::Keeping;
use keys::watch::{Listeners, Watches};
use manifest::Installed;
use repair::fetch::{Fetching, GapSearch};
use repair::missing_versions::Gaps;
use repair::serve::Serving;
use repair::sync::{Session, SyncStatus};
use shared::cleaning::Returns;
use shared::unsets::Unsets;
use shared::writer_logs::{RECENT_LOGS, WriterLogs};
use spread::gossip::Gossip;
use spread::long_entries::Assembly;
use spread::own_pages::Generations;
use store::{HEADER_KEY, LogId, SENDS_DONE, Store};
use surveys::survey::{Survey, SurveyOfOne};

/// The replicated state of a node, and the work on it that is in progress.
#[derive(Debug)]
pub(crate) struct States {
    /// The progress of sending this node's own writes to its bridges: the members that forward them in other zones.
    pub own_writes: OwnWrites,
    pub writers: WriterLogs,
    installed: Installed,
    pub folds: Folds,
    pub jobs: Jobs,
    pub chores: Chores,
    garbage: Garbage,
    /// The chain of overwritten values that the jobs are dropping.
    descent: Descent,
    forgetting: Forgetting,
    pub page_allowance: PageAllowance,
    scans: Scans,
    returns: Returns,
    /// Set when a log has had to give way to a checkpoint, or a page has filled the store, until the node has noted that.
    pub lacks_entries: bool,
    pub resets: Resets,
    scrub: Scrub,
    /// Whether an entry no longer matches its hash.
    pub is_damaged: bool,
    /// The slot at which the search for an empty log continues.
    next_released: LogSlot,
    /// The last time at which that search has found none.
    searched_logs_at: Instant,
    pub generations: Generations,
    pub gossip: Gossip,
    pub sync: SyncStatus,
    session: Session,
    pub store: Store,
    pub first_copy: FirstCopy,
    /// `None` if this node keeps no snapshots.
    kept: Option<Box<Kept>>,
    /// The entries whose age rests on a wall clock.
    pub estimates: Estimates,
    pub peer_check: PeerCheck,
    /// The time at which this node last joined. Until it has joined, the time at which it was created.
    joined_at: Instant,
    pub listeners: Listeners,
    /// Whether this process has written a [group](keys::write) of attributes.
    writes_groups: bool,
    /// The next deadline of each entry slot: the entry enters the fingerprint or expires, a replaced entry leaves the
    /// fingerprint, or an entry of a shared key is checked for being obsolete.
    pub deadlines: CompactTimers<EntrySlot>,
    gaps: Gaps,
    gap_search: GapSearch,
    fetching: Fetching,
    /// The requests of other members that this node is answering.
    serving: Serving,
    /// A scratch bit set, indexed by log slot.
    log_marks: Marks<LogSlot>,
    unsets: Unsets,
    pub survey: Survey,
    pub keeping: Keeping,
    /// A buffer for the key and the value of an entry that this node is about to write.
    scratch: Box<[u8]>,
    /// The reassembly buffer for an entry that is too long for one datagram.
    assembly: Assembly,
    pub requests: MemberRequests,
    /// How old changes of keys were when they arrived.
    pub change_age: Histogram,
    lottery: RepairLottery,
}

/// The progress of sending this node's own writes to its [bridges](States::own_writes).
#[derive(Clone, Debug)]
pub(crate) struct OwnWrites {
    /// The logs with writes that this node has not sent to other zones yet, each with the version before these.
    pub unsent: ArrayVec<StateWant, { RECENT_LOGS + 2 }>,
    /// The earliest time at which this node sends further writes to other zones.
    pub send_at: Instant,
    /// The number of keys that this process has written. A handover covers the writes before it.
    pub count: u64,
}

/// The shared key that shows that an import has made counters in this cluster. No listing or export has it.
pub(crate) const IMPORT_KEY: &[u8] = b"bruit.imported";

impl States {
    pub(crate) fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            store: Store::new(limits),
            listeners: Listeners::new(limits.watches as usize),
            deadlines: CompactTimers::new(Store::entry_slots(limits)),
            gossip: Gossip::new(Store::log_slots(limits)),
            writes_groups: false,
            own_writes: OwnWrites { unsent: ArrayVec::new(), send_at: now, count: 0 },
            writers: WriterLogs::default(),
            installed: Installed::new(limits),
            folds: Folds::new(limits, now),
            joined_at: now,
            sync: SyncStatus::new(now),
            session: Session::default(),
            gaps: Gaps::new(now),
            gap_search: GapSearch::new(now),
            fetching: Fetching::new(),
            serving: Serving::new(),
            log_marks: Marks::new(Store::log_slots(limits)),
            unsets: Unsets::default(),
            first_copy: FirstCopy::Idle,
            kept: None,
            estimates: Estimates::new(Store::entry_slots(limits), now),
            peer_check: PeerCheck::default(),
            assembly: Assembly::new(limits, now),
            survey: Survey::new(limits.members as usize),
            keeping: Keeping::new(),
            jobs: Jobs::new(),
            chores: Chores::new(Store::log_slots(limits)),
            garbage: Garbage::new(Store::log_slots(limits)),
            descent: Descent::default(),
            forgetting: Forgetting::default(),
            page_allowance: PageAllowance::FULL,
            scans: Scans::default(),
            returns: Returns::default(),
            lacks_entries: false,
            resets: Resets::default(),
            scrub: Scrub::new(),
            is_damaged: false,
            next_released: LogSlot::FIRST,
            searched_logs_at: Instant::EARLIEST,
            generations: Generations::default(),
            scratch: boxed_slice(Store::entry_len_max(limits), 0),
            requests: MemberRequests::default(),
            change_age: Histogram::default(),
            lottery: RepairLottery::new(),
        }
    }

    pub(crate) fn memory_bytes(limits: &Limits) -> usize {
        Store::memory_bytes(limits)
            + Gaps::memory_bytes()
            + Serving::memory_bytes()
            + Assembly::memory_bytes(limits)
            + Watches::memory_bytes(limits.watches as usize)
            + Survey::memory_bytes(limits.members as usize)
            + SurveyOfOne::memory_bytes()
            + CompactTimers::memory_bytes(Store::entry_slots(limits))
            + Gossip::memory_bytes(Store::log_slots(limits))
            + Marks::memory_bytes(Store::log_slots(limits))
            + Chores::memory_bytes(Store::log_slots(limits))
            + Garbage::memory_bytes(Store::log_slots(limits))
            + Estimates::memory_bytes(Store::entry_slots(limits))
            + Folds::memory_bytes(limits)
            + Installed::memory_bytes(limits)
            + Store::entry_len_max(limits)
            + Histogram::memory_bytes()
    }

    pub(crate) const fn reader(&self) -> Reader<'_> {
        Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed }
    }

    /// Returns the mechanism of folds, with the entries that it reads.
    const fn folds_and_keys(&mut self) -> (&mut Folds, Reader<'_>) {
        (&mut self.folds, Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed })
    }

    /// Returns the [fingerprint](self) of the state.
    pub(crate) const fn root(&self) -> u64 {
        self.store.root()
    }

    /// Takes the buffer `scratch` out of this struct, so that the caller can fill it while it calls other methods. The
    /// caller must put it back.
    fn take_scratch(&mut self) -> Box<[u8]> {
        debug_assert!(!self.scratch.is_empty(), "one entry is written at a time");
        core::mem::take(&mut self.scratch)
    }

    /// Records that the fingerprint has changed, unless it still is `before`.
    fn note_root_change(&mut self, now: Instant, before: u64) {
        if self.root() != before {
            self.sync.note_change(now);
        }
    }
}

/// The requests of this component to `Members`. The node carries them out as soon as its call into `States` returns.
#[derive(Debug, Default)]
pub(crate) struct MemberRequests {
    /// Set if another process has written keys under this node's name. The value is the generation in which it wrote
    /// them. This node must begin a higher one.
    pub raise_above: Option<u32>,
    /// Set if this node has ended its first copy of the state, so that it can become a member.
    pub copied: Option<Copied>,
    /// The announcements of other members, each with the time at which it was made.
    pub announced: ArrayVec<(announcements::Announcement, Instant), 64>,
}

impl MemberRequests {
    pub(crate) const fn is_empty(&self) -> bool {
        self.raise_above.is_none() && self.copied.is_none() && self.announced.is_empty()
    }
}

/// Queues a message that another node has caused, or counts it if the outbox has no room for answers.
fn push_answer(cx: &mut Context, outgoing: Outgoing) {
    let is_queued = cx.push_answer(outgoing);
    cx.counters.budget_held += u64::from(!is_queued);
}

/// Like [`push_answer`], for a message to the sender of a datagram.
fn answer(cx: &mut Context, to: Sender, message: Message) {
    push_answer(cx, Outgoing { to: to.addr, receiver: to.receiver(), message });
}

/// Returns how often this node sends each change. By default, only one change in
/// [`Config::one_miss_in`](crate::Config::one_miss_in) then misses a member, which gets it by anti-entropy once it
/// has [settled](crate::state).
fn sends_per_entry(cx: &Context, members: &Members) -> u32 {
    let sends = match cx.params.sends {
        Sends::Derived => members.timing.sends,
        Sends::Times(n) => n,
        // `Entry::sends` never reaches this number by counting, so the entry is sent for ever.
        Sends::Endless => return u32::from(SENDS_DONE),
    };
    sends.min(crate::bounded::TRANSMISSIONS_MAX)
}

/// Returns the id of the log of this node's name and present generation.
fn named_log(cx: &Context, members: &Members) -> LogId {
    LogId { owner: cx.me.id, generation: members.table.get(LOCAL_SLOT).incarnation.generation() }
}

/// The store, with all that decides which of its entries count.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub store: &'a Store,
    pub estimates: &'a Estimates,
    installed: &'a Installed,
}

impl Reader<'_> {
    /// Returns the version up to which a log has no gap here. If a checkpoint has replaced the log, returns the version
    /// up to which the checkpoint includes it.
    pub fn watermark(self, owner: NodeId, generation: u32) -> u64 {
        let held = self.store.find_log(owner, generation).map(|log| self.store.log(log).complete);
        held.unwrap_or_else(|| self.installed.folded_version(self.store, LogId { owner, generation }))
    }

    /// Returns the number of entries in the store that neither seem expired nor are overwritten, without the headers of logs.
    pub(crate) fn live_len(self) -> u32 {
        self.store
            .held_slots()
            .filter(|slot| !self.estimates.seems_expired(*slot) && self.store.key(*slot) != HEADER_KEY)
            .filter(|slot| self.held_at(*slot).is_none_or(|held| !self.is_superseded(&held)))
            .count() as u32
    }
}
