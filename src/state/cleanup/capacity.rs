//! Makes room for new entries, if necessary by forgetting tombstones early.
//!
//! A member may write a new key as long as fewer than `limits.state_keys` keys are held, and they take less than
//! `limits.state_bytes`. Each writer of a shared key adds an entry, so such writes may exceed the limits by three
//! eighths. A node accepts the writes of others until it holds three times the limits, and is then [full](super::full_store).
//!
//! A tombstone is kept for `tombstone_retention`, so that it can be sent like any other change. If room is short, the
//! tombstones that are at least half as old as the oldest one are forgotten earlier. The version of a forgotten
//! tombstone becomes the *floor* of its log, which is sent with each page of the log. If a member that was away
//! receives a higher floor than its own, it fetches all entries of the log after its own floor, and drops the entries
//! that it holds but does not receive again. An entry has the same age at all members, so members that hold the same
//! entries forget the same tombstones. A write that needs room does not wait for that: it applies the rule to a sample.

use arrayvec::ArrayVec;

use super::garbage::Garbage;
use crate::bounded::EntrySlot;
use crate::context::{Context, Setting};
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::Contribution;
use crate::state::keys::write::{Room, WITH_WRITERS_EIGHTHS, full_refusal, no_log_refusal, ttl_ms};
use crate::state::reader::Reader;
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Budget, Full, LogId, Store, Used};
use crate::types::{NodeId, Refusal, Span};
use crate::wire::{Draft, Nature};

/// A value of up to this many bytes may overwrite a shorter one in a full store.
const LEEWAY: usize = 16;
/// The number of tombstones that a write looks at when it needs room.
const SAMPLE: usize = 32;
/// It takes up to this many samples, since neighbouring slots may all have unsets that are still needed.
const SAMPLES_MAX: usize = 4;

/// A [job](crate::state::jobs) that forgets the older tombstones.
#[derive(Debug, Default)]
pub(in crate::state) struct Forgetting {
    /// The slot at which the next sample begins.
    next_sample: EntrySlot,
    pass: Option<Pass>,
    /// Counts the samples, so that a page can bound its work.
    pub samples: u64,
}

/// One of two passes over the tombstones. The first finds the oldest, and the second forgets.
#[derive(Clone, Copy, Debug)]
struct Pass {
    next: EntrySlot,
    oldest: Span,
    forgets: bool,
}

impl Forgetting {
    /// Returns the next tombstone to forget. Returns `None` if there is none, or if the budget is spent.
    pub fn next(
        &mut self,
        keys: Reader<'_>,
        cx: &Context,
        members: &Members,
        budget: &mut Budget,
    ) -> Option<EntrySlot> {
        loop {
            let pass = self.pass.as_mut().filter(|_| budget.take(Budget::SEARCH))?;
            let Some(slot) = keys.store.removals.first_from(pass.next) else {
                self.pass = (!pass.forgets).then_some(Pass { next: EntrySlot::FIRST, forgets: true, ..*pass });
                continue;
            };
            pass.next = slot.next();
            let age = keys.store.get(slot).born.age(cx.now());
            let is_old = if pass.forgets { age >= pass.oldest / 2 } else { age > pass.oldest };
            if is_old && keys.is_removal(cx.now(), members, slot) {
                if pass.forgets {
                    budget.spend_on(keys.store, slot);
                    return Some(slot);
                }
                pass.oldest = age;
            }
        }
    }

    /// Returns the tombstones to forget at once: those of a sample that are at least half as old as its oldest one,
    /// except for those in `kept`. Begins the job if the store has more.
    fn sample(
        &mut self,
        keys: Reader<'_>,
        cx: &Context,
        members: &Members,
        kept: &Replaced,
    ) -> ArrayVec<EntrySlot, SAMPLE> {
        let (now, mut slots) = (cx.now(), ArrayVec::<_, SAMPLE>::new());
        while let Some(slot) =
            keys.store.removals.first_around(self.next_sample).filter(|slot| slots.first() != Some(slot))
        {
            if slots.try_push(slot).is_err() {
                break;
            }
            self.next_sample = slot.next();
        }
        keys.store.touch(slots.len() as u64);
        self.samples += 1;
        let has_more = slots.is_full();
        slots.retain(|slot| !kept.contains(slot) && keys.is_removal(now, members, *slot));
        let age = |slot: &EntrySlot| keys.store.get(*slot).born.age(now);
        let Some(oldest) = slots.iter().map(age).max() else { return slots };
        slots.retain(|slot| age(slot) >= oldest / 2);
        if has_more {
            self.pass.get_or_insert(Pass { next: EntrySlot::FIRST, oldest, forgets: false });
        }
        slots
    }
}

/// Returns a limit with the room that the writers of shared keys may add.
const fn with_writers(limit: u32) -> usize {
    limit as usize * WITH_WRITERS_EIGHTHS / 8
}

impl Reader<'_> {
    /// Whether the store holds so much that the next writes may have to free their room.
    pub(in crate::state) fn is_crowded(self, cx: &Context) -> bool {
        let (limits, used) = (&cx.params.limits, self.store.used_by_writes());
        used.entries * 4 >= limits.state_keys as usize * 3 || used.bytes * 4 >= limits.state_bytes as usize * 3
    }

    fn has_twice_the_limits(self, cx: &Context) -> bool {
        let (limits, used) = (&cx.params.limits, self.store.used_by_writes());
        used.entries >= 2 * limits.state_keys as usize || used.bytes >= 2 * limits.state_bytes as usize
    }

    /// Whether nothing but the reserve is left, or the node still lacks entries for that reason.
    pub(crate) fn is_overfull(self, cx: &Context) -> bool {
        cx.life.refused_at.is_some() || !self.has_spare_room(cx)
    }

    /// Whether any entry of another member would fit.
    pub(crate) fn has_spare_room(self, cx: &Context) -> bool {
        let (limits, reserve) = (&cx.params.limits, Store::reserve(&cx.params.limits));
        self.store.has_room_for(reserve.entries + 1, reserve.bytes + limits.state_value as usize)
            && self.store.has_room_for_logs(reserve.logs + 1)
    }

    /// Whether an entry overwrites or unsets a value of a shared key. Such a write frees about as much room as it
    /// takes, so the limits do not apply.
    fn overwrites_value(self, draft: &Draft<'_>) -> bool {
        draft.nature.shared
            && Contribution::read(draft.value).is_some_and(|new| {
                if new.head.absent {
                    return new.head.retracts || self.has_shared_value(draft.key);
                }
                let listed = new.named_stamps().filter_map(|named| self.contribution_in(named.log(), draft.key));
                let mut freed = listed.filter(|held| new.supersedes(&held.stamp)).filter_map(|held| self.counted(held));
                freed.any(|held| !held.head.absent && new.content.len() <= held.content.len().max(LEEWAY))
            })
    }

    /// Checks the limits for this node's own writes. A write that takes no more room than the entries that it replaces,
    /// or that were removed for it since the store used `before`, is always permitted.
    fn room_to_write(self, cx: &Context, draft: &Draft<'_>, replaced: &Replaced, before: Used) -> Result<(), Full> {
        let (store, limits, used) = (self.store, &cx.params.limits, self.store.used_by_writes());
        let (freed, bytes) = (stored_len_of(self.store, replaced), draft.text_len());
        let is_held_key = draft.nature.shared && store.contributions(draft.key).next().is_some();
        let bytes_max = if is_held_key { with_writers(limits.state_bytes) } else { limits.state_bytes as usize };
        let has_all_keys = !is_held_key && store.key_count() >= limits.state_keys;
        let full = if replaced.is_empty()
            && used.entries >= before.entries
            && (has_all_keys || used.entries >= with_writers(limits.state_keys))
        {
            Full::Entries
        } else if used.bytes + bytes > freed + bytes_max.max(before.bytes) {
            Full::Bytes
        } else {
            return Ok(());
        };
        if self.overwrites_value(draft) { Ok(()) } else { Err(full) }
    }

    /// Reports that there was no room for keys that the member `sender` has sent.
    pub(crate) fn report_no_room(self, cx: &mut Context, members: &Members, sender: NodeId) {
        let (store, limits) = (self.store, &cx.params.limits);
        let (setting, ours) = if !store.has_room_for_logs(Store::reserve(limits).logs + 1) {
            (Setting::StateOwners, limits.state_owners)
        } else if !store.has_room_for(Store::reserve(limits).entries + 1, 0) {
            (Setting::StateKeys, limits.state_keys)
        } else {
            (Setting::StateBytes, limits.state_bytes)
        };
        cx.report_too_small(setting, members.table.named(sender), u64::from(ours) + 1);
    }
}

impl States {
    /// Takes a step of the cleaning if the store is crowded, so that no program can write faster than room returns.
    pub(in crate::state) fn clean_before_write(&mut self, cx: &mut Context, members: &Members) {
        if self.reader().is_crowded(cx) {
            let root = self.root();
            self.handle_deadlines(cx, members, &mut Budget::new(self.jobs.step().left().div_ceil(4)));
            self.note_root_change(cx.now(), root);
            self.jobs.arm(cx, self.deadlines.first());
        }
    }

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
        let before = self.store.used_by_writes();
        loop {
            let within_limits =
                if room == Room::ToWrite { self.reader().room_to_write(cx, draft, replaced, before) } else { Ok(()) };
            let Err(full) = within_limits.and_then(|()| room_to_hold(&self.store, draft, replaced)) else {
                return Ok(());
            };
            if !self.free_room(cx, members, replaced) {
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
        room: Room,
    ) -> Result<(), Refusal> {
        let draft = Draft { version: 1, check: 0, nature, ttl_ms: ttl_ms(ttl), key, value };
        // An overwrite frees a value, but no log. So process after process could fill the room for the entries of others.
        let is_unset = Contribution::read(value).is_some_and(|new| new.head.absent);
        while room == Room::ToWrite && !is_unset && self.reader().has_twice_the_limits(cx) {
            if !self.free_room(cx, members, &Replaced::new()) {
                self.note_refusal(cx, members);
                return Err(full_refusal(cx, Full::Entries));
            }
        }
        self.make_room(cx, members, &draft, &Replaced::new(), room)?;
        self.release_old_logs(cx, members);
        // An empty log of another process gives way, even if that process is up.
        if self.store.log_count() as usize >= Store::own_logs_max(&cx.params.limits)
            && room == Room::ToWrite
            && !self.reader().overwrites_value(&draft)
            && !self
                .release_oldest_log(|log| log.owner != cx.me.id && !log.is_writable && log.owner_down_since < cx.now())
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
        while !self.has_room_to_receive(cx, draft, replaced) {
            let has_freed = self.free_room(cx, members, replaced)
                || may_evict && !Garbage::has_untried(&self.store) && self.evict_for_checkpoint(cx, log);
            if !has_freed {
                self.note_refusal(cx, members);
                return false;
            }
        }
        true
    }

    /// Whether a received entry fits, and leaves the reserve free. A snapshot may have used the reserve.
    fn has_room_to_receive(&self, cx: &Context, draft: &Draft<'_>, replaced: &Replaced) -> bool {
        let (store, reserve) = (&self.store, Store::reserve(&cx.params.limits));
        let grown = draft.text_len().saturating_sub(stored_len_of(store, replaced));
        let entries = if replaced.is_empty() { reserve.entries + 1 } else { 0 };
        let leaves_reserve = store.has_room_for(entries, if grown > 0 { reserve.bytes + grown } else { 0 });
        room_to_hold(store, draft, replaced).is_ok() && (leaves_reserve || self.first_copy.is_restoring())
    }

    /// Frees a little room at once. Removes entries of hidden logs, or else forgets older tombstones, except for those
    /// in `kept`. Returns whether there were any. A contribution that only unsets a shared key counts as a tombstone,
    /// once nothing depends on it any more.
    pub(in crate::state) fn free_room(&mut self, cx: &mut Context, members: &Members, kept: &Replaced) -> bool {
        if Garbage::free_one(self, cx) {
            return true;
        }
        let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
        let mut samples = (0..SAMPLES_MAX).map(|_| self.forgetting.sample(keys, cx, members, kept));
        let sample = samples.find(|sample| !sample.is_empty()).unwrap_or_default();
        sample.iter().for_each(|slot| self.forget_removal(cx, *slot));
        if self.forgetting.pass.is_some() {
            self.jobs.wake(cx);
        }
        !sample.is_empty()
    }

    /// Forgets a tombstone early, and raises the [floor](crate::state) of its log, so that the removed entry is not
    /// accepted again.
    pub(in crate::state) fn forget_removal(&mut self, cx: &mut Context, slot: EntrySlot) {
        self.drop_for_good(cx, slot);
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
