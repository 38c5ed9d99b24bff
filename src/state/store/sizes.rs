//! Derives the sizes of the store's tables from the limits.

use super::{LogRoom, Store};
use crate::config::Limits;
use crate::state::encoding::DURABLE_VALUE_EXTRA;
use crate::wire::{MAX_MAX_DATAGRAM, STORED_KEY_MAX};

/// For each group of this many entries, there is one more slot in the [reserve](Store::reserve).
const ENTRIES_PER_SPARE: usize = 32;
/// The reserve has at least this many entries and logs: two unsets, each with the header of a log.
const SPARE_MIN: usize = 4;
/// The reserve has this part of `limits.state_bytes`. That is room for the stamps of a set that fills the store.
const SPARE_BYTES_PART: usize = 16;

/// The capacity of the store, as a multiple of the configured limits. A shared key has an entry for each writer, so its
/// writes may exceed the limits by three eighths. Writers do not coordinate, so each side of a partition may use that
/// much. The store has room for the writes of both sides, and for a checkpoint.
const CAPACITY_FACTOR: usize = 3;

/// Returns the maximum number of entries, without superseded ones.
pub(super) const fn entries_max(limits: &Limits) -> usize {
    CAPACITY_FACTOR * limits.state_keys as usize + Store::reserve(limits).entries
}

/// Returns the number of slots for entries, including superseded ones.
pub(super) const fn entry_slots(limits: &Limits) -> usize {
    entries_max(limits) + 1
}

/// The most bytes that the [conversion](crate::state::disk::format_1) of an old data folder adds for each slot: the header of a log.
const GROWTH_BY_CONVERSION: usize = 27;

/// Returns the maximum number of bytes that all keys and values may have together.
const fn bytes_max(limits: &Limits) -> usize {
    CAPACITY_FACTOR * limits.state_bytes as usize + room_to_convert(limits)
}

/// Returns the bytes by which the conversion can enlarge a full store.
pub(super) const fn room_to_convert(limits: &Limits) -> usize {
    CAPACITY_FACTOR * GROWTH_BY_CONVERSION * limits.state_keys as usize
}

/// Other members may be configured to write longer entries than this node. The store accepts such an entry only if its
/// length is at most `limits.state_bytes` divided by this number.
const LONG_ENTRY_PART: usize = 32;

/// The most bytes of an entry that do not count against `limits.state_value`.
const BESIDES_VALUE: usize = STORED_KEY_MAX + DURABLE_VALUE_EXTRA;

/// Returns the capacity of the arena for keys and values, in bytes. The arena adds spare room for five entries of
/// maximum length. If that length is above this node's own limit, the capacity is reduced by the extra spare room, so
/// that the allocation does not grow.
pub(super) const fn arena_capacity(limits: &Limits) -> usize {
    bytes_max(limits) - 5 * (Store::entry_len_max(limits) - BESIDES_VALUE - limits.state_value as usize)
}

impl Store {
    /// Returns the part of the room that the entries of other members must leave free, so that this node can always unset a key.
    #[must_use]
    pub const fn reserve(limits: &Limits) -> LogRoom {
        let (part, entry) =
            (limits.state_bytes as usize / SPARE_BYTES_PART, 2 * STORED_KEY_MAX + limits.state_value as usize);
        LogRoom {
            logs: SPARE_MIN / 2,
            entries: SPARE_MIN + CAPACITY_FACTOR * limits.state_keys as usize / ENTRIES_PER_SPARE,
            bytes: if part < entry && entry < limits.state_bytes as usize / 2 { entry } else { part },
        }
    }

    /// Returns the number of slots for entries, including superseded ones. Other tables that are indexed by these slots
    /// have the same size.
    #[must_use]
    pub const fn entry_slots(limits: &Limits) -> usize {
        entry_slots(limits)
    }

    /// Returns the number of slots for logs. They suffice for both sides of a partition.
    #[must_use]
    pub const fn log_slots(limits: &Limits) -> usize {
        2 * Self::own_logs_max(limits) + Self::reserve(limits).logs
    }

    /// Returns the number of logs from which on this node opens no more of its own. Each key can have another owner.
    #[must_use]
    pub const fn own_logs_max(limits: &Limits) -> usize {
        let (owners, keys) = (limits.state_owners as usize, limits.state_keys as usize);
        let of_keys = keys + keys / ENTRIES_PER_SPARE;
        1 + if owners > of_keys { owners } else { of_keys }
    }

    /// Returns the maximum length of key and value of one entry together, in bytes. Other members may be configured to
    /// write longer entries than this node. The store accepts these unless they take a large part of its room.
    #[must_use]
    pub const fn entry_len_max(limits: &Limits) -> usize {
        let part = limits.state_bytes as usize / LONG_ENTRY_PART;
        let others = if part < MAX_MAX_DATAGRAM { part } else { MAX_MAX_DATAGRAM };
        let own = limits.state_value as usize;
        BESIDES_VALUE + if own > others { own } else { others }
    }

    /// Returns the maximum number of bytes that all keys and values have together.
    #[cfg(feature = "net")]
    #[must_use]
    pub const fn bytes_max(limits: &Limits) -> usize {
        bytes_max(limits)
    }
}
