//! Computes the elements of a shared set (an observed-remove set), and writes this node's [contribution](super) to it.
//!
//! A contribution has the elements that its log has added, and removals of the elements of other logs. Each write
//! repeats a removal until the element's log has dropped the element or is [closed](crate::state::checkpoints).
//!
//! A removal counts even if its contribution is superseded. Otherwise an unset that has seen the removal, but not the
//! addition, would bring the element back.

use arrayvec::ArrayVec;

use super::values::{BATCH, BatchBits, Held, is_set};
use super::{SharedOp, SharedWrite};
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::{Dot, ElementsWriter, Removals, elements_of};
use crate::state::reader::Reader;
use crate::state::store::{LogKind, Stamp};
use crate::types::NodeId;

/// An insertion removes up to this many additions of the same element by writers that have gone. Otherwise each restart
/// of a program that inserts its name would leave an entry.
const DUPLICATES_REMOVED: usize = 8;
/// The maximum number of iterations in which [`States::drop_spent_sets`] searches for a fixed point.
const PIN_ROUNDS: usize = 16;

/// An element of a set, with the id of the write that added it and the entry that stores it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    pub(in crate::state) holder: Held<'a>,
    pub dot: Dot,
    pub element: &'a [u8],
}

/// Hashes the id of the write that added an element to a set.
fn dot_hash(dot: Dot) -> u64 {
    dot.owner.as_u64() ^ (u64::from(dot.generation) << 32 | u64::from(dot.tag)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Whether `remover` removes the addition `dot`. Members of protocol version 1 refer to the element by `holder`, the
/// member whose contribution stores it, and not by the member that added it.
fn removes(remover: &Held<'_>, holder: NodeId, dot: Dot) -> bool {
    Removals::of(remover.content).any(|gone| gone == dot)
        || dot.owner != holder && Removals::inexact_of(remover.content).any(|gone| gone == Dot { owner: holder, ..dot })
}

fn has_dot(held: &Held<'_>, dot: Dot) -> bool {
    is_set(held) && elements_of(held.stamp.owner, held.content).any(|(found, _)| found == dot)
}

impl<'a> Reader<'a> {
    /// Returns the additions to a set that were not removed, grouped by contribution.
    pub(crate) fn elements(self, key: &'a [u8]) -> impl Iterator<Item = Element<'a>> + 'a {
        let (mut has_removals, mut has_inexact) = (false, false);
        for held in self.contributions_to(key).filter(|held| is_set(held) && Removals::any_in(held.content)) {
            has_removals = true;
            has_inexact |= Removals::inexact_of(held.content).next().is_some();
        }
        let (mut nth, mut removed) = (0, BatchBits::default());
        self.additions(key).filter(move |Element { holder, dot, .. }| {
            if has_removals && nth % BATCH == 0 {
                removed = self.removed_in_batch(key, nth);
            }
            let is_remover = |held: Held<'_>| is_set(&held) && removes(&held, holder.stamp.owner, *dot);
            let is_removed = removed.get(nth)
                || holder.unset_upto.is_some_and(|unset| unset.stamp.covers(&dot.log().at(dot.tag.into())))
                || has_inexact && self.contributions_to(key).any(is_remover);
            nth += 1;
            // A member of a protocol version below 4 may have taken the element over, as a copy or among its own
            // elements.
            let copy = || holder.copies(&holder.stamp).find(|copy| copy.stamp.log() == dot.log());
            !is_removed
                && (dot.log() == holder.stamp.log() || copy().is_none_or(|copy| self.copy_counts(holder, &copy)))
        })
    }

    /// Returns the additions in all [live](super) contributions to a set, including removed ones.
    fn additions(self, key: &'a [u8]) -> impl Iterator<Item = Element<'a>> + 'a {
        self.counting(key).filter(is_set).flat_map(|holder| {
            elements_of(holder.stamp.owner, holder.content).map(move |(dot, element)| Element { holder, dot, element })
        })
    }

    /// Returns a bit for each addition in the batch that begins at `first`, set if the addition was removed. A search
    /// of all removals for each addition would be slow in a set with many writers.
    fn removed_in_batch(self, key: &[u8], first: usize) -> BatchBits {
        let mut batch = ArrayVec::<(u64, usize), BATCH>::new();
        batch.extend(self.additions(key).skip(first).take(BATCH).map(|found| dot_hash(found.dot)).zip(0..));
        batch.sort_unstable();
        let mut removed = BatchBits::default();
        for hash in self.contributions_to(key).filter(is_set).flat_map(|held| Removals::of(held.content)).map(dot_hash)
        {
            let equal = batch[batch.partition_point(|(other, _)| *other < hash)..]
                .iter()
                .take_while(|(other, _)| *other == hash);
            equal.for_each(|(_, nth)| removed.set(*nth));
        }
        removed
    }

    /// Encodes the content of the set contribution with the stamp `next`. Returns its length, and whether all new
    /// removals fit. Returns `None` if the content cannot take the new element, or not even one new removal.
    pub(super) fn encode_set(
        self,
        cx: &Context,
        members: &Members,
        next: Stamp,
        write: &SharedWrite<'_>,
        buf: &mut [u8],
    ) -> Option<(usize, bool)> {
        let (SharedOp::Insert(subject) | SharedOp::Remove(subject)) = write.op else { return None };
        let (key, log, inserts) = (write.key, next.log(), matches!(write.op, SharedOp::Insert(_)));
        let mut writer = ElementsWriter::new(buf)?;
        let mut is_elsewhere = false;
        for Element { holder, dot, element } in self.elements(key) {
            if element == subject {
                is_elsewhere |= holder.stamp.log() != log;
            } else if dot.log() == log {
                writer.add_element((dot.generation, dot.tag), element)?;
            }
        }
        if inserts {
            writer.add_element((next.life, u32::try_from(next.version).ok()?), subject)?;
        }
        if let Some(former) = self.contribution_in(log, key).filter(is_set) {
            for dot in Removals::of(former.content).filter(|dot| self.needs_removal(cx, members, key, *dot, |_| true)) {
                writer.add_removal(dot)?;
            }
        }
        if !is_elsewhere {
            return Some((writer.finish(), true));
        }
        let has_gone =
            |found: &Element<'_>| self.writer_slot(&members.table, self.store.get(found.holder.slot).log()).is_none();
        let additions = || {
            let all = self.elements(key).filter(|found| found.element == subject && found.holder.stamp.log() != log);
            all.filter(|found| !inserts || has_gone(found)).take(if inserts { DUPLICATES_REMOVED } else { usize::MAX })
        };
        let (mut removed, mut is_whole) = (0, true);
        for found in additions() {
            is_whole &= writer.add_removal(found.dot).is_some();
            removed += usize::from(is_whole);
        }
        for found in additions().take(removed) {
            self.adopt_removals(&found.holder, &mut writer);
        }
        (inserts || removed > 0).then(|| (writer.finish(), is_whole || inserts))
    }

    /// Copies, as far as they fit, the removals in the entry `from` that refer to entries that still have elements.
    /// Then `from` can be dropped. Otherwise it would have to stay for its removals, the entry that removes its
    /// elements would have to stay too, and so on.
    fn adopt_removals(self, from: &Held<'_>, writer: &mut ElementsWriter<'_>) {
        for dot in Removals::of(from.content) {
            if self.elements(from.key).any(|found| has_dot(&found.holder, dot)) {
                let _left_out_if_full = writer.add_removal(dot);
            }
        }
    }

    /// Whether the removal of `dot` is still needed to keep the element out. `stays` selects the contributions that
    /// will remain in the store.
    fn needs_removal(
        self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        dot: Dot,
        stays: impl Fn(&Held<'_>) -> bool,
    ) -> bool {
        let added = dot.log().at(dot.tag.into());
        if self.is_unseen(&added) || self.contributions_to(key).any(|held| has_dot(&held, dot) && stays(&held)) {
            return true;
        }
        match self.contribution_in(dot.log(), key).filter(&stays) {
            Some(rewritten) => !self.is_at_all_members(cx, rewritten.slot),
            None if dot.log().kind() == LogKind::Named => self.may_have_missed_writes(cx.now(), members, &added),
            None => !self.installed.closes(dot.log()),
        }
    }

    /// Whether an element would count at some member without the removals in a superseded contribution.
    pub(super) fn keeps_elements_out(self, cx: &Context, held: &Held<'_>) -> bool {
        let would_count = |dot: Dot| {
            let added = dot.log().at(dot.tag.into());
            let unsets_it = |other: Held<'_>| other.supersedes(&added) && self.is_at_all_members(cx, other.slot);
            // Other members may still have the former entry of a log that has dropped the element.
            let may_have_it = |other: Held<'_>| {
                has_dot(&other, dot) || other.stamp.log() == dot.log() && !self.is_at_all_members(cx, other.slot)
            };
            !self.others(held).any(unsets_it) && (self.is_unseen(&added) || self.others(held).any(may_have_it))
        };
        is_set(held) && Removals::of(held.content).any(would_count)
    }
}

impl States {
    /// Drops the writers' entries for a set whose elements were all removed. An entry stays if no checkpoint covers its
    /// log, or if its own removals are still needed. The entries are dropped together, since two of them may remove
    /// each other's elements.
    ///
    /// This node must hold all writes that the leader of the fold had, because the drops travel as removals.
    pub(in crate::state) fn drop_spent_sets(&mut self, cx: &mut Context, members: &Members, key: &[u8]) {
        let mut spent = self.take_log_marks();
        let log_of = |held: &Held<'_>| self.store.get(held.slot).log();
        let is_final = |held: &Held<'_>| {
            self.installed.closes(held.stamp.log())
                && !self.store.log(log_of(held)).owner_is_up
                && !self.store.is_after_gap(cx.me.id, held.slot)
                && !held
                    .named_stamps()
                    .any(|stamp| self.reader().is_unseen(&stamp) || self.reader().holds_write(key, &stamp))
        };
        self.reader()
            .counting(key)
            .filter(|held| is_set(held) && is_final(held))
            .for_each(|held| spent.insert(log_of(&held)));
        self.reader().elements(key).for_each(|found| spent.remove(log_of(&found.holder)));
        if self.reader().counting(key).filter(is_set).all(|held| spent.contains(log_of(&held))) {
            // An empty set is a value, so one entry of the key stays.
            let rank = |held: &Held<'_>| (elements_of(held.stamp.owner, held.content).count(), held.stamp);
            self.reader()
                .counting(key)
                .filter(is_set)
                .min_by_key(rank)
                .into_iter()
                .for_each(|held| spent.remove(log_of(&held)));
        }
        let is_settled = (0..PIN_ROUNDS).any(|_| {
            let mut is_unchanged = true;
            for held in self.reader().contributions_to(key) {
                let stays = |other: &Held<'_>| !spent.contains(log_of(other));
                let is_needed = |dot: Dot| {
                    let repeats = |other: Held<'_>| {
                        is_set(&other)
                            && stays(&other)
                            && removes(&other, dot.owner, dot)
                            && !self.reader().is_superseded(&other)
                    };
                    self.reader().needs_removal(cx, members, key, dot, stays)
                        && !self.reader().contributions_to(key).any(repeats)
                };
                if !stays(&held) && Removals::of(held.content).any(is_needed) {
                    spent.remove(log_of(&held));
                    is_unchanged = false;
                }
            }
            is_unchanged
        });
        if is_settled {
            // A log may also have a later entry for the key behind a gap, which was not judged.
            let is_spent = |states: &Self, held: &Held<'_>| spent.contains(states.store.get(held.slot).log());
            let next_spent =
                |states: &Self| Some(states.reader().contributions_to(key).find(|held| is_spent(states, held))?.slot);
            while let Some(slot) = next_spent(self) {
                self.drop_obsolete(cx, slot);
            }
        }
        self.log_marks = spent;
    }
}
