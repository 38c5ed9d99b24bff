//! Returns the room of unset [accounts](super) and removed elements, without a fold.
//!
//! 1. **The running writer cleans its account**: it removes it by a tombstone, or rewrites it without the part that is gone.
//!    Only a [full store](crate::state::cleanup::capacity) drops another writer's total, whose folder may hold a longer one.
//! 2. **Each member forgets an unset when its own copies show the effect.** Logs travel separately, so a page that omits
//!    the unset can overtake the cleaning.
//! 3. **Any member drops the entry of a set that has no element left, if its writer is not up.** The removals stay while
//!    an absent process may have a longer entry.
//!
//! An entry that waits for another log is polled, at pauses that grow with its age.
//!
//! # Returns
//! An element or an amount comes back, and is reported, if a longer account has turned up after this node has dropped the
//! shorter one, and has forgotten the removal. That takes an old folder, or a writer that was away for `down_retention`.
//!
//! The members that hold the longer account keep the removal if they have it, so the report waits for them.

use arrayvec::ArrayVec;

use super::set_elements::lists_removal;
use super::values::{Held, has_part_upto, is_set};
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::events::Key;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::chains::Descent;
use crate::state::encoding::extremes::encode_steps;
use crate::state::encoding::{Contribution, ContributionWriter, Dot, Removals, counter_content, elements_of};
use crate::state::keys::write::{NewEntry, Room, value_len_max};
use crate::state::store::{Budget, FEW, LogId, LogKind, Mention, Shape, Stamp};
use crate::state::{Reader, States};
use crate::types::{Instant, MergeRule, Phase, Span};
use crate::wire::{Draft, Nature, State};

/// Within this many settle times, a removal has reached a running writer, and its cleaning has reached all members.
const CLEANED_AFTER: u32 = 3;
/// The number of settle times within which a member that has come back should have compared its state with others.
pub(super) const CATCH_UP_SETTLE_TIMES: u32 = 8;
/// The bounds of the pause between two polls of an entry. The longest one is in settle times.
const PAUSE_MIN: Span = Span::millis(5);
const PAUSE_MAX: u32 = 16;
/// An empty entry of a set looks among this many others for one that keeps the set.
const KEEPERS_TRIED: usize = 32;
/// A look at an entry costs one unit of the budget for this many of its bytes.
const BYTES_PER_LOOK: usize = 4;

/// The number of accounts that can wait for their verdict. Further ones are judged at once.
const WAITING_MAX: usize = 16;

/// The result of a look at an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    /// It was removed or replaced.
    Gone,
    /// It stays until another entry arrives.
    Stays,
    /// It waits for other logs, or for time to pass.
    Waits,
    /// It goes at this time.
    GoesAt(Instant),
}

/// The next version of one of this node's accounts.
#[derive(Clone, Copy, Debug)]
enum Cleaned {
    Unchanged,
    Tombstone,
    /// A contribution of this length.
    Rewritten(usize),
}

/// Whether the rules of this module apply to an entry: it is an account in a writer's log, a set, or unsets accounts.
pub(super) fn is_cleaned_here(held: &Held<'_>) -> bool {
    held.stamp.log().kind() == LogKind::Totals || is_set(held)
}

/// Returns the order in which entries of a set may stand in for each other: only a later log does so for an earlier one.
/// Otherwise two entries could go for each other.
fn rank(held: &Held<'_>) -> (u32, LogId) {
    (held.stamp.log().era(), held.stamp.log())
}

impl<'a> Reader<'a> {
    /// Whether an entry of a log is a [needed](Self::is_needed_unset) unset of accounts. No floor ends such an entry.
    pub(crate) fn is_needed_unset_in(self, log: LogId, draft: &Draft<'_>) -> bool {
        let unset = (log.kind() == LogKind::Totals && draft.nature.shared).then(|| Contribution::read(draft.value));
        unset.flatten().is_some_and(|unset| self.is_needed_unset(draft.key, log.at(draft.version), &unset))
    }

    /// Whether a contribution is an unset without which something would count here, now or on arrival.
    fn is_needed_unset(self, key: &'a [u8], stamp: Stamp, unset: &Contribution<'_>) -> bool {
        let concerns_checkpoint = |named: &Stamp| {
            if self.installed.has_folded(self.store, named) {
                !self.is_applied(stamp)
            } else {
                named.log().kind() == LogKind::Checkpoint
            }
        };
        unset.head.absent
            && unset.named_stamps().any(|named| concerns_checkpoint(&named) || self.may_count(key, &named))
    }

    /// Whether no entry of a log can turn up any more that has something of `write`, given that the store has none. `age` is
    /// that of the removal.
    fn is_gone_for_good(self, cx: &Context, members: &Members, key: &[u8], write: Stamp, age: Span) -> bool {
        let (now, settle, id) = (cx.now(), members.settle_time(), write.log());
        let Some(log) = self.store.find_log(id.owner, id.generation) else {
            return id.kind() != LogKind::Named || age >= cx.params.down_retention;
        };
        if self.later_entry(key, write).is_some() {
            return true;
        }
        // A full store carries out tombstones without storing them.
        let is_cleaned = cx.life.refused_at.is_some() && self.writer_slot(&members.table, log).is_some();
        if is_cleaned {
            return true;
        }
        if id.kind() == LogKind::Totals && self.store.log(log).floor < write.version {
            return false;
        }
        // The floor does not show who has dropped the entry. Others do so only while they hold its writer as gone.
        match self.writer_slot(&members.table, log) {
            Some(LOCAL_SLOT) => true,
            Some(writer) => {
                let is_steady =
                    now >= members.table.get(writer).settles_or_down_at + age.min(settle * CATCH_UP_SETTLE_TIMES);
                let has_had_time = id.kind() == LogKind::Totals || age >= settle * CLEANED_AFTER;
                is_steady && members.is_reachable(writer) && has_had_time
            }
            None => {
                let writer = members.table.find(self.store.member_behind(id.owner)).map(|slot| members.table.get(slot));
                let died_at = writer.filter(|writer| writer.state == State::Dead).map(|it| it.settles_or_down_at);
                died_at.is_none_or(|at| now >= at + cx.params.down_retention) && has_waited_for_absent(cx, members, age)
            }
        }
    }

    /// Returns the entry or the tombstone by which a log has replaced a write to a key.
    fn later_entry(self, key: &'a [u8], write: Stamp) -> Option<EntrySlot> {
        let is_later = |slot: &EntrySlot| self.store.get(*slot).version() > write.version;
        self.store.contributions_by(write.log(), key).filter(is_later).find(|slot| !self.store.is_held_back(*slot))
    }

    /// Whether all members should have seen that a log has dropped an element which this node no longer holds. A removal
    /// ends with a write of its remover, so this node decides for all. `age` is that of the removal.
    pub(super) fn is_gone_everywhere(
        self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        added: Stamp,
        age: Span,
    ) -> bool {
        let has_spread = |slot| self.is_at_all_members(cx, slot) || age >= members.settle_time() * CLEANED_AFTER;
        self.later_entry(key, added).map_or_else(|| self.is_gone_for_good(cx, members, key, added, age), has_spread)
    }

    /// Whether a set remains without one of its entries, since an empty set is a value.
    fn has_other_keeper(self, held: &Held<'a>) -> bool {
        let others = self.each_counting(held.key, |shape| shape.rule == Some(MergeRule::Set));
        others.take(KEEPERS_TRIED).any(|other| rank(&other) > rank(held))
    }

    /// Whether all members should have another entry that repeats a removal of `held`.
    fn is_repeated(self, cx: &Context, held: &Held<'a>, dot: Dot) -> bool {
        self.mentioning(held.key, Mention::Removal(dot)).take(KEEPERS_TRIED).any(|other| {
            rank(&other) > rank(held)
                && is_set(&other)
                && self.is_at_all_members(cx, other.slot)
                && lists_removal(&other, dot)
                && !self.is_superseded(&other)
        })
    }

    /// Whether an entry of a set has no effect but that of its removals, and its writer cannot clean it.
    fn has_only_removals(self, cx: &Context, members: &Members, held: Held<'a>) -> bool {
        self.writer_slot(&members.table, self.store.get(held.slot).log()).is_none()
            && self.is_at_all_members(cx, held.slot)
            && !held.named_stamps().any(|stamp| self.is_unseen(&stamp) || self.holds_write(held.key, &stamp))
            && self.is_empty_part(held)
            && self.has_other_keeper(&held)
    }

    /// Returns an entry of a set that has only removals, if these are not needed. Entries may remove each other's elements, so an old
    /// one takes a few others along.
    fn removable_group(self, cx: &Context, members: &Members, first: Held<'a>) -> Option<ArrayVec<EntrySlot, FEW>> {
        let (mut group, mut next) = (ArrayVec::from_iter([first.slot]), 0);
        while let Some(slot) = group.get(next) {
            let held = self.held_at(*slot).filter(|held| self.has_only_removals(cx, members, *held))?;
            let age = self.store.get(held.slot).born.age(cx.now());
            let is_needed =
                |dot: &Dot| self.needs_removal(cx, members, held.key, *dot, age) && !self.is_repeated(cx, &held, *dot);
            for dot in Removals::of(held.content).filter(is_needed) {
                let holder =
                    self.contribution_in(dot.log(), held.key).filter(|it| it.stamp.version >= dot.tag.into())?;
                has_waited_for_absent(cx, members, age).then_some(())?;
                if !group.contains(&holder.slot) {
                    group.try_push(holder.slot).ok()?;
                }
            }
            next += 1;
        }
        Some(group)
    }

    /// Encodes one of this node's accounts without all that was unset or removed.
    fn encode_cleaned(self, cx: &Context, members: &Members, held: Held<'a>, buf: &mut [u8]) -> Option<Cleaned> {
        let counted = self.counted(held);
        let mut writer = match (held.head.rule, counted) {
            (MergeRule::Set, _) => {
                ContributionWriter::new(&held.head, buf, |rest| self.encode_rest(cx, members, held, rest))?
            }
            (_, None) => return Some(Cleaned::Tombstone),
            (MergeRule::Counter, Some(counted)) => {
                let cut = counted.unset_upto.filter(|cut| has_part_upto(&held, &held.stamp.log().at(cut.version)))?;
                ContributionWriter::with(&held.head, buf, &counter_content(held.total(), cut.version + 1, cut.total))?
            }
            (MergeRule::Max | MergeRule::Min, Some(counted)) => {
                counted.unset_upto?;
                let steps = encode_steps(counted.steps_left(), buf.len())?;
                ContributionWriter::with_steps(&held.head, buf, counted.content, &steps)?
            }
            (MergeRule::Conflict | MergeRule::Latest, Some(_)) => return None,
        };
        self.name_former_targets(held.stamp.log(), held.key, &mut writer).then_some(())?;
        let (content, has_stamps) = (writer.content(), writer.stamp_count() > 0);
        let is_empty = is_set(&held) && content.iter().all(|count| *count == 0) && !has_stamps;
        if is_empty && (counted.is_none() || self.has_other_keeper(&held)) {
            return Some(Cleaned::Tombstone);
        }
        if content == held.content && has_stamps == held.has_stamps() {
            return Some(Cleaned::Unchanged);
        }
        writer.finish_cleaned(held.last_write().version).map(Cleaned::Rewritten)
    }
}

/// Whether no absent process can bring an entry from before a removal of this age.
fn has_waited_for_absent(cx: &Context, members: &Members, age: Span) -> bool {
    let (now, settle) = (cx.now(), members.settle_time());
    age >= settle * CLEANED_AFTER
        && !cx.life.stranding.was_in_minority(now, settle * CATCH_UP_SETTLE_TIMES)
        && (age >= cx.params.down_retention || cx.life.has_caught_up() && members.absent_before(cx, now).is_none())
}

/// Applies the rules of this module to single entries.
pub(crate) struct Cleaner<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl States {
    pub(crate) const fn cleaner<'a>(&'a mut self, cx: &'a mut Context, members: &'a Members) -> Cleaner<'a> {
        Cleaner { states: self, cx, members }
    }
}

impl Cleaner<'_> {
    /// Schedules a look at an entry that has taken effect, and at the accounts from which it takes something away.
    pub fn schedule_cleaning(&mut self, slot: EntrySlot) {
        let (now, store) = (self.cx.now(), &self.states.store);
        let Some(shape) = store.shape_of(slot) else { return };
        if store.get(slot).is_tombstone() {
            // A crowded store may forget the tombstone before the next poll.
            let namers = store.namers(store.key(slot), store.stamp_of(slot)).flatten().take(FEW);
            for (_, unset) in namers.filter(|(_, it)| store.shape_of(*it).is_some_and(Shape::is_unset_of_accounts)) {
                self.states.deadlines.bring_forward(now, unset, now);
            }
            return self.states.jobs.arm(self.cx, self.states.deadlines.first());
        }
        // Several removals of elements share one rewrite.
        let soon = if shape.is_unset_of_accounts() { now } else { now + self.cx.params.gossip_interval };
        let settled = soon + self.members.settle_time() + PAUSE_MIN;
        // An overfull store drops the targets of any unset at once.
        let frees_room = !shape.has_value() && shape.has_stamps() && self.states.reader().is_overfull(self.cx);
        if shape.is_unset_of_accounts() || frees_room {
            self.states.deadlines.bring_forward(now, slot, now);
        } else if shape.rule == Some(MergeRule::Set) {
            self.states.deadlines.bring_forward(now, slot, settled);
        } else {
            return;
        }
        for other in store.dependents(slot).filter(|other| store.shape_of(*other).is_some_and(Shape::is_part)) {
            if store.log(store.get(other).log()).is_writable {
                self.states.deadlines.bring_forward(now, other, soon);
            } else if store.shape_of(other).is_some_and(|shape| shape.rule == Some(MergeRule::Set)) {
                self.states.deadlines.bring_forward(now, other, settled);
            }
        }
        self.states.jobs.arm(self.cx, self.states.deadlines.first());
    }

    /// Cleans or drops an entry that [is cleaned here](is_cleaned_here), or schedules that. Returns `false` if it does neither.
    pub(super) fn clean_up_account(&mut self, slot: EntrySlot, budget: &mut Budget) -> bool {
        let (now, shape) = (self.cx.now(), self.states.store.shape_of(slot).unwrap_or_default());
        // Each target, element and removal takes a few searches.
        let keepers = if shape.rule == Some(MergeRule::Set) { KEEPERS_TRIED } else { 0 };
        budget.spend((self.states.store.stored_len(slot) / BYTES_PER_LOOK + keepers) as u32);
        let outcome = if shape.is_unset_of_accounts() {
            self.check_unset(slot)
        } else if self.states.writers.is_writable(&self.states.store, self.states.store.stamp_of(slot).log()) {
            self.clean_own_account(slot)
        } else if shape.rule == Some(MergeRule::Set) {
            self.check_foreign_set(slot, budget)
        } else {
            Outcome::Stays
        };
        let at = match outcome {
            Outcome::Gone => return true,
            Outcome::Stays => return false,
            Outcome::GoesAt(at) => at,
            Outcome::Waits => {
                now + (self.states.store.get(slot).born.age(now) / 2)
                    .min(self.members.settle_time() * PAUSE_MAX)
                    .max(PAUSE_MIN)
            }
        };
        self.states.settle_or_schedule(self.cx, self.members, slot);
        self.states.deadlines.bring_forward(now, slot, at);
        self.states.jobs.arm(self.cx, self.states.deadlines.first());
        true
    }

    /// Drops an unset whose effect shows here. All members do so at the same age, or earlier if they need the room.
    fn check_unset(&mut self, slot: EntrySlot) -> Outcome {
        let (keys, born) = (self.states.reader(), self.states.store.get(slot).born);
        let Some(unset) = keys.held_at(slot) else { return Outcome::Stays };
        let is_gone = |named| keys.is_gone_for_good(self.cx, self.members, unset.key, named, born.age(self.cx.now()));
        let has_shown = self.states.store.removals.contains(slot);
        if keys.is_needed_unset(unset.key, unset.stamp, &unset) || !(has_shown || unset.named_stamps().all(is_gone)) {
            self.states.store.removals.remove(slot);
            if born.age(self.cx.now()) >= self.members.settle_time() {
                self.states.full_store(self.cx, self.members).ask_writer_of_target(slot);
            }
            return Outcome::Waits;
        }
        self.states.store.removals.insert(slot);
        let end = born.at_age(self.members.settle_time() * 2 * CLEANED_AFTER);
        if self.cx.now() < end {
            return Outcome::GoesAt(end);
        }
        self.states.drop_obsolete(self.cx, slot);
        Outcome::Gone
    }

    /// Drops the targets of an unset at once, if the store has nothing but its reserve left.
    pub(super) fn drop_targets_if_overfull(&mut self, slot: EntrySlot) {
        let Some(key) = Key::new(self.states.store.key(slot)).filter(|_| self.states.reader().is_overfull(self.cx))
        else {
            return;
        };
        let (entry, mut nth) = (*self.states.store.get(slot), 0);
        while self.states.store.still_holds(slot, &entry)
            && let Some(named) =
                self.states.reader().held_at(slot).filter(|it| it.head.absent).and_then(|it| it.stamp_at(nth))
        {
            self.states.full_store(self.cx, self.members).drop_target_at_once(key.as_bytes(), named);
            nth += 1;
        }
    }

    /// Rewrites or removes an account of this process, if something of it was unset or removed.
    fn clean_own_account(&mut self, slot: EntrySlot) -> Outcome {
        let Some(key) = Key::new(self.states.store.key(slot)).filter(|_| self.cx.phase() == Phase::Joined) else {
            return Outcome::Stays;
        };
        if self.states.store.is_marked(slot) {
            return Outcome::Waits;
        }
        let (entry, key, mut scratch) = (*self.states.store.get(slot), key.as_bytes(), self.states.take_scratch());
        let (keys, buf) = (self.states.reader(), &mut scratch[..value_len_max(self.cx, key)]);
        let cleaned = keys.held_at(slot).and_then(|held| keys.encode_cleaned(self.cx, self.members, held, buf));
        let outcome = match cleaned.unwrap_or(Cleaned::Unchanged) {
            Cleaned::Unchanged if self.states.store.shape_of(slot).is_some_and(Shape::has_removals) => Outcome::Waits,
            Cleaned::Unchanged => Outcome::Stays,
            Cleaned::Tombstone => self.replace_own(slot, key, None),
            Cleaned::Rewritten(len) => self.replace_own(slot, key, Some(&scratch[..len])),
        };
        self.states.scratch = scratch;
        debug_assert!(outcome == Outcome::Gone || self.states.store.still_holds(slot, &entry));
        outcome
    }

    fn replace_own(&mut self, slot: EntrySlot, key: &[u8], value: Option<&[u8]>) -> Outcome {
        if self.rewrite_own(slot, key, value) { Outcome::Gone } else { Outcome::Waits }
    }

    /// Replaces a contribution of this process by a value or a tombstone. Returns whether that was possible.
    pub fn rewrite_own(&mut self, slot: EntrySlot, key: &[u8], value: Option<&[u8]>) -> bool {
        let (entry, last) = (*self.states.store.get(slot), self.states.writers.last);
        let nature = Nature { removed: value.is_none(), ..entry.nature() };
        let is_counter = self.states.store.shape_of(slot).is_some_and(|shape| shape.rule == Some(MergeRule::Counter));
        // The rest of an account ends when the whole would have.
        let ttl = self.states.store.ttl(slot).filter(|_| is_counter && value.is_some());
        let ttl = ttl.map(|ttl| ttl.saturating_sub(entry.born.age(self.cx.now())));
        let new = NewEntry { key, value: value.unwrap_or(&[]), nature, ttl };
        let written = self.states.append(self.cx, self.members, entry.log(), new, Room::ToHold);
        // The program may ask for its own last write.
        self.states.writers.last = last;
        self.cx.counters.state_refused += u64::from(written.is_err());
        written.is_ok()
    }

    /// Drops another process's entry of a set if it was unset or has only needless removals, and its writer is not up.
    fn check_foreign_set(&mut self, slot: EntrySlot, budget: &mut Budget) -> Outcome {
        let keys = self.states.reader();
        let Some(held) = keys.held_at(slot) else { return Outcome::Stays };
        let is_unset = keys.is_superseded(&held);
        let is_needless = is_unset || keys.is_empty_part(held) && keys.has_other_keeper(&held);
        if !is_needless {
            return Outcome::Stays;
        }
        // A node that has just started does not know yet who is up.
        if !self.cx.life.has_caught_up()
            || keys.writer_slot(&self.members.table, self.states.store.get(slot).log()).is_some()
        {
            return Outcome::Waits;
        }
        // An insertion replaces the earlier ones of its element, and a fold on the other side of a partition may drop it.
        let patience = self.members.settle_time() * CATCH_UP_SETTLE_TIMES;
        let may_be_needed_again = !is_unset && self.cx.life.stranding.was_in_minority(self.cx.now(), patience);
        if may_be_needed_again && !keys.is_crowded(self.cx) {
            return Outcome::Waits;
        }
        let group = if is_unset {
            let may_go =
                keys.is_obsolete(self.cx, &held) && !keys.needs_removals_after_unset(self.cx, self.members, &held);
            may_go.then(|| ArrayVec::from_iter([slot]))
        } else {
            keys.removable_group(self.cx, self.members, held)
        };
        let Some(group) = group else { return Outcome::Waits };
        if is_unset && !Descent::drop_targets_within(self.states, self.cx, &group, None, budget) {
            return Outcome::GoesAt(self.cx.now());
        }
        for slot in group {
            budget.spend_on(&self.states.store, slot);
            self.states.drop_obsolete(self.cx, slot);
        }
        Outcome::Gone
    }
}

/// The accounts that repeat something from below the floor of their log, each with that floor and the time of its verdict.
#[derive(Debug, Default)]
pub(crate) struct Returns(ArrayVec<(Key, Stamp, Instant), WAITING_MAX>);

impl<'a> Reader<'a> {
    /// Whether an account that arrives repeats something from below the floor of its log, and replaces no entry.
    pub(crate) fn repeats_dropped_part(self, log: LogSlot, draft: &Draft<'_>) -> bool {
        let record = self.store.log(log);
        // Expiry raises the floor past the beginnings of accounts that live on.
        let is_lasting = draft.nature.shared && draft.ttl_ms == 0;
        let may_repeat = is_lasting && record.floor > 0 && record.id().kind().is_of_writer();
        let Some(new) = may_repeat.then(|| Contribution::read(draft.value)).flatten() else { return false };
        let elements = if new.head.rule == MergeRule::Set { new.content } else { &[] };
        let mut versions = elements_of(record.owner, elements).map(|(dot, _)| dot.tag.into()).chain(new.since());
        versions.any(|version| version <= record.floor)
            && self.store.contributions_by(record.id(), draft.key).next().is_none()
    }

    /// Whether an element or an amount counts that an account has had since `floor` or earlier.
    fn counts_from(self, held: Held<'a>, floor: u64) -> bool {
        if is_set(&held) {
            return self.elements_left(held).any(|found| u64::from(found.dot.tag) <= floor);
        }
        self.counted(held).is_some_and(|held| held.unset_upto.is_none() && held.since().is_some_and(|it| it <= floor))
    }
}

impl States {
    /// Notes a new entry that [repeats a dropped part](Reader::repeats_dropped_part).
    pub(crate) fn note_return(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        let Some(key) = Key::new(self.store.key(slot)) else { return };
        let log = self.store.log(self.store.get(slot).log());
        let (floor, at) = (log.id().at(log.floor), cx.now() + members.settle_time() * CATCH_UP_SETTLE_TIMES);
        if self.returns.0.try_push((key, floor, at)).is_err() {
            Returns::judge(self, cx, slot, floor.version);
        }
    }
}

impl Returns {
    /// Reports the accounts whose removal has not come in time.
    pub(crate) fn report_due(states: &mut States, cx: &mut Context) {
        if let Some(due) = states.returns.0.iter().position(|(.., at)| *at <= cx.now()) {
            let (key, floor, _) = states.returns.0.remove(due);
            let slot = states.store.contributions_by(floor.log(), key.as_bytes()).next();
            if let Some(slot) = slot.filter(|slot| !states.store.get(*slot).is_tombstone()) {
                Self::judge(states, cx, slot, floor.version);
            }
        }
    }

    /// Reports an account if something counts that it has had since `floor`, or if it still waits behind a gap.
    fn judge(states: &mut States, cx: &mut Context, slot: EntrySlot, floor: u64) {
        let (folds, keys) = states.folds_and_keys();
        if keys.held_at(slot).is_none_or(|held| keys.counts_from(held, floor)) {
            folds.dropped.report(&mut cx.counters, keys, slot);
        }
    }
}
