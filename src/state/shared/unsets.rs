//! Completes a write whose entry had no room to list all that it overwrites, by *retractions*: entries without a value.
//!
//! For a key with many [parts](Shape::is_part) or concurrent values this is a [job](crate::state::jobs). The write marks
//! the entries that it has seen, and from then on they do not count here. Each step lists some of them in a retraction.
//! Views, snapshots, surveys and folds wait for the last one. The write is refused unless there is room for all retractions,
//! and the store then keeps that room for them.

use core::iter::once;

use super::SharedWrite;
use super::overwriting::{must_name, name};
use super::values::Held;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::state::chains::earlier_generations;
use crate::state::encoding::{Contribution, ContributionHead, ContributionWriter};
use crate::state::keys::write::{full_refusal, no_log_refusal, value_len_max};
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Budget, Full, LogId, LogRoom, Shape, Stamp};
use crate::state::{Reader, States};
use crate::types::{Class, MergeRule, Refusal};
use crate::wire::WholePage;

/// The cost of listing an entry. Each name is stored and indexed, so one full retraction takes a step.
const NAME: u32 = 2 * Budget::CHANGE;
/// To fill a retraction, this many marked entries are looked at. That is more than fit, since some may need no name.
const LOOKS_MAX: usize = 256;
/// An upper bound for the bytes that a retraction and the header of its log take, without the key and the names.
const RETRACTION_LEN: usize = 64;
/// A write frees at most about this many entries for its retractions. A job frees more, so a later attempt may succeed.
const FREED_MAX: u32 = 64;

/// The settings of the retractions that the marked entries wait for.
#[derive(Debug)]
pub(crate) struct Unsets {
    class: Class,
}

/// Returns the most stamps that it takes to name an entry of this shape, in a retraction with room for `stamps_max`.
fn stamps_to_name(shape: Shape, stamps_max: usize) -> usize {
    match shape.rule {
        _ if shape.is_taker() => stamps_max.max(1),
        Some(MergeRule::Counter) if shape.is_in_totals() => 2,
        // It may be a checkpoint's total, which is named with its checksum.
        Some(MergeRule::Counter | MergeRule::Max | MergeRule::Min) if !shape.is_in_totals() => stamps_max.clamp(1, 2),
        Some(_) | None => 1,
    }
}

impl Default for Unsets {
    fn default() -> Self {
        Self { class: Class::Bulk }
    }
}

/// The entries of a key that a write must list.
#[derive(Clone, Copy)]
struct Targets<'a> {
    key: &'a [u8],
    head: ContributionHead,
    /// The number of entries whose time is too far ahead to follow, or `None` if a step could not list them. A mark covers a
    /// whole list, so the write then names all entries that have a clock.
    ahead: Option<usize>,
}

impl<'a> Targets<'a> {
    /// `own` is the entry of the write, once that is stored.
    fn of(states: &States, key: &'a [u8], head: ContributionHead, own: Option<EntrySlot>) -> Self {
        let ahead = states.reader().slots_ahead(key, head).filter(|slot| Some(*slot) != own);
        let count = ahead.take(names_per_step(states) + 1).count();
        Self { key, head, ahead: (count <= names_per_step(states)).then_some(count) }
    }

    /// Whether they include all entries of a shape.
    fn has_all(&self, shape: Shape) -> bool {
        must_name(&self.head, shape) || self.ahead.is_none() && shape.has_clock()
    }

    /// Returns an upper bound for the room that their retractions take. It follows from the lengths of the lists.
    fn room(&self, states: &States, cx: &Context) -> Result<LogRoom, Refusal> {
        let max = value_len_max(cx, self.key);
        let stamps_max = ContributionWriter::stamps_max(max);
        let lists = states.store.lists_left(self.key).filter(|(shape, _)| self.has_all(*shape));
        let ahead = self.ahead.filter(|count| *count > 0).map(|count| (1, count));
        let (mut entries, mut stamps) = (0, 0);
        for (each, len) in lists.map(|(shape, len)| (stamps_to_name(shape, stamps_max), len)).chain(ahead) {
            if each > stamps_max {
                return Err(Refusal::ValueTooLong { got: max + 1, max });
            }
            entries += len.div_ceil(stamps_max / each);
            stamps += len * each;
        }
        let bytes = entries * (RETRACTION_LEN + self.key.len()) + stamps * Stamp::LEN;
        // The log of unsets may be new, and then needs a header.
        let logs = entries.min(1);
        Ok(LogRoom { logs, entries: entries + logs, bytes })
    }
}

/// Returns the number of entries that one step may list.
fn names_per_step(states: &States) -> usize {
    (states.jobs.step().left() / NAME) as usize
}

impl Unsets {
    /// Makes room for the next entry of a log, and for the retractions that it needs. If a write were refused after its entry,
    /// it would count nevertheless.
    pub(super) fn make_room(
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        log: LogId,
        key: &[u8],
        value: &[u8],
        expires: bool,
    ) -> Result<(), Refusal> {
        let Some(new) = Contribution::read(value) else { return Ok(()) };
        let logs = usize::from(states.store.find_log(log.owner, log.generation).is_none());
        let own = LogRoom { logs, entries: 1 + logs, bytes: RETRACTION_LEN + key.len() + value.len() };
        let need = own + Targets::of(states, key, for_names(new.head, expires), None).room(states, cx)?;
        let len_min = states.store.len().saturating_sub(FREED_MAX);
        loop {
            let store = &states.store;
            let refusal = if !store.has_room_for_logs(need.logs) {
                no_log_refusal(cx)
            } else if !store.has_room_for(need.entries, need.bytes) {
                full_refusal(cx, if store.has_room_for(need.entries, 0) { Full::Bytes } else { Full::Entries })
            } else {
                return Ok(());
            };
            if store.len() < len_min || !states.free_room(cx, members, &Replaced::new()) {
                states.note_refusal(cx, members);
                return Err(refusal);
            }
        }
    }

    /// Writes a retraction of the marked entry `first`, and fills it from a marked list of its key. Only takes the mark
    /// if `first` needs none. Returns the cost. After a refusal, the remaining entries of the key count again.
    fn retract_from(
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        first: EntrySlot,
        list: EntrySlot,
    ) -> u32 {
        let Some(key) = needs_name(states.reader(), first).map(|held| Key::of_entry(held.key)) else {
            states.store.unmark(first);
            return Budget::CHANGE;
        };
        let (class, mut count) = (states.unsets.class, 1);
        let used_max = states.store.used() + core::mem::take(&mut states.store.for_unsets);
        let written = states.retract(cx, members, key.as_bytes(), class, |states, writer| {
            let keys = states.reader();
            let slots = core::iter::once(first).chain(keys.store.list_from(list).filter(|slot| *slot != first));
            count = name_some(slots.take(LOOKS_MAX).filter_map(|slot| needs_name(keys, slot)), writer);
            count > 0
        });
        if written.is_err() {
            cx.counters.state_refused += 1;
            states.store.unmark_key(key.as_bytes());
        }
        states.store.for_unsets = used_max.saturating_sub(states.store.used());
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

/// Returns a marked entry, unless the unset has not seen it. It may be superseded, because an entry from an old data
/// folder has taken it over. Its name then removes that copy.
fn needs_name(keys: Reader<'_>, slot: EntrySlot) -> Option<Held<'_>> {
    keys.held_at(slot).filter(|_| !keys.estimates.seems_expired(slot))
}

/// Returns the head by which a write chooses its targets. One that `expires` cannot rely on its time.
const fn for_names(head: ContributionHead, expires: bool) -> ContributionHead {
    if expires { ContributionHead { rule: MergeRule::Conflict, ..head } } else { head }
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
        let log = self.writers.last_contribution.and_then(|log| store.find_log(log.owner, log.generation));
        let new = log.and_then(|log| keys.held_at(store.last_up_to(log, u64::MAX)?));
        let Some((own, log, head)) = new.map(|new| (new.slot, new.stamp.log(), new.head)) else { return Ok(()) };
        let head = for_names(head, store.get(own).has_ttl());
        let is_more_urgent = store.has_marks() && (self.unsets.class as u8) < write.class as u8;
        let class = if is_more_urgent { self.unsets.class } else { write.class };
        let targets = Targets::of(self, key, head, Some(own));
        let is_long = store.contributions_left(key, |shape| targets.has_all(shape)).nth(names_per_step(self)).is_some();
        let used_max = store.used() + store.for_unsets + targets.room(self, cx).unwrap_or_default();
        let is_marked = is_long && self.store.mark_unset(key, |shape| targets.has_all(shape));
        if is_marked {
            if self.store.is_marked(own) {
                self.store.unmark(own);
            }
            self.unsets.class = class;
            self.jobs.wake(cx);
        }
        // The loop ends, because each retraction overwrites something or is refused.
        while self.reader().to_name(log, key, head).next().is_some() {
            self.retract(cx, members, key, write.class, |states, writer| {
                name_some(states.reader().to_name(log, key, head), writer) > 0
            })?;
        }
        if is_marked {
            self.store.for_unsets = used_max.saturating_sub(self.store.used());
        }
        Ok(())
    }

    /// Takes a step of the unsets. Each entry that a retraction lists leaves its marked list.
    pub(crate) fn continue_unsets(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        while self.store.has_marks() {
            let Some(first) = self.store.marked_list_from(EntrySlot::FIRST).filter(|_| budget.take(1)) else { return };
            budget.spend(Unsets::retract_from(self, cx, members, first, first));
        }
        self.store.for_unsets = LogRoom::default();
        self.resume_survey(cx, members);
    }

    /// Retracts the marked parts that a page may replace by ones that still have their content: those of its log, and those of
    /// the earlier generations that it names. An entry that waits for a gap loses its mark, since the unset has not seen it.
    pub(crate) fn retract_before_page(&mut self, cx: &mut Context, members: &Members, page: &WholePage<'_>) {
        let mut from = EntrySlot::FIRST;
        while let Some(first) = self.store.has_marks().then(|| self.store.marked_list_from(from)).flatten() {
            let store = &self.store;
            let is_due = |slot: &EntrySlot| store.shape_of(*slot).is_some_and(Shape::is_part) && store.is_marked(*slot);
            let (key, log) = (store.key(first), LogId { owner: page.head().owner, generation: page.head().life });
            let drafts =
                page.entries().map(|entry| entry.draft).filter(|draft| draft.nature.shared && draft.key == key);
            let earlier = drafts.flat_map(|draft| earlier_generations(log, draft.value)).map(|named| named.log());
            let marked = once(log).chain(earlier).flat_map(|log| store.contributions_by(log, key)).find(is_due);
            match marked {
                Some(slot) => {
                    Unsets::retract_from(self, cx, members, slot, first);
                    // The list may now begin in a lower slot.
                    from = EntrySlot::FIRST;
                }
                None => from = first.next(),
            }
        }
    }
}
