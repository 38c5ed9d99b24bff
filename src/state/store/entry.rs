//! Defines an entry of the replicated state: a key with its value, its properties, and a hash that shows whether the
//! entry is intact.
//!
//! # The time of a write
//! An entry has the time at which it was written, even if this was before the node's clock began.
//!
//! The clock of a node may begin at 0 when the node starts, but a new member also receives entries that are days old.
//! If the times of these entries were stored as [`Instant::as_nanos`], which is 0 for all times before the beginning of
//! the clock, the entries would seem to be as young as the node. Their times to live would then begin anew, and
//! removals would be remembered for longer than at other members. So a [`Born`] counts from 49 days before the
//! beginning of the clock.

use crate::bounded::LogSlot;
use crate::types::{Class, Instant, Span};
use crate::wire::{Draft, Nature, RawSequence, STORED_KEY_MAX};

/// The value of [`Entry::sends`] for an entry that gossip rounds do not send any more. A count of transmissions never
/// gets this high.
pub const SENDS_DONE: u8 = u8::MAX;
/// The value of [`Entry::sends`] for an entry that is dropped as soon as all missing versions of its log have arrived.
pub const MAYBE_REMOVED: u8 = SENDS_DONE - 1;

/// The stage of an entry slot. A slot passes through the stages in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryStage {
    /// The slot holds no entry.
    Free,
    /// The entry is stored, but is so young that some members may not have it yet. The state fingerprint does not
    /// include it.
    Settling,
    /// The entry is stored, and is so old that all members should have it. The state fingerprint includes it, unless
    /// the entry is ephemeral (valid only while its owner is up) and the owner is down.
    Settled,
    /// A *stub*: a later write has replaced the settled entry, and its key and value are gone. The state fingerprint
    /// keeps its hash until the later write has settled.
    Superseded,
}

/// An entry in the store, without its key and value. Its time to live (if it has one), its key and its value are stored
/// together in the arena, which is one buffer for all entries.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The hash that the owner gave the entry. It shows whether the entry is intact.
    pub check: u64,
    /// The time of the write by this node's clock, computed from the age with which the entry arrived. A
    /// [settled](crate::state) entry may arrive without an age, and is then treated as if it had just settled.
    pub born: Born,
    /// The offset of the key and the value in the arena.
    pub(super) text_offset: u32,
    /// The entry with the next lower version in the same log: its slot plus one, or 0 for none.
    pub(crate) previous: u32,
    /// If this slot holds an entry: the entry with the next higher version in the same log. If it is free: the next
    /// free slot. In both cases, this is the number of a slot plus one, or 0 for none.
    pub(crate) next: u32,
    /// The slot of the entry's log.
    log: [u8; 3],
    /// The number of times that gossip rounds have sent the entry, or have skipped it because the receiver had it.
    /// Answers to requests are not counted. The highest values are sentinels: [`SENDS_DONE`] and
    /// [`MAYBE_REMOVED`].
    pub sends: u8,
    version: RawSequence,
    pub(crate) key_len: u8,
    /// The bits of the entry's [`Nature`], then two bits for its [`EntryStage`], then one bit that says whether it has
    /// a time to live.
    pub(crate) flags: u8,
}

const _: () = assert!(size_of::<Entry>() == 40);

const STAGE_SHIFT: u32 = 5;
const HAS_TTL: u8 = 1 << 7;

const _: () = {
    assert!(Nature::MASK + (3 << STAGE_SHIFT) + HAS_TTL == u8::MAX, "each bit of `kind` has one meaning");
    // `is_ephemeral`, `is_shared` and `is_tombstone` read these bits directly, so the bits must stay where they are.
    let plain = Nature { class: Class::Urgent, durable: false, shared: false, removed: false };
    assert!(Nature { durable: true, ..plain }.bits() == 4);
    assert!(Nature { shared: true, ..plain }.bits() == 8);
    assert!(Nature { removed: true, ..plain }.bits() == 16);
};

impl Entry {
    pub(crate) const NONE: Self = Self {
        check: 0,
        born: Born::NONE,
        text_offset: 0,
        previous: 0,
        next: 0,
        log: [0; 3],
        sends: 0,
        version: RawSequence::new(0),
        key_len: 0,
        flags: EntryStage::Free as u8,
    };

    /// Returns the content of a free slot. `next` is the next free slot plus one, or 0 for none.
    pub(crate) const fn free(next: u32) -> Self {
        Self { next, ..Self::NONE }
    }

    /// Returns a new entry for a log. Its stage is [`EntryStage::Settling`], and it is not linked into the log yet.
    pub(crate) fn new(log: LogSlot, text_offset: u32, draft: &Draft<'_>, born: Born) -> Self {
        debug_assert!(draft.version > 0 && draft.version <= RawSequence::MAX);
        debug_assert!(!draft.key.is_empty() && draft.key.len() <= STORED_KEY_MAX);
        let [a, b, c, _] = log.number().to_le_bytes();
        let has_ttl = if draft.ttl_ms > 0 { HAS_TTL } else { 0 };
        Self {
            check: draft.check,
            born,
            text_offset,
            log: [a, b, c],
            version: RawSequence::new(draft.version),
            key_len: draft.key.len() as u8,
            flags: draft.nature.bits() | (EntryStage::Settling as u8) << STAGE_SHIFT | has_ttl,
            ..Self::NONE
        }
    }

    /// Returns the number of the write. Each generation of an owner numbers its writes from 1.
    #[must_use]
    pub const fn version(&self) -> u64 {
        self.version.get()
    }

    /// Returns the slot of the entry's log.
    #[must_use]
    pub const fn log(&self) -> LogSlot {
        let [a, b, c] = self.log;
        LogSlot::new(u32::from_le_bytes([a, b, c, 0]))
    }

    /// Returns the slot of the log and the version, which identify the write.
    #[must_use]
    pub const fn write_id(&self) -> (LogSlot, u64) {
        (self.log(), self.version())
    }

    #[must_use]
    pub const fn stage(&self) -> EntryStage {
        match self.flags >> STAGE_SHIFT & 3 {
            0 => EntryStage::Free,
            1 => EntryStage::Settling,
            2 => EntryStage::Settled,
            _ => EntryStage::Superseded,
        }
    }

    /// Moves the entry on to the next stage.
    pub(super) const fn set_stage(&mut self, stage: EntryStage) {
        debug_assert!(self.stage() as u8 + 1 == stage as u8, "an entry settles before it is superseded");
        self.flags = self.flags & !(3 << STAGE_SHIFT) | (stage as u8) << STAGE_SHIFT;
    }

    /// Whether the key and the value of the entry are still stored.
    #[must_use]
    pub const fn is_held(&self) -> bool {
        matches!(self.stage(), EntryStage::Settling | EntryStage::Settled)
    }

    /// Returns the class of the entry, and whether it is durable, shared or a tombstone. The bits were valid when the
    /// entry was stored. If a memory error has made them invalid since, this returns other, valid properties, and the
    /// hash of the entry reveals the error.
    #[must_use]
    pub fn nature(&self) -> Nature {
        let bulk = Nature { class: Class::Bulk, durable: false, shared: false, removed: false };
        Nature::from_bits(self.flags & Nature::MASK).unwrap_or(bulk)
    }

    /// Whether the entry has a time to live.
    #[must_use]
    pub const fn has_ttl(&self) -> bool {
        self.flags & HAS_TTL != 0
    }

    /// The number of bits that [`Entry::flip`] can change: 5 for the [`Nature`], 1 for the presence of a time to live,
    /// and 48 for the version.
    #[cfg(feature = "sim-hooks")]
    pub(crate) const PROTECTED_BITS: usize = 5 + 1 + 48;

    /// Changes one bit, as a memory error would.
    #[cfg(feature = "sim-hooks")]
    pub(crate) const fn flip(&mut self, bit: usize) {
        match bit {
            0..5 => self.flags ^= 1 << bit,
            5 => self.flags ^= HAS_TTL,
            _ => self.version = RawSequence::new(self.version.get() ^ 1 << (bit - 6)),
        }
    }

    /// Whether the entry is valid only while its owner is up, in the generation that wrote it.
    #[must_use]
    pub const fn is_ephemeral(&self) -> bool {
        self.flags & 4 == 0
    }

    /// Whether the entry is a tombstone: it has no value, and says that the key was removed.
    #[must_use]
    pub const fn is_tombstone(&self) -> bool {
        self.flags & 16 != 0
    }

    /// Whether the entry belongs to a shared key, which all members may write.
    #[must_use]
    pub const fn is_shared(&self) -> bool {
        self.flags & 8 != 0
    }

    /// Whether the entry is one writer's contribution to a shared key, and not its tombstone.
    #[must_use]
    pub const fn is_contribution(&self) -> bool {
        self.is_shared() && !self.is_tombstone()
    }
}

/// The greatest age that can be stored: ages are sent as milliseconds in 32 bits.
const OLDEST: Span = Span::millis(u32::MAX as u64);

/// The time at which an entry was written, by this node's clock. It may lie up to 49 days before the clock began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Born(u64);

impl Born {
    /// The earliest time that can be stored. Free slots of the store contain it.
    pub(crate) const NONE: Self = Self(0);

    /// Returns the time that was `age` ago.
    #[must_use]
    pub const fn ago(now: Instant, age: Span) -> Self {
        Self(now.as_nanos().saturating_add(OLDEST.as_nanos()).saturating_sub(age.as_nanos()))
    }

    /// Returns the time that has passed since the write.
    #[must_use]
    pub const fn age(self, now: Instant) -> Span {
        Span::nanos(now.as_nanos().saturating_add(OLDEST.as_nanos()).saturating_sub(self.0))
    }

    /// Returns the time at which the entry reaches this age, or the beginning of the clock if that is later.
    #[must_use]
    pub const fn at_age(self, age: Span) -> Instant {
        Instant::from_nanos(self.0.saturating_add(age.as_nanos()).saturating_sub(OLDEST.as_nanos()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_may_predate_the_clock() {
        let now = Instant::from_nanos(5_000_000_000);
        for age in [Span::ZERO, Span::secs(5), Span::secs(6), Span::secs(86_400), OLDEST] {
            let born = Born::ago(now, age);
            assert_eq!(born.age(now), age);
            assert_eq!(born.age(now + Span::secs(1)), Span::nanos(age.as_nanos() + 1_000_000_000));
            assert_eq!(born.at_age(Span::nanos(age.as_nanos() + 7)), now + Span::nanos(7));
            assert!(born.at_age(age.saturating_sub(Span::secs(1))) <= now);
        }
    }
}
