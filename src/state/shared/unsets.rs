//! Completes a write whose entry had no room to list all that it overwrites, by *retractions*: entries without a value.
//!
//! For a key with many [parts](Shape::is_part) or concurrent values this is a [job](crate::state::jobs). The write marks
//! the entries that it has seen, and from then on they do not count here. Each step lists some of them in a retraction.
//! Views, snapshots, surveys and folds wait for the last one.

use super::SharedWrite;
use super::overwriting::{Proposals, must_name, name};
use super::values::Held;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::{Contribution, ContributionWriter};
use crate::state::keys::write::{full_refusal, no_log_refusal, value_len_max};
use crate::state::reader::Reader;
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Budget, Full, LogId, Shape, Stamp, Store, Used};
use crate::types::{Class, NodeId, Refusal};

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

/// The retractions that a write needs.
#[derive(Clone, Copy)]
struct Need<'a> {
    key: &'a [u8],
    proposals: usize,
    /// The number of entries to list, and whether they may have totals. Each then takes two stamps.
    names: usize,
    has_totals: bool,
    /// The room for the write itself, if that is still to come.
    besides: Used,
}

impl<'a> Need<'a> {
    /// Returns an upper bound for the retractions of a key and of all marked ones.
    fn at_most(store: &Store, key: &'a [u8], proposals: usize) -> Self {
        // Each entry of one key is in a log of its own.
        let names = if store.has_marks() { store.len() } else { store.log_count() } as usize;
        Self { key, proposals, names, has_totals: true, besides: Used::default() }
    }

    /// Checks that the store has room for them.
    fn check(self, store: &Store, cx: &Context) -> Result<(), Refusal> {
        let (max, stamps_per_name) = (value_len_max(cx, self.key), 1 + usize::from(self.has_totals));
        let names_max = ContributionWriter::stamps_max(max).saturating_sub(self.proposals) / stamps_per_name;
        if names_max == 0 {
            return Err(Refusal::ValueTooLong { got: max + 1, max });
        }
        let count = self.names.div_ceil(names_max);
        let stamps = count * self.proposals + stamps_per_name * self.names;
        let bytes = count * (RETRACTION_LEN + self.key.len()) + stamps * Stamp::LEN + self.besides.bytes;
        let entries = 2 * count + self.besides.entries;
        // Each log has a header and an entry.
        if store.log_count() as usize + entries / 2 > Store::log_slots(&cx.params.limits) {
            Err(no_log_refusal(cx))
        } else if store.has_room_for(entries, bytes) {
            Ok(())
        } else {
            Err(full_refusal(cx, if store.has_room_for(entries, 0) { Full::Bytes } else { Full::Entries }))
        }
    }
}

impl Unsets {
    /// Makes room for the next entry of a log, and for the retractions that it needs. If a write were refused after its entry,
    /// it would count nevertheless.
    pub(super) fn make_room(
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        (log, key): (LogId, &[u8]),
        value: &[u8],
    ) -> Result<(), Refusal> {
        let (store, proposals) = (&states.store, states.folds.open_proposals(&states.installed).count());
        let entries = 1 + usize::from(store.find_log(log.owner, log.generation).is_none());
        let besides = Used { entries, bytes: RETRACTION_LEN + key.len() + value.len() };
        let mut need = Need { besides, ..Need::at_most(store, key, proposals) };
        let Some(new) = Contribution::read(value).filter(|_| need.check(store, cx).is_err()) else { return Ok(()) };
        (need.names, need.has_totals) = (0, false);
        for held in states.reader().to_name(log, key, new.head).filter(|held| !new.supersedes(&held.stamp)) {
            need.names += 1 + held.copied_stamps().count();
            need.has_totals |= held.since().is_some();
        }
        while let Err(refusal) = need.check(&states.store, cx) {
            if matches!(refusal, Refusal::ValueTooLong { .. }) {
                return Err(refusal);
            }
            if !states.free_room(cx, members, &Replaced::new()) {
                states.note_refusal(cx, members);
                return Err(refusal);
            }
        }
        Ok(())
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
    ) -> Result<(), Refusal> {
        let (key, store, keys) = (write.key, &self.store, self.reader());
        let new = self.writers.last_contribution.and_then(|log| keys.contribution_in(log, key));
        let Some((own, log, head)) = new.map(|new| (new.slot, new.stamp.log(), new.head)) else { return Ok(()) };
        let proposals = self.folds.open_proposals(&self.installed).collect();
        let is_more_urgent = store.has_marks() && (self.unsets.class as u8) < write.class as u8;
        let class = if is_more_urgent { self.unsets.class } else { write.class };
        let unsets = Unsets { class, proposals };
        let per_step = (self.jobs.step().left() / NAME) as usize;
        // A mark covers a whole list. So if many entries are far ahead, the write names all that have a clock.
        let has_many_ahead = keys.slots_ahead(key, head).filter(|slot| *slot != own).nth(per_step).is_some();
        let is_wanted = |shape: Shape| must_name(&head, shape) || has_many_ahead && shape.has_clock();
        let is_long = store.contributions_left(key, is_wanted).nth(per_step).is_some();
        // The caller cannot learn of a later refusal.
        let fits = || Need::at_most(store, key, unsets.proposals.len()).check(store, cx).is_ok();
        if is_long && fits() && self.store.mark_unset(key, is_wanted) {
            if self.store.is_marked(own) {
                self.store.unmark(own);
            }
            self.unsets = unsets.clone();
            self.jobs.wake(cx);
        }
        // The loop ends, because each retraction overwrites something or is refused.
        while self.reader().to_name(log, key, head).next().is_some() {
            self.retract(cx, members, (key, write.class), &unsets.proposals, |states, writer| {
                name_some(states.reader().to_name(log, key, head), writer) > 0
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
