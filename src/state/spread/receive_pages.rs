//! Applies the pages that other members send. A page has *all* entries of one log in a range of versions, so it also
//! shows what was removed, and pages can be applied in any order.
//!
//! Every removal and expiry raises the floor of its log. So a stored entry up to the floor of a page that omits it is gone, and
//! a version up to both the [watermark](crate::state) and the floor is not accepted again.
//!
//! If a page omits an entry above the floor, that entry was only superseded, by a write that may never arrive. So it stays until
//! its successor arrives. Otherwise the crash of a writer could lose all its earlier additions to a counter. For the same
//! reason, entries after a gap in a writer log are [held back](crate::state::store::Store::is_held_back).

use arrayvec::ArrayVec;

use super::gossip::schedule_round_within;
use super::store_entries::{Replaced, replaced_by};
use crate::bounded::{EntrySlot, LogSlot, MemberSlot};
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::chains::Descent;
use crate::state::chores::{Chore, unwanted_generation};
use crate::state::encoding::Contribution;
use crate::state::manifest::Installed;
use crate::state::store::{Born, HEADER_KEY, Log, LogId, LogKind, MAYBE_REMOVED, SENDS_DONE, Stamp, Store};
use crate::types::{Class, NodeId, Span};
use crate::wire::{Checks, Draft, RawSequence, StateEntry, StateHead, StatePage, WholePage};

/// The maximum distance of a received version from the [watermark](crate::state). A higher version is taken for
/// corrupt: even an owner that writes a million keys a second needs 12 days to get so far ahead.
const PLAUSIBLE_AHEAD: u64 = 1 << 40;

/// A page drops this many of the entries that it omits. A job drops the others.
const DROPS_AT_ONCE: u32 = 12;

/// Whether applying a page raises the version up to which its log has no gap (the watermark).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Watermark {
    /// The watermark advances to the end of the page, because no version before the page is missing.
    Advances,
    /// The watermark stays, because the log has gaps. Once they are filled, it advances over all of them.
    Stays,
}

/// The sender of a page, with the facts about the page that are needed to apply each of its entries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PageSource {
    sender: Sender,
    /// The estimated time for which the page was on its way.
    transit: Span,
}

impl PageSource {
    /// Describes a page whose ages have arrived `waited` ago. They have travelled for half a round trip, if that is known.
    pub(crate) fn new(members: &Members, sender: Sender, waited: Span) -> Self {
        let rtt = sender.slot.and_then(|slot| members.table.contact(slot).rtt.smoothed());
        Self { sender, transit: rtt.unwrap_or(Span::ZERO) / 2 + waited }
    }
}

/// A page that is being applied, with its sender and its log.
#[derive(Clone, Copy)]
struct Arrival<'a> {
    source: PageSource,
    log: LogSlot,
    page: &'a WholePage<'a>,
}

/// The result of applying a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PageResult {
    /// The page was applied, or was of no use.
    Done,
    /// An entry is not what its owner wrote.
    Damaged,
    /// There is no room for the log or for an entry.
    NoRoom,
}

/// The result of applying one entry of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EntryResult {
    /// The entry was stored.
    New,
    /// The entry was not needed: it is held already, or it was superseded or removed, or has expired.
    Old,
    /// The entry was not stored, because there is no room.
    NoRoom,
    /// The entry was not stored, because it unsets a value in a checkpoint that has not arrived yet. If the checkpoint
    /// never arrived, the unset would count as received without having had any effect. Or it replaces an entry whose
    /// [chain](crate::state::chains) is still being dropped. Or the search for its room would take too long. A later
    /// comparison brings it again.
    Early,
}

impl States {
    /// Applies a page. The watermark of the log advances only if no version before the page is missing (rule R10 in
    /// `CONTRIBUTING.md`).
    pub(crate) fn on_state_page(
        &mut self,
        cx: &mut Context,
        members: &Members,
        source: PageSource,
        page: &StatePage<'_>,
    ) -> PageResult {
        debug_assert!(self.deadlines.first().is_none() || cx.is_armed(Timer::StateWork), "no deadline is missed");
        let (sender, head) = (source.sender, page.head());
        if !cx.is_member() && !self.first_copy.accepts(sender.boot) {
            return PageResult::Done;
        }
        // Filled in place: the buffer is larger than most pages, so moving it would cost time.
        let mut checks = Checks::new();
        let Some(page) = &page.whole(&mut checks) else {
            cx.counters.state_corrupt += 1;
            return PageResult::Damaged;
        };
        if is_own_present_log(cx, members, head.owner, head.life) {
            let held = self.store.find_log(head.owner, head.life);
            let part = &held.map_or(*page, |log| self.page_allowance.part_to_apply(&self.store, log, page));
            if !self.note_unwritten(cx, members, sender, head.life, head.upto) {
                self.on_own_generation(cx, members, sender, part);
            }
            self.handle_omitted_entries(cx, members, part);
            self.commit(cx, members, Class::Normal);
            return PageResult::Done;
        }
        // Another process may have used the same generations. Its writes must not replace the attributes that this node
        // has yet to write again. A later comparison brings the page again.
        if head.owner == cx.me.id && self.chores.is_renewing() {
            self.first_copy.note_refusal();
            return PageResult::Done;
        }
        self.retract_before_page(cx, members, page);
        let id = LogId { owner: head.owner, generation: head.life };
        let held = self.store.find_log(head.owner, head.life).filter(|_| !self.installed.will_void(&self.store, id));
        // A snapshot needs no plausibility check, because this node has accepted its entries before.
        if !self.first_copy.is_restoring() && !is_plausible_page(&self.store, cx, members, held, id, head.upto) {
            return PageResult::Done;
        }
        self.on_page_from(cx, members, sender.slot);
        let result = match held.map_or_else(|| self.log_for_page(cx, members, id), Ok) {
            Ok(log) => {
                if self.estimates.is_in_doubt() && !self.first_copy.is_restoring() {
                    self.compare_ages(cx, members, sender, source.transit, page);
                }
                let result = self.apply_to_log(cx, members, source, log, page);
                self.install_if_complete(cx, log);
                result
            }
            Err(result) => result,
        };
        if result == PageResult::NoRoom {
            self.first_copy.note_refusal();
        }
        result
    }

    /// Adds the log for a page. Returns the result of the page instead if the log is
    /// [void](crate::state::checkpoints) or not wanted, or there is no room.
    pub(super) fn log_for_page(
        &mut self,
        cx: &mut Context,
        members: &Members,
        id: LogId,
    ) -> Result<LogSlot, PageResult> {
        if self.installed.voids(&self.store, id) || self.installed.will_void(&self.store, id) {
            cx.counters.state_void += 1;
            self.gaps.forget_log(id);
            return Err(PageResult::Done);
        }
        // The gossip about its last writes outlasts the owner.
        if unwanted_generation(&self.store, cx, members, id.owner) == Some(id.generation) {
            self.gaps.forget_log(id);
            return Err(PageResult::Done);
        }
        let spare = if self.first_copy.is_restoring() { 0 } else { Store::reserve(&cx.params.limits).logs };
        let log = self.log_leaving(cx, members, id, spare);
        if log.is_none() {
            cx.counters.state_refused += 1;
            self.gaps.give_up(id, cx.now() + members.settle_time());
            self.note_refusal(cx, members);
        }
        log.ok_or(PageResult::NoRoom)
    }

    fn apply_to_log(
        &mut self,
        cx: &mut Context,
        members: &Members,
        source: PageSource,
        log: LogSlot,
        page: &WholePage<'_>,
    ) -> PageResult {
        let sender = source.sender;
        // Several searches for the beginning of the page follow.
        let _bookmarked = self.store.go_to_version(log, page.head().base);
        let (whole, page) = (page.head(), &self.page_allowance.part_to_apply(&self.store, log, page));
        let (now, head, record) = (cx.now(), page.head(), self.store.log(log));
        if head.upto < whole.upto {
            let supplier = sender.slot.unwrap_or(MemberSlot::NONE);
            let id = LogId { owner: head.owner, generation: head.life };
            let _or_next_comparison = self.gaps.add_missing(id, head.upto, whole.upto, supplier);
            if self.gaps.find(head.owner, head.life).is_some_and(|index| self.gaps.last_gap(index) <= whole.upto) {
                self.fetching.note_last_page(sender.slot);
            }
        }
        let floor = if self.store.is_about_to_end(log, head.floor) { 0 } else { head.floor };
        let (needed, complete) = (record.needed_after(floor), record.complete);
        let awaited = if cx.is_member() { end_to_await(record, &head, floor) } else { None };
        let (arrival, shows_gap) = (Arrival { source, log, page }, head.base > needed || awaited.is_some());
        if shows_gap || self.gaps.find(head.owner, head.life).is_some() {
            return self.apply_page_with_gaps(cx, members, arrival, needed, awaited.unwrap_or(head.base).max(needed));
        }
        let root = self.root();
        let mut reused_versions = ReusedVersions::new();
        apply_removals(self, cx, log, page, &mut reused_versions);
        let has_later_versions = head.upto > complete;
        let stop = if has_later_versions || !reused_versions.is_empty() {
            self.apply_page(cx, members, arrival, &reused_versions, Watermark::Advances)
        } else {
            cx.counters.state_known += 1;
            None
        };
        let log = self.store.log_mut(log);
        debug_assert!(complete <= log.complete, "a page never lowers the watermark");
        log.floor = log.floor.max(floor.min(head.upto).min(log.complete));
        self.note_root_change(now, root);
        stop.unwrap_or(PageResult::Done)
    }

    /// Applies a page of a log that has gaps: versions that are missing here, although later ones are held or are in
    /// this page. The entries of the page are valid in spite of the gaps, but the watermark advances only over versions
    /// without a gap (rule R8 in `CONTRIBUTING.md`). This node needs the entries of the sender after `needed`
    /// and up to `known`.
    fn apply_page_with_gaps(
        &mut self,
        cx: &mut Context,
        members: &Members,
        arrival: Arrival<'_>,
        needed: u64,
        known: u64,
    ) -> PageResult {
        let Arrival { source: PageSource { sender, .. }, log, page } = arrival;
        let (now, head) = (cx.now(), page.head());
        cx.counters.state_gaps += u64::from(head.base > needed);
        let root = self.root();
        let mut reused_versions = ReusedVersions::new();
        let id = LogId { owner: head.owner, generation: head.life };
        if !self.gaps.add_before_page(now, sender, id, needed, known) {
            // This node does not request the versions before the page now. The entries of the page are valid without
            // them.
            if self.first_copy.accepts(sender.boot)
                && let Some(walk) = self.first_copy.walk()
            {
                walk.on_page_after_gap(&head, needed);
            }
            let stop = if cx.life.refused_at.is_some() && self.store.log(log).id().kind().is_of_writer() {
                // A full store has no room for entries that would have to wait, and cannot wait for omitted ones.
                self.gaps.forget_log(id);
                apply_removals(self, cx, log, page, &mut reused_versions);
                self.full_store(cx, members).take_removals(sender, log, page);
                None
            } else {
                self.apply_page(cx, members, arrival, &reused_versions, Watermark::Stays)
            };
            self.note_root_change(now, root);
            return stop.unwrap_or(PageResult::Done);
        }
        apply_removals(self, cx, log, page, &mut reused_versions);
        let stop = self.apply_page(cx, members, arrival, &reused_versions, Watermark::Stays);
        if let Some(index) = self.gaps.find(head.owner, head.life)
            && stop.is_none()
        {
            if page.len() == 0 {
                self.fetching.note_empty_page(sender.slot);
            }
            self.gaps.fill(index, head.base, head.upto, head.floor);
            if head.base > needed && page.entries().any(|entry| entry.draft.nature.class == Class::Urgent) {
                self.gaps.note_urgent(index);
            }
            self.advance_over_gaps(cx, members, log, page.len());
        }
        self.note_root_change(now, root);
        stop.unwrap_or(PageResult::Done)
    }

    /// Applies the entries of a page that are above the [watermark](crate::state) or in `reused_versions`. If an
    /// entry has to be refused, stops there and returns the result of the page.
    fn apply_page(
        &mut self,
        cx: &mut Context,
        members: &Members,
        arrival: Arrival<'_>,
        reused_versions: &ReusedVersions,
        watermark: Watermark,
    ) -> Option<PageResult> {
        let Arrival { source, log, page } = arrival;
        let (sender, head) = (source.sender, page.head());
        let mut any_new = false;
        let advances = watermark == Watermark::Advances;
        let fills_holes = !advances && self.store.log(log).id().kind() != LogKind::Named;
        debug_assert!(!advances || head.base <= self.store.log(log).complete, "no version before the page is missing");
        for entry in page.entries() {
            let is_known = entry.draft.version <= self.store.log(log).complete && !fills_holes;
            if is_known && !reused_versions.contains(&entry.draft.version) {
                continue;
            }
            if advances && !self.advance_watermark(cx, members, log, entry.draft.version - 1) {
                return Some(postpone(self, log));
            }
            match self.apply_entry(cx, members, log, &entry, &source) {
                EntryResult::New => any_new = true,
                EntryResult::Old => {}
                EntryResult::Early => {
                    return Some(postpone(self, log));
                }
                EntryResult::NoRoom => {
                    self.full_store(cx, members).refuse_page(sender, log, page);
                    return Some(PageResult::NoRoom);
                }
            }
            if advances && !self.advance_watermark(cx, members, log, entry.draft.version) {
                return Some(postpone(self, log));
            }
        }
        if advances && !self.advance_watermark(cx, members, log, head.upto) {
            return Some(postpone(self, log));
        }
        if any_new {
            // The sender may be as full, and so have nothing more to offer. No entry is refused then, although some are missing.
            let is_full = !self.first_copy.is_restoring() && !self.reader().has_spare_entry(cx);
            self.lacks_entries |= is_full && !self.free_room(cx, members, &Replaced::new());
            self.store.log_mut(log).latest_sender = sender.slot.map_or(0, |slot| slot.number() + 1);
            self.sync.reset_wait();
            self.session.on_new_entry(sender.slot);
            // The page has brought something new. Begin the next gossip round early, so that a change spreads as fast
            // as in a cluster whose members also pull changes.
            schedule_round_within(cx, cx.params.gossip_interval / 2);
        } else {
            cx.counters.state_known += 1;
        }
        None
    }

    /// Stores an entry of a page, unless it has no effect any more.
    fn apply_entry(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        entry: &StateEntry<'_>,
        source: &PageSource,
    ) -> EntryResult {
        let now = cx.now();
        let draft = &entry.draft;
        let settle = members.settle_time();
        let age = entry.age_ms.map_or(settle, |ms| Span::millis(u64::from(ms)) + source.transit);
        let (is_timed, is_expired) = (draft.ttl_ms > 0 || draft.nature.removed, is_expired(cx, draft, age));
        let is_estimate =
            is_timed && draft.nature.durable && self.may_be_estimate(cx, members, source.sender.boot, age);
        let id = self.store.log(log).id();
        let is_needed = is_expired && self.reader().is_needed_overwrite(id.at(draft.version), draft);
        if is_expired && !is_estimate && !is_needed {
            // The entry has still ended the earlier value of its attribute.
            let ended = if draft.nature.shared { None } else { replaced_by(&self.store, log, draft) };
            ended.into_iter().flatten().for_each(|slot| self.drop_omitted(cx, slot));
            return EntryResult::Old;
        }
        if let Some(result) = refused_by_checkpoint(&self.store, &self.installed, cx, id, draft) {
            return result;
        }
        let born = Born::ago(now, age);
        let same_version = self.store.go_to_version(log, draft.version);
        if same_version.is_some_and(|slot| self.store.get(slot).check >= draft.check) {
            return EntryResult::Old;
        }
        if let Some(slot) = same_version {
            // Two processes with the same name have used this version. All nodes keep the entry with the higher hash
            // (`check`).
            self.emit_changed(cx, slot, true);
            self.drop_entry(now, slot);
        }
        let Some(replaced) = replaced_by(&self.store, log, draft) else { return EntryResult::Old };
        let has_ended = replaced.is_empty() && same_version.is_none() && is_gone(self.store.log(log), draft);
        if has_ended && !is_needed && !self.reader().is_needed_unset_in(id, draft) {
            return EntryResult::Old;
        }
        if draft.nature.shared && !self.prepare_shared_entry(cx, log, draft, &replaced) {
            return EntryResult::Early;
        }
        if !self.make_room_to_hold(cx, members, id, draft, &replaced) {
            return if self.page_allowance.has_searched_enough(cx) { EntryResult::Early } else { EntryResult::NoRoom };
        }
        let may_overwrite = draft.nature.shared || !replaced.is_empty();
        let is_late = cx.is_member() && self.reader().repeats_dropped_part(log, draft);
        let Ok(slot) = self.store_entry(cx, members, log, draft, born, replaced) else { return EntryResult::NoRoom };
        if is_late {
            self.note_return(cx, members, slot);
        }
        if is_estimate {
            self.estimates.mark(now, slot);
        }
        if is_expired {
            self.estimates.set_seems_expired(&mut self.store, slot, true);
        }
        // If this process has the log open, another one writes it too. Finish it, so that no version is used twice.
        self.store.log_mut(log).is_writable &= has_ended;
        cx.counters.state_new += 1;
        if age >= settle {
            self.sync.note_repair(now);
        }
        // An entry that has not been held back must not be dropped with those after a gap.
        if id.kind().is_of_writer() && draft.version == self.store.log(log).complete + 1 {
            self.store.log_mut(log).complete = draft.version;
        }
        // An entry that seems expired is not shown, but the values that it has overwritten are gone.
        if is_expired && may_overwrite && !self.store.is_held_back(slot) {
            self.report_change(cx, slot, true);
        }
        self.record_change_age(cx, id, draft, age);
        self.on_entry_stored(cx, members, slot, Some(source.sender));
        EntryResult::New
    }

    /// Prepares the entries that a new one for a shared key replaces. Returns `false` if the new one has to wait.
    fn prepare_shared_entry(&mut self, cx: &mut Context, log: LogSlot, draft: &Draft<'_>, replaced: &Replaced) -> bool {
        // A datagram has many tombstones, and each may replace an entry that is full of stamps.
        if draft.nature.removed
            && let [former] = replaced[..]
        {
            self.store.note_if_idle(former);
        }
        Descent::prepare_replacement(self, cx, log, draft, replaced)
    }

    /// Measures how long a change took to arrive. Leaves out entries that were written before this node joined, its
    /// own ones that it gets back, and reserved ones such as the header of a log.
    fn record_change_age(&mut self, cx: &Context, log: LogId, draft: &Draft<'_>, age: Span) {
        let is_since_join = cx.is_member() && age <= cx.now().since(self.joined_at);
        let is_of_other_program = log.owner != cx.me.id && draft.key.first() != Some(&0);
        if is_since_join && is_of_other_program {
            self.change_age.record(age);
        }
    }
}

/// Returns the version up to which this node must have a writer's log before it may believe the floor of a page. An
/// account below the floor may be omitted only because a write in a later page has replaced it.
fn end_to_await(log: &Log, head: &StateHead, floor: u64) -> Option<u64> {
    let may_end_entries = floor > log.floor || head.base < head.floor.min(log.complete);
    let end = head.upto + u64::from(head.beyond);
    let is_ahead = end > log.complete || head.beyond == u16::MAX;
    let may_have_successor = log.id().kind().is_of_writer() && !log.is_writable && head.beyond > 0 && is_ahead;
    (may_end_entries && may_have_successor).then(|| end.max(log.complete))
}

/// Leaves the rest of a page to a later comparison.
fn postpone(states: &mut States, log: LogSlot) -> PageResult {
    states.gaps.forget_log(states.store.log(log).id());
    states.first_copy.note_refusal();
    PageResult::Done
}

/// Refuses a contribution that a checkpoint covers, or that names a checkpoint for which this node still waits.
fn refused_by_checkpoint(
    store: &Store,
    installed: &Installed,
    cx: &Context,
    id: LogId,
    draft: &Draft<'_>,
) -> Option<EntryResult> {
    if !draft.nature.shared || id.kind() == LogKind::Values {
        return None;
    }
    let new = Contribution::read(draft.value)?;
    let is_total = !new.head.absent && LogKind::for_rule(new.head.rule) == LogKind::Totals;
    if id.kind() == LogKind::Named && is_total && installed.will_have_folded(store, &id.at(draft.version)) {
        return Some(EntryResult::Old);
    }
    let is_early = |named: Stamp| named.version < RawSequence::MAX && installed.awaits(named.log());
    (id.kind() == LogKind::Totals && cx.is_member() && new.named_stamps().any(is_early)).then_some(EntryResult::Early)
}

/// Whether a version that is not stored was superseded or removed. The floor shows this only up to the watermark, because
/// later versions may not have arrived yet.
///
/// A header never goes, but a [converted](crate::state::disk::format_1) log may begin without one.
fn is_gone(log: &Log, draft: &Draft<'_>) -> bool {
    draft.version <= log.floor.min(log.complete) && draft.key != HEADER_KEY
}

/// Whether an entry of this age has expired, or is a tombstone whose retention time is over.
pub(crate) fn is_expired(cx: &Context, draft: &Draft<'_>, age: Span) -> bool {
    draft.ttl_ms > 0 && age >= Span::millis(u64::from(draft.ttl_ms))
        || draft.nature.removed && age >= cx.params.tombstone_retention
}

/// Whether the owner can have written a page that ends with the version `upto`. `held` is the slot of the log, if
/// this node has it. An implausible page is counted, and its sender is reported.
///
/// This catches only gross errors. The owner corrects the others: see [`States::on_state_fetch`].
pub(super) fn is_plausible_page(
    store: &Store,
    cx: &mut Context,
    members: &Members,
    held: Option<LogSlot>,
    LogId { owner, generation }: LogId,
    upto: u64,
) -> bool {
    let Some(log) = held else {
        let is_plausible = members.is_plausible_generation(cx, owner, generation);
        if !is_plausible {
            cx.note_implausible_claim();
        }
        return is_plausible;
    };
    let known = store.log(log).complete;
    let is_plausible = known == 0 || upto <= known + PLAUSIBLE_AHEAD;
    if !is_plausible {
        cx.note_implausible_version();
    }
    is_plausible
}

/// Whether a log belongs to this node's own name, and to its present generation or a later one.
pub(super) fn is_own_present_log(cx: &Context, members: &Members, owner: NodeId, generation: u32) -> bool {
    owner == cx.me.id && cx.is_member() && generation >= members.table.get(LOCAL_SLOT).incarnation.generation()
}

/// The versions of a page that are applied even below the watermark, because two processes with one name have used them.
type ReusedVersions = ArrayVec<u64, { u8::MAX as usize }>;

/// Drops the entries up to the floor of a page that are held here and missing from it (rules R13 and R14 in
/// `CONTRIBUTING.md`). If the log has gaps, only marks them, because a gap may have a later write of the same key. Adds
/// to `reused_versions` each version under which the page has a different entry that has to replace the held one.
fn apply_removals(
    states: &mut States,
    cx: &mut Context,
    log: LogSlot,
    page: &WholePage<'_>,
    reused_versions: &mut ReusedVersions,
) {
    let head = page.head();
    let (gaps, mut drops_left) = (states.gaps.find(head.owner, head.life), DROPS_AT_ONCE);
    let mut drafts = page.entries().map(|entry| entry.draft).peekable();
    let mut next = states.store.first_after(log, head.base);
    while let Some(slot) = next.filter(|slot| states.store.get(*slot).version() <= head.upto) {
        next = states.store.next_in_log(slot);
        let entry = *states.store.get(slot);
        while drafts.next_if(|draft| draft.version < entry.version()).is_some() {}
        if let Some(draft) = drafts.next_if(|draft| draft.version == entry.version()) {
            if entry.sends == MAYBE_REMOVED {
                states.store.get_mut(slot).sends = SENDS_DONE;
            }
            reused_versions.extend((entry.check < draft.check).then_some(draft.version));
        } else if shows_end(&states.store, page, slot) && !must_outlast_omission(states, cx, &head, slot) {
            if let Some(index) = gaps {
                states.store.get_mut(slot).sends = MAYBE_REMOVED;
                states.gaps.get_mut(index).has_maybe_removed = true;
            } else if drops_left == 0 {
                states.store.get_mut(slot).sends = MAYBE_REMOVED;
                states.chores.add(log, Chore::DropOmitted, entry.version() - 1);
                states.jobs.wake(cx);
            } else {
                drops_left -= 1;
                states.drop_omitted(cx, slot);
            }
        }
    }
}

/// Whether a full store keeps an omitted entry that counts, because a later page may have its successor. Up to its own
/// floor, the pages of this node would otherwise make other members drop the entry too.
fn must_outlast_omission(states: &States, cx: &Context, head: &StateHead, slot: EntrySlot) -> bool {
    let (keys, entry) = (states.reader(), states.store.get(slot));
    let log = states.store.log(entry.log());
    cx.life.refused_at.is_some()
        && entry.version() <= log.floor
        && end_to_await(log, head, head.floor).is_some()
        && keys.held_at(slot).is_some_and(|held| keys.counted(held).is_some())
}

/// Whether a page that omits an entry shows that it is gone.
fn shows_end(store: &Store, page: &WholePage<'_>, slot: EntrySlot) -> bool {
    let (head, entry) = (page.head(), store.get(slot));
    // Old data folders have dropped such contributions without raising the floor.
    let is_old = entry.is_shared() && store.log(entry.log()).id().kind() == LogKind::Named;
    (entry.version() <= head.floor || is_old)
        && store.key(slot) != HEADER_KEY
        && !store.is_replaced_by(slot, entry.log(), page)
}
