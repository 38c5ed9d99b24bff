//! Selects the entries of sets that can be dropped after a fold, among those that are doomed because they are
//! [spent](Reader::is_spent).
//!
//! An entry stays if its own removals are still needed. The others are dropped together, since two of them may remove
//! each other's elements. The node must hold all writes that the leader of the fold had, because the drops travel as
//! removals.

use super::kept::FoldMarks;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::disk::estimates::Estimates;
use crate::state::encoding::Elements;
use crate::state::installed::Installed;
use crate::state::reader::Reader;
use crate::state::shared::values::is_set;
use crate::state::store::{Budget, KeyWalk, Stamp, Store};

/// The maximum number of passes in which the search for needed removals must reach a fixed point. Otherwise a last
/// pass spares all entries until the next fold.
const PASSES_MAX: u8 = 16;

/// A [job](crate::state::jobs) that passes over the doomed entries, and spares some.
#[derive(Clone, Copy, Debug)]
pub(super) struct SpentSets {
    next: EntrySlot,
    /// The first pass spares the last entry of each set, and the others those whose removals are needed.
    pass: u8,
    has_spared: bool,
    /// In the first pass, the walk through the present set, and its best entry so far.
    set: Option<(KeyWalk, Option<Rank>)>,
}

/// If all entries of a set are doomed, the lowest stays, since an empty set is a value. The fields are whether the entry
/// is doomed, and the number of its elements.
type Rank = (bool, u8, Stamp, EntrySlot);

impl SpentSets {
    pub fn new(marks: &mut FoldMarks) -> Self {
        marks.handled.clear();
        Self { next: EntrySlot::FIRST, pass: 0, has_spared: false, set: None }
    }

    /// Takes a step. After the last one, hides the entries that are still doomed, and returns whether there are any.
    pub fn step(
        &mut self,
        cx: &Context,
        members: &Members,
        (store, (estimates, installed)): (&mut Store, (&Estimates, &Installed)),
        marks: &mut FoldMarks,
        budget: &mut Budget,
    ) -> Option<bool> {
        while budget.left() > 0 {
            if let Some((walk, best)) = &mut self.set {
                marks.walk_key(Reader { store, estimates, installed }, walk, budget, |held, _| {
                    let rank = || (store.is_doomed(held.slot), Elements::count_in(held.content), held.stamp, held.slot);
                    *best = best.iter().copied().chain(is_set(&held).then(rank)).min();
                })?;
                if let Some((true, _, _, slot)) = best.filter(|(.., slot)| store.is_doomed(*slot)) {
                    store.set_doomed(slot, false);
                    self.has_spared = true;
                }
                self.set = None;
                continue;
            }
            budget.spend(1);
            let Some(slot) = store.first_doomed_from(self.next) else {
                if store.first_doomed_from(EntrySlot::FIRST).is_none() {
                    store.end_doom();
                    return Some(false);
                }
                if self.pass > 0 && !self.has_spared {
                    store.hide_doomed();
                    return Some(true);
                }
                *self = Self { next: EntrySlot::FIRST, pass: self.pass + 1, has_spared: false, set: None };
                continue;
            };
            self.next = slot.next();
            let keys = Reader { store, estimates, installed };
            let spared = match keys.held_at(slot) {
                None => Some(slot),
                Some(_) if self.pass > PASSES_MAX => Some(slot),
                Some(held) if self.pass == 0 => {
                    self.set = marks.begin_key(&held).map(|walk| (walk, None));
                    None
                }
                Some(held) => {
                    budget.spend_on(store, slot);
                    keys.has_needed_removals(cx, members, &held).then_some(slot)
                }
            };
            if let Some(slot) = spared {
                budget.spend_on(store, slot);
                store.set_doomed(slot, false);
                self.has_spared = true;
            }
        }
        None
    }
}
