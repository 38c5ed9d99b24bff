//! The calls with which the event loop keeps a copy of the members and keys for views, writes attributes for them,
//! and reads a table in steps.

use core::ops::Range;

use crate::bounded::{EntrySlot, MemberSlot, SlotSet};
use crate::members::{MemberView, ZoneView};
use crate::node::Node;
use crate::state::encoding::Dot;
use crate::state::shared::merge::Share;
use crate::state::shared::set_elements::CHUNK;
use crate::state::store::{FEW, KeyChanges, KeyWalk, Mention, Rules, Shape};
use crate::state::{
    AttributeChange, Coverage, Inability, SharedContribution, SharedWrite, SlotContent, StateView, TappedKeys, WriteAll,
};
use crate::types::{Instant, MergeRule, NodeId, Refusal};
use crate::wire::Progress;

impl Node {
    /// Takes a step of a write of several attributes. Returns the result after the last one.
    pub(crate) fn write_some<'a>(
        &mut self,
        now: Instant,
        write: &mut WriteAll,
        change: impl Fn(usize) -> Option<AttributeChange<'a>>,
    ) -> Option<Result<(), Refusal>> {
        self.set_now(now);
        let done = write.step(&mut self.states, &mut self.cx, &self.members, change);
        self.report_changes();
        done
    }

    /// Returns the watches of a second reader. They are `None` until the driver provides them.
    pub(crate) const fn tapped_keys(&mut self) -> &mut Option<Box<TappedKeys>> {
        &mut self.states.listeners.tapped
    }

    /// Whether the program and the second reader want a change of this key, which one of them has watched.
    pub(crate) fn watchers_of(&self, key: &[u8]) -> [bool; 2] {
        let listeners = &self.states.listeners;
        let is_tapped = listeners.tapped.as_ref().is_some_and(|tapped| tapped.watches.matches(key));
        [!is_tapped || listeners.watches.matches(key), is_tapped]
    }

    /// Begins to mark the slots of the store that change in `marks`.
    pub(crate) fn mark_changes_in(&mut self, marks: Box<SlotSet<EntrySlot>>) {
        self.states.store.changed = Some(marks);
    }

    /// Returns the number of slots of the store that have ever been in use. They are the lowest ones.
    pub(crate) fn entry_slots_used(&self) -> u32 {
        self.states.store.slots_used()
    }

    /// Returns the number of slots of the member table that have ever been in use. They are the lowest ones.
    pub(crate) const fn member_slots_used(&self) -> u32 {
        self.members.table.end()
    }

    /// Returns the key in a slot of the store, if the program sees it.
    pub(crate) fn state_in(&self, now: Instant, slot: EntrySlot) -> Option<StateView<'_>> {
        self.states.reader().view_of(&self.states.chores, &self.cx, &self.members, now, slot)
    }

    /// Returns the slots of the store that have changed, after [`Node::mark_changes_in`].
    pub(crate) fn changed_slots(&mut self) -> Option<&mut SlotSet<EntrySlot>> {
        self.states.store.changed.as_deref_mut()
    }

    /// Returns how often a slot has got a mark of its own since the last call.
    pub(crate) fn take_mark_count(&mut self) -> u64 {
        core::mem::take(&mut self.states.store.mark_count)
    }

    /// Whether a view would show half of a write: this node's attributes are being written in a new generation or as a
    /// group, or a key is being unset.
    pub(crate) fn is_amid_write(&self) -> bool {
        let states = &self.states;
        states.chores.is_renewing() || states.store.reserved_by.is_some() || states.store.has_marks()
    }

    /// Whether so many unsets are in progress that the driver should begin no further one. Each takes time for each page.
    pub(crate) fn has_many_unsets(&self) -> bool {
        const LISTS: usize = 4;
        let store = &self.states.store;
        let first = store.has_marks().then(|| store.marked_list_from(EntrySlot::FIRST)).flatten();
        core::iter::successors(first, |first| store.marked_list_from(first.next())).nth(LISTS - 1).is_some()
    }

    /// Returns the content of a slot of the store that has been in use.
    pub(crate) fn slot_content(&self, slot: EntrySlot) -> SlotContent<'_> {
        self.states.reader().slot_content(slot)
    }

    /// Returns the slots of all contributions to a shared key.
    pub(crate) fn contribution_slots<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        self.states.store.contributions(key)
    }

    /// Whether a shared key has [parts](crate::state::store::Shape::is_part), or many other entries.
    pub(crate) fn may_be_large(&self, key: &[u8]) -> bool {
        self.states.store.has_shape(key, Shape::is_part) || self.has_more_entries(key, FEW)
    }

    /// Whether a shared key has more entries than `count`, including those that wait for their removal.
    pub(crate) fn has_more_entries(&self, key: &[u8], count: usize) -> bool {
        self.states.store.has_more_than(key, count)
    }

    /// Whether more entries of a set have an element than a removal takes at once.
    pub(crate) fn has_many_additions(&self, key: &[u8], element: &[u8]) -> bool {
        self.states.store.mentioning(key, Mention::Element(element)).nth(CHUNK).is_some()
    }

    /// Returns the elements that the entry in a slot gives to this set, each with its addition.
    pub(crate) fn additions_in(&self, slot: EntrySlot, key: &[u8]) -> impl Iterator<Item = (Dot, &[u8])> {
        self.is_of_key(slot, key).then(|| self.states.reader().additions_at(slot)).into_iter().flatten()
    }

    /// Like [`Node::write_shared`] for the removal of an element, but removes only these additions by other logs.
    pub(crate) fn remove_additions(
        &mut self,
        now: Instant,
        write: &SharedWrite<'_>,
        additions: &[Dot],
    ) -> Result<(), Refusal> {
        self.set_now(now);
        let done = self.states.on_write_shared(&mut self.cx, &self.members, write, additions, None);
        self.report_changes();
        done
    }

    /// Whether any entry of a shared key is one of a set.
    pub(crate) fn has_set(&self, key: &[u8]) -> bool {
        self.states.store.contributions_with(key, |shape| shape.rule == Some(MergeRule::Set)).next().is_some()
    }

    /// Returns the rule of a shared key, or `None` if [`Node::shared`] would.
    pub(crate) fn shared_rule(&self, key: &[u8]) -> Option<MergeRule> {
        self.states.reader().rule_of(key)
    }

    /// Like [`Node::shared_rule`], for a key that has just got a value. It looks at no entry if all have the same rule.
    pub(crate) fn written_rule(&self, key: &[u8]) -> Option<MergeRule> {
        match self.states.store.rules_of(key) {
            Rules::Only(rule) => Some(rule),
            Rules::None | Rules::Several => self.shared_rule(key),
        }
    }

    /// Returns the share of the contribution in a slot, with its elements or its value. Returns `None` unless it counts.
    pub(crate) fn share_in(&self, slot: EntrySlot) -> Option<(Share, impl Iterator<Item = &[u8]>)> {
        self.states.reader().share(slot)
    }

    /// Returns the changes of the shared key that is being read in steps. They are `None` until the reader provides them.
    pub(crate) const fn key_changes(&mut self) -> &mut Option<Box<KeyChanges>> {
        &mut self.states.store.read
    }

    /// Returns the slot of the next entry of a shared key.
    pub(crate) fn walk_on(&self, walk: &mut KeyWalk) -> Option<EntrySlot> {
        walk.next(&self.states.store)
    }

    /// Returns the contribution in a slot, if it is one to this key.
    pub(crate) fn contribution_in(&self, slot: EntrySlot, key: &[u8]) -> Option<SharedContribution<'_>> {
        self.is_of_key(slot, key).then(|| self.states.reader().shown_contribution(slot))?
    }

    fn is_of_key(&self, slot: EntrySlot, key: &[u8]) -> bool {
        matches!(self.slot_content(slot), SlotContent::Contribution(other) if other == key)
    }

    /// Returns the slots of the member table that hold a member.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn member_slots(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.members.table.slots()
    }

    /// Returns the member in a slot of the member table.
    pub(crate) fn member_at(&self, slot: MemberSlot) -> Option<MemberView<'_>> {
        self.members.table.at(slot).map(|_| self.members.view(slot))
    }

    /// Like [`Node::zones`], but counts only the members in these slots.
    pub(crate) fn zones_among(&self, slots: Range<u32>) -> impl Iterator<Item = ZoneView<'_>> {
        self.members.zone_views(&self.cx, slots)
    }

    /// Like [`Node::coverage`] and [`Node::surveyed`], for the members in these slots.
    pub(crate) fn surveyed_among(
        &self,
        slots: Range<u32>,
    ) -> Option<(Coverage, impl Iterator<Item = (NodeId, Option<Progress>)> + '_)> {
        let own = (slots.start == 0).then(|| self.surveyed().next()).flatten();
        let coverage = self.coverage_among(slots.clone())?;
        Some((coverage, own.into_iter().chain(self.states.survey_answers(&self.members, slots))))
    }

    /// Like [`Node::unable_to_store`], for the members in these slots.
    pub(crate) fn unable_to_store_among(&self, slots: Range<u32>) -> impl Iterator<Item = (NodeId, Inability)> + '_ {
        self.states.unable_to_store(&self.cx, &self.members, slots)
    }

    /// Returns the last time at which a member had the same fingerprint of the state as this node.
    pub(crate) const fn state_agreed_at(&self) -> Instant {
        self.states.sync.agreed_at()
    }

    /// Returns the next time at which a key settles or expires.
    pub(crate) fn next_key_deadline(&self) -> Option<Instant> {
        self.states.deadlines.first()
    }
}
