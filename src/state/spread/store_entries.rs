//! Stores the entries that this node has received or written, queues them for gossip, and drops the entries that they
//! replace.
//!
//! An entry after a gap in a writer log is *held back*: it is invisible and replaces nothing until the gap is filled.
//! If that never happens, the entry cannot be forwarded and is dropped, and its predecessor stays valid.

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, LogSlot, MemberSlot};
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::state::chains::{Descent, GOING_MAX, add_earlier_generations};
use crate::state::chores::Chore;
use crate::state::encoding::Contribution;
use crate::state::repair::missing_versions::Gaps;
use crate::state::store::{Born, EntryStage, Exclusion, FEW, Full, LogKind, MAYBE_REMOVED, SENDS_DONE, Stamp, Store};
use crate::state::{States, sends_per_entry};
use crate::types::{Class, Instant};
use crate::wire::{Draft, RawSequence};

/// The number of times that this node forwards an entry that is already [settled](crate::state) on arrival. It is a
/// compromise: this node does not know whether half of the cluster lacks the entry, or hardly any member.
const SENDS_OF_OLD_ENTRIES: u32 = 2;
/// The slots of the entries that a new entry replaces. An attribute has at most one. A contribution
/// to a shared key can replace several contributions from earlier generations of its writer.
pub(crate) type Replaced = ArrayVec<EntrySlot, GOING_MAX>;

/// Asks for the versions that an unset or an expired value names and this node lacks. They may have left no entry, so that no comparison finds
/// the gap, and the unset would wait for them for good.
pub(crate) fn fetch_unseen_targets(store: &Store, gaps: &mut Gaps, unset: EntrySlot) {
    for named in Contribution::read(store.value(unset)).iter().flat_map(Contribution::named_stamps) {
        let Some(log) = store.find_log(named.owner, named.life) else { continue };
        let (id, complete) = (named.log(), store.log(log).complete);
        if complete < named.version && id.kind().is_of_writer() && gaps.find(id.owner, id.generation).is_none() {
            let _or_next_comparison = gaps.add_missing(id, complete, named.version, MemberSlot::NONE);
            return;
        }
    }
}

impl States {
    /// Handles an entry that was just stored: queues it for gossip and the eager push, settles it or schedules that,
    /// and reports it to the program. `from` is the sender, or `None` if this node has written the entry.
    pub(crate) fn on_entry_stored(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: EntrySlot,
        from: Option<Sender>,
    ) {
        let now = cx.now();
        let settle = members.settle_time();
        let entry = *self.store.get(slot);
        let (class, id) = (entry.nature().class, self.store.log(entry.log()).id());
        self.note_entry(cx, slot);
        if let Some(new) = entry.is_shared().then(|| Contribution::read(self.store.value(slot))).flatten() {
            self.generations.note(cx.me.id, id, self.store.key(slot), &new);
        }
        let sends = sends_per_entry(cx, members);
        let old = entry.born.age(now) >= settle;
        let sends_before = match from {
            Some(_) if !cx.is_member() => u32::from(SENDS_DONE),
            Some(_) if old => sends.min(MAYBE_REMOVED.into()).saturating_sub(SENDS_OF_OLD_ENTRIES),
            Some(_) | None => 0,
        };
        self.store.get_mut(slot).sends = sends_before.min(u32::from(SENDS_DONE)) as u8;
        if sends_before < sends {
            self.store.gossip_from(slot);
            self.gossip.add(entry.log(), class);
            if class == Class::Urgent && !old {
                self.gossip.note_urgent(from.and_then(|sender| sender.slot));
            }
        }
        let root = self.root();
        self.settle_or_schedule(cx, members, slot);
        self.note_root_change(now, root);
        if from.is_none() || self.store.log(entry.log()).owner_is_up || !entry.is_ephemeral() {
            self.emit_changed(cx, slot, entry.is_tombstone());
        }
        if entry.is_shared() && !self.store.is_held_back(slot) {
            self.on_contribution_counts(cx, members, slot, from.is_some());
        } else if entry.is_shared() {
            self.store.set_excluded(slot, Exclusion::HeldBack, true);
        }
        if from.is_some() {
            self.take_announcement(cx, slot);
            self.apply_reset(cx, members, slot);
        }
    }

    /// Handles an entry of a shared key that has taken effect: it was stored, or the versions before it have arrived.
    fn on_contribution_counts(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot, is_received: bool) {
        self.store.note_effect(slot);
        self.reader().emit_conflict(cx, slot);
        self.note_contribution(cx, members, slot);
        self.cleaner(cx, members).schedule_cleaning(slot);
        if is_received {
            self.durable_attributes(cx, members).note_durable(slot);
        }
        if is_received && cx.is_member() {
            let (folds, keys) = self.folds_and_keys();
            folds.dropped.report_if_back(&mut cx.counters, keys, slot);
        }
    }

    /// Records that no version of a log up to `to` is missing. Entries that were waiting for these versions now take
    /// effect, and replace their predecessors. Stops early and returns `false` if a long [chain](crate::state::chains) has
    /// to go first.
    #[must_use]
    pub(super) fn advance_watermark(&mut self, cx: &mut Context, members: &Members, log: LogSlot, to: u64) -> bool {
        if to <= self.store.log(log).complete {
            return true;
        }
        let id = self.store.log(log).id();
        if id.kind().is_of_writer() {
            self.folds.note_log(cx, log);
        }
        let mut budget = Descent::budget_for_page(self);
        let mut next = self.store.first_after(log, self.store.log(log).complete);
        while let Some(slot) = next.filter(|slot| self.store.get(*slot).version() <= to) {
            next = self.store.next_in_log(slot);
            let entry = *self.store.get(slot);
            let has_waited = entry.is_shared() && id.kind().is_of_writer();
            let former = has_waited.then(|| predecessor(&self.store, slot)).flatten();
            if former.is_some_and(|former| !Descent::prepare_release(self, cx, slot, former, &mut budget)) {
                return false;
            }
            self.store.log_mut(log).complete = entry.version();
            self.store.mark_changed(slot);
            if !has_waited {
                continue;
            }
            self.store.set_excluded(slot, Exclusion::HeldBack, false);
            if let Some(former) = former {
                let old = self.store.get(former).write_id();
                self.store.supersede(former);
                self.on_superseded(cx, members, former, old, (log, entry.born));
            }
            if self.estimates.seems_expired(slot) {
                // It is not shown itself, but the values that it has overwritten are gone.
                self.report_change(cx, slot, true);
            } else {
                self.emit_changed(cx, slot, entry.is_tombstone());
            }
            self.on_contribution_counts(cx, members, slot, true);
            if entry.stage() == EntryStage::Settled {
                self.schedule_obsolete_checks(cx, slot);
                self.jobs.arm(cx, self.deadlines.first());
            }
        }
        self.store.log_mut(log).complete = to;
        true
    }

    /// Stores an entry of a log in place of the entries `replaced`, and returns its slot.
    pub(crate) fn store_entry(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        draft: &Draft<'_>,
        born: Born,
        mut replaced: Replaced,
    ) -> Result<EntrySlot, Full> {
        let record = self.store.log(log);
        let new = Stamp { owner: record.owner, life: record.generation, version: draft.version };
        debug_assert!(
            replaced.iter().all(|slot| self.store.stamp_of(*slot) < new),
            "a later write replaces earlier ones"
        );
        if draft.nature.shared && !replaced.is_empty() {
            Descent::drop_targets(self, cx, &replaced, Contribution::read(draft.value).as_ref());
        }
        let Some(last) = replaced.pop() else {
            return self.store.insert(log, draft, born).inspect(|slot| self.estimates.forget(*slot));
        };
        for slot in replaced {
            let old = self.store.get(slot).write_id();
            self.store.supersede(slot);
            self.on_superseded(cx, members, slot, old, (log, born));
        }
        let (former, old) = (*self.store.get(last), self.store.get(last).write_id());
        let is_unseen = !draft.nature.durable && !self.store.log(log).owner_is_up;
        let was_seen =
            || !former.is_ephemeral() || self.store.log(old.0).owner_is_up || self.chores.has(old.0, Chore::Announce);
        if is_unseen && !former.is_tombstone() && was_seen() {
            // The key has no value until the generation that has written it is up.
            self.report_change(cx, last, true);
        }
        let slot = self.store.replace(last, log, draft, born)?;
        self.estimates.forget(slot);
        self.on_superseded(cx, members, last, old, (log, born));
        Ok(slot)
    }

    /// Handles the replacement of the write `old_version` of `old_log`, which was in `slot`, by an entry in `new_log`
    /// that was written at `new_born`. If the old entry's hash is still in the fingerprint, schedules its removal.
    fn on_superseded(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: EntrySlot,
        (old_log, old_version): (LogSlot, u64),
        (new_log, new_born): (LogSlot, Born),
    ) {
        let now = cx.now();
        self.deadlines.cancel(slot);
        if self.store.get(slot).stage() == EntryStage::Superseded {
            let until = new_born.at_age(members.settle_time());
            if until <= now {
                let root = self.root();
                self.store.release_stub(slot);
                self.note_root_change(now, root);
            } else {
                self.deadlines.set(now, slot, until);
                self.jobs.arm(cx, self.deadlines.first());
            }
        }
        // If the new entry is in another log, nothing in the old log shows that the old entry is gone. So raise the
        // floor of the old log: versions up to the floor that are not held count as removed.
        if old_log != new_log {
            let record = self.store.log_mut(old_log);
            record.floor = record.floor.max(old_version);
        }
    }

    /// Removes an entry that a page of its log shows to be gone, and reports that. Leaves it to a chore if a long
    /// [chain](crate::state::chains) has to go first. An unset or an expired overwrite stays until its effect shows here, unless it
    /// keeps the room of the entries that would show that.
    pub(crate) fn drop_omitted(&mut self, cx: &mut Context, slot: EntrySlot) {
        let is_needed = self.reader().is_needed_unset_in(self.store.stamp_of(slot).log(), &self.store.draft(slot));
        if is_needed && cx.life.refused_at.is_none() {
            return fetch_unseen_targets(&self.store, &mut self.gaps, slot);
        }
        if cx.life.refused_at.is_none() && self.reader().awaits_target(slot) {
            return self.expire_early(cx, slot);
        }
        if !Descent::drop_targets_for_page(self, cx, &[slot], None) {
            let entry = self.store.get_mut(slot);
            entry.sends = MAYBE_REMOVED;
            return self.chores.add(entry.log(), Chore::DropOmitted, entry.version() - 1);
        }
        if self.store.get(slot).is_shared() || !self.store.get(slot).is_tombstone() {
            self.emit_changed(cx, slot, true);
        }
        // Without the floor, a stale copy of the entry would pass for another process's write, which ends the log. Nobody would
        // clean the accounts in it then.
        let (log, version) = self.store.get(slot).write_id();
        let log = self.store.log_mut(log);
        if log.is_writable {
            log.floor = log.floor.max(version);
        }
        self.garbage.has_dropped_early |=
            self.store.get(slot).is_shared() && self.store.stamp_of(slot).log().kind() == LogKind::Named;
        self.drop_entry(cx.now(), slot);
    }

    /// Removes an entry that this node has found to be useless, and raises the [floor](crate::state) of its log. The
    /// floor makes other members drop the entry too, so every local clean-up that does so must come through here.
    ///
    /// An entry that is [held back](crate::state::store::Store::is_held_back) has not replaced its predecessor yet, and
    /// a floor above the gap would show the missing versions as removed. So its version counts as missing again
    /// instead.
    pub(crate) fn drop_for_good(&mut self, cx: &mut Context, slot: EntrySlot) {
        let (now, entry) = (cx.now(), *self.store.get(slot));
        if self.is_watched(slot) && self.reader().is_unset_beside_value(slot) {
            self.report_change(cx, slot, false);
        }
        if self.store.is_held_back(slot) {
            self.gaps.forget_log(self.store.log(entry.log()).id());
        } else {
            let log = self.store.log_mut(entry.log());
            log.floor = log.floor.max(entry.version());
        }
        self.drop_entry(now, slot);
    }

    /// Removes an entry. Its hash leaves the fingerprint at once, unlike that of an entry that a later write has
    /// replaced.
    pub(crate) fn drop_entry(&mut self, now: Instant, slot: EntrySlot) {
        let root = self.root();
        self.deadlines.cancel(slot);
        self.store.remove(slot);
        self.note_root_change(now, root);
    }

    /// Advances the [watermark](crate::state) of a log to its first remaining gap, after a page of the log was applied.
    /// It passes at most `entries_max` entries, and leaves the others to a [chore](Chore::Advance). Returns how many it has
    /// passed, or `entries_max` if it has spent a step on a [chain](crate::state::chains).
    pub(crate) fn advance_over_gaps(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        entries_max: usize,
    ) -> usize {
        let record = *self.store.log(log);
        let gaps = &mut self.gaps;
        let Some(index) = gaps.find(record.owner, record.generation) else { return 0 };
        let (log_gaps, mut reached) = (*gaps.get(index), gaps.complete_upto(index));
        debug_assert!(log_gaps.held_upto <= reached && reached <= log_gaps.known_upto);
        if log_gaps.held_upto > record.complete {
            // Since the gaps were recorded, this node has dropped the log, or a part of it. So forget the gaps. The
            // next comparison finds everything that is missing.
            gaps.forget(index);
            return 0;
        }
        // Most pages leave the first gap open, and need no search for the watermark.
        let advances = reached > record.complete;
        if advances {
            let _bookmarked = self.store.go_to_version(log, record.complete);
        }
        let entries = advances.then(|| self.store.entries_after(log, record.complete));
        let versions = entries.into_iter().flatten().map(|slot| self.store.get(slot).version());
        let (passed, last) = (1..)
            .zip(versions.take_while(|version| *version <= reached))
            .take(entries_max + 1)
            .last()
            .unwrap_or_default();
        if passed > entries_max {
            reached = last - 1;
        }
        let has_advanced = self.advance_watermark(cx, members, log, reached);
        if passed > entries_max || !has_advanced {
            self.chores.add(log, Chore::Advance, RawSequence::MAX);
            self.jobs.wake(cx);
        }
        if !has_advanced {
            return entries_max;
        }
        let is_filled = reached == log_gaps.known_upto;
        if is_filled {
            self.gaps.forget_log(record.id());
        }
        // A missing version may be the write that replaced an omitted entry. So omitted entries count as removed only
        // when no gap is left, except in a log under a member's name.
        if is_filled || record.id().kind() == LogKind::Named {
            let record = self.store.log_mut(log);
            record.floor = record.floor.max(log_gaps.floor.min(reached).min(record.complete));
        }
        if is_filled {
            if log_gaps.has_maybe_removed {
                self.chores.add(log, Chore::DropOmitted, 0);
            }
            self.gossip.resume(&self.store, log);
            self.chores.add(log, Chore::CheckTargets, log_gaps.held_upto);
            self.jobs.wake(cx);
        }
        passed
    }
}

/// Returns the slot of the visible entry beside which the entry in `slot` waits.
fn predecessor(store: &Store, slot: EntrySlot) -> Option<EntrySlot> {
    let (entry, key) = (store.get(slot), store.key(slot));
    let log = store.log(entry.log()).id();
    let is_former =
        |other: &EntrySlot| store.get(*other).log() == entry.log() && store.get(*other).version() < entry.version();
    store.contributions_by(log, key).find(is_former)
}

/// Returns the slots of the entries that a new entry replaces, or `None` if the new entry is itself known or
/// superseded. A key that only its owner writes has one entry, from the latest generation. A contribution replaces
/// the one in the same log, and its [targets](crate::state::shared) in earlier generations of the same owner.
pub(crate) fn replaced_by(store: &Store, log: LogSlot, draft: &Draft<'_>) -> Option<Replaced> {
    let record = store.log(log);
    let (owner, generation) = (record.owner, record.generation);
    let mut replaced = Replaced::new();
    if !draft.nature.shared {
        replaced.extend(store.find(owner, draft.key));
        return replaced.iter().all(|slot| store.stamp_of(*slot) < record.id().at(draft.version)).then_some(replaced);
    }
    let stamp = Stamp { owner, life: generation, version: draft.version };
    let is_held_back = stamp.log().kind().is_of_writer() && draft.version > record.complete + 1;
    // An entry that waits for earlier versions neither replaces a visible entry, nor is replaced by it.
    for slot in store.contributions_by(stamp.log(), draft.key).filter(|slot| is_held_back == store.is_held_back(*slot))
    {
        if store.stamp_of(slot).covers(&stamp) {
            return None;
        }
        _ = replaced.try_push(slot);
    }
    if stamp.log().kind() != LogKind::Named {
        return Some(replaced);
    }
    // Among more superseders, the entry is stored, and dropped like one that another member has overwritten.
    let mut superseders = store.superseders(draft.key, stamp).take(FEW).map(|slot| store.stamp_of(slot));
    if superseders.any(|by| by.owner == owner && by.life > generation) {
        return None;
    }
    add_earlier_generations(store, stamp.log(), draft.key, draft.value, &mut replaced);
    Some(replaced)
}
