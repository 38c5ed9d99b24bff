//! Computes the elements of a shared set (an observed-remove set), and writes this node's [contribution](super) to it.
//!
//! A contribution has the elements that its log has added, and removals of the elements of other logs. Each write
//! repeats a removal until the element is [gone everywhere](super::cleaning).
//!
//! A removal counts even if its contribution is superseded. Otherwise an unset that has seen the removal, but not the
//! addition, would bring the element back.
//!
//! Each member that has inserted an element has an addition of its own. So a removal takes the additions in chunks, and
//! an insertion looks only at a sample.

use arrayvec::ArrayVec;

use super::values::{Bits, Held, is_set};
use super::{SharedOp, SharedWrite};
use crate::bounded::{EntrySlot, scatter};
use crate::context::Context;
use crate::members::Members;
use crate::state::Reader;
use crate::state::encoding::{Dot, ElementsWriter, Removals, elements_of};
use crate::state::store::{Budget, FEW, LogId, LogKind, Mention, Shape, Stamp};
use crate::types::{NodeId, Span};
use crate::wire::shared_hash;

/// The maximum number of elements in one entry, rounded up.
const ELEMENTS_MAX: usize = 256;

/// The number of additions that a removal takes at once. About as many fit into an entry.
pub(crate) const CHUNK: usize = 64;
/// An insertion removes up to this many additions of the same element by writers that have gone. Otherwise each restart
/// of a program that inserts its name would leave an entry.
const DUPLICATES_REMOVED: usize = 8;

/// An element of a set, with the id of the write that added it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub dot: Dot,
    pub element: &'a [u8],
}

/// One bit for each addition in an entry.
type ElementBits = Bits<{ ELEMENTS_MAX / 64 }>;

/// Whether an entry of a set lists the removal of an addition.
pub(super) fn lists_removal(held: &Held<'_>, dot: Dot) -> bool {
    Removals::of(held.content).any(|gone| gone == dot)
}

/// Whether `remover` removes the addition `dot`. An [inexact](Removals::inexact_of) removal refers to the element by
/// `holder`, the member whose contribution stores it, and not by the member that added it.
fn removes(remover: &Held<'_>, holder: NodeId, dot: Dot) -> bool {
    lists_removal(remover, dot)
        || dot.owner != holder && Removals::inexact_of(remover.content).any(|gone| gone == Dot { owner: holder, ..dot })
}

fn has_dot(held: &Held<'_>, dot: Dot) -> bool {
    is_set(held) && elements_of(held.stamp.owner, held.content).any(|(found, _)| found == dot)
}

impl<'a> Reader<'a> {
    /// Returns the additions to a set that were not removed, grouped by contribution.
    pub(crate) fn elements(self, key: &'a [u8]) -> impl Iterator<Item = Element<'a>> + 'a {
        let has_removals = self.store.has_shape(key, Shape::has_removals);
        self.counting(key).filter(is_set).flat_map(move |holder| self.elements_unless_removed(holder, has_removals))
    }

    /// Returns the additions that were not removed in a contribution that [counts](Self::counted).
    pub(super) fn elements_in(self, holder: Held<'a>) -> impl Iterator<Item = Element<'a>> + 'a {
        self.elements_unless_removed(holder, self.store.has_shape(holder.key, Shape::has_removals))
    }

    /// Like [`Self::elements_in`]. `has_removals` says whether any entry of the set has removals.
    fn elements_unless_removed(self, holder: Held<'a>, has_removals: bool) -> impl Iterator<Item = Element<'a>> + 'a {
        let removed = if has_removals { self.removed_in(&holder) } else { Bits::NONE };
        elements_of(holder.stamp.owner, holder.content).enumerate().filter_map(move |(nth, (dot, element))| {
            let is_removed = removed.get(nth)
                || holder
                    .unset_upto
                    .is_some_and(|unset| dot.log() == holder.stamp.log() && u64::from(dot.tag) <= unset.version);
            // The holder may have taken the element over, as a copy or among its own elements.
            let copy = || holder.copies(&holder.stamp).find(|copy| copy.stamp.log() == dot.log());
            let counts = dot.log() == holder.stamp.log() || copy().is_none_or(|copy| self.copy_counts(&holder, &copy));
            (!is_removed && counts).then_some(Element { dot, element })
        })
    }

    /// Like [`Self::elements_in`], for any entry.
    pub(super) fn elements_left(self, held: Held<'a>) -> impl Iterator<Item = Element<'a>> + 'a {
        self.counted(held).filter(is_set).into_iter().flat_map(move |holder| self.elements_in(holder))
    }

    /// Whether an entry of a set counts, but has no element left.
    pub(super) fn is_empty_part(self, held: Held<'a>) -> bool {
        self.counted(held).is_some_and(|holder| self.elements_in(holder).next().is_none())
    }

    /// Returns a bit for each addition in a contribution, set if the addition was removed.
    fn removed_in(self, holder: &Held<'a>) -> ElementBits {
        let (log, mut removed) = (holder.stamp.log(), Bits::NONE);
        let dots: ArrayVec<Dot, ELEMENTS_MAX> = elements_of(log.owner, holder.content).map(|(dot, _)| dot).collect();
        if dots.iter().all(|dot| dot.log() == log) {
            return self.removed_among(holder.key, log, &dots);
        }
        // The elements were taken over from other logs.
        for (nth, dot) in dots.iter().enumerate() {
            let aliases = [*dot, Dot { owner: log.owner, ..*dot }];
            let mut removers = aliases.into_iter().flat_map(|it| self.mentioning(holder.key, Mention::Removal(it)));
            if removers.any(|by| is_set(&by) && removes(&by, log.owner, *dot)) {
                removed.set(nth);
            }
        }
        removed
    }

    /// Like [`Self::removed_in`], for additions that are all of one log.
    fn removed_among(self, key: &'a [u8], log: LogId, dots: &[Dot]) -> ElementBits {
        let (hash, mut removed) = (shared_hash(key), Bits::NONE);
        for (nth, dot) in dots.iter().enumerate() {
            if removed.get(nth) {
                continue;
            }
            // All members may have removed the same addition. One of them is enough, and often has the next ones too.
            let removers = self.store.mentioning_from(key, hash, Mention::Removal(*dot), None);
            for by in removers.filter_map(|(_, slot)| self.held_at(slot)).filter(is_set) {
                for gone in Removals::of(by.content).filter(|gone| gone.log() == log) {
                    dots.iter().enumerate().filter(|(_, it)| it.tag == gone.tag).for_each(|(at, _)| removed.set(at));
                }
                if removed.get(nth) {
                    break;
                }
            }
        }
        removed
    }

    /// Returns the entries of a set that have an addition.
    fn holders_with(self, key: &'a [u8], dot: Dot) -> impl Iterator<Item = Held<'a>> + 'a {
        self.holders_of(dot.log(), key).filter(move |held| has_dot(held, dot))
    }

    /// Whether the next entry of a log has to list the removal of an addition, since no other entry does.
    fn lacks_removal(self, log: LogId, key: &'a [u8], dot: Dot) -> bool {
        // The new entry lacks the log's own addition, so only a copy of that needs a removal.
        let is_own = self.holders_with(key, dot).map(|held| held.stamp.log()).eq([log]);
        let mut removers = self.mentioning(key, Mention::Removal(dot)).filter(is_set);
        !is_own && !removers.any(|by| lists_removal(&by, dot))
    }

    /// Returns the entries of a set that may have additions of a log: its own, and those that have taken some over.
    fn holders_of(self, log: LogId, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        let has_taken_over = move |held: &Held<'_>| {
            is_set(held)
                && held.stamp.log().kind() == LogKind::Named
                && held.stamp.log() != log
                && elements_of(held.stamp.owner, held.content).any(|(dot, _)| dot.log() == log)
        };
        self.contribution_in(log, key).into_iter().chain(self.takers(key).filter(has_taken_over))
    }

    /// Encodes the content of the set contribution with the stamp `next`, which removes `additions` unless another
    /// entry does. Returns its length, and whether all new removals fit. Returns `None` if the content cannot take the new element,
    /// or not even one new removal.
    pub(super) fn encode_set(
        self,
        cx: &Context,
        members: &Members,
        next: Stamp,
        write: &SharedWrite<'_>,
        additions: &[Dot],
        buf: &mut [u8],
    ) -> Option<(usize, bool)> {
        let (SharedOp::Insert(subject) | SharedOp::Remove(subject)) = write.op else { return None };
        let (key, log, inserts) = (write.key, next.log(), matches!(write.op, SharedOp::Insert(_)));
        let mut writer = ElementsWriter::new(buf)?;
        for Element { dot, element } in self.holders_of(log, key).flat_map(|held| self.elements_left(held)) {
            if element != subject && dot.log() == log {
                writer.add_element(dot.generation, dot.tag, element)?;
            }
        }
        if inserts {
            writer.add_element(next.life, u32::try_from(next.version).ok()?, subject)?;
        }
        if let Some(former) = self.contribution_in(log, key).filter(is_set) {
            self.needed_removals(cx, members, former).try_for_each(|dot| writer.add_removal(dot))?;
        }
        let (mut listed, mut is_whole) = (Chunk::new(), true);
        for dot in additions.iter().copied().filter(|dot| self.lacks_removal(log, key, *dot)) {
            is_whole = writer.add_removal(dot).is_some();
            if !is_whole {
                break;
            }
            listed.push(dot);
        }
        for holder in listed.iter().flat_map(|dot| self.holders_with(key, *dot)).filter(|held| held.stamp.log() != log)
        {
            self.adopt_removals(&holder, &mut writer);
        }
        (inserts || is_whole || !listed.is_empty()).then(|| (writer.finish(), is_whole || inserts))
    }

    /// Copies, as far as they fit, the removals in the entry `from` that refer to entries that still have elements.
    /// Then `from` can be dropped. Otherwise it would have to stay for its removals, the entry that removes its
    /// elements would have to stay too, and so on.
    fn adopt_removals(self, from: &Held<'_>, writer: &mut ElementsWriter<'_>) {
        // Successive removals are usually of the same entry.
        let mut last = None;
        let mut has_any = |held: Held<'_>| {
            let known = last.filter(|(slot, _)| *slot == held.slot);
            last.insert(known.unwrap_or_else(|| (held.slot, self.elements_left(held).next().is_some()))).1
        };
        for dot in Removals::of(from.content) {
            if self.holders_with(from.key, dot).any(&mut has_any) {
                let _left_out_if_full = writer.add_removal(dot);
            }
        }
    }

    /// Encodes the content of an entry without the elements that are gone, and the removals that are no longer needed.
    pub(super) fn encode_rest(self, cx: &Context, members: &Members, held: Held<'a>, buf: &mut [u8]) -> Option<usize> {
        let mut writer = ElementsWriter::new(buf)?;
        self.elements_left(held).try_for_each(|it| writer.add_element(it.dot.generation, it.dot.tag, it.element))?;
        self.needed_removals(cx, members, held).try_for_each(|dot| writer.add_removal(dot))?;
        Some(writer.finish())
    }

    fn needed_removals(self, cx: &Context, members: &Members, held: Held<'a>) -> impl Iterator<Item = Dot> {
        let age = self.store.get(held.slot).born.age(cx.now());
        Removals::of(held.content).filter(move |dot| self.needs_removal(cx, members, held.key, *dot, age))
    }

    /// Whether a removal of this age is still needed to keep its element out.
    pub(super) fn needs_removal(self, cx: &Context, members: &Members, key: &[u8], dot: Dot, age: Span) -> bool {
        let added = dot.log().at(dot.tag.into());
        self.is_unseen(&added)
            || self.holders_with(key, dot).next().is_some()
            || !self.is_gone_everywhere(cx, members, key, added, age)
    }

    /// Whether an entry that was unset has to stay for its removals.
    pub(super) fn needs_removals_after_unset(self, cx: &Context, members: &Members, held: &Held<'a>) -> bool {
        // Nothing shows that another member has an unset by the entry's own process, which may have ended with it.
        let process = |held: &Held<'_>| self.store.writer_of(held.stamp.log()).map(|writer| writer.boot);
        let is_unset_by_writer =
            process(held).is_some() && self.superseders_of(held).take(FEW).all(|by| process(&by) == process(held));
        self.keeps_elements_out(cx, held)
            || is_unset_by_writer && self.needed_removals(cx, members, *held).next().is_some()
    }

    /// Whether an element would count at some member without the removals in a superseded contribution.
    fn keeps_elements_out(self, cx: &Context, held: &Held<'_>) -> bool {
        if !is_set(held) {
            return false;
        }
        let mut last_unset: Option<Stamp> = None;
        Removals::of(held.content).any(|dot| {
            // Successive removals are usually of the same log.
            let unset = match last_unset {
                Some(unset) if unset.log() == dot.log() => unset,
                Some(_) | None => *last_unset.insert(self.last_unset_beside(cx, held, dot.log())),
            };
            !unset.covers(&dot.log().at(dot.tag.into())) && self.may_be_held_beside(cx, held, dot)
        })
    }

    /// Returns the last write of a log that all members should know as unset without `held`, or else the version 0.
    fn last_unset_beside(self, cx: &Context, held: &Held<'_>, log: LogId) -> Stamp {
        /// Each unset leads to another check when it settles, so this one need not look at all of them.
        const TRIED: usize = 256;
        let is_wanted = |other: &Held<'_>| other.slot != held.slot && self.is_at_all_members(cx, other.slot);
        self.last_named(held.key, log.at(u64::MAX), TRIED, |_| true, is_wanted).map_or(log.at(0), |named| named.stamp)
    }

    /// Whether some member may have an addition in another entry than `held`.
    fn may_be_held_beside(self, cx: &Context, held: &Held<'_>, dot: Dot) -> bool {
        // Other members may still have the former entry of a log that has dropped the element.
        let may_have_it = |other: Held<'_>| {
            has_dot(&other, dot) || other.stamp.log() == dot.log() && !self.is_at_all_members(cx, other.slot)
        };
        self.is_unseen(&dot.log().at(dot.tag.into()))
            || self.holders_of(dot.log(), held.key).filter(|other| other.slot != held.slot).any(may_have_it)
    }
}

pub(super) type Chunk = ArrayVec<Dot, CHUNK>;

impl<'a> Reader<'a> {
    fn additions_in(self, held: Held<'a>, element: &'a [u8]) -> impl Iterator<Item = Dot> + 'a {
        self.elements_left(held).filter(move |found| found.element == element).map(|found| found.dot)
    }

    /// Returns as many additions of an element as a step may change, from a position in the index on, and whether
    /// they are the last. Advances `position` to where the search goes on once they are removed.
    pub(super) fn additions_from(
        self,
        key: &'a [u8],
        element: &'a [u8],
        position: &mut Option<u32>,
        step: Budget,
    ) -> (Chunk, bool) {
        let (mut chunk, len_max) = (Chunk::new(), CHUNK.min(step.left().div_ceil(Budget::CHANGE).max(1) as usize));
        for (at, slot) in self.store.mentioning_from(key, shared_hash(key), Mention::Element(element), *position) {
            *position = Some(at);
            for dot in self.held_at(slot).into_iter().flat_map(|held| self.additions_in(held, element)) {
                if chunk.len() == len_max {
                    return (chunk, false);
                }
                chunk.push(dot);
            }
        }
        (chunk, true)
    }

    /// Returns a log for which `is_own` holds, and whose entry has an element. Looks at `additions` and a few others.
    pub(super) fn own_holder(
        self,
        key: &'a [u8],
        element: &'a [u8],
        additions: &[Dot],
        is_own: impl Fn(LogId) -> bool,
    ) -> Option<LogId> {
        let holders = self.store.mentioning(key, Mention::Element(element)).take(CHUNK);
        additions
            .iter()
            .map(|dot| dot.log())
            .chain(holders.map(|slot| self.store.stamp_of(slot).log()))
            .find(|log| is_own(*log))
    }

    /// Returns some additions of an element by writers that have gone. Each write looks at another sample, since entries
    /// stay in the index after their addition was removed.
    pub(super) fn duplicates(self, members: &Members, key: &'a [u8], element: &'a [u8], write: Stamp) -> Chunk {
        let seed = scatter(write.owner.as_u64() as u32 ^ write.life ^ write.version as u32);
        let sample = self.store.sample_mentioning(key, Mention::Element(element), CHUNK, seed);
        let has_gone = |slot: &EntrySlot| self.writer_slot(&members.table, self.store.get(*slot).log()).is_none();
        let holders = sample.filter(has_gone).filter_map(|slot| self.held_at(slot));
        holders.flat_map(|held| self.additions_in(held, element)).take(DUPLICATES_REMOVED).collect()
    }

    /// Returns the elements that the entry in a slot gives to a set, each with its addition.
    #[cfg(feature = "net")]
    pub(crate) fn additions_at(self, slot: EntrySlot) -> impl Iterator<Item = (Dot, &'a [u8])> + 'a {
        let all = self.held_at(slot).into_iter().flat_map(move |held| self.elements_left(held));
        all.map(|found| (found.dot, found.element))
    }
}
