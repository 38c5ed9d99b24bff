//! Replicates the keys that members write. This component holds a copy of the keys of all members, spreads changes, and
//! repairs differences between the copies. `crate::state` has the data structure.
//!
//! The entries that one generation of an owner has written are its *log*. Its *watermark* is the version up to which
//! nothing is missing here: [`Log::complete`](crate::state::Log::complete).
//!
//! Writes and reads of the embedder:
//!
//! - `write`: writes of this node's own keys
//! - `shared_keys`: writes of keys that all members may write
//! - `writer_logs`: the logs of this process, which hold these writes
//! - `overwriting`: chooses the earlier writes that such a write names
//! - `copies`: reads what older members have taken over from other writers
//! - `shared_values`: merges the contributions to such a key into its value
//! - `set_elements`: the elements of shared sets
//! - `read`: reads keys, and reports changes to the embedder (the program that uses this library)
//! - `reset`: the command that rebuilds the state of the whole cluster from what the owners hold
//! - `replication`: a survey of the members that hold a write
//!
//! Spreading changes:
//!
//! - `gossip`: sends changes, at once if they are urgent, and in gossip rounds
//! - `receive_pages`: applies the pages of other members
//! - `own_pages`: handles pages of this node's own log that other members send back
//! - `store_entries`: stores received and written entries, and drops those that they replace.
//! - `long_entries`: sends and receives entries that are too long for one datagram
//! - `pull`: asks other members for changes, if this node is configured to pull
//!
//! Anti-entropy:
//!
//! - `sync`: compares the fingerprints of two nodes, and then those of each part of the state (the buckets)
//! - `digests`: lists the logs of the buckets that differ, and compares the listings of peers with this node's logs
//! - `sync_session`: repeats the lost steps of a comparison, until both nodes have equal fingerprints
//! - `send_pages`: sends a peer the pages that it lacks according to a listing
//! - `fetch`: requests missing versions
//! - `gaps`: records which versions are missing here
//! - `serve`: answers the requests of other members
//!
//! Joining:
//!
//! - `bootstrap`: copies the state of a member before this node joins
//! - `missing_ranges`: records which parts of that copy were lost on the way
//! - `peer_check`: checks that a member holds the same state, after joining and before stopping
//!
//! The disk:
//!
//! - `snapshot_pages`: copies the store into a snapshot, and back
//! - `kept`: knows which part of the state is on disk
//! - `stored_surveys`: answers members that ask for it
//!
//! Cleaning up:
//!
//! - `expiry`: lets entries *settle* (includes them in the fingerprint once all members should hold them), removes
//!   expired ones, and looks for memory errors
//! - `owners`: handles owners that come up or go down
//! - `obsolete`: removes contributions to shared keys that have no effect any more
//! - `fold`: replaces the logs of former writers by a checkpoint
//! - `capacity`: makes room for new keys

mod bootstrap;
mod capacity;
mod copies;
mod digests;
mod expiry;
mod fetch;
mod fold;
mod gaps;
mod gossip;
mod kept;
mod long_entries;
#[cfg(feature = "sim")]
mod memory_errors;
mod missing_ranges;
mod obsolete;
mod overwriting;
mod own_pages;
mod owners;
mod peer_check;
mod printed;
mod pull;
mod read;
mod receive_pages;
mod replication;
mod reset;
mod send_pages;
mod serve;
mod set_elements;
mod shared_keys;
mod shared_values;
mod snapshot_pages;
mod store_entries;
mod stored_surveys;
mod sync;
mod sync_session;
mod write;
mod writer_logs;

pub(super) use bootstrap::Walk;
pub use fold::Folding;
pub(super) use fold::{PLEDGES_MAX, Pledge};
pub(super) use peer_check::Scope;
pub use read::StateView;
pub use replication::{Coverage, Inability};
pub use shared_keys::{SharedOp, SharedWrite};
pub use shared_values::{SharedContribution, SharedValue};
pub(super) use snapshot_pages::{PAGE_BYTES, PageFault};
pub use write::Write;

use arrayvec::ArrayVec;
use missing_ranges::MissingRanges;

use crate::bounded::{CompactTimers, Marks, TransmitQueue};
use crate::class::Class;
use crate::limits::Limits;
use crate::state::{Store, Watches};
use crate::time::Instant;
use crate::wire::{MAX_MAX_DATAGRAM, RawStatePage, StateWant};

/// The maximum number of logs from which one datagram can have entries. A log has the entries of one generation of an
/// owner, and needs a page of its own.
const LOGS_IN_A_DATAGRAM: usize = MAX_MAX_DATAGRAM / size_of::<RawStatePage>();

/// The replicated state of a node, and the work on it that is in progress.
#[derive(Debug)]
pub(super) struct States {
    /// The bucket whose sums of entry hashes the next check for memory errors computes anew. A bucket has the entries
    /// of all owners whose ids are in one range.
    scrub_bucket: usize,
    /// The slot from which on the next check for memory errors looks for an entry to verify.
    scrub_slot: u32,
    /// The number of the current burst. A burst is one datagram, or several that are sent in succession to the same
    /// peer.
    burst: u32,
    /// The number of further gossip rounds in which this node asks other members for changes. Used only if this node
    /// pulls changes and does not push any.
    pull_rounds_left: u32,
    /// The number of further members with which this node compares its state after it has joined. It becomes 0 as soon
    /// as one of them has the same fingerprint.
    catch_up_left: u8,
    /// `Some` while urgent changes wait to be pushed, which means that they are sent without waiting for the next
    /// gossip round.
    urgent_push: Option<UrgentPush>,
    /// The progress of sending this node's own writes to its bridges: the members that forward them in other zones.
    pub own_writes: OwnWrites,
    writers: writer_logs::WriterLogs,
    pub folds: fold::Folds,
    /// The time since which a rate limit has kept this node from pushing its urgent changes.
    push_held_since: Option<Instant>,
    /// The comparison of the replicated state that this node has begun with a peer. `None` if there is none in
    /// progress.
    comparison: Option<sync_session::Comparison>,
    /// The logs with entries that gossip rounds still have to send. Each log waits in the urgency class of the most
    /// urgent entry that was added since it began to wait.
    gossip_queue: TransmitQueue<{ Class::ALL.len() }>,
    sync: sync::SyncStatus,
    pub store: Store,
    /// The progress of copying the state of a member before joining.
    walk: Option<Walk>,
    /// Whether this node had all state of another member when it last joined.
    pub is_copy_complete: bool,
    /// Whether the entries come from a snapshot, so that this node fetches only the changes when it joins.
    pub is_restored: bool,
    /// `None` if this node keeps no snapshots.
    kept: Option<Box<kept::Kept>>,
    /// The check whether a member holds the same state, if one is in progress.
    peer_check: Option<peer_check::PeerCheck>,
    /// The time at which this node's fingerprint last changed.
    root_changed_at: Instant,
    /// The time at which this node last joined. Until it has joined, the time at which it was created.
    joined_at: Instant,
    pub watches: Watches,
    /// For each slot of the store, the time at which something is due: the entry settles (all members should hold it by
    /// then) or expires, a replaced entry (a *ghost*) leaves the fingerprint, or a contribution to a shared key has to
    /// be checked.
    deadlines: CompactTimers,
    /// The pages that this node has sent to the peer with which it now compares its state, because the peer lacked
    /// them.
    sent_pages: sync_session::SentPages,
    /// The writes that this node lacks, and its request for them.
    fetching: fetch::Fetching,
    /// The requests of other members that this node is answering.
    serving: serve::Serving,
    /// Room to mark logs, and entries, during one step.
    log_marks: Marks,
    slot_marks: Marks,
    survey: replication::Survey,
    /// A buffer for the key and the value of an entry that this node is about to write.
    scratch: Box<[u8]>,
    /// An entry that is too long for one datagram, and is being put together from its pieces.
    assembly: long_entries::Assembly,
    /// The parts of the state that were lost on the way while this node copied it before joining.
    missing_ranges: MissingRanges,
}

/// The progress of sending this node's own writes to its bridges. Bridges are members of other zones, which forward the
/// writes there.
#[derive(Clone, Debug)]
pub(in crate::node) struct OwnWrites {
    /// The logs with writes that this node has not sent to other zones yet, each with the version before these.
    pub unsent: ArrayVec<StateWant, { writer_logs::RECENT_LOGS + 1 }>,
    /// The earliest time at which this node sends further writes to other zones.
    pub send_at: Instant,
}

/// Urgent changes that wait to be pushed, and the member that they came from.
#[derive(Clone, Copy, Debug)]
struct UrgentPush {
    /// The member that sent all of the changes. `None` if there is no such member: this node wrote some of them, or
    /// they came from several members.
    from: Option<u32>,
}

impl States {
    pub(super) fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            store: Store::new(limits),
            watches: Watches::new(limits.watches as usize),
            deadlines: CompactTimers::new(Store::entry_slots(limits)),
            gossip_queue: TransmitQueue::new(Store::log_slots(limits), LOGS_IN_A_DATAGRAM),
            burst: 0,
            urgent_push: None,
            push_held_since: None,
            own_writes: OwnWrites { unsent: ArrayVec::new(), send_at: now },
            writers: writer_logs::WriterLogs::default(),
            folds: fold::Folds::new(limits, now),
            pull_rounds_left: 0,
            root_changed_at: now,
            joined_at: now,
            sync: sync::SyncStatus::new(now),
            comparison: None,
            sent_pages: sync_session::SentPages::default(),
            fetching: fetch::Fetching::new(now),
            serving: serve::Serving::new(),
            log_marks: Marks::new(Store::log_slots(limits)),
            slot_marks: Marks::new(Store::entry_slots(limits)),
            walk: None,
            is_copy_complete: false,
            is_restored: false,
            kept: None,
            peer_check: None,
            assembly: long_entries::Assembly::new(limits, now),
            missing_ranges: MissingRanges::default(),
            catch_up_left: 0,
            survey: replication::Survey::new(limits.members as usize),
            scrub_slot: 0,
            scrub_bucket: 0,
            scratch: crate::node::buffer(Store::entry_len_max(limits), 0),
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        Store::memory_bytes(limits)
            + fetch::Fetching::memory_bytes()
            + serve::Serving::memory_bytes()
            + long_entries::Assembly::memory_bytes(limits)
            + Watches::memory_bytes(limits.watches as usize)
            + replication::Survey::memory_bytes(limits.members as usize)
            + CompactTimers::memory_bytes(Store::entry_slots(limits))
            + TransmitQueue::<{ Class::ALL.len() }>::memory_bytes(Store::log_slots(limits), LOGS_IN_A_DATAGRAM)
            + Marks::memory_bytes(Store::log_slots(limits))
            + Marks::memory_bytes(Store::entry_slots(limits))
            + fold::Folds::memory_bytes(limits)
            + Store::entry_len_max(limits)
    }

    /// Whether gossip rounds have sent all changes often enough.
    fn has_gossiped_all(&self) -> bool {
        self.gossip_queue.is_empty()
    }

    /// Returns the fingerprint of the state. Two nodes that hold the same settled entries have the same fingerprint.
    /// The header of each datagram carries a part of it.
    pub(super) const fn root(&self) -> u64 {
        self.store.root()
    }
}

impl States {
    /// Takes the buffer `scratch` out of this struct, so that the caller can fill it while it calls other methods. The
    /// caller must put it back.
    fn take_scratch(&mut self) -> Box<[u8]> {
        debug_assert!(!self.scratch.is_empty(), "one entry is written at a time");
        core::mem::take(&mut self.scratch)
    }

    /// Takes the empty marks for logs out of this struct. The caller must put them back.
    fn take_log_marks(&mut self) -> Marks {
        self.log_marks.clear();
        core::mem::take(&mut self.log_marks)
    }

    /// Records that the fingerprint has changed, unless it still is `before`.
    fn note_root_change(&mut self, now: Instant, before: u64) {
        if self.root() != before {
            self.root_changed_at = now;
        }
    }
}
