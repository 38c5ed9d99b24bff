//! Records which writes of one generation of an owner this node holds.

use super::entry::Entry;
use crate::state::encoding::{LogId, LogKind};
use crate::types::{Instant, NodeId};

/// A log: all entries that one generation of an owner has written, linked in the order of their versions. An owner
/// begins a new generation with each restart.
#[derive(Clone, Copy, Debug)]
#[repr(C, align(32))]
pub struct Log {
    /// The id of the owner.
    pub owner: NodeId,
    /// The *watermark*: each write up to this version is stored here, or was superseded or removed, or has expired.
    /// Some later writes may be stored as well.
    pub complete: u64,
    /// The part of the state fingerprint that comes from this log: the sum of the hashes of its [settled](crate::state)
    /// entries and its ghosts. Ephemeral entries are included only while the owner is up.
    pub(in crate::state) sum: u64,
    /// The generation of the owner, which increases with each restart.
    pub generation: u32,
    /// Whether the owner is up in this generation. Only then are its ephemeral entries valid.
    pub owner_is_up: bool,
    /// Whether this named log has come from an old data folder, and may have had contributions to shared keys.
    pub is_old: bool,
    /// Whether this process has opened the log, and may write to it.
    pub is_writable: bool,
    /// Whether the slot holds a log.
    pub(in crate::state) in_use: bool,
    /// The part of `sum` that comes from ephemeral entries. While the owner is down, `sum` does not include it, but it
    /// is still kept up to date.
    pub(in crate::state) ephemeral_sum: u64,
    /// The *floor*: the version up to which tombstones may have been forgotten. If a write at or below both the floor
    /// and `complete` is not stored here, its key was removed or written again.
    pub floor: u64,
    /// The number of replaced entries of this log whose hashes are still part of the fingerprint.
    pub ghosts: u32,
    /// The member that sent the latest new entries of this log, so they need not be sent back to it. This is its slot
    /// in the member table plus one, or 0 for none.
    pub latest_sender: u32,
    /// The entry with the highest version: its slot plus one, or 0 for none.
    pub(in crate::state) last: u32,
    /// The first entry that gossip rounds still send: its slot plus one, or 0 for none.
    pub(in crate::state) first_to_gossip: u32,
    /// The entry with the lowest version: its slot plus one, or 0 for none. If this slot holds no log, the next free
    /// slot plus one.
    pub(in crate::state) first: u32,
    /// The last [burst](crate::state::States::burst) in which the entries to send did not fit into one datagram.
    pub burst: u32,
    /// If the entries to send did not fit into one datagram: the version after which the next datagram continues the
    /// log.
    pub burst_upto: u64,
    /// The time since which the owner has not been up in this generation. If the last entry of the log was removed
    /// later, this can be the time of the removal, so that the log is kept for a while longer.
    pub owner_down_since: Instant,
}

// The fields that a comparison of logs reads fill the first 32 bytes, so the alignment keeps them in one cache line.
const _: () = assert!(size_of::<Log>() == 96 && core::mem::offset_of!(Log, ephemeral_sum) == 32);

impl Log {
    pub(in crate::state) const NONE: Self = Self {
        owner: NodeId::from_u64(0),
        generation: 0,
        complete: 0,
        floor: 0,
        sum: 0,
        ephemeral_sum: 0,
        ghosts: 0,
        latest_sender: 0,
        last: 0,
        first_to_gossip: 0,
        owner_is_up: false,
        is_old: false,
        is_writable: false,
        in_use: false,
        first: 0,
        burst: 0,
        burst_upto: 0,
        owner_down_since: Instant::ZERO,
    };

    #[must_use]
    pub const fn id(&self) -> LogId {
        LogId { owner: self.owner, generation: self.generation }
    }

    /// Returns the version after which this node needs the entries of a peer's log. `peer_floor` is the [`Log::floor`]
    /// of that log.
    ///
    /// Usually, only the entries after `complete` are needed. But if the peer's floor is higher than this node's, the
    /// peer may have forgotten tombstones that this node never received. Then all entries after this node's own floor
    /// are needed again. They show which keys are gone.
    #[must_use]
    pub const fn needed_after(&self, peer_floor: u64) -> u64 {
        if peer_floor > self.floor && self.complete > self.floor { self.floor } else { self.complete }
    }

    /// Whether the log has only ephemeral entries. No snapshot has it, and it ends with its generation.
    #[must_use]
    pub const fn is_ephemeral(&self) -> bool {
        matches!(self.id().kind(), LogKind::Named) && !self.is_old
    }

    /// Whether the log holds no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.last == 0
    }

    /// Returns the part of the state fingerprint that comes from this log.
    #[must_use]
    pub const fn sum(&self) -> u64 {
        self.sum
    }

    /// Adds the hash of an entry to the sums of the log, or subtracts it. `apply` is the addition or the subtraction.
    pub(super) fn update_sums(&mut self, entry: &Entry, apply: fn(u64, u64) -> u64) {
        if entry.is_ephemeral() {
            self.ephemeral_sum = apply(self.ephemeral_sum, entry.check);
        }
        if self.owner_is_up || !entry.is_ephemeral() {
            self.sum = apply(self.sum, entry.check);
        }
    }

    /// Sets whether the owner is up in this generation. Only then does the state fingerprint include the log's
    /// ephemeral entries.
    pub(in crate::state) const fn set_owner_up(&mut self, is_up: bool) {
        self.sum = match (self.owner_is_up, is_up) {
            (false, true) => self.sum.wrapping_add(self.ephemeral_sum),
            (true, false) => self.sum.wrapping_sub(self.ephemeral_sum),
            (false, false) | (true, true) => self.sum,
        };
        self.owner_is_up = is_up;
    }
}
