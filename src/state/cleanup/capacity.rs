//! Makes room for new entries, if necessary by forgetting tombstones early.
//!
//! A member may write a new key as long as fewer than `limits.state_keys` keys are held, and they take less than
//! `limits.state_bytes`. Each writer of a shared key adds an entry, so such writes may exceed the limits by three
//! eighths. A node accepts the writes of others until it holds three times the limits.
//!
//! A tombstone is kept for `tombstone_retention`, so that it can be sent like any other change. If room is short, the
//! tombstones that are at least half as old as the oldest one are forgotten earlier. The version of a forgotten
//! tombstone becomes the *floor* of its log, which is sent with each page of the log. If a member that was away
//! receives a higher floor than its own, it fetches all entries of the log after its own floor, and drops the entries
//! that it holds but does not receive again. An entry has the same age at all members, so members that hold the same
//! entries forget the same tombstones.

use crate::bounded::EntrySlot;
use crate::context::{Context, Setting};
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::Contribution;
use crate::state::keys::write::{Room, WITH_WRITERS_EIGHTHS, full_refusal, no_log_refusal, ttl_ms};
use crate::state::reader::Reader;
use crate::state::shared::values::Held;
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Full, LogId, Store};
use crate::types::{NodeId, Refusal, Span};
use crate::wire::{Draft, Nature};

/// A value of up to this many bytes may overwrite a shorter one in a full store.
const LEEWAY: usize = 16;

impl Reader<'_> {
    /// Whether an entry overwrites or unsets a value of a shared key. Such a write frees about as much room as it
    /// takes, so the limits do not apply.
    fn overwrites_value(self, draft: &Draft<'_>) -> bool {
        draft.nature.shared
            && Contribution::read(draft.value).is_some_and(|new| {
                let is_freed = |held: &Held<'_>| {
                    new.head.absent
                        || new.supersedes(&held.stamp) && new.content.len() <= held.content.len().max(LEEWAY)
                };
                self.counting(draft.key).any(|held| !held.head.absent && is_freed(&held))
            })
    }

    /// Checks the limits for this node's own writes. A write that takes no more room than the entries that it replaces
    /// is always permitted.
    fn room_to_write(self, cx: &Context, draft: &Draft<'_>, replaced: &Replaced) -> Result<(), Full> {
        let (store, limits) = (self.store, &cx.params.limits);
        let (freed, bytes) = (stored_len_of(self.store, replaced), draft.text_len());
        let is_held_key = draft.nature.shared && store.contributions(draft.key).next().is_some();
        let with_writers = |limit: u32| limit as usize * WITH_WRITERS_EIGHTHS / 8;
        let bytes_max = if is_held_key { with_writers(limits.state_bytes) } else { limits.state_bytes as usize };
        let has_all_keys = !is_held_key && store.key_count() >= limits.state_keys;
        let full = if replaced.is_empty() && (has_all_keys || store.len() as usize >= with_writers(limits.state_keys)) {
            Full::Entries
        } else if bytes > freed && store.bytes_used() + bytes - freed > bytes_max {
            Full::Bytes
        } else {
            return Ok(());
        };
        if self.overwrites_value(draft) { Ok(()) } else { Err(full) }
    }

    /// Reports that there was no room for keys that the member `sender` has sent.
    pub(crate) fn report_no_room(self, cx: &mut Context, members: &Members, sender: NodeId) {
        let (store, limits) = (self.store, &cx.params.limits);
        let (setting, ours) = if store.log_count() as usize >= Store::log_slots(limits) {
            (Setting::StateOwners, limits.state_owners)
        } else if store.is_full() {
            (Setting::StateKeys, limits.state_keys)
        } else {
            (Setting::StateBytes, limits.state_bytes)
        };
        cx.report_too_small(setting, members.table.named(sender), u64::from(ours) + 1);
    }
}

impl States {
    /// Makes room for one of this node's own writes, which will replace the entries in the slots `replaced`.
    ///
    /// # Errors
    /// Returns the limit that is reached.
    pub(in crate::state) fn make_room(
        &mut self,
        cx: &mut Context,
        members: &Members,
        draft: &Draft<'_>,
        replaced: &Replaced,
        room: Room,
    ) -> Result<(), Refusal> {
        loop {
            let within_limits =
                if room == Room::ToWrite { self.reader().room_to_write(cx, draft, replaced) } else { Ok(()) };
            let Err(full) = within_limits.and_then(|()| room_to_hold(&self.store, draft, replaced)) else {
                return Ok(());
            };
            if !self.forget_older_tombstones(cx, members, replaced) {
                self.note_refusal(cx, members);
                return Err(full_refusal(cx, full));
            }
        }
    }

    /// Makes room for a new log of this node, and for the entry of a shared key that will be written to it.
    pub(in crate::state) fn make_room_for_log(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (key, value): (&[u8], &[u8]),
        (nature, ttl): (Nature, Option<Span>),
    ) -> Result<(), Refusal> {
        let draft = Draft { version: 1, check: 0, nature, ttl_ms: ttl_ms(ttl), key, value };
        self.make_room(cx, members, &draft, &Replaced::new(), Room::ToWrite)?;
        self.release_old_logs(cx, members);
        if self.store.log_count() as usize >= Store::own_logs_max(&cx.params.limits)
            && !self.reader().overwrites_value(&draft)
        {
            self.note_refusal(cx, members);
            return Err(no_log_refusal(cx));
        }
        Ok(())
    }

    /// Makes room for the write of another member, which will replace the entries in the slots `replaced`. Returns
    /// whether there is room.
    pub(in crate::state) fn make_room_to_hold(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (log, draft): (LogId, &Draft<'_>),
        replaced: &Replaced,
    ) -> bool {
        // A checkpoint evicts the logs of writers, and the replaced entries must stay until the new one is stored.
        let is_of_writer = |slot: &EntrySlot| self.store.log(self.store.get(*slot).log()).id().kind().is_of_writer();
        let may_evict = !replaced.iter().any(is_of_writer);
        while room_to_hold(&self.store, draft, replaced).is_err() {
            let has_freed = self.forget_older_tombstones(cx, members, replaced)
                || may_evict && self.make_room_for_checkpoint(cx, log);
            if !has_freed {
                self.note_refusal(cx, members);
                return false;
            }
        }
        true
    }

    /// Forgets the tombstones that are at least half as old as the oldest one, except for those in `kept`. Returns
    /// whether there were any. A contribution that only unsets a shared key counts as a tombstone, once nothing depends
    /// on it any more.
    pub(in crate::state) fn forget_older_tombstones(
        &mut self,
        cx: &mut Context,
        members: &Members,
        kept: &Replaced,
    ) -> bool {
        let now = cx.now();
        let next_old_tombstone = |states: &Self, from: EntrySlot, age: Span| {
            let store = &states.store;
            let mut at = from;
            while let Some(slot) = store.first_held_from(at) {
                let its_age = store.get(slot).born.age(now);
                if its_age >= age && !kept.contains(&slot) && states.reader().is_removal(now, members, slot) {
                    return Some((slot, its_age));
                }
                at = slot.next();
            }
            None
        };
        let (mut oldest, mut at) = (Span::ZERO, EntrySlot::FIRST);
        while let Some((slot, age)) = next_old_tombstone(self, at, oldest) {
            (oldest, at) = (age, slot.next());
        }
        let (mut any, mut at) = (false, EntrySlot::FIRST);
        while let Some((slot, _)) = next_old_tombstone(self, at, oldest / 2) {
            self.forget_removal(cx, slot);
            (any, at) = (true, slot.next());
        }
        debug_assert!(
            kept.iter().all(|slot| self.store.get(*slot).is_held()),
            "an entry stays until the new one replaces it"
        );
        any
    }

    /// Forgets a tombstone early, and raises the [floor](crate::state) of its log, so that the removed entry is not
    /// accepted again.
    pub(in crate::state) fn forget_removal(&mut self, cx: &mut Context, slot: EntrySlot) {
        self.drop_for_good(cx.now(), slot);
        cx.counters.state_removals_forgotten += 1;
    }
}

/// Checks whether the store has room for a write that replaces the entries in the slots `replaced`.
fn room_to_hold(store: &Store, draft: &Draft<'_>, replaced: &Replaced) -> Result<(), Full> {
    store.check_room_replacing(replaced.len() as u32, stored_len_of(store, replaced), draft.text_len())
}

/// Returns the number of bytes that the entries in the slots `replaced` take.
fn stored_len_of(store: &Store, replaced: &Replaced) -> usize {
    replaced.iter().map(|slot| store.stored_len(*slot)).sum()
}
