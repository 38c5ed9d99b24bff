//! Reads keys for the program, and reports their changes to it.

use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::StateRef;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::chores::{Chore, Chores};
use crate::state::encoding::DurableKey;
use crate::state::store::{LogId, Stamp};
use crate::state::{Reader, States, named_log};
use crate::types::{Class, Instant, NodeId, Span, debug_with_excerpt};

/// A key of one owner, with its value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct StateView<'a> {
    /// The owner of the key.
    pub owner: NodeId,
    /// The generation of the owner that wrote the value.
    pub life: u32,
    /// The sequence number of the write within this generation, from 1.
    pub version: u64,
    /// The key.
    pub key: &'a [u8],
    /// The value of the key.
    pub value: &'a [u8],
    /// The urgency of the write.
    pub class: Class,
    /// Whether the value outlives its owner.
    pub durable: bool,
    /// Whether the value is a contribution to a shared key.
    pub shared: bool,
    /// The time since the write. Each node that has forwarded the value has added the time for which it held the value.
    /// If the value reached this node long after the write, this is only a lower bound.
    pub age: Span,
    /// The time to live, counted from the write. `None` if the value stays until it is changed.
    pub ttl: Option<Span>,
}

debug_with_excerpt! { StateView<'_>, "StateView" { owner, life, version, class, durable, shared, age, ttl; key, value } }

impl<'a> Reader<'a> {
    /// Whether an entry is visible to the program. Reserved keys, incomplete checkpoints, and entries that are hidden,
    /// [held back](crate::state::store::Store::is_held_back) or [seem expired](crate::state::disk::estimates) are not.
    fn is_shown(self, slot: EntrySlot) -> bool {
        (!self.store.key(slot).starts_with(&[0]) || self.store.durable_key(slot).is_some())
            && !self.installed.hides(self.store.stamp_of(slot).log(), slot)
            && !self.store.is_entry_hidden(slot)
            && !self.store.is_held_back(slot)
            && !self.estimates.seems_expired(slot)
    }

    /// Returns the public view of the entry in a slot. Returns `None` for a tombstone, a hidden entry, or an
    /// [ephemeral](crate::state) entry whose owner is not up.
    pub(crate) fn view_of(
        self,
        chores: &Chores,
        cx: &Context,
        members: &Members,
        now: Instant,
        slot: EntrySlot,
    ) -> Option<StateView<'a>> {
        let store = self.store;
        let entry = store.try_get(slot)?;
        let log = store.log(entry.log());
        let is_held = entry.is_held() && self.is_shown(slot);
        let is_own = log.owner == cx.me.id && log.generation == members.table.get(LOCAL_SLOT).incarnation.generation();
        let is_unreachable = members.zones.unreachable_len() > 0
            && members.table.find(log.owner).is_some_and(|owner| members.zones.is_unreachable(owner));
        let is_renewed = || chores.has(entry.log(), Chore::Renew);
        let counts = log.owner_is_up && !is_unreachable || is_own || !entry.is_ephemeral() || is_renewed();
        if !is_held || entry.is_tombstone() || !counts {
            return None;
        }
        let draft = store.draft(slot);
        let Stamp { owner, life: generation, version } = self.store.shown_stamp(slot);
        let (owner, key, value, shared) = match store.durable_key(slot) {
            Some(attribute) => (attribute.owner, attribute.key, self.shown_durable(slot, attribute)?, false),
            None => (owner, draft.key, draft.value, draft.nature.shared),
        };
        Some(StateView {
            owner,
            life: generation,
            version,
            key,
            value,
            class: draft.nature.class,
            durable: draft.nature.durable,
            shared,
            age: entry.born.age(now),
            ttl: (draft.ttl_ms > 0).then(|| Span::millis(u64::from(draft.ttl_ms))),
        })
    }

    /// Describes an ephemeral entry that has appeared or disappeared without a write. If its owner has restarted or is
    /// forgotten, the entry is gone for good, which counts as a plain removal.
    pub(crate) fn change_with_owner(
        self,
        chores: &Chores,
        cx: &Context,
        members: &Members,
        slot: EntrySlot,
    ) -> Option<StateRef> {
        let is_gone = self.view_of(chores, cx, members, cx.now(), slot).is_none();
        if is_gone && !self.store.log(self.store.get(slot).log()).owner_is_up && self.is_shown(slot) {
            let uncovered = self.change_by(slot, true).filter(|changed| !changed.removed);
            if uncovered.is_some() {
                return uncovered;
            }
        }
        let changed = self.store.state_ref(slot, is_gone);
        let has_failed = |owner| owner != LOCAL_SLOT && !members.is_reachable(owner);
        let follows_owner = !changed.removed || members.table.find(changed.owner).is_some_and(has_failed);
        self.is_shown(slot).then_some(StateRef { follows_owner, ..changed })
    }
}

impl States {
    /// Reports a change if the program sees the entry and watches its key. `removed` says that the key has no
    /// value any more.
    pub(crate) fn emit_changed(&mut self, cx: &mut Context, slot: EntrySlot, removed: bool) {
        if self.is_watched(slot) && self.reader().is_shown(slot) {
            self.report_change(cx, slot, removed);
        }
    }

    /// Whether anybody watches the key of an entry.
    pub(crate) fn is_watched(&self, slot: EntrySlot) -> bool {
        self.listeners.any(|watches| watches.matches(DurableKey::shown(self.store.key(slot))))
    }

    /// Like [`Self::emit_changed`], but also for an entry that the program does not see.
    pub(crate) fn report_change(&mut self, cx: &mut Context, slot: EntrySlot, removed: bool) {
        if let Some(changed) = self.is_watched(slot).then(|| self.reader().change_by(slot, removed)).flatten() {
            self.listeners.report(cx, changed);
        }
    }

    /// Begins to report the watched ephemeral keys of a member that is about to be noted as up in a
    /// generation. With `None`, it goes down, or the route to its zone has changed. These keys appear or disappear without
    /// a write.
    pub(crate) fn emit_owner_changed(&mut self, cx: &mut Context, id: NodeId, generation: Option<u32>) {
        if !self.listeners.any(|_| true) {
            return;
        }
        let former = self.store.up_log_of(id);
        let present = generation.and_then(|generation| self.store.find_log(id, generation));
        for log in [former, present].into_iter().flatten().filter(|_| former != present) {
            self.chores.add(log, Chore::Announce, 0);
            self.jobs.wake(cx);
        }
    }

    /// Returns the log and the version of the last write of this node.
    pub(crate) fn last_write(&self, cx: &Context, members: &Members) -> (NodeId, u32, u64) {
        let LogId { owner, generation } = self.writers.last.unwrap_or(named_log(cx, members));
        (owner, generation, self.reader().watermark(owner, generation))
    }
}
