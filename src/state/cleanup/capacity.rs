//! Makes room for new entries, if necessary by forgetting tombstones early.
//!
//! A member may write a new key as long as fewer than `limits.state_keys` keys are held, and they take less than
//! `limits.state_bytes`. Each writer of a shared key adds an entry, so such writes may exceed the limits by three
//! eighths. A node accepts the writes of others until it holds three times the limits, and is then full.
//!
//! A tombstone is kept for `tombstone_retention`, so that it can be sent like any other change. If room is short, the
//! tombstones that are at least half as old as the oldest one are forgotten earlier. The version of a forgotten
//! tombstone becomes the *floor* of its log, which is sent with each page of the log. If a member that was away
//! receives a higher floor than its own, it fetches all entries of the log after its own floor, and drops the entries
//! that it holds but does not receive again. An entry has the same age at all members, so members that hold the same
//! entries forget the same tombstones. A write that needs room does not wait for that: it applies the rule to a sample.
//!
//! # A full store
//! Unsets can empty a store that has no room for the entries of other members.
//!
//! The node's own unsets have a [reserve](crate::state::store::Store::reserve), and their targets go at once. No reserve
//! suffices for the unsets of others, which may lie behind any number of refused entries. So the node asks for the rest of such a
//! log, and carries out its removals without storing them. The watermark stays, and everything is fetched again later.

use core::ops::Range;

use arrayvec::ArrayVec;

use super::logs::Garbage;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Message, Sender, Setting};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::chains::Descent;
use crate::state::chores::Chore;
use crate::state::encoding::{Contribution, Removals};
use crate::state::keys::reserved::is_vital;
use crate::state::keys::write::{NewEntry, Room, WITH_WRITERS_EIGHTHS, full_refusal, no_log_refusal};
use crate::state::repair::serve::WANTS_WINDOW;
use crate::state::shared::values::is_set;
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Budget, Full, HEADER_KEY, HEADER_LEN, Log, LogId, LogKind, Stamp, Store, Used};
use crate::state::{Reader, States, answer, push_answer};
use crate::types::{Instant, NodeId, Phase, Refusal, Span};
use crate::wire::{Draft, StateHead, StateWant, WholePage};

/// A value of up to this many bytes may overwrite a shorter one in a full store.
const LEEWAY: usize = 16;
/// The number of tombstones that a write looks at when it needs room.
const SAMPLE: usize = 16;
/// It takes up to this many samples, since neighbouring slots may all have unsets that are still needed.
const SAMPLES_MAX: usize = 8;
/// A new log takes this many entries: its header, and the first write.
const ENTRIES_OF_NEW_LOG: usize = 2;

/// The number of logs whose rest a node reads at one time.
const SCANS_MAX: usize = 16;

/// A [job](crate::state::jobs) that forgets the older tombstones.
#[derive(Debug, Default)]
pub(crate) struct Forgetting {
    /// The slot at which the next sample begins.
    next_sample: EntrySlot,
    pass: Option<Pass>,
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
    pub(crate) fn is_crowded(self, cx: &Context) -> bool {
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
        self.has_spare_entry(cx) && self.store.has_room_for_logs(Store::reserve(&cx.params.limits).logs + 1)
    }

    /// The same for a log that the store has.
    pub(crate) fn has_spare_entry(self, cx: &Context) -> bool {
        let (limits, reserve) = (&cx.params.limits, Store::reserve(&cx.params.limits));
        self.store.has_room_for(reserve.entries + 1, reserve.bytes + limits.state_value as usize)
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
        let adds_entry = replaced.is_empty() && used.entries >= before.entries;
        let is_at_limit = has_all_keys || used.entries >= with_writers(limits.state_keys);
        let full = if adds_entry && is_at_limit {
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
    pub(crate) fn clean_before_write(&mut self, cx: &mut Context, members: &Members) {
        if cx.is_member() && self.reader().is_crowded(cx) {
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
    pub(crate) fn make_room(
        &mut self,
        cx: &mut Context,
        members: &Members,
        draft: &Draft<'_>,
        replaced: &Replaced,
        room: Room,
    ) -> Result<(), Refusal> {
        let before = self.store.used_by_writes();
        loop {
            let is_limited = room == Room::ToWrite && !is_vital(draft.key);
            let within_limits =
                if is_limited { self.reader().room_to_write(cx, draft, replaced, before) } else { Ok(()) };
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
    pub(crate) fn make_room_for_log(
        &mut self,
        cx: &mut Context,
        members: &Members,
        entry: NewEntry<'_>,
        room: Room,
    ) -> Result<(), Refusal> {
        let draft = entry.draft(1);
        // An overwrite frees a value, but no log. So process after process could fill the room for the entries of others.
        let is_unset = Contribution::read(entry.value).is_some_and(|new| new.head.absent);
        let (is_limited, before) =
            (room == Room::ToWrite && !is_unset && !is_vital(entry.key), self.store.used_by_writes());
        let bytes = HEADER_KEY.len() + HEADER_LEN + draft.text_len();
        let has_paid =
            |used: Used| used.entries + ENTRIES_OF_NEW_LOG <= before.entries && used.bytes + bytes <= before.bytes;
        while is_limited && self.reader().has_twice_the_limits(cx) && !has_paid(self.store.used_by_writes()) {
            if !self.free_room(cx, members, &Replaced::new()) {
                self.note_refusal(cx, members);
                return Err(full_refusal(cx, Full::Entries));
            }
        }
        if !has_paid(self.store.used_by_writes()) {
            self.make_room(cx, members, &draft, &Replaced::new(), room)?;
        }
        self.release_old_logs(cx, members);
        let exceeds_limit = room == Room::ToWrite
            && !is_vital(entry.key)
            && self.store.log_count() as usize >= Store::own_logs_max(&cx.params.limits)
            && !self.reader().overwrites_value(&draft);
        // An empty log of another process gives way, even if that process is up.
        let gives_way = |log: &Log| log.owner != cx.me.id && !log.is_writable && log.owner_down_since < cx.now();
        if exceeds_limit && !self.release_oldest_log(gives_way) {
            self.note_refusal(cx, members);
            return Err(no_log_refusal(cx));
        }
        Ok(())
    }

    /// Makes room for the write of another member, which will replace the entries in the slots `replaced`. Returns
    /// whether there is room. There may be more later if the datagram has had its [allowance](crate::state::PageAllowance).
    pub(crate) fn make_room_to_hold(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogId,
        draft: &Draft<'_>,
        replaced: &Replaced,
    ) -> bool {
        // A checkpoint evicts the logs of writers, and the replaced entries must stay until the new one is stored.
        let is_of_writer = |slot: &EntrySlot| self.store.log(self.store.get(*slot).log()).id().kind().is_of_writer();
        let may_evict = !replaced.iter().any(is_of_writer);
        while !self.has_room_to_receive(cx, draft, replaced) {
            if self.page_allowance.has_searched_enough(cx) {
                return false;
            }
            let has_freed = self.free_room(cx, members, replaced)
                || may_evict && !Garbage::has_untried(&self.store) && self.evict_for_checkpoint(cx, log);
            if !has_freed {
                self.note_refusal(cx, members);
                return false;
            }
        }
        true
    }

    /// Whether a received entry fits, and leaves the reserve free. A snapshot may have used the reserve, and a vital key may.
    fn has_room_to_receive(&self, cx: &Context, draft: &Draft<'_>, replaced: &Replaced) -> bool {
        let (store, reserve) = (&self.store, Store::reserve(&cx.params.limits));
        let grown = draft.text_len().saturating_sub(stored_len_of(store, replaced));
        let entries = if replaced.is_empty() { reserve.entries + 1 } else { 0 };
        let leaves_reserve = store.has_room_for(entries, if grown > 0 { reserve.bytes + grown } else { 0 });
        room_to_hold(store, draft, replaced).is_ok()
            && (leaves_reserve || self.first_copy.is_restoring() || is_vital(draft.key))
    }

    /// Frees a little room at once. Removes entries of hidden logs, or else forgets older tombstones, except for those
    /// in `kept`. Returns whether there were any. A contribution that only unsets a shared key counts as a tombstone,
    /// once nothing depends on it any more.
    pub(crate) fn free_room(&mut self, cx: &mut Context, members: &Members, kept: &Replaced) -> bool {
        if Garbage::free_one(self, cx) {
            self.page_allowance.room.spend(Budget::CHANGE);
            return true;
        }
        let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
        let mut samples = (1..=SAMPLES_MAX).map(|taken| (taken, self.forgetting.sample(keys, cx, members, kept)));
        // A search in vain does not count, so that it always ends in a refusal.
        let (taken, sample) = samples.find(|(_, sample)| !sample.is_empty()).unwrap_or_default();
        self.page_allowance.room.spend((taken * SAMPLE) as u32 + sample.len() as u32 * Budget::CHANGE);
        sample.iter().for_each(|slot| self.forget_removal(cx, *slot));
        if self.forgetting.pass.is_some() {
            self.jobs.wake(cx);
        }
        !sample.is_empty()
    }

    /// Forgets a tombstone early, and raises the [floor](crate::state) of its log, so that the removed entry is not
    /// accepted again.
    pub(crate) fn forget_removal(&mut self, cx: &mut Context, slot: EntrySlot) {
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

/// The progress of reading the rest of a log that was refused.
#[derive(Clone, Copy, Debug)]
struct Scan {
    log: LogId,
    /// The version up to which pages have come without a gap, or `None` after the last one.
    reached: Option<u64>,
    /// The number of pages that the last request can still bring.
    pages_left: u8,
    /// The answer is refused too, which must not lead to another request before this time.
    until: Instant,
}

/// The logs whose rest was asked for last.
#[derive(Debug, Default)]
pub(crate) struct Scans(ArrayVec<Scan, SCANS_MAX>);

impl Scans {
    /// Returns the version after which to ask for a log: `first`, or where the last scan broke off.
    fn begin(&mut self, now: Instant, log: LogId, first: u64, until: Instant) -> Option<u64> {
        let known = self.0.iter().position(|scan| scan.log == log);
        let former = match known.or_else(|| self.0.is_full().then_some(0)) {
            Some(at) if now < self.0[at].until => return None,
            Some(at) => Some(self.0.remove(at)).filter(|scan| scan.log == log),
            None => None,
        };
        let after = former.and_then(|scan| scan.reached).unwrap_or(0).max(first);
        self.0.push(Scan { log, reached: Some(after), pages_left: WANTS_WINDOW, until });
        Some(after)
    }

    /// Notes a page. Returns whether it ends an answer, and the log goes on.
    fn advance(&mut self, log: LogId, head: &StateHead) -> bool {
        let continues =
            |scan: &&mut Scan| scan.log == log && scan.reached.is_some_and(|it| (head.base..head.upto).contains(&it));
        let Some(scan) = self.0.iter_mut().find(continues) else { return false };
        scan.reached = (head.beyond > 0).then_some(head.upto);
        scan.pages_left = scan.pages_left.checked_sub(1).filter(|left| *left > 0).unwrap_or(WANTS_WINDOW);
        scan.reached.is_some() && scan.pages_left == WANTS_WINDOW
    }

    /// Goes on after an entry that is too long for a page, since an answer ends with its first piece.
    pub fn pass_long_entry(&mut self, cx: &mut Context, sender: Sender, log: LogId, versions: Range<u64>) {
        let ends_here = |scan: &&mut Scan| scan.log == log && scan.reached.is_some_and(|it| versions.contains(&it));
        if let Some(scan) = self.0.iter_mut().find(ends_here) {
            (scan.reached, scan.pages_left) = (Some(versions.end), WANTS_WINDOW);
            ask_for_rest(cx, sender, log, versions.end);
        }
    }
}

fn ask_for_rest(cx: &mut Context, sender: Sender, log: LogId, after: u64) {
    if sender.slot.is_some() {
        answer(cx, sender, Message::StateWant { want: StateWant { owner: log.owner, life: log.generation, after } });
    }
}

/// Carries out removals for which the store has no room.
pub(crate) struct FullStore<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl States {
    pub(crate) const fn full_store<'a>(&'a mut self, cx: &'a mut Context, members: &'a Members) -> FullStore<'a> {
        FullStore { states: self, cx, members }
    }
}

impl FullStore<'_> {
    /// Handles a page that has an entry for which there is no room. That version stays missing, so later comparisons request it
    /// again, with backoff.
    pub fn refuse_page(&mut self, sender: Sender, log: LogSlot, page: &WholePage<'_>) {
        let (head, record, until) =
            (page.head(), *self.states.store.log(log), self.cx.now() + self.members.settle_time());
        self.cx.counters.state_refused += 1;
        if self
            .states
            .gaps
            .find(head.owner, head.life)
            .is_some_and(|index| self.states.gaps.get(index).has_maybe_removed)
        {
            self.states.chores.add(log, Chore::DropOmitted, 0);
            self.states.jobs.wake(self.cx);
        }
        self.states.gaps.give_up(record.id(), until);
        if !self.cx.is_member() {
            return;
        }
        self.take_removals(sender, log, page);
    }

    /// Carries out the removals of a page that is not stored, and asks for the other parts of its log that may have some.
    pub fn take_removals(&mut self, sender: Sender, log: LogSlot, page: &WholePage<'_>) {
        let (head, record) = (page.head(), *self.states.store.log(log));
        self.apply_unsets_in(sender, log, page);
        // A tombstone that was forgotten before it arrived may have removed any earlier entry.
        let first = if head.floor > record.complete { 0 } else { record.needed_after(head.floor) };
        let until = self.cx.now() + self.members.settle_time();
        if (head.beyond > 0 || first < head.base)
            && let Some(after) = self.states.scans.begin(self.cx.now(), record.id(), first, until)
        {
            ask_for_rest(self.cx, sender, record.id(), after);
        }
    }

    /// Asks the writer of an account that the unset in `slot` waits for, for its log. Only that member may know that the account is
    /// gone, and the comparisons of full stores become rare.
    pub fn ask_writer_of_target(&mut self, slot: EntrySlot) {
        let (keys, now) = (self.states.reader(), self.cx.now());
        let Some(unset) = keys.held_at(slot).filter(|_| keys.is_overfull(self.cx)) else { return };
        let with_writer = |named: Stamp| {
            let log = keys.store.get(keys.contribution_in(named.log(), unset.key)?.slot).log();
            keys.writer_slot(&self.members.table, log).filter(|it| *it != LOCAL_SLOT).map(|it| (named.log(), it))
        };
        let target = unset.named_stamps().find_map(with_writer);
        if let Some((log, writer)) = target
            && let Some(after) = self.states.scans.begin(now, log, 0, now + self.members.settle_time())
        {
            let want = StateWant { owner: log.owner, life: log.generation, after };
            push_answer(self.cx, self.members.table.outgoing(writer, Message::StateWant { want }));
        }
    }

    /// Carries out the tombstones and unsets of a page that lie above the watermark, without storing them.
    fn apply_unsets_in(&mut self, sender: Sender, log: LogSlot, page: &WholePage<'_>) {
        let id = self.states.store.log(log).id();
        if self.states.scans.advance(id, &page.head()) {
            ask_for_rest(self.cx, sender, id, page.head().upto);
        }
        let (complete, before) = (self.states.store.log(log).complete, self.states.store.len());
        // An unset may name dozens of entries. The rest is left to the next scan.
        let mut drops_left = page.len() + 1;
        for draft in page.entries().map(|entry| entry.draft).filter(|draft| draft.version > complete) {
            let unset =
                draft.nature.shared.then(|| Contribution::read(draft.value)).flatten().filter(|it| it.head.absent);
            for named in unset.iter().flat_map(Contribution::named_stamps) {
                if drops_left > 0 && self.drop_target_at_once(draft.key, named) {
                    drops_left -= 1;
                }
            }
            if draft.nature.removed || unset.is_some() {
                self.drop_predecessor(log, &draft);
            }
        }
        if self.states.store.len() < before {
            self.states.sync.reset_wait();
        }
    }

    /// Drops the entry that a tombstone or an unset would replace. The floor stays, since the log does not show that yet.
    fn drop_predecessor(&mut self, log: LogSlot, draft: &Draft<'_>) {
        let (store, id) = (&self.states.store, self.states.store.log(log).id());
        let held = if draft.nature.shared {
            store.contributions_by(id, draft.key).next()
        } else {
            store.find(id.owner, draft.key)
        };
        if let Some(slot) = held.filter(|slot| store.stamp_of(*slot) < id.at(draft.version)) {
            self.states.drop_omitted(self.cx, slot);
        }
    }

    /// Drops an entry that an unset names, without the usual wait. Another member's account is left to that member, if it is
    /// up. Otherwise the unset takes the account's place, and stays while an absent process may have a longer one.
    /// Returns whether the entry is gone.
    pub fn drop_target_at_once(&mut self, key: &[u8], named: Stamp) -> bool {
        let (keys, log) = (self.states.reader(), named.log());
        let Some(held) = keys.contribution_in(log, key).filter(|held| named.covers(&held.last_write())) else {
            return false;
        };
        let (slot, is_own) = (held.slot, self.states.writers.is_writable(&self.states.store, log));
        let is_total = log.kind() == LogKind::Totals && !held.head.absent;
        let has_ended = || keys.writer_slot(&self.members.table, self.states.store.get(slot).log()).is_none();
        let may_go = match log.kind() {
            LogKind::Checkpoint => false,
            _ if is_set(&held) && Removals::any_in(held.content) => false,
            _ if is_own => self.cx.phase() == Phase::Joined,
            _ => held.head.absent || held.head.rule.replaces() || self.cx.life.has_caught_up() && has_ended(),
        };
        if !may_go || !Descent::drop_targets_for_page(self.states, self.cx, &[slot], None) {
            return false;
        }
        if is_own {
            return self.states.cleaner(self.cx, self.members).rewrite_own(slot, key, None);
        }
        if is_total {
            self.states.folds.dropped.first_total_dropped_at.get_or_insert(self.cx.now());
        }
        self.states.emit_changed(self.cx, slot, true);
        self.states.drop_obsolete(self.cx, slot);
        true
    }
}
