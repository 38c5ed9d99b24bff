//! Puts entries into slots and takes them out, and keeps all indexes and counts of the store in step with that.
//!
//! That includes the sums over the hashes of all [settled](crate::state) entries and [remnants](EntryStage::Superseded):
//! one for each log, one for each bucket, and the fingerprint over all. Two nodes compare these sums to find out whether
//! they have the same entries.

use super::siblings::Sibling;
use super::{Born, Entry, EntryStage, Full, HEADER_KEY, Records, Store, Used};
use crate::bounded::{EntrySlot, LogSlot};
use crate::wire::{Draft, key_hash, state_bucket_of};

impl Store {
    /// Stores an entry that replaces no other one, and returns its slot.
    ///
    /// # Errors
    /// If there is no room. Nothing has changed then.
    pub fn insert(&mut self, log: LogSlot, draft: &Draft<'_>, born: Born) -> Result<EntrySlot, Full> {
        self.check_room(draft.text_len())?;
        debug_assert!(
            draft.nature.shared || self.find(self.records.owner(log), draft.key).is_none(),
            "a key that only its owner writes has one entry"
        );
        let slot = self.store(log, draft, born, None);
        let (shared, extra) = self.counts_of(slot, |other| other != slot);
        (self.shared_count, self.extra_count) = (self.shared_count + shared, self.extra_count + extra);
        self.key_index.insert(self.records.entry_hash(slot), slot);
        if draft.key == HEADER_KEY {
            self.note_header(log);
        }
        Ok(slot)
    }

    /// Replaces an entry by a later write to the same key, and returns the slot of the new entry. If the old entry has
    /// settled, it stays in its slot as a [stub](EntryStage::Superseded). If no slot is free, a stub is evicted.
    ///
    /// # Errors
    /// If there is no room. Nothing has changed then.
    pub fn replace(&mut self, slot: EntrySlot, log: LogSlot, draft: &Draft<'_>, born: Born) -> Result<EntrySlot, Full> {
        let hash = self.records.entry_hash(slot);
        self.check_room_replacing(1, self.stored_len(slot), draft.text_len())?;
        let (_, text) = self.retire(slot);
        let by = self.store(log, draft, born, Some(text));
        let records = &self.records;
        if records.entry_hash(by) == hash {
            self.key_index.replace_slot(hash, slot, by);
        } else {
            // A contribution has replaced one of an earlier generation.
            self.key_index.remove_slot(hash, slot, |other| records.entry_hash(other));
            self.key_index.insert(records.entry_hash(by), by);
        }
        Ok(by)
    }

    /// Stores an entry for which there is room. The caller must update the index of keys. `old_text` is the offset of a
    /// key and a value that are no longer needed. They are overwritten if the new ones have the same length, and
    /// removed otherwise.
    fn store(&mut self, log: LogSlot, draft: &Draft<'_>, born: Born, old_text: Option<u32>) -> EntrySlot {
        let record = &mut self.records.logs[log.index()];
        record.is_old |= draft.nature.durable && record.is_ephemeral();
        record.has_expiring |= draft.ttl_ms > 0;
        self.idle_namer = None;
        let slot = self.take_slot();
        let Records { entries, arena, .. } = &mut self.records;
        let ttl = draft.ttl_ms.to_le_bytes();
        let ttl = if draft.ttl_ms > 0 { &ttl[..] } else { &[] };
        let text = [ttl, draft.key, draft.value];
        let overwritten = old_text.filter(|offset| arena.overwrite(*offset, slot.number(), &text));
        let offset = overwritten.unwrap_or_else(|| {
            if let Some(offset) = old_text {
                arena.remove(offset);
            }
            let moved = |owner: u32, to: u32| entries[owner as usize].text_offset = to;
            arena.insert(slot.number(), &text, moved).expect("there is room for it")
        });
        entries[slot.index()] = Entry::new(log, offset, draft, born);
        self.set_born(slot, born);
        self.link(slot);
        if draft.nature.shared {
            self.index_contribution(slot, draft, draft.key_hash(self.records.owner(log)));
        } else {
            self.records.siblings[slot.index()] = Sibling::alone(key_hash(self.records.owner(log), draft.key));
        }
        if draft.nature.removed {
            self.removals.insert(slot);
        }
        self.held.insert(slot);
        self.count_arriving(slot, usize::saturating_add);
        self.durable_count += u32::from(draft.nature.durable);
        self.track_stored(slot);
        self.note_stored(slot);
        self.held_count += 1;
        self.settling_count += 1;
        debug_assert!(
            self.held_count <= self.entries_max && self.settling_count <= self.held_count,
            "the caller has checked the room"
        );
        slot
    }

    /// Returns a free slot for an entry. If there is none, frees the slot of a superseded entry early.
    fn take_slot(&mut self) -> EntrySlot {
        match self.free_entry {
            0 if self.records.entries.len() < self.records.entries.capacity() => {
                self.records.entries.push(Entry::NONE);
                self.records.siblings.push(Sibling::default());
                EntrySlot::new(self.records.entries.len() as u32 - 1)
            }
            0 => {
                // No slot is free. There are more slots than entries, so some slot keeps only the hash of a replaced
                // entry.
                let stub = self.stubs.pop().expect("there are more slots than entries that may be held");
                self.release_stub(stub);
                self.take_slot()
            }
            free => {
                let entry = &self.records.entries[free as usize - 1];
                debug_assert_eq!(entry.stage(), EntryStage::Free);
                self.free_entry = entry.next;
                EntrySlot::new(free - 1)
            }
        }
    }

    /// Makes the slot of an entry free for another one.
    pub(super) fn free_slot(&mut self, slot: EntrySlot) {
        self.records.entries[slot.index()] = Entry::free(self.free_entry);
        self.free_entry = slot.number() + 1;
    }

    /// Removes the key and the value of an entry. A settled entry stays in its slot as a
    /// [stub](EntryStage::Superseded). Returns whether it does.
    pub fn supersede(&mut self, slot: EntrySlot) -> bool {
        let (shared, extra) = self.counts_of(slot, |other| other != slot);
        self.shared_count = self.shared_count.saturating_sub(shared);
        self.extra_count = self.extra_count.saturating_sub(extra);
        if !self.get(slot).is_shared() && self.key(slot) == HEADER_KEY {
            self.logs_by_writer.remove(self.get(slot).log());
        }
        let records = &self.records;
        self.key_index.remove_slot(records.entry_hash(slot), slot, |other| records.entry_hash(other));
        let (is_stub, text) = self.retire(slot);
        self.records.arena.remove(text);
        is_stub
    }

    /// Unlinks an entry that is removed or replaced. The caller must update the key index and free the bytes in the
    /// arena. Returns whether a [stub](EntryStage::Superseded) stays in the slot, and the offset of these bytes.
    fn retire(&mut self, slot: EntrySlot) -> (bool, u32) {
        debug_assert!(self.get(slot).is_held(), "an entry is superseded or removed only once");
        self.release_targets(slot);
        self.track_removed(slot);
        self.note_removed(slot);
        self.take_out(slot);
        let entry = &mut self.records.entries[slot.index()];
        let (stage, log, text) = (entry.stage(), entry.log(), entry.text_offset);
        let is_stub = stage == EntryStage::Settled;
        if is_stub {
            entry.set_stage(EntryStage::Superseded);
            self.records.logs[log.index()].stubs += 1;
            self.stubs.insert(slot);
        } else {
            self.free_slot(slot);
        }
        (is_stub, text)
    }

    /// Takes an entry out of its log, the lists of its shared key, and all sets and counts of held entries.
    fn take_out(&mut self, slot: EntrySlot) {
        let entry = *self.get(slot);
        self.touch(1);
        self.unlink(slot);
        self.unindex_contribution(slot);
        self.count_arriving(slot, usize::saturating_sub);
        for set in [&mut self.held, &mut self.removals, &mut self.hidden.compacted_entries] {
            set.remove(slot);
        }
        self.held_count -= 1;
        self.durable_count -= u32::from(!entry.is_ephemeral());
        self.settling_count -= u32::from(entry.stage() == EntryStage::Settling);
        debug_assert!(self.settling_count <= self.held_count);
    }

    /// Removes an entry, and its hash from the state fingerprint at once.
    pub fn remove(&mut self, slot: EntrySlot) {
        if self.reserved_by.is_some_and(|me| self.stamp_of(slot).owner == me) {
            self.reserved =
                Used { entries: self.reserved.entries + 1, bytes: self.reserved.bytes + self.stored_len(slot) };
        }
        if self.supersede(slot) {
            self.release_stub(slot);
        }
    }

    /// Returns the state [fingerprint](crate::state).
    #[must_use]
    pub const fn root(&self) -> u64 {
        self.root
    }

    /// Returns the part of the state fingerprint that comes from one [bucket](crate::state).
    #[must_use]
    pub const fn bucket_sum(&self, bucket: usize) -> u64 {
        self.bucket_sums[bucket]
    }

    /// Frees the slot of a replaced entry that was kept only for its hash, and removes the hash from the fingerprint.
    pub fn release_stub(&mut self, slot: EntrySlot) {
        debug_assert_eq!(self.records.entries[slot.index()].stage(), EntryStage::Superseded);
        self.update_sums(slot, u64::wrapping_sub);
        let log = self.records.entries[slot.index()].log();
        self.records.logs[log.index()].stubs -= 1;
        self.stubs.remove(slot);
        self.free_slot(slot);
    }

    /// Marks an entry as [settled](crate::state), and adds its hash to the state fingerprint.
    pub fn settle(&mut self, slot: EntrySlot) {
        debug_assert_eq!(self.records.entries[slot.index()].stage(), EntryStage::Settling);
        self.records.entries[slot.index()].set_stage(EntryStage::Settled);
        self.settling_count -= 1;
        self.update_sums(slot, u64::wrapping_add);
    }

    /// Adds the hash of an entry to the sums of its log and its bucket and to the state fingerprint, or subtracts it.
    /// `apply` is the addition or the subtraction.
    pub(super) fn update_sums(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let entry = self.records.entries[slot.index()];
        self.touch(1);
        let log = &mut self.records.logs[entry.log().index()];
        let before = log.sum();
        log.update_sums(&entry, apply);
        self.apply_sum_change(entry.log(), before);
    }

    /// Updates the sum of a log's bucket and the state fingerprint, after the sum of the log has changed. `before` is
    /// the former sum of the log.
    fn apply_sum_change(&mut self, log: LogSlot, before: u64) {
        let log = &self.records.logs[log.index()];
        let change = log.sum().wrapping_sub(before);
        let sum = &mut self.bucket_sums[state_bucket_of(log.owner)];
        *sum = sum.wrapping_add(change);
        self.root = self.root.wrapping_add(change);
    }

    /// Computes the state fingerprint anew from all entries. Tests compare it with the stored one.
    #[cfg(any(test, feature = "sim-hooks"))]
    #[must_use]
    pub fn recomputed_root(&self) -> u64 {
        let counts = |entry: &&super::entry::Entry| {
            let owner_is_up = self.records.logs[entry.log().index()].owner_is_up;
            matches!(entry.stage(), EntryStage::Settled | EntryStage::Superseded)
                && (owner_is_up || !entry.is_ephemeral())
        };
        self.records.entries.iter().filter(counts).fold(0, |sum, entry| sum.wrapping_add(entry.check))
    }

    /// Sets whether the owner of a log is up, in the generation that wrote the log. Only then do its ephemeral entries
    /// count in the state fingerprint.
    pub fn set_owner_up(&mut self, log: LogSlot, is_up: bool) {
        self.unindex_log(log);
        let record = &mut self.records.logs[log.index()];
        let before = record.sum();
        record.set_owner_up(is_up);
        self.apply_sum_change(log, before);
        self.index_log(log);
    }
}

/// The number of bits of an entry that its hash protects, not counting the bits of its key and value.
#[cfg(feature = "sim-hooks")]
pub const PROTECTED_BITS: usize = 64 + 8 + Entry::PROTECTED_BITS;

#[cfg(feature = "sim-hooks")]
impl Store {
    /// Flips one bit of an entry, as a memory error would. The bits up to [`PROTECTED_BITS`] are those of the entry
    /// itself, and the bits of its key and value follow.
    pub fn flip(&mut self, slot: EntrySlot, bit: usize) {
        let entry = &mut self.records.entries[slot.index()];
        match bit {
            0..64 => entry.check ^= 1 << bit,
            64..72 => entry.key_len ^= 1 << (bit - 64),
            72..PROTECTED_BITS => entry.flip(bit - 72),
            _ => self.records.arena.flip(entry.text_offset, bit - PROTECTED_BITS),
        }
    }
}
