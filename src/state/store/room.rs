//! The room in the store: derives the sizes of its tables from the limits, counts the entries and bytes in them, and
//! checks whether more fit.

use super::{LogKind, Store};
use crate::bounded::{EntrySlot, LogSlot};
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

/// The reason why the store has no room for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Full {
    /// The maximum number of entries is held.
    Entries,
    /// There are not enough free bytes for the key and the value.
    Bytes,
}

/// An amount of room in the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Used {
    pub entries: usize,
    pub bytes: usize,
}

/// An amount of room for new logs and their entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogRoom {
    pub logs: usize,
    pub entries: usize,
    pub bytes: usize,
}

impl core::ops::Add for LogRoom {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { logs: self.logs + other.logs, entries: self.entries + other.entries, bytes: self.bytes + other.bytes }
    }
}

impl LogRoom {
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self {
            logs: self.logs.saturating_sub(other.logs),
            entries: self.entries.saturating_sub(other.entries),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }
}

impl Store {
    /// Returns the number of entries held.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.held_count
    }

    /// Returns the room that counts against the limits for writes. That leaves out a checkpoint that is still arriving:
    /// it will free more than it takes, and the store has a reserve for it.
    #[must_use]
    pub fn used_by_writes(&self) -> Used {
        let arriving = self.arriving.map_or(Used::default(), |(_, used)| used);
        Used { entries: self.held_count as usize - arriving.entries, bytes: self.bytes_used() - arriving.bytes }
    }

    /// Notes that the checkpoint in a log counts from now on.
    pub fn note_installed(&mut self, log: LogSlot) {
        self.arriving.take_if(|(arriving, _)| *arriving == log);
    }

    /// Adds the room of an entry to that of the arriving checkpoint, or subtracts it, if the entry belongs to it.
    pub(super) fn count_arriving(&mut self, slot: EntrySlot, apply: fn(usize, usize) -> usize) {
        if let Some((log, Used { entries, bytes })) = self.arriving.filter(|(log, _)| *log == self.get(slot).log()) {
            self.arriving =
                Some((log, Used { entries: apply(entries, 1), bytes: apply(bytes, self.stored_len(slot)) }));
        }
    }

    /// Returns the number of keys and tombstones. A shared key counts once, however many writers it has.
    #[must_use]
    pub const fn key_count(&self) -> u32 {
        self.held_count.saturating_sub(self.extra_count)
    }

    /// Whether any entry belongs to a shared key.
    #[must_use]
    pub const fn has_shared_keys(&self) -> bool {
        self.shared_count > 0
    }

    /// Whether any entry outlives its owner.
    #[must_use]
    pub const fn has_durable_entries(&self) -> bool {
        self.durable_count > 0
    }

    /// Returns by how much an entry raises `shared_count` and `extra_count`. An entry of a shared key is extra if
    /// `is_other` accepts any entry of the same key.
    pub(super) fn counts_of(&self, slot: EntrySlot, is_other: impl Fn(EntrySlot) -> bool) -> (u32, u32) {
        let entry = self.get(slot);
        if entry.is_shared() {
            return (1, self.siblings(self.key(slot), |_| true).any(is_other).into());
        }
        let describes_log = self.log(entry.log()).id().kind() != LogKind::Named;
        (describes_log.into(), describes_log.into())
    }

    /// Whether the maximum number of entries is held.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.held_count >= self.entries_max
    }

    /// Returns the number of entries that have not [settled](crate::state) yet.
    #[must_use]
    pub const fn settling_count(&self) -> u32 {
        self.settling_count
    }

    /// Returns the number of bytes that all keys and values have together.
    #[must_use]
    pub const fn bytes_used(&self) -> usize {
        self.records.arena.used()
    }

    /// Returns the room that the logs and entries take.
    #[must_use]
    pub const fn used(&self) -> LogRoom {
        LogRoom { logs: self.log_count as usize, entries: self.held_count as usize, bytes: self.bytes_used() }
    }

    /// Returns the room that writes in steps still need.
    const fn all_reserved(&self) -> Used {
        Used {
            entries: self.reserved.entries + self.for_unsets.entries,
            bytes: self.reserved.bytes + self.for_unsets.bytes,
        }
    }

    /// Whether there is room for this many further logs.
    #[must_use]
    pub fn has_room_for_logs(&self, logs: usize) -> bool {
        self.log_count as usize + self.for_unsets.logs + logs <= self.records.logs.capacity()
    }

    /// Whether there is room for this many further entries and bytes.
    #[must_use]
    pub fn has_room_for(&self, entries: usize, bytes: usize) -> bool {
        let Used { entries: reserved, bytes: reserved_bytes } = self.all_reserved();
        self.held_count as usize + reserved + entries <= self.entries_max as usize
            && reserved_bytes + bytes <= self.records.arena.bytes_left()
    }

    /// Checks whether there is room for one more entry with `bytes` bytes of key and value.
    pub fn check_room(&self, bytes: usize) -> Result<(), Full> {
        self.check_room_replacing(0, 0, bytes)
    }

    /// Checks whether there is room for one more entry with `bytes` bytes of key and value, if `replaced` other entries
    /// with `freed` bytes are removed before.
    pub fn check_room_replacing(&self, replaced: u32, freed: usize, bytes: usize) -> Result<(), Full> {
        let (arena, reserved) = (&self.records.arena, self.all_reserved());
        let has_bytes = arena.has_room(freed, bytes) && bytes + reserved.bytes <= freed + arena.bytes_left();
        if self.held_count - replaced + reserved.entries as u32 >= self.entries_max {
            Err(Full::Entries)
        } else if has_bytes && self.names.has_room() {
            Ok(())
        } else {
            Err(Full::Bytes)
        }
    }
}
