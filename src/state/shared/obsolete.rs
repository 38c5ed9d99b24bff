//! Garbage-collects *obsolete* values: superseded ones, and unsets whose targets are all gone. Accounts are
//! [cleaned](super::cleaning) by stricter rules.
//!
//! This needs no agreement: the log stays, and its floor shows a returning member that the contribution is gone. A
//! running writer removes its value by a tombstone. Otherwise each member drops it locally, when the superseding
//! contribution reaches a fixed age.
//!
//! # Expiry
//! A value that expires takes those along that it has overwritten. If one of them has not arrived yet, the expired value stays,
//! hidden, and travels on. A member that has such a value stores the expired one to learn that.

use arrayvec::ArrayVec;

use super::cleaning::{CATCH_UP_SETTLE_TIMES, is_cleaned_here};
use super::values::Held;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::Key;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::chains::Descent;
use crate::state::encoding::{Contribution, ContributionHead, ContributionWriter};
use crate::state::store::{Budget, EntryStage, FEW, Shape, Stamp};
use crate::state::{Reader, States};
use crate::types::{Instant, MergeRule, Span};
use crate::wire::{Draft, State};

/// If a running writer's entry is overwritten, members wait this many settle times for the writer to replace it by a
/// tombstone. If none comes, the writer no longer writes that log.
const TOMBSTONE_SETTLE_TIMES: u32 = 4;
/// The number of settle times within which the smaller side of a partition is stranded, and later catches up.
const CUT_NOTICED_SETTLE_TIMES: u32 = 16;

/// Whether an entry never goes along with another: it is an account in a writer's log, or unsets accounts.
fn goes_alone(held: &Held<'_>) -> bool {
    held.stamp.log().kind().is_of_writer() && is_cleaned_here(held)
}

impl<'a> Reader<'a> {
    /// Whether all members should have an entry: it has settled, and its log has no gap before it.
    pub(super) fn is_at_all_members(self, cx: &Context, slot: EntrySlot) -> bool {
        self.store.get(slot).stage() == EntryStage::Settled && !self.store.is_after_gap(cx.me.id, slot)
    }

    /// Returns the slot of a droppable contribution that is superseded only by those in the slots `namers`, and not by
    /// `successor`. The slots in `going` are skipped.
    pub(crate) fn named_only_by(
        self,
        namers: &[EntrySlot],
        successor: Option<&Contribution<'_>>,
        going: &[EntrySlot],
    ) -> Option<EntrySlot> {
        let all = || namers.iter().filter(|slot| !self.store.is_idle(**slot)).filter_map(|slot| self.held_at(*slot));
        all().find(|held| held.has_stamps())?;
        let stays = |by: &Held<'_>| !namers.contains(&by.slot) && !self.store.is_compacted(by.slot);
        let loses_last_mention = |held: &Held<'_>| {
            !successor.is_some_and(|new| new.supersedes(&held.stamp)) && !self.superseders_of(held).any(|by| stays(&by))
        };
        all()
            .flat_map(|by| self.targets_of(by))
            .find(|held| self.may_go_with(held, going) && loses_last_mention(held))
            .map(|held| held.slot)
    }

    /// Whether any member may drop an overwritten entry before those in `going`.
    fn may_go_with(self, held: &Held<'_>, going: &[EntrySlot]) -> bool {
        !self.store.log(self.store.get(held.slot).log()).owner_is_up && !going.contains(&held.slot) && !goes_alone(held)
    }

    /// Returns the first write of each [chain](crate::state::chains) that only the entries in `going` overwrite.
    pub(crate) fn chains_below(self, going: &[EntrySlot]) -> impl Iterator<Item = Stamp> {
        let above = going.iter().filter_map(move |slot| self.held_at(*slot)).filter(|held| held.has_stamps());
        above
            .flat_map(move |by| self.targets_of(by))
            .filter(move |first| first.has_stamps() && self.may_go_with(first, going))
            .filter(move |first| self.superseders_of(first).all(|by| going.contains(&by.slot)))
            .map(|first| first.stamp)
    }

    /// Returns the other entries that `by` supersedes.
    fn targets_of(self, by: Held<'a>) -> impl Iterator<Item = Held<'a>> + 'a {
        by.named_stamps().flat_map(move |named| {
            let of_log = self.store.contributions_by(named.log(), by.key).filter_map(move |slot| self.held_at(slot));
            of_log.filter(move |held| held.slot != by.slot && named.covers(&held.stamp))
        })
    }

    /// Whether all members should have a write that makes an entry obsolete.
    pub(super) fn is_obsolete(self, cx: &Context, held: &Held<'a>) -> bool {
        self.overwritten_by(cx, held).is_some()
            || self.has_only_outdated_copies(held, |other| self.is_at_all_members(cx, other))
    }

    /// Returns the oldest write that makes an entry obsolete. Looks only at a few, of which each one leads to another
    /// check when it settles.
    fn overwritten_by(self, cx: &Context, held: &Held<'a>) -> Option<Held<'a>> {
        let settled = self.superseders_of(held).take(FEW).filter(|by| self.is_at_all_members(cx, by.slot));
        let mut settled: ArrayVec<_, FEW> = settled.map(|by| (self.store.get(by.slot).born, by.slot)).collect();
        settled.sort_unstable();
        // The overwriting entry must also list the writes that `held` has overwritten and that have not arrived here.
        // Otherwise they would be valid when they arrive.
        let replaces = |by: Held<'_>| {
            let lists = |target: Stamp| !self.is_unseen(&target) || by.supersedes(&target) || by.stamp.covers(&target);
            held.named_stamps().all(lists)
        };
        settled.into_iter().filter_map(|(_, slot)| self.held_at(slot)).find(|by| replaces(*by))
    }

    /// Returns the slot of any entry that the entry in the slot `expired` has beaten by its timestamp, or overwritten. With
    /// `keeps_targets`, the overwritten ones are skipped.
    fn replaced_by_expired(self, expired: EntrySlot, keeps_targets: bool, budget: &mut Budget) -> Option<EntrySlot> {
        let by = self.held_at(expired)?;
        // A write that has replaced the expired one can have an earlier time, if the clock of one writer was wrong.
        // The same goes for a write that was made while the entry seemed expired.
        let wins_by_time =
            by.head.rule == MergeRule::Latest && !self.is_superseded(&by) && !self.estimates.seems_expired(expired);
        let may_go = |_, shape: Shape| wins_by_time && (shape.has_value() || !shape.is_in_totals());
        let earlier = self.earlier_than(by, may_go).inspect(|_| budget.spend(1));
        let is_hidden_namer =
            |held: &Held<'_>| self.estimates.seems_expired(held.slot) && self.awaits_target(held.slot);
        let stays =
            |held: &Held<'_>| goes_alone(held) || is_hidden_namer(held) || keeps_targets && by.supersedes(&held.stamp);
        self.targets_of(by).chain(earlier).find(|held| !stays(held)).map(|held| held.slot)
    }

    /// Whether a contribution with a time to live overwrites a write for which `is_open` holds, and no other entry does.
    fn is_sole_namer(self, stamp: Stamp, draft: &Draft<'_>, is_open: impl Fn(&Stamp) -> bool) -> bool {
        if !draft.nature.shared || draft.ttl_ms == 0 {
            return false;
        }
        let is_sole = |write: &Stamp| self.superseders(draft.key, *write).all(|other| other.stamp == stamp);
        Contribution::read(draft.value).is_some_and(|new| new.named_stamps().any(|it| is_open(&it) && is_sole(&it)))
    }

    /// Whether a write that has expired is still needed here, because a value that it has overwritten would count without it, now
    /// or on arrival. No floor ends such a write.
    pub(crate) fn is_needed_overwrite(self, stamp: Stamp, draft: &Draft<'_>) -> bool {
        self.is_sole_namer(stamp, draft, |write| self.is_unseen(write) || self.holds_write(draft.key, write))
    }

    /// Whether an entry must outlast its time to live, because a value that it has overwritten is still to arrive.
    pub(crate) fn awaits_target(self, slot: EntrySlot) -> bool {
        self.store.get(slot).has_ttl()
            && self.held_at(slot).is_some()
            && self.is_sole_namer(self.store.stamp_of(slot), &self.store.draft(slot), |write| self.is_unseen(write))
    }

    /// Returns the entries in the wanted lists of a key whose time is before that of `held`.
    fn earlier_than<'w>(
        self,
        held: Held<'a>,
        is_wanted: impl Fn(EntrySlot, Shape) -> bool + 'w,
    ) -> impl Iterator<Item = Held<'a>> + 'w
    where
        'a: 'w,
    {
        let time = (held.head.clock, held.stamp);
        let lists = self.store.by_time(held.key, is_wanted, move |other| other >= time);
        lists.flatten().filter_map(move |(slot, _)| self.held_at(slot))
    }

    /// Whether an entry can be forgotten like a tombstone: it is a tombstone, or it unsets a shared key and the writes
    /// that it has overwritten or beaten by its time are gone.
    pub(crate) fn is_removal(self, now: Instant, members: &Members, slot: EntrySlot) -> bool {
        let Some(unset) = self.held_at(slot).filter(|held| held.head.absent) else {
            return self.store.get(slot).is_tombstone();
        };
        if is_cleaned_here(&unset) {
            return self.store.removals.contains(slot);
        }
        let may_return = |stamp: Stamp| self.is_unseen(&stamp) || self.may_have_missed_writes(now, members, &stamp);
        let has_outdated_copy = |held: Held<'_>| held.copies(&held.stamp).any(|copy| unset.outdates(&held, &copy));
        // A full store drops the targets early, but the unset must still reach their logs.
        let has_spread = !unset.has_stamps() || self.store.get(slot).stage() == EntryStage::Settled;
        has_spread
            && !unset.named_stamps().any(may_return)
            && self.targets_of(unset).next().is_none()
            && !self.takers(unset.key).any(has_outdated_copy)
            && !self.decides_by_time(&unset)
    }

    /// Whether only its time keeps an unset ahead of a concurrent value with the rule `Latest`.
    fn decides_by_time(self, unset: &Held<'a>) -> bool {
        let has_values = |first, shape: Shape| shape.has_value() && self.store.is_left(first, shape);
        unset.head.rule == MergeRule::Latest
            && self.earlier_than(*unset, has_values).any(|held| self.counted(held).is_some())
    }

    /// Whether the owner of a write may still have it without knowing that it was superseded. This applies to a member
    /// in the same generation that is dead, or whose record has changed lately, as after a return.
    fn may_have_missed_writes(self, now: Instant, members: &Members, stamp: &Stamp) -> bool {
        members.table.find(stamp.owner).filter(|writer| *writer != LOCAL_SLOT).is_some_and(|writer| {
            let writer = members.table.get(writer);
            let has_changed_lately = now < writer.settles_or_down_at + members.settle_time() * CATCH_UP_SETTLE_TIMES;
            writer.incarnation.generation() == stamp.life
                && (writer.state == State::Dead || writer.state.is_up() && has_changed_lately)
        })
    }
}

impl States {
    /// Schedules an immediate check of the entries of a shared key that may have become obsolete, because the entry in
    /// the slot `settled` is now old enough that all members should have it.
    pub(crate) fn schedule_obsolete_checks(&mut self, cx: &mut Context, settled: EntrySlot) {
        let (now, store) = (cx.now(), &self.store);
        let (key, value) = store.key_value(settled);
        let Some(new) = Contribution::read(value) else { return };
        let keys = self.reader();
        if keys.held_at(settled).is_some_and(|held| keys.is_superseded(&held)) {
            self.deadlines.set(now, settled, now);
        }
        let named = new.named_stamps().flat_map(|named| {
            store.contributions_by(named.log(), key).filter(move |slot| named.covers(&store.stamp_of(*slot)))
        });
        let has_copies =
            |slot: &EntrySlot| Contribution::read(store.value(*slot)).is_some_and(|held| held.has_only_copies());
        let copiers = store.takers(key).filter(has_copies);
        for slot in named.chain(copiers).filter(|slot| *slot != settled) {
            self.deadlines.set(now, slot, now);
        }
    }

    /// Removes an old entry of a shared key if it is obsolete, or schedules its removal. Returns `false` if it does
    /// neither.
    pub(crate) fn clean_up_contribution(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: EntrySlot,
        budget: &mut Budget,
    ) -> bool {
        let (now, entry) = (cx.now(), *self.store.get(slot));
        self.cleaner(cx, members).drop_targets_if_overfull(slot);
        if !self.store.still_holds(slot, &entry) {
            return true;
        }
        let keys = self.reader();
        let Some(held) = keys.held_at(slot) else { return false };
        if is_cleaned_here(&held) {
            return self.cleaner(cx, members).clean_up_account(slot, budget);
        }
        if entry.stage() != EntryStage::Settled {
            return false;
        }
        let is_old = entry.born.age(now) >= cx.params.tombstone_retention;
        let is_needless = keys.is_obsolete(cx, &held) || is_old && keys.is_removal(now, members, slot);
        if !is_needless {
            return false;
        }
        let overwritten = keys.overwritten_by(cx, &held).map(|by| (self.store.get(by.slot).born, by.head));
        let overdue_at = overwritten.map(|(born, _)| born.at_age(members.settle_time() * TOMBSTONE_SETTLE_TIMES));
        // The loss of an unset would leave the key as the program wanted it, and no precaution may fill the store.
        let new_value = overwritten.filter(|(_, by)| (!by.absent || by.retracts) && !keys.is_crowded(cx));
        if new_value.is_some_and(|(born, _)| may_be_cut_off(cx, members, born.age(now))) {
            self.check_again_at(cx, slot, now + members.settle_time());
            return true;
        }
        let is_own = self.writers.is_writable(&self.store, self.store.stamp_of(slot).log());
        let may_remove = if is_own { cx.is_member() } else { !self.store.log(entry.log()).owner_is_up };
        if !may_remove {
            return false;
        }
        if let Some(at) = overdue_at
            .filter(|at| !is_own && *at > now && self.reader().writer_slot(&members.table, entry.log()).is_some())
        {
            self.check_again_at(cx, slot, at);
            return true;
        }
        if !Descent::drop_targets_within(self, cx, &[slot], None, budget) {
            self.check_again_at(cx, slot, now);
        } else if is_own {
            return self.remove_own_contribution(cx, members, slot);
        } else {
            self.drop_obsolete(cx, slot);
        }
        true
    }

    pub(super) fn check_again_at(&mut self, cx: &mut Context, slot: EntrySlot, at: Instant) {
        let end = self.reader().ends_at(cx, slot, self.store.get(slot));
        self.deadlines.set(cx.now(), slot, end.map_or(at, |end| end.min(at)));
        self.jobs.arm(cx, self.deadlines.first());
    }

    /// Drops a contribution without a tombstone, and raises the floor of its log to its version.
    pub(crate) fn drop_obsolete(&mut self, cx: &mut Context, slot: EntrySlot) {
        let now = cx.now();
        let entry = *self.store.get(slot);
        debug_assert!(entry.is_shared(), "only contributions are dropped in the name of their writer");
        debug_assert!(!self.store.is_held_back(slot), "an entry that does not count yet cannot be obsolete");
        self.drop_for_good(cx, slot);
        let log = self.store.log_mut(entry.log());
        if log.is_empty() && !log.owner_is_up {
            // Keep the log for a while. Other members may drop the contribution a little later, and only the log shows
            // that it was dropped here on purpose.
            log.owner_down_since = now;
        }
        cx.counters.state_obsolete += 1;
    }

    /// Removes the entries that an expired entry of a shared key had overwritten, so that they do not become valid
    /// again. Its writer replaces it by a retraction of these instead. Returns `false` if the budget ends before they do.
    pub(crate) fn remove_replaced_by_expired(
        &mut self,
        cx: &mut Context,
        members: &Members,
        expired: EntrySlot,
        budget: &mut Budget,
    ) -> bool {
        let entry = *self.store.get(expired);
        // The write may have reached nobody, and a survey must not count its absence as its effect.
        let stamp = self.store.stamp_of(expired);
        let owes_retraction = self.writers.is_writable(&self.store, stamp.log())
            && self.reader().is_needed_overwrite(stamp, &self.store.draft(expired));
        let mut has_progress = false;
        while self.store.still_holds(expired, &entry) {
            let Some(slot) = self.reader().replaced_by_expired(expired, owes_retraction, budget) else { break };
            if core::mem::replace(&mut has_progress, true) && budget.left() == 0 {
                return false;
            }
            budget.spend_on(&self.store, slot);
            budget.spend_on(&self.store, expired);
            let is_own = self.writers.is_writable(&self.store, self.store.stamp_of(slot).log());
            let going: &[EntrySlot] = if is_own || owes_retraction { &[slot] } else { &[slot, expired] };
            if !Descent::drop_targets_within(self, cx, going, None, budget) {
                return false;
            } else if !is_own {
                if self.store.get(slot).is_held() {
                    self.drop_obsolete(cx, slot);
                }
            } else if !self.remove_own_contribution(cx, members, slot) {
                break;
            }
        }
        if owes_retraction && self.store.still_holds(expired, &entry) {
            retract_in_place(self, cx, members, expired);
        }
        true
    }

    /// Replaces a contribution of this process by a tombstone. Returns whether that was possible.
    fn remove_own_contribution(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) -> bool {
        let key = Key::of_entry(self.store.key(slot));
        self.cleaner(cx, members).rewrite_own(slot, key.as_bytes(), None)
    }
}

/// Replaces an expired write of this process by a retraction of its targets. That needs neither room nor a new log,
/// which a node lacks while it is full or joins again. The next write of the key takes the targets over.
fn retract_in_place(states: &mut States, cx: &mut Context, members: &Members, expired: EntrySlot) {
    let (mut scratch, keys) = (states.take_scratch(), states.reader());
    let encoded = keys.held_at(expired).and_then(|held| {
        let head = ContributionHead { absent: true, retracts: true, leaves_rule_open: false, ..held.head };
        let mut writer = ContributionWriter::with(&head, &mut scratch, &[])?;
        held.named_stamps().try_for_each(|stamp| writer.add_stamp(stamp))?;
        Some((Key::of_entry(held.key), writer.len()))
    });
    if let Some((key, len)) = encoded {
        states.emit_changed(cx, expired, true);
        states.cleaner(cx, members).rewrite_own(expired, key.as_bytes(), Some(&scratch[..len]));
    }
    states.scratch = scratch;
}

/// Whether a write of this age may be on the smaller side of a partition. A fold on the other side can drop it, so the
/// writes that it has overwritten must stay: their removal would travel, and leave the key without any value.
fn may_be_cut_off(cx: &Context, members: &Members, age: Span) -> bool {
    let (now, patience) = (cx.now(), members.settle_time() * CUT_NOTICED_SETTLE_TIMES);
    let has_others = members.roster.up_count() > 1 || members.missing.count() > 0;
    let is_unheard = has_others && now.since(members.heard_anybody_at) > age;
    let may_learn_it = age < patience && (members.suspicions.len() > 0 || members.zones.is_any_unreachable());
    // A snapshot does not say on which side it was taken.
    let is_restored = members.join.recall.is_restored() && age >= cx.uptime();
    let is_unchecked = is_restored && (!cx.life.has_caught_up() || cx.uptime() < patience);
    // The checkpoint of the other side arrives only some time after the partition has healed.
    is_unheard || may_learn_it || is_unchecked || cx.life.stranding.was_in_minority(now, patience)
}
