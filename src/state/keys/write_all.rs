//! Writes several attributes at once: all of them, or none if one is refused.

use super::reserved::is_vital;
use super::write::{
    COMMIT_KEY, MARKER_KEY, NewEntry, Room, WITH_WRITERS_EIGHTHS, check_key, check_phase, full_refusal, plain,
};
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::spread::long_entries::TEXT_LEN_MAX;
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Budget, Full, Store, Used};
use crate::types::{Class, Refusal};
use crate::wire::Nature;

/// The cost of forgetting a sample of tombstones.
const FREEING: u32 = 32 * Budget::CHANGE;

/// A key with its new value, or with `None` to remove it.
pub(crate) type AttributeChange<'a> = (&'a [u8], Option<&'a [u8]>);

/// Checks the key and the length of the value.
pub(crate) fn check_attribute(limits: &Limits, (key, value): AttributeChange<'_>) -> Result<(), Refusal> {
    check_key(key)?;
    let (got, max) = (value.map_or(0, <[u8]>::len), (limits.state_value as usize).min(TEXT_LEN_MAX - key.len()));
    if got > max { Err(Refusal::ValueTooLong { got, max }) } else { Ok(()) }
}

/// A write of ephemeral attributes, whose keys must differ from each other. Removing a missing key does nothing.
/// Each change also removes a durable value of its key.
///
/// The driver takes steps until there is a result, and writes no other attribute meanwhile. The first steps add up the room
/// that the changes need. That room is then reserved, and views and the [commit](super::write) wait for the last change.
#[derive(Debug)]
pub(crate) struct WriteAll {
    /// Whether the changes are a [group](super::write).
    is_group: bool,
    stage: Stage,
    /// The index of the next change in the present stage.
    next: usize,
    need: Need,
    /// The room that was in use at the first step. The changes may always take what was freed for them.
    at_first: Option<Used>,
    /// The room that was in use when the present measurement began.
    at_measure: Option<Used>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Measure,
    /// Forgets tombstones until the changes seem to fit. They are then measured again, since they may replace some of these.
    Free,
    Write,
}

/// The room that changes need, in whatever order they are written.
#[derive(Clone, Copy, Debug, Default)]
struct Need {
    new_keys: usize,
    grown: usize,
    shrunk: usize,
}

impl WriteAll {
    pub fn new(is_group: bool) -> Self {
        Self { is_group, stage: Stage::Measure, next: 0, need: Need::default(), at_first: None, at_measure: None }
    }

    /// Takes a step, and returns the result after the last one. `change` returns the change with an index, if there is one.
    pub fn step<'a>(
        &mut self,
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        change: impl Fn(usize) -> Option<AttributeChange<'a>>,
    ) -> Option<Result<(), Refusal>> {
        if states.store.reserved_by.take().is_some() {
            Used { entries: self.need.new_keys, bytes: self.need.grown } = core::mem::take(&mut states.store.reserved);
        }
        let result = self.work(states, cx, members, change).map(|is_done| is_done.then_some(())).transpose();
        if self.stage == Stage::Write {
            if result.is_none() {
                states.store.reserved_by = Some(cx.me.id);
                states.store.reserved = Used { entries: self.need.new_keys, bytes: self.need.grown };
            } else {
                states.commit(cx, members, Class::Urgent);
            }
        }
        result
    }

    /// Works until the budget of a step is spent. Returns whether all changes are written.
    fn work<'a>(
        &mut self,
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        change: impl Fn(usize) -> Option<AttributeChange<'a>>,
    ) -> Result<bool, Refusal> {
        // A node that has begun to leave still completes the write.
        if self.stage != Stage::Write || !cx.is_member() {
            check_phase(cx)?;
        }
        let (log, mut budget) = (states.own_log(cx, members)?, states.jobs.step());
        let at_first = *self.at_first.get_or_insert(states.store.used_by_writes());
        while budget.take(Budget::SEARCH) {
            match (self.stage, change(self.next)) {
                (Stage::Measure, Some(change)) => {
                    check_attribute(&cx.params.limits, change)?;
                    self.at_measure.get_or_insert(states.store.used_by_writes());
                    self.need.apply(&states.store, cx, change, usize::saturating_add);
                    self.next += 1;
                }
                (Stage::Measure, None) => {
                    if self.is_group || states.writes_groups {
                        for reserved in [(MARKER_KEY, Some(&[][..])), (COMMIT_KEY, Some(&[0; 8][..]))] {
                            self.need.apply(&states.store, cx, reserved, usize::saturating_add);
                        }
                    }
                    let at_most = self.need.with_losses(&states.store, self.at_measure.take());
                    let fits = at_most.check(&states.store, &cx.params.limits, at_first).is_ok();
                    (self.stage, self.next) = (if fits { Stage::Write } else { Stage::Free }, 0);
                    if fits && self.is_group && !core::mem::replace(&mut states.writes_groups, true) {
                        states.commit(cx, members, Class::Urgent);
                    }
                }
                (Stage::Free, _) => match self.need.check(&states.store, &cx.params.limits, at_first) {
                    Ok(()) => (self.stage, self.need) = (Stage::Measure, Need::default()),
                    Err(_) if states.free_room(cx, members, &Replaced::new()) => budget.spend(FREEING),
                    Err(full) => {
                        states.note_refusal(cx, members);
                        return Err(full_refusal(cx, full));
                    }
                },
                (Stage::Write, Some(change @ (key, value))) => {
                    budget.spend(Budget::CHANGE);
                    self.need.apply(&states.store, cx, change, usize::saturating_sub);
                    self.next += 1;
                    let nature = Nature { removed: value.is_none(), ..plain(Class::Urgent) };
                    let entry = NewEntry { key, value: value.unwrap_or(&[]), nature, ttl: None };
                    match states.append(cx, members, log, entry, Room::ToHold) {
                        Ok(()) | Err(Refusal::NoSuchKey) => {}
                        // The room is reserved, so only the versions or the reserve can have run out.
                        Err(refusal) => return Err(refusal),
                    }
                    if states.durable_attributes(cx, members).unset_durable(key, Class::Urgent)? {
                        budget.spend(2 * Budget::CHANGE);
                    }
                }
                (Stage::Write, None) => return Ok(true),
            }
        }
        Ok(false)
    }
}

impl Need {
    /// Adds the room that a change needs, or subtracts it. A vital key takes from the reserve.
    fn apply(
        &mut self,
        store: &Store,
        cx: &Context,
        (key, value): AttributeChange<'_>,
        apply: fn(usize, usize) -> usize,
    ) {
        let held = store.find(cx.me.id, key).map(|slot| store.stored_len(slot));
        if (held.is_some() || value.is_some()) && !is_vital(key) {
            let (before, after) = (held.unwrap_or(0), key.len() + value.map_or(0, <[u8]>::len));
            self.new_keys = apply(self.new_keys, held.is_none().into());
            self.grown = apply(self.grown, after.saturating_sub(before));
            self.shrunk = apply(self.shrunk, before.saturating_sub(after));
        }
    }

    /// Adds the room that the store has freed since it used `before`. The changes may have counted on replacing those entries.
    fn with_losses(self, store: &Store, before: Option<Used>) -> Self {
        let (before, used) = (before.unwrap_or_default(), store.used_by_writes());
        let new_keys = self.new_keys + before.entries.saturating_sub(used.entries);
        Self { new_keys, grown: self.grown + before.bytes.saturating_sub(used.bytes), ..self }
    }

    /// Checks that the limits permit the changes together, and that the store has room for them.
    fn check(self, store: &Store, limits: &Limits, at_first: Used) -> Result<(), Full> {
        let (used, max) = (store.used_by_writes(), limits.state_keys as usize);
        let entries = used.entries + self.new_keys;
        let is_permitted =
            store.key_count() as usize + self.new_keys <= max && entries <= max * WITH_WRITERS_EIGHTHS / 8;
        let exceeds_keys = self.new_keys > 0 && entries > at_first.entries && !is_permitted;
        let bytes_max = at_first.bytes.max(limits.state_bytes as usize);
        let exceeds_bytes = self.grown > self.shrunk && used.bytes + self.grown > self.shrunk + bytes_max;
        if exceeds_keys || !store.has_room_for(self.new_keys, 0) {
            Err(Full::Entries)
        } else if exceeds_bytes || !store.has_room_for(0, self.grown) {
            Err(Full::Bytes)
        } else {
            Ok(())
        }
    }
}
