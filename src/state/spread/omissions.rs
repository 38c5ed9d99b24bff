//! Compares a received page with the entries that are held in its range, and drops those that it shows to be gone.

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::state::States;
use crate::state::chores::Chore;
use crate::state::store::{HEADER_KEY, LogKind, MAYBE_REMOVED, SENDS_DONE, Store};
use crate::wire::{StateHead, WholePage};

/// A page drops this many of the entries that it omits. A job drops the others.
const DROPS_AT_ONCE: u32 = 12;

/// The maximum number of entries that one page removes, besides one for each entry that it has.
const OMITTED_MAX: usize = 64;

/// The versions of a page that are applied even below the watermark, because two processes with one name have used them.
pub(super) type ReusedVersions = ArrayVec<u64, { u8::MAX as usize }>;

/// Drops the entries up to the floor of a page that are held here and missing from it (rules R13 and R14 in
/// `docs/rules.md`). If the log has gaps, only marks them, because a gap may have a later write of the same key. Adds
/// to `reused_versions` each version under which the page has a different entry that has to replace the held one.
pub(super) fn apply_removals(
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
        } else if shows_end(&states.store, page, slot) {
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

/// Whether a page that omits an entry shows that it is gone.
fn shows_end(store: &Store, page: &WholePage<'_>, slot: EntrySlot) -> bool {
    let (head, entry) = (page.head(), store.get(slot));
    // Old data folders have dropped such contributions without raising the floor.
    let is_old = entry.is_shared() && store.log(entry.log()).id().kind() == LogKind::Named;
    (entry.version() <= head.floor || is_old)
        && store.key(slot) != HEADER_KEY
        && !store.is_replaced_by(slot, entry.log(), page)
}

/// Returns the beginning of a page that omits at most [`OMITTED_MAX`] of the entries that are held here. Any beginning
/// of a page is a page, and the rest is requested again.
pub(super) fn part_to_apply<'a>(store: &Store, log: LogSlot, page: &WholePage<'a>) -> WholePage<'a> {
    let StateHead { base, upto, .. } = page.head();
    let held = store.entries_after(log, base).map(|slot| store.get(slot).version());
    let too_many = held.take_while(|version| *version <= upto).nth(page.len() + OMITTED_MAX);
    too_many.filter(|version| *version > base + 1).map_or(*page, |version| page.up_to(version - 1))
}
