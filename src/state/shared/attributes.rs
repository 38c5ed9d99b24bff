//! Keeps each *durable attribute* as a shared key with the rule [`MergeRule::Latest`], which only its owner writes.
//!
//! A write names the values that its node holds. But a restarted owner may not know its last write, so the
//! [clock](durable_clock) also orders writes by generation. Two processes of one name can have had the same generation.
//! Their writes are in different logs and are ordered by the wall clock. A running process repeats a write that loses so.
//!
//! An ephemeral value of the same key is in the owner's named log. Each kind of write removes the other kind. The two logs
//! travel separately, and while a node holds both values, the ephemeral one *covers* the durable one.

use super::values::Held;
use super::write::Change;
use super::writer_logs::Role;
use super::{SharedOp, SharedWrite};
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::{Key, StateRef};
use crate::members::Members;
use crate::state::encoding::{ContributionHead, DurableKey, durable_clock};
use crate::state::keys::write::{Write, check_phase};
use crate::state::store::{EntryStage, LogKind};
use crate::state::{Reader, States, named_log};
use crate::types::{Class, MergeRule, NodeId, Phase, Refusal, Span};

/// The number of bits of a clock that count the writes within one second.
const COUNTER_BITS: u32 = 10;

/// The content of a write to a durable attribute.
#[derive(Clone, Copy)]
enum Content<'a> {
    Value(&'a [u8]),
    /// The value of the entry in this slot.
    ValueOf(EntrySlot),
    Unset,
}

impl<'a> Reader<'a> {
    /// Returns the latest of the wanted writes to a key that count.
    fn latest(self, key: &'a [u8], is_wanted: impl Fn(&Held<'a>) -> bool) -> Option<Held<'a>> {
        self.each_counting(key, |_| true).filter(is_wanted).max_by_key(|held| (held.head.clock, held.stamp))
    }

    /// Returns the slot with the durable value of an attribute, even if it is covered.
    pub(crate) fn durable_value(self, owner: NodeId, key: &[u8]) -> Option<EntrySlot> {
        let stored = DurableKey { owner, key }.stored()?;
        self.latest(&stored, |_| true).filter(|held| !held.head.absent).map(|held| held.slot)
    }

    /// Whether the present generation of an owner has an ephemeral value under the key of a durable attribute.
    fn is_covered(self, DurableKey { owner, key }: DurableKey<'_>) -> bool {
        let entry = self.store.find(owner, key).map(|slot| self.store.get(slot));
        entry.is_some_and(|entry| !entry.is_tombstone() && self.store.log(entry.log()).owner_is_up)
    }

    /// Returns the value in a slot of a durable attribute, if it is the one that the program sees.
    pub(crate) fn shown_durable(self, slot: EntrySlot, attribute: DurableKey<'_>) -> Option<&'a [u8]> {
        let latest = self.latest(self.store.key(slot), |_| true)?;
        (latest.slot == slot && !latest.head.absent && !self.is_covered(attribute)).then_some(latest.content)
    }

    /// Describes the change of a key for the program, because the entry in `slot` has taken effect, or with `is_gone` has none
    /// any more. For an attribute, that may uncover another entry. Returns `None` if the program sees no difference.
    pub(crate) fn change_by(self, slot: EntrySlot, is_gone: bool) -> Option<StateRef> {
        let (store, stamp) = (self.store, self.store.stamp_of(slot));
        let Some(attribute) = store.durable_key(slot) else {
            let may_uncover = is_gone && stamp.log().kind() == LogKind::Named && !store.get(slot).is_shared();
            let uncovered = may_uncover.then(|| self.durable_value(stamp.owner, store.key(slot))).flatten();
            return Some(uncovered.map_or_else(|| store.state_ref(slot, is_gone), |slot| store.state_ref(slot, false)));
        };
        let latest = self.latest(store.key(slot), |held| !is_gone || held.slot != slot);
        let is_later = |held: Held<'_>| {
            !held.head.retracts && latest.is_some_and(|it| (it.head.clock, it.stamp) > (held.head.clock, held.stamp))
        };
        if self.is_covered(attribute) || self.held_at(slot).is_some_and(is_later) {
            return None;
        }
        let value = latest.filter(|held| !held.head.absent);
        Some(store.state_ref(value.map_or(slot, |held| held.slot), value.is_none()))
    }

    /// Returns the clock of this node's next write to a durable attribute. `era` is the wall clock in seconds, or 0.
    fn next_durable_clock(self, key: &'a [u8], generation: u32, era: u32) -> u64 {
        let last = self.latest(key, |_| true).map_or(0, |held| held.head.clock);
        durable_clock(generation, u64::from(era) << COUNTER_BITS).max(last.saturating_add(1))
    }

    /// If the entry in a slot is another process's write of this node's attribute, and wins against what this process has
    /// written without having seen it: returns what this process has to write.
    fn answer_to(self, cx: &Context, slot: EntrySlot) -> Option<Content<'static>> {
        let attribute = self.store.durable_key(slot).filter(|attribute| attribute.owner == cx.me.id)?;
        let is_own = |held: &Held<'_>| self.store.writer_of(held.stamp.log()).is_some_and(|it| it.boot == cx.me.boot);
        let key = self.store.key(slot);
        let latest = self.latest(key, |_| true).filter(|held| held.slot == slot && !is_own(held))?;
        let own = self.latest(key, is_own);
        match own.filter(|own| !own.head.absent) {
            Some(own) => Some(Content::ValueOf(own.slot)),
            None => (!latest.head.absent && (own.is_some() || self.is_covered(attribute))).then_some(Content::Unset),
        }
    }
}

/// Writes and defends this node's durable attributes.
pub(crate) struct DurableAttributes<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl States {
    pub(crate) const fn durable_attributes<'a>(
        &'a mut self,
        cx: &'a mut Context,
        members: &'a Members,
    ) -> DurableAttributes<'a> {
        DurableAttributes { states: self, cx, members }
    }
}

impl DurableAttributes<'_> {
    /// Sets a durable attribute of this node. The caller has checked the key and the length of the value.
    pub fn set_durable(&mut self, write: &Write<'_>, value: &[u8]) -> Result<(), Refusal> {
        write_durable(self.states, self.cx, self.members, write.key, write.class, Content::Value(value), write.ttl)
    }

    /// Removes the durable value of an attribute of this node. Returns whether it had one.
    pub fn unset_durable(&mut self, key: &[u8], class: Class) -> Result<bool, Refusal> {
        if self.states.reader().durable_value(self.cx.me.id, key).is_none() {
            return Ok(false);
        }
        write_durable(self.states, self.cx, self.members, key, class, Content::Unset, None).map(|()| true)
    }

    /// Notes a received contribution that has taken effect. If it is to an attribute of this node, its deadline becomes due.
    pub fn note_durable(&mut self, slot: EntrySlot) {
        if self.states.reader().answer_to(self.cx, slot).is_some() {
            self.states.deadlines.set(self.cx.now(), slot, self.cx.now());
            self.states.jobs.arm(self.cx, self.states.deadlines.first());
        }
    }

    /// Overwrites the entry in a slot, whose deadline has come, if another process of this name has written it, and it
    /// hides a write of this one. Returns whether that is so. It has then set the next deadline.
    pub fn defend_attribute(&mut self, slot: EntrySlot) -> bool {
        let is_ending = matches!(self.cx.phase(), Phase::Leaving | Phase::Left);
        let Some(content) = self.states.reader().answer_to(self.cx, slot).filter(|_| !is_ending) else { return false };
        let (entry, key) =
            (*self.states.store.get(slot), Key::of_entry(DurableKey::shown(self.states.store.key(slot))));
        let ttl = match content {
            Content::ValueOf(own) => self
                .states
                .store
                .ttl(own)
                .map(|ttl| ttl.saturating_sub(self.states.store.get(own).born.age(self.cx.now()))),
            Content::Value(_) | Content::Unset => None,
        };
        let written = check_phase(self.cx).and_then(|()| {
            write_durable(self.states, self.cx, self.members, key.as_bytes(), Class::Normal, content, ttl)
        });
        if self.states.store.still_holds(slot, &entry) {
            self.states.settle_or_schedule(self.cx, self.members, slot);
            if written.is_err() && self.states.store.get(slot).stage() == EntryStage::Settled {
                self.states.check_again_at(self.cx, slot, self.cx.now() + self.members.settle_time());
            }
        }
        true
    }
}

fn write_durable(
    states: &mut States,
    cx: &mut Context,
    members: &Members,
    key: &[u8],
    class: Class,
    content: Content<'_>,
    ttl: Option<Span>,
) -> Result<(), Refusal> {
    let key = &DurableKey { owner: cx.me.id, key }.stored().expect("the length of the key was checked");
    let (rule, absent) = (MergeRule::Latest, matches!(content, Content::Unset));
    let op = if absent { SharedOp::Unset } else { SharedOp::Set(&[]) };
    let write = SharedWrite { key, op, rule: Some(rule), class, wall_ms: 0 };
    states.writers.note_clock(0);
    let clock = states.reader().next_durable_clock(key, named_log(cx, members).generation, states.writers.host_era);
    let head = ContributionHead { absent, clock, ..ContributionHead::of_value(rule) };
    let log = states.writers.log_to_write(cx, &states.store, Role::Attributes);
    let is_whole = states.write_encoded(cx, members, log, &write, ttl, |states, cx, buf| {
        let op = match content {
            Content::Value(value) => SharedOp::Set(value),
            Content::ValueOf(slot) => SharedOp::Set(states.reader().held_at(slot).map_or(&[], |own| own.content)),
            Content::Unset => SharedOp::Unset,
        };
        let write = SharedWrite { op, ..write };
        states.reader().encode_write(cx, members, log, Change { write: &write, additions: &[] }, head, buf)
    })?;
    if is_whole { Ok(()) } else { states.retract_the_rest(cx, members, &write) }
}
