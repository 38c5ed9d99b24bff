//! Completes a write whose entry had no room to list all that it overwrites, by *retractions*: entries without a value.
//!
//! For a key with many [parts](Shape::is_part) or concurrent values this is a [job](crate::state::jobs). The write marks
//! the entries that it has seen, and from then on they do not count here. Each step lists some of them in a retraction.
//! Views, snapshots, surveys and folds wait for the last one.

use super::overwriting::{Proposals, must_name, name};
use super::values::Held;
use super::{SharedOp, SharedWrite};
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::ContributionWriter;
use crate::state::keys::write::value_len_max;
use crate::state::reader::Reader;
use crate::state::store::{Budget, Shape, Stamp, Store};
use crate::types::{Class, MergeRule, NodeId, Refusal};

/// The cost of listing an entry. Each name is stored and indexed, so one full retraction takes a step.
const NAME: u32 = 2 * Budget::CHANGE;
/// To fill a retraction, this many marked entries are looked at. That is more than fit, since some may need no name.
const LOOKS_MAX: usize = 256;
/// An upper bound for the bytes that a retraction and the header of its log take, without the key and the names.
const RETRACTION_LEN: usize = 64;

/// The settings of the retractions that the marked entries wait for.
#[derive(Clone, Debug)]
pub(crate) struct Unsets {
    class: Class,
    /// The proposals that the last unset has listed, of whichever key. The node may have taken over others since, whose input
    /// it lacks.
    proposals: Proposals,
}

impl Default for Unsets {
    fn default() -> Self {
        Self { class: Class::Bulk, proposals: Proposals::new() }
    }
}

impl Unsets {
    /// Whether the store has room for the retractions of a key and of all marked ones, unless other members fill it before
    /// the last step.
    fn fit(&self, store: &Store, cx: &Context, key: &[u8]) -> bool {
        // Each part of one key is in a log of its own. A name takes up to two stamps.
        let parts = if store.has_marks() { store.len() } else { store.log_count() } as usize;
        let names = ContributionWriter::stamps_max(value_len_max(cx, key)).saturating_sub(self.proposals.len()) / 2;
        if names == 0 {
            return false;
        }
        let count = parts.div_ceil(names);
        let bytes = count * (RETRACTION_LEN + key.len() + self.proposals.len() * Stamp::LEN) + 2 * parts * Stamp::LEN;
        store.log_count() as usize + count <= Store::log_slots(&cx.params.limits)
            && store.has_room_for(2 * count, bytes)
    }

    /// Writes a retraction of the marked entry `first`, and fills it from a marked list of its key. Only takes the mark
    /// if `first` needs none. Returns the cost. After a refusal, the remaining entries of the key count again.
    fn retract_from(
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        (first, list): (EntrySlot, EntrySlot),
    ) -> u32 {
        let Some(key) = needs_name(states.reader(), first).and_then(|held| Key::new(held.key)) else {
            states.store.unmark(first);
            return Budget::CHANGE;
        };
        let (Self { class, proposals }, mut count) = (states.unsets.clone(), 1);
        let written = states.retract(cx, members, (key.as_bytes(), class), &proposals, |states, writer| {
            let keys = states.reader();
            let slots = core::iter::once(first).chain(keys.store.list_from(list).filter(|slot| *slot != first));
            count = name_some(slots.take(LOOKS_MAX).filter_map(|slot| needs_name(keys, slot)), writer);
            count > 0
        });
        if written.is_err() {
            cx.counters.state_refused += 1;
            states.store.unmark_key(key.as_bytes());
        } else if states.store.is_marked(first) {
            // A memory error has changed its key, so the retraction has not found it.
            states.store.unmark(first);
        }
        NAME * count
    }
}

/// Lists entries as far as they fit, and returns their number.
fn name_some<'a>(entries: impl Iterator<Item = Held<'a>>, writer: &mut ContributionWriter<'_>) -> u32 {
    let before = writer.stamp_count();
    let count = entries.take_while(|held| name(held, writer)).count() as u32;
    // If not even one entry fits with all its copies, its own stamp has to do.
    count.max((writer.stamp_count() > before).into())
}

/// Returns a marked entry, unless the unset has not seen it. It may be superseded, because a member of a protocol version
/// below 4 has taken it over since. Its name then removes that copy.
fn needs_name(keys: Reader<'_>, slot: EntrySlot) -> Option<Held<'_>> {
    keys.held_at(slot).filter(|_| !keys.estimates.has_lapsed(slot))
}

impl States {
    /// Overwrites the entries of a shared key that this node's last write had no room to list.
    pub(super) fn retract_the_rest(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        rule: MergeRule,
    ) -> Result<(), Refusal> {
        let (key, store) = (write.key, &self.store);
        let proposals = self.folds.open_proposals(&self.installed).collect();
        let is_more_urgent = store.has_marks() && (self.unsets.class as u8) < write.class as u8;
        let class = if is_more_urgent { self.unsets.class } else { write.class };
        let unsets = Unsets { class, proposals };
        let (own, is_unset) = (self.writers.last_contribution, write.op == SharedOp::Unset);
        let is_wanted = move |shape: Shape| must_name(rule, is_unset, shape);
        let is_long = store.contributions_left(key, is_wanted).nth((self.jobs.step().left() / NAME) as usize).is_some();
        // The caller cannot learn of a later refusal.
        if is_long && unsets.fit(store, cx, key) && self.store.mark_unset(key, is_wanted) {
            let new = own.and_then(|own| self.reader().contribution_in(own, key)).map(|held| held.slot);
            new.filter(|slot| self.store.is_marked(*slot)).into_iter().for_each(|slot| self.store.unmark(slot));
            self.unsets = unsets.clone();
            self.jobs.wake(cx);
        }
        let is_other = move |held: &Held<'_>| Some(held.stamp.log()) != own;
        // The loop ends, because each retraction overwrites something or is refused.
        while self.reader().first_counting(key, is_wanted).any(|held| is_other(&held)) {
            self.retract(cx, members, (key, write.class), &unsets.proposals, |states, writer| {
                name_some(states.reader().first_counting(key, is_wanted).filter(is_other), writer) > 0
            })?;
        }
        Ok(())
    }

    /// Takes a step of the unsets. Each entry that a retraction lists leaves its marked list.
    pub(crate) fn continue_unsets(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        while self.store.has_marks() {
            let Some(first) = self.store.marked_list_from(EntrySlot::FIRST).filter(|_| budget.take(1)) else { return };
            budget.spend(Unsets::retract_from(self, cx, members, (first, first)));
        }
        self.resume_survey(cx, members);
    }

    /// Retracts the marked parts of an owner now, because its page may replace them by ones that still have their content.
    /// An entry that waits for a gap loses its mark, since the unset has not seen it.
    pub(in crate::state) fn retract_before_page(&mut self, cx: &mut Context, members: &Members, owner: NodeId) {
        let mut from = EntrySlot::FIRST;
        while let Some(first) = self.store.has_marks().then(|| self.store.marked_list_from(from)).flatten() {
            let store = &self.store;
            let is_due = |slot: &EntrySlot| store.shape_of(*slot).is_some_and(Shape::is_part) && store.is_marked(*slot);
            let marked = store.contributions_by(owner, store.key(first)).find(is_due);
            match marked {
                Some(slot) => _ = Unsets::retract_from(self, cx, members, (slot, first)),
                None => from = first.next(),
            }
        }
    }
}
