//! Reads keys for the embedder (the program that uses this library), and reports their changes to it.

use crate::class::Class;
use crate::event::Event;
use crate::excerpt::debug_with_excerpt;
use crate::id::NodeId;
use crate::membership::LOCAL_SLOT;
use crate::node::Node;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::state::{Key, LogId, Stamp, StateRef};
use crate::time::{Instant, Span};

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

impl States {
    /// Returns the version up to which no write of one generation of an owner is missing here.
    pub(in crate::node) fn watermark(&self, owner: NodeId, life: u32) -> u64 {
        let held = self.store.find_log(owner, life).map(|log| self.store.log(log).complete);
        held.unwrap_or_else(|| self.folded_version(LogId { owner, life }))
    }

    /// Whether programs see an entry. They see neither reserved keys nor a checkpoint that is not complete, nor an entry that
    /// is held back.
    fn is_shown(&self, slot: u32) -> bool {
        !self.store.key(slot).starts_with(&[0])
            && !self.is_pending(self.stamp_of(slot).log())
            && !self.is_held_back(slot)
    }

    /// Returns the key and the value in a slot as the embedder sees them. Returns `None` if the entry has no value or a
    /// reserved key, or does not count because its owner is not up.
    fn view_of(&self, cx: &Context, members: &Members, now: Instant, slot: u32) -> Option<StateView<'_>> {
        let store = &self.store;
        let entry = store.try_get(slot)?;
        let log = store.log(entry.log());
        let is_held = entry.is_held() && self.is_shown(slot);
        let is_own = log.owner == cx.me.id && log.life == members.table.get(LOCAL_SLOT).incarnation.life();
        let is_unreachable = members.zones.unreachable_len() > 0
            && members.table.find(log.owner).is_some_and(|owner| members.is_unreachable(owner));
        let counts = log.owner_is_up && !is_unreachable || is_own || !entry.is_ephemeral();
        if !is_held || entry.is_tombstone() || !counts {
            return None;
        }
        let draft = store.draft(slot);
        let Stamp { owner, life, version } = self.shown_stamp(slot);
        Some(StateView {
            owner,
            life,
            version,
            key: draft.key,
            value: draft.value,
            class: draft.nature.class,
            durable: draft.nature.durable,
            shared: draft.nature.shared,
            age: entry.born.age(now),
            ttl: (draft.ttl_ms > 0).then(|| Span::millis(u64::from(draft.ttl_ms))),
        })
    }

    /// Reports to the embedder that a key has changed, if the embedder watches the key. `removed` says that the key has
    /// no value any more.
    pub(super) fn emit_changed(&mut self, cx: &mut Context, slot: u32, removed: bool) {
        let store = &self.store;
        if self.watches.len() == 0 || !self.watches.matches(store.key(slot)) || !self.is_shown(slot) {
            return;
        }
        let changed = self.state_ref(slot, removed);
        cx.emit(Event::Changed(changed));
    }

    /// Describes the key in a slot for an event.
    pub(super) fn state_ref(&self, slot: u32, removed: bool) -> StateRef {
        let entry = self.store.get(slot);
        let Stamp { owner, life, version } = self.shown_stamp(slot);
        let key = Key::new(self.store.key(slot)).expect("the length was checked when the entry arrived");
        StateRef { owner, life, version, key, removed, shared: entry.is_shared(), slot }
    }
}

impl Node {
    /// Returns the fingerprint of the state. It covers all entries that are old enough for every member to have them.
    /// Entries that are valid only while their owner is up are left out while the owner is down. Two nodes have the
    /// same fingerprint if they hold the same entries that are old enough, and agree on which members are up.
    #[must_use]
    pub const fn state_root(&self) -> u64 {
        self.states.root()
    }

    /// Returns [`Node::state_root`], computed anew from all entries. Tests use it to check the fingerprint that the
    /// node maintains.
    #[cfg(any(test, feature = "sim"))]
    #[must_use]
    pub fn state_root_anew(&self) -> u64 {
        self.states.store.recomputed_root()
    }

    /// Returns the value of an owner's key, if the owner is up or the value outlives it.
    #[must_use]
    pub fn state(&self, now: Instant, owner: NodeId, key: &[u8]) -> Option<StateView<'_>> {
        let slot = self.states.store.find(owner, key)?;
        self.states.view_of(&self.cx, &self.members, now, slot)
    }

    /// Returns the value that this node has written to a key.
    #[must_use]
    pub fn own_state(&self, now: Instant, key: &[u8]) -> Option<StateView<'_>> {
        self.state(now, self.cx.me.id, key)
    }

    /// Returns the value that an event has reported, if it still is the latest.
    #[must_use]
    pub fn state_at(&self, now: Instant, changed: &StateRef) -> Option<StateView<'_>> {
        let view = self.states.view_of(&self.cx, &self.members, now, changed.slot)?;
        let is_latest = (view.owner, view.life, view.version) == (changed.owner, changed.life, changed.version);
        is_latest.then_some(view)
    }

    /// Returns the first key whose slot is `slot` or a later one, and its slot. To go through all keys, begin at 0, and
    /// continue with the slot after the returned one. Keys that are written meanwhile may be included or not.
    #[must_use]
    pub fn next_state_from(&self, now: Instant, mut slot: u32) -> Option<(u32, StateView<'_>)> {
        loop {
            slot = self.states.store.first_held_from(slot)?;
            if let Some(view) = self.states.view_of(&self.cx, &self.members, now, slot) {
                return Some((slot, view));
            }
            slot += 1;
        }
    }

    /// Returns the last write of this node: the owner and the generation of its log, and its version. With these three, a
    /// survey or [`Node::watermark`] finds out which members hold the write.
    ///
    /// A process writes shared keys to logs of its own, whose owner id and generation are not those of the node.
    #[must_use]
    pub fn last_write(&self) -> (NodeId, u32, u64) {
        let LogId { owner, life } = self.states.writers.last.unwrap_or(States::named_log(&self.cx, &self.members));
        (owner, life, self.states.watermark(owner, life))
    }

    /// Returns the version up to which no write of one generation of an owner is missing here: this node holds each of
    /// these writes, or knows that it was replaced or removed, or has expired.
    #[must_use]
    pub fn watermark(&self, owner: NodeId, life: u32) -> u64 {
        self.states.watermark(owner, life)
    }

    /// Returns the number of entries that are held (keys and tombstones), the number of their logs (one for each
    /// generation of an owner), and the number of bytes of all keys and values.
    #[must_use]
    pub const fn state_used(&self) -> (u32, u32, usize) {
        let store = &self.states.store;
        (store.len(), store.log_count(), store.bytes_used())
    }
}
