//! Decides which elements a shared set has, and writes this node's contribution to it. The head of `takeover` explains
//! the words that are used here.

use arrayvec::ArrayVec;

use crate::bounded::BloomFilter;
use crate::id::NodeId;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::state::{AccountCopy, Contribution, Dot, ElementsWriter, Removals, Stamp, elements_of};

/// An element that this node adds to a set. The two numbers are this node's generation, and the version of the write
/// that adds the element.
type AddedElement<'a> = ((u32, u32), &'a [u8]);

/// How much a contribution to a set leaves out to save room. Each variant also leaves out what the one before it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LeftOut {
    Nothing,
    /// Removals that matter only if a dead member comes back with the removed element.
    RemovalsForDeadMembers,
    /// All but one addition of an element that several members have added.
    RepeatedAdditions,
}

/// Whether `remover` removes the addition `dot` in the format of earlier builds. That format names the member that holds
/// the element (`holder`), not the one that added it.
fn has_inexact_removal(remover: &Contribution<'_>, holder: NodeId, dot: Dot) -> bool {
    dot.owner != holder && Removals::inexact_of(remover.content).any(|gone| gone == Dot { owner: holder, ..dot })
}

/// Returns the number that stands for the addition of an element in a Bloom filter.
fn dot_hash(dot: Dot) -> u64 {
    dot.owner.as_u64() ^ (u64::from(dot.life) << 32 | u64::from(dot.tag))
}

impl States {
    /// Returns a Bloom filter of the [`Dot`]s in all removals of a set.
    pub(super) fn removal_filter(&self, key: &[u8]) -> BloomFilter {
        let mut removed = BloomFilter::EMPTY;
        for dot in self.contributions_to(key).flat_map(|(_, held)| Removals::of(held.content)) {
            removed.insert(dot_hash(dot));
        }
        removed
    }

    /// Whether an element of the contribution in `slot` is still in the set: no member has removed it. `dot` identifies
    /// the addition of the element, and `removal_filter` comes from [`States::removal_filter`].
    ///
    /// If the contribution has the element only in a copy of what a departed member had contributed, `copy_counts` must
    /// also accept that copy.
    pub(super) fn is_element(
        &self,
        key: &[u8],
        removal_filter: &BloomFilter,
        slot: u32,
        dot: Dot,
        copy_counts: impl Fn(&AccountCopy) -> bool,
    ) -> bool {
        let (writer, Dot { owner, life, .. }) = (self.stamp_of(slot), dot);
        let is_own = (owner, life) == (writer.owner, writer.life);
        let is_of_generation = |copy: &AccountCopy| (copy.stamp.owner, copy.stamp.life) == (owner, life);
        // An element that another member has added is usually in a copy of what that member had contributed. If there
        // is no such copy, the writer has merged that content into its own, and the element counts like one that the
        // writer has added itself.
        let copy = || self.contribution_at(slot).and_then(|held| held.copies(&writer).find(is_of_generation));
        let mut with_removal = self.contributions_to(key).filter(|(_, held)| {
            Removals::of(held.content).any(|gone| gone == dot) || has_inexact_removal(held, writer.owner, dot)
        });
        // Removals from earlier builds name the member that holds the element, not the one that added it. Look up both.
        let may_be_removed =
            [owner, writer.owner].into_iter().any(|owner| removal_filter.may_contain(dot_hash(Dot { owner, ..dot })));
        let is_removed = may_be_removed && with_removal.any(|(slot, _)| !self.is_superseded(key, slot));
        !is_removed && (is_own || copy().is_none_or(|copy| copy_counts(&copy)))
    }

    /// Writes the content of this node's next contribution to a set into `buf`, and returns its length. The content
    /// combines the contributions in the slots `sources`, and may add or remove one element. If not everything fits,
    /// leaves out what is least important (see [`LeftOut`]).
    pub(super) fn encode_set(
        &self,
        cx: &Context,
        members: &Members,
        (key, sources): (&[u8], &[u32]),
        added: Option<AddedElement<'_>>,
        removed: Option<&[u8]>,
        buf: &mut [u8],
    ) -> Option<usize> {
        [LeftOut::Nothing, LeftOut::RemovalsForDeadMembers, LeftOut::RepeatedAdditions]
            .into_iter()
            .find_map(|left_out| self.encode_elements(cx, members, (key, sources), (added, removed), left_out, buf))
    }

    fn encode_elements(
        &self,
        cx: &Context,
        members: &Members,
        (key, sources): (&[u8], &[u32]),
        (added, removed): (Option<AddedElement<'_>>, Option<&[u8]>),
        left_out: LeftOut,
        buf: &mut [u8],
    ) -> Option<usize> {
        let (me, removal_filter) = (cx.me.id, self.removal_filter(key));
        let mut writer = ElementsWriter::new(buf)?;
        let stays =
            |element: &[u8]| added.is_none_or(|(_, new)| new != element) && removed.is_none_or(|gone| gone != element);
        // If a contribution was superseded, another one has taken over its copies of other members' contributions. So
        // include only the elements that the writer of the superseded contribution has added itself.
        let includes = |slot: u32, dot: Dot| {
            let writer = self.stamp_of(slot);
            let is_own = (dot.owner, dot.life) == (writer.owner, writer.life);
            sources.contains(&slot)
                && (is_own || !self.is_reliably_superseded(cx, key, slot))
                && self
                    .is_element(key, &removal_filter, slot, dot, |copy| !self.is_reliably_outdated(cx, key, slot, copy))
        };
        let is_first = move |slot: u32, dot: Dot| {
            let mut before = self.contributions_to(key).take_while(|(other, _)| *other != slot);
            !before.any(|(other, held)| {
                elements_of(self.stamp_of(other).owner, held.content).any(|(found, _)| found == dot)
                    && includes(other, dot)
            })
        };
        let added_by_me = |by_me: bool| {
            self.contributions_to(key).flat_map(move |(slot, held)| {
                let found = elements_of(self.stamp_of(slot).owner, held.content);
                let included = found
                    .filter(move |(dot, _)| (dot.owner == me) == by_me && includes(slot, *dot) && is_first(slot, *dot));
                included.filter(move |(_, element)| stays(element))
            })
        };
        for (Dot { life, tag, .. }, element) in added_by_me(true) {
            if left_out < LeftOut::RepeatedAdditions || !writer.has(element) {
                writer.add_element((life, tag), element)?;
            }
        }
        if let Some((dot, element)) = added {
            writer.add_element(dot, element)?;
        }
        let mut owners: ArrayVec<NodeId, { u8::MAX as usize }> = ArrayVec::new();
        for (Dot { owner, life, tag }, element) in added_by_me(false) {
            if left_out < LeftOut::RepeatedAdditions || !writer.has(element) {
                writer.add_element((life, tag), element)?;
                owners.try_push(owner).ok()?;
            }
        }
        self.encode_removals(cx, members, (key, sources), removed, left_out, &mut writer)?;
        for owner in owners {
            writer.add_owner(owner)?;
        }
        writer.finish()
    }

    /// Writes the removals of this node's next contribution: those in `sources` that are still needed, and those of the
    /// element `removed`. Returns `None` if they do not fit.
    fn encode_removals(
        &self,
        cx: &Context,
        members: &Members,
        (key, sources): (&[u8], &[u32]),
        removed: Option<&[u8]>,
        left_out: LeftOut,
        writer: &mut ElementsWriter<'_>,
    ) -> Option<()> {
        // Repeat the removals of earlier contributions as long as any contribution may still have the removed element.
        // The member that added it may also seem dead, and come back with its contribution.
        let may_return = |&Dot { owner, life, tag }: &Dot| {
            let added = Stamp { owner, life, version: tag.into() };
            left_out == LeftOut::Nothing && self.may_have_missed_writes(cx.now, members, &added)
        };
        for source in sources.iter().filter_map(|slot| self.contribution_at(*slot)) {
            for removal in Removals::of(source.content).filter(|dot| self.may_be_held(key, *dot) || may_return(dot)) {
                writer.add_removal(removal)?;
            }
            for (slot, held) in self.contributions_to(key) {
                let holder = self.stamp_of(slot).owner;
                for (dot, _) in elements_of(holder, held.content) {
                    if has_inexact_removal(&source, holder, dot) {
                        writer.add_removal(dot)?;
                    }
                }
            }
        }
        if let Some(removed) = removed {
            let removal_filter = self.removal_filter(key);
            for (slot, held) in self.contributions_to(key) {
                for (dot, element) in elements_of(self.stamp_of(slot).owner, held.content) {
                    // This node's own additions in `sources` need no removal: the new contribution replaces them, and
                    // leaves this element out.
                    let needs_removal = !sources.contains(&slot) || dot.owner != cx.me.id;
                    let is_in_set = || {
                        !self.is_superseded(key, slot)
                            && self
                                .is_element(key, &removal_filter, slot, dot, |copy| self.copy_counts(key, slot, copy))
                    };
                    if element == removed && needs_removal && is_in_set() {
                        writer.add_removal(dot)?;
                    }
                }
            }
        }
        Some(())
    }

    /// Whether any contribution may have an element that was added to a set: either one has it, or the write that added
    /// it is missing here. `dot` identifies the addition.
    fn may_be_held(&self, key: &[u8], dot: Dot) -> bool {
        let Dot { owner, life, tag } = dot;
        let has_element = |(slot, held): (u32, Contribution<'_>)| {
            elements_of(self.stamp_of(slot).owner, held.content).any(|(found, _)| found == dot)
        };
        let log = self.store.find_log(owner, life).map(|log| self.store.log(log));
        let is_missing = log.is_some_and(|log| log.complete < tag.into());
        is_missing || self.contributions_to(key).any(has_element)
    }
}
