//! Drops the writes that would count again without an entry that is about to go.
//!
//! If members set a key in turn, each write lists only the last few, so they form a *chain*. It is dropped from its oldest
//! write on, and the entry stays until that is done. So the work can pause anywhere.

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::state::States;
use crate::state::encoding::Contribution;
use crate::state::store::{Budget, Entry, LogId, LogKind, Stamp, Store};
use crate::wire::Draft;

/// The number of entries that a [`Descent`] remembers. To get back to the others, it begins again at its first one.
const PATH_MAX: usize = 64;
/// The most entries that go together, because one write replaces them.
pub(super) const GOING_MAX: usize = 16;

/// The way down a chain. Only the entry before it overwrites each of these entries.
#[derive(Debug, Default)]
pub(super) struct Descent {
    /// Their slots, each with the id of its write.
    path: ArrayVec<(EntrySlot, (LogSlot, u64)), PATH_MAX>,
    /// For the job: the entries that are about to go. A malformed entry below may list them.
    going: ArrayVec<EntrySlot, GOING_MAX>,
}

impl Descent {
    /// Drops the writes that the entries in the slots `going` have overwritten, if they would become valid again once
    /// `successor` replaces these entries. Writes in the log under the name of a member that is up stay, since that
    /// member removes them.
    pub(super) fn drop_targets(
        states: &mut States,
        cx: &mut Context,
        going: &[EntrySlot],
        successor: Option<&Contribution<'_>>,
    ) {
        while !Self::drop_targets_within(states, cx, going, successor, &mut Budget::new(u32::MAX)) {}
    }

    /// Like [`Self::drop_targets`], but returns `false` if the budget ends amid a chain. A job goes on with that chain,
    /// and the caller keeps the entries and tries again.
    #[must_use]
    pub(super) fn drop_targets_within(
        states: &mut States,
        cx: &mut Context,
        going: &[EntrySlot],
        successor: Option<&Contribution<'_>>,
        budget: &mut Budget,
    ) -> bool {
        let mut has_progress = false;
        while let Some(target) = states.reader().named_only_by(going, successor, going) {
            let mut descent = Self::default();
            // The job does not know the successor, so it must not decide about the entry's own targets.
            let must_pause = core::mem::replace(&mut has_progress, true) && budget.left() == 0;
            if must_pause && successor.is_none() {
                descent.path.push((going[0], states.store.get(going[0]).write_id()));
            } else {
                going.iter().for_each(|slot| budget.spend_on(&states.store, *slot));
                Self::drop_or_enter(states, cx, &mut descent, target, going, budget);
            }
            if !Self::descend(states, cx, &mut descent, going, budget) {
                if states.descent.path.is_empty() {
                    states.descent = Self { going: going.iter().copied().collect(), ..descent };
                }
                states.jobs.wake(cx);
                return false;
            }
        }
        true
    }

    /// Returns the budget for an entry of a page. A snapshot is restored without steps, since its pages do not come again.
    pub(super) const fn budget_for_page(states: &States) -> Budget {
        if states.first_copy.is_restoring() { Budget::new(u32::MAX) } else { states.jobs.step() }
    }

    /// Like [`Self::drop_targets_within`], with the budget for an entry of a page.
    #[must_use]
    pub(super) fn drop_targets_for_page(
        states: &mut States,
        cx: &mut Context,
        going: &[EntrySlot],
        successor: Option<&Contribution<'_>>,
    ) -> bool {
        let mut budget = Self::budget_for_page(states);
        Self::drop_targets_within(states, cx, going, successor, &mut budget)
    }

    /// Drops the writes that would count again once a received contribution takes effect in place of `replaced`, or of its
    /// predecessor if it is held back. Returns `false` if a long chain has to go first.
    #[must_use]
    pub(super) fn prepare_replacement(
        states: &mut States,
        cx: &mut Context,
        log: LogSlot,
        draft: &Draft<'_>,
        replaced: &[EntrySlot],
    ) -> bool {
        let record = states.store.log(log);
        let is_former = |entry: &Entry| entry.log() == log && entry.version() <= record.complete;
        let former = (replaced.is_empty() && draft.version > record.complete + 1)
            .then(|| states.store.contributions_by(record.id(), draft.key).find(|it| is_former(states.store.get(*it))))
            .flatten();
        let going = if former.is_some() { former.as_slice() } else { replaced };
        going.is_empty() || Self::drop_targets_for_page(states, cx, going, Contribution::read(draft.value).as_ref())
    }

    /// Like [`Self::prepare_replacement`], for the held-back entry in `slot`. A chain may have arrived while it waited.
    #[must_use]
    pub(super) fn prepare_release(
        states: &mut States,
        cx: &mut Context,
        slot: EntrySlot,
        former: EntrySlot,
        budget: &mut Budget,
    ) -> bool {
        let (mut scratch, value) = (states.take_scratch(), states.store.value(slot));
        let len = value.len().min(scratch.len());
        let copy = &mut scratch[..len];
        copy.copy_from_slice(&value[..len]);
        let is_done = Self::drop_targets_within(states, cx, &[former], Contribution::read(copy).as_ref(), budget);
        states.scratch = scratch;
        is_done
    }

    /// Drops the chains that this node's next entry in a log does not list, although it replaces the entries above them.
    /// If that takes more than a step, a job goes on, and the error is the number of stamps for which the entry would
    /// need room at least.
    pub(super) fn prepare_own_entry(
        states: &mut States,
        cx: &mut Context,
        log: LogId,
        key: &[u8],
        successor: &[u8],
    ) -> Result<(), usize> {
        let Some(new) = Contribution::read(successor) else { return Ok(()) };
        let mut going: ArrayVec<_, GOING_MAX> = states.store.contributions_by(log, key).take(1).collect();
        if log.kind() == LogKind::Named {
            add_earlier_generations(&states.store, log, key, successor, &mut going);
        }
        let lists_all = states.reader().chains_below(&going).all(|first| new.supersedes(&first));
        let mut budget = states.jobs.step();
        let is_done = lists_all || Self::drop_targets_within(states, cx, &going, Some(&new), &mut budget);
        if is_done { Ok(()) } else { Err(new.named_stamps().count() + 1) }
    }

    /// Continues the chain that a call has left to the jobs.
    pub(super) fn continue_job(states: &mut States, cx: &mut Context, budget: &mut Budget) {
        if !states.descent.path.is_empty() {
            let mut descent = core::mem::take(&mut states.descent);
            let going = descent.going.clone();
            Self::descend(states, cx, &mut descent, &going, budget);
            states.descent = descent;
        }
    }

    /// Drops all that only the entries on a path overwrite. A successor does not count here: it may never take effect. Returns `false` if the budget ends before.
    fn descend(
        states: &mut States,
        cx: &mut Context,
        descent: &mut Descent,
        going: &[EntrySlot],
        budget: &mut Budget,
    ) -> bool {
        while let Some(&(slot, write)) = descent.path.last() {
            if !budget.take(Budget::SEARCH) {
                return false;
            }
            let still_counts = states.store.holds_at(slot, write.0, write.1) && !states.store.is_entry_hidden(slot);
            match still_counts.then(|| states.reader().named_only_by(&[slot], None, going)).flatten() {
                Some(target) => {
                    budget.spend_on(&states.store, slot);
                    Self::drop_or_enter(states, cx, descent, target, going, budget);
                }
                None => drop(descent.path.pop()),
            }
        }
        true
    }

    /// Drops an entry, unless it is the only one that overwrites another. Then it extends the path.
    fn drop_or_enter(
        states: &mut States,
        cx: &mut Context,
        descent: &mut Descent,
        slot: EntrySlot,
        going: &[EntrySlot],
        budget: &mut Budget,
    ) {
        budget.spend_on(&states.store, slot);
        budget.spend(Budget::SEARCH);
        if states.reader().named_only_by(&[slot], None, going).is_none() {
            return states.drop_obsolete(cx, slot);
        }
        if descent.path.is_full() {
            descent.path.remove(1);
        }
        descent.path.push((slot, states.store.get(slot).write_id()));
    }
}

/// Adds the entries that a contribution in `log` replaces in [earlier generations](earlier_generations) of its owner.
pub(super) fn add_earlier_generations(
    store: &Store,
    log: LogId,
    key: &[u8],
    value: &[u8],
    replaced: &mut ArrayVec<EntrySlot, GOING_MAX>,
) {
    for named in earlier_generations(log, value) {
        let target = store.contributions_by(named.log(), key).find(|slot| named.covers(&store.stamp_of(*slot)));
        // If the new contribution replaces more earlier ones than the list has room for, the others stay.
        if target.is_some_and(|slot| !replaced.contains(&slot) && replaced.try_push(slot).is_err()) {
            break;
        }
    }
}

/// Returns the writes that a contribution in `log` names in earlier generations of the same owner.
pub(super) fn earlier_generations(log: LogId, value: &[u8]) -> impl Iterator<Item = Stamp> {
    let named = Contribution::read(value).into_iter().flat_map(|new| new.named_stamps());
    named.filter(move |named| named.owner == log.owner && named.life < log.generation)
}
