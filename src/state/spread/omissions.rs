//! Compares a received page with the entries that are held in its range, and drops those that it shows to be gone.

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::state::States;
use crate::state::repair::missing_versions::Gaps;
use crate::state::store::{LogKind, MAYBE_REMOVED, SENDS_DONE, Store};
use crate::types::Instant;
use crate::wire::{Draft, LogDigest, State, StateHead, WholePage};

/// The maximum number of entries that one page removes, besides one for each entry that it has.
const OMITTED_MAX: usize = 64;
/// An attribute that a comparison has omitted is kept for at least this many settle times.
const WAIT_FOR_SUCCESSOR: u32 = 2;

/// The versions of a page that are applied even below the watermark. Two processes with one name have used them, or this
/// node holds an earlier write of the attribute.
pub(super) type ReusedVersions = ArrayVec<u64, { u8::MAX as usize }>;

impl States {
    /// Drops entries that are held here and missing from the page. The sender has everything up to the end of the page,
    /// so these entries were superseded or removed, or have expired (rules R13 and R14 in `docs/rules.md`). If the log
    /// has gaps, only marks these entries, because a gap may have a later write of the same key. Adds to
    /// `reused_versions` each version under which the page has a different entry that has to replace the held one.
    pub(super) fn apply_removals(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        log: LogSlot,
        page: &WholePage<'_>,
        reused_versions: &mut ReusedVersions,
    ) {
        let head = page.head();
        let gaps = self.gaps.find(head.owner, head.life);
        let complete = self.store.log(log).complete;
        let mut shows_all = None;
        let mut differs = false;
        let mut drafts = page.entries().map(|entry| entry.draft).peekable();
        let mut next = self.store.first_after(log, head.base);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            let entry = *self.store.get(slot);
            let version = entry.version();
            if version > head.upto {
                break;
            }
            while let Some(draft) = drafts.next_if(|draft| draft.version < version) {
                differs |= note_unheld(&mut self.store, log, &draft, reused_versions);
            }
            match drafts.next_if(|draft| draft.version == version) {
                Some(draft) => {
                    if entry.sends == MAYBE_REMOVED {
                        self.store.get_mut(slot).sends = SENDS_DONE;
                    }
                    (entry.check < draft.check).then(|| reused_versions.push(version));
                    continue;
                }
                None if head.lost || entry.is_ephemeral() && head.partial => continue,
                None if version > head.floor && self.store.log(log).id().kind() != LogKind::Named => continue,
                // The key is not gone: the page has a later write of it, or one waits here.
                None if self.store.is_replaced_by(slot, log, page) || self.store.has_waiting_successor(slot) => {
                    continue;
                }
                None => {}
            }
            // A wrong estimate of its age may have kept an entry that has expired.
            let may_be_expired = entry.has_ttl() && self.estimates.is_in_doubt();
            let is_former = || {
                let is_later = |owner| members.table.get(owner).incarnation.generation() > head.life;
                members.table.find(head.owner).is_some_and(is_later) || self.store.later_logs(log).next().is_some()
            };
            let may_have_successor = !may_be_expired && self.store.may_have_successor(slot, &head, is_former);
            let is_whole = may_have_successor
                && *shows_all.get_or_insert_with(|| {
                    !(self.reconciling.goes_on(cx.now(), head.owner) && may_have_ended(&self.store, members, log))
                        && shows_all_keys(&self.store, (&self.gaps, gaps), members, sender, log, &head)
                });
            if may_have_successor && !(is_whole && self.store.get(slot).is_overdue()) {
                if is_whole && self.store.get_mut(slot).note_omission() {
                    self.deadlines.set(cx.now(), slot, end_of_wait(&self.store, cx, members, slot));
                    self.jobs.arm(cx, self.deadlines.first());
                }
                continue;
            }
            if let Some(index) = gaps {
                // A later write of the key may be in a gap. Keep the entry until the gap is filled, so that the key
                // does not seem to be removed in the meantime.
                self.store.get_mut(slot).sends = MAYBE_REMOVED;
                self.gaps.get_mut(index).note_omission(may_have_successor);
                continue;
            }
            self.drop_omitted(cx, slot);
        }
        if head.base < complete {
            for draft in drafts.take_while(|draft| draft.version <= complete) {
                differs |= note_unheld(&mut self.store, log, &draft, reused_versions);
            }
        }
        if (differs || head.lost) && may_have_ended(&self.store, members, log) {
            self.reconciling.note_difference(cx.now(), members.settle_time(), head.owner, !reused_versions.is_empty());
            self.gaps.doubt_comparisons(head.owner);
        }
    }
}

/// Whether the generation that has written a log is not up, or is suspected.
fn may_have_ended(store: &Store, members: &Members, log: LogSlot) -> bool {
    let is_suspect = |owner| members.table.get(owner).state == State::Suspect;
    !store.log(log).owner_is_up || members.table.find(store.log(log).owner).is_some_and(is_suspect)
}

/// Whether a page is part of a comparison in which this node sees all attributes that the sender has of the owner. `index`
/// is that of the log's gaps.
fn shows_all_keys(
    store: &Store,
    (gaps, index): (&Gaps, Option<usize>),
    members: &Members,
    sender: Sender,
    log: LogSlot,
    head: &StateHead,
) -> bool {
    let record = store.log(log);
    let is_whole = match index {
        Some(index) => gaps.comes_whole_from(index, sender.slot),
        // Without a listing, this node does not know of the sender's other logs.
        None => head.base == 0 && head.upto >= record.complete && record.owner_is_up,
    };
    let present = members.table.find(record.owner).map(|slot| members.table.get(slot).incarnation.generation());
    let listed = |generation| (LogDigest::alike(record.owner).0, LogDigest::life_of(generation).into());
    is_whole && !gaps.lacks_later_writes(store, record.id()) && !present.is_some_and(|it| gaps.has(listed(it)))
}

/// Returns the time until which an omitted attribute waits for its successor, unless it ends before.
fn end_of_wait(store: &Store, cx: &Context, members: &Members, slot: EntrySlot) -> Instant {
    let (entry, until) = (store.get(slot), cx.now() + members.settle_time() * WAIT_FOR_SUCCESSOR);
    let lifetimes = store.ttl(slot).into_iter().chain(entry.is_tombstone().then_some(cx.params.tombstone_retention));
    lifetimes.map(|age| entry.born.at_age(age)).fold(until, Instant::min).max(cx.now())
}

/// Handles an entry of a page whose version is not held here. The watermark may have passed it, since another page has
/// omitted it. Returns whether it shows that members still hold different writes of an attribute.
fn note_unheld(store: &mut Store, log: LogSlot, draft: &Draft<'_>, reused_versions: &mut ReusedVersions) -> bool {
    let is_later = if draft.version <= store.log(log).complete { store.weigh_other_write(log, draft) } else { None };
    if is_later == Some(true) {
        reused_versions.push(draft.version);
    }
    is_later.is_some()
}

/// Returns the beginning of a page that omits at most [`OMITTED_MAX`] of the entries that are held here. Any beginning
/// of a page is a page, and the rest is requested again.
pub(super) fn part_to_apply<'a>(store: &Store, log: LogSlot, page: &WholePage<'a>) -> WholePage<'a> {
    let StateHead { base, upto, .. } = page.head();
    let held = store.entries_after(log, base).map(|slot| store.get(slot).version());
    let too_many = held.take_while(|version| *version <= upto).nth(page.len() + OMITTED_MAX);
    too_many.filter(|version| *version > base + 1).map_or(*page, |version| page.up_to(version - 1))
}
