//! The calls with which the event loop keeps a copy of the members and keys for views, writes attributes for them,
//! and reads a table in steps.

use crate::bounded::{EntrySlot, MemberSlot, SlotSet};
use crate::members::MemberView;
use crate::node::Node;
use crate::state::store::Rules;
use crate::state::{AttributeChange, SharedContribution, SlotContent, Stamp, StateView, TappedKeys};
use crate::types::{Instant, MergeRule, Refusal, Span};

impl Node {
    /// Writes ephemeral attributes, whose keys must differ from each other: all of them, or none. With `is_group`, no
    /// view shows a part of them.
    pub(crate) fn write_all<'a>(
        &mut self,
        now: Instant,
        changes: impl Iterator<Item = AttributeChange<'a>> + Clone,
        is_group: bool,
    ) -> Result<(), Refusal> {
        self.set_now(now);
        let done = self.states.on_write_all(&mut self.cx, &self.members, changes, is_group);
        self.report_changes();
        done
    }

    /// Returns the watches of a second reader. They are `None` until the driver provides them.
    pub(crate) const fn tapped_keys(&mut self) -> &mut Option<Box<TappedKeys>> {
        &mut self.states.tapped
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
    pub(crate) fn member_slots_used(&self) -> u32 {
        self.members.table.used_slots(MemberSlot::FIRST).size_hint().0 as u32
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

    /// Removes the marks of all contributions to the shared key that has one in `slot`.
    pub(crate) fn unmark_contributions(&mut self, slot: EntrySlot) {
        let store = &mut self.states.store;
        let Some(mut marks) = store.changed.take() else { return };
        store.contributions(store.key(slot)).for_each(|slot| marks.remove(slot));
        store.changed = Some(marks);
    }

    /// Whether a view would show half of a write: this node's attributes are being written in a new generation, or a
    /// set is being unset.
    pub(crate) fn is_amid_write(&self) -> bool {
        self.states.chores.is_renewing(&self.states.store, self.cx.me.id) || self.states.unsets.is_pending()
    }

    /// Returns the content of a slot of the store that has been in use.
    pub(crate) fn slot_content(&self, slot: EntrySlot) -> SlotContent<'_> {
        self.states.reader().slot_content(slot)
    }

    /// Returns the slots of all contributions to a shared key.
    pub(crate) fn contribution_slots<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        self.states.store.contributions(key)
    }

    /// Whether all values of a shared key are sets. Its contributions can then be read one by one.
    pub(crate) fn has_only_sets(&self, key: &[u8]) -> bool {
        self.states.store.rules_of(key) == Rules::Only(MergeRule::Set)
    }

    /// Returns the elements that the contribution in a slot gives to a set, or `None` if it is no part of a set.
    pub(crate) fn elements_in(&self, slot: EntrySlot) -> Option<impl Iterator<Item = &[u8]>> {
        self.states.reader().part_of_set(slot)
    }

    /// Returns the entries of a shared key that are in effect, each with a stamp that no other write has.
    pub(crate) fn contribution_stamps<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (EntrySlot, Stamp)> + 'a {
        let store = &self.states.store;
        let in_effect = move |slot: &EntrySlot| {
            !store.is_held_back(*slot) && !store.is_entry_hidden(*slot) && !store.is_unset(*slot)
        };
        store.contributions(key).filter(in_effect).map(|slot| (slot, store.stamp_of(slot)))
    }

    /// Like [`Node::shared_contributions`], with the slot of each.
    pub(crate) fn contributions_with_slots<'a>(
        &'a self,
        key: &'a [u8],
    ) -> impl Iterator<Item = (EntrySlot, SharedContribution<'a>)> + 'a {
        self.states.reader().shown_contributions(key)
    }

    /// Returns the contribution in a slot, if it is one to this key.
    pub(crate) fn contribution_in(&self, slot: EntrySlot, key: &[u8]) -> Option<SharedContribution<'_>> {
        let is_of_key = matches!(self.slot_content(slot), SlotContent::Contribution(other) if other == key);
        is_of_key.then(|| self.states.reader().shown_contribution(slot))?
    }

    /// Returns the slots of the parts of a set from which the contribution in `slot` may take elements away.
    pub(crate) fn dependent_slots(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> + '_ {
        self.states.store.dependents(slot)
    }

    /// Returns the slots of the member table that hold a member.
    pub(crate) fn member_slots(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.members.table.slots()
    }

    /// Returns the member in a slot of the member table.
    pub(crate) fn member_at(&self, slot: MemberSlot) -> Option<MemberView<'_>> {
        self.members.table.at(slot).map(|_| self.members.view(slot))
    }

    /// Returns the last time at which a member had the same fingerprint of the state as this node.
    pub(crate) const fn state_agreed_at(&self) -> Instant {
        self.states.sync.agreed_at()
    }

    /// Returns the next time at which a key settles or expires.
    pub(crate) fn next_key_deadline(&self) -> Option<Instant> {
        self.states.deadlines.first()
    }

    /// Returns the time in which an update reaches all members.
    pub(crate) fn settle_time(&self) -> Span {
        self.members.settle_time()
    }
}
