//! Writes several attributes at once: all of them, or none if one is refused.

use super::groups::{COMMIT_KEY, MARKER_KEY, plain};
use super::write::{Room, WITH_WRITERS_EIGHTHS, check_key, check_phase, full_refusal};
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::spread::long_entries::TEXT_LEN_MAX;
use crate::state::spread::store_entries::Replaced;
use crate::state::store::{Full, Store, Used};
use crate::types::{Class, Refusal};
use crate::wire::Nature;

/// A key with its new value, or with `None` to remove it.
pub(crate) type AttributeChange<'a> = (&'a [u8], Option<&'a [u8]>);

/// Checks the key and the length of the value.
pub(crate) fn check_attribute(limits: &Limits, (key, value): AttributeChange<'_>) -> Result<(), Refusal> {
    check_key(key)?;
    let (got, max) = (value.map_or(0, <[u8]>::len), (limits.state_value as usize).min(TEXT_LEN_MAX - key.len()));
    if got > max { Err(Refusal::ValueTooLong { got, max }) } else { Ok(()) }
}

impl States {
    /// Writes ephemeral attributes, whose keys must differ from each other. Removing a missing key does nothing. With
    /// `is_group`, the writes are a [group](super::groups).
    pub(crate) fn on_write_all<'a>(
        &mut self,
        cx: &mut Context,
        members: &Members,
        changes: impl Iterator<Item = AttributeChange<'a>> + Clone,
        is_group: bool,
    ) -> Result<(), Refusal> {
        changes.clone().try_for_each(|change| check_attribute(&cx.params.limits, change))?;
        check_phase(cx)?;
        let log = self.own_log(cx, members)?;
        let reserved: [AttributeChange<'a>; 2] = [(MARKER_KEY, Some(&[])), (COMMIT_KEY, Some(&[0; 8]))];
        let reserved = &reserved[..if is_group || self.writes_groups { 2 } else { 0 }];
        let before = self.store.used_by_writes();
        while let Err(full) = room_for_all(&self.store, cx, before, changes.clone().chain(reserved.iter().copied())) {
            if !self.free_room(cx, members, &Replaced::new()) {
                self.note_refusal(cx, members);
                return Err(full_refusal(cx, full));
            }
        }
        if is_group && !self.writes_groups {
            self.writes_groups = true;
            self.commit(cx, members, Class::Urgent);
        }
        for (key, value) in changes {
            let nature = Nature { removed: value.is_none(), ..plain(Class::Urgent) };
            match self.append(cx, members, log, (key, value.unwrap_or(&[])), (nature, None), Room::ToHold) {
                Ok(()) | Err(Refusal::NoSuchKey) => {}
                // There is room, so only the versions can have run out.
                Err(refusal) => return Err(refusal),
            }
        }
        self.commit(cx, members, Class::Urgent);
        Ok(())
    }
}

/// Whether the limits permit this node to write this many new attributes.
fn permits_new_keys(store: &Store, limits: &Limits, new: usize) -> bool {
    let max = limits.state_keys as usize;
    store.key_count() as usize + new <= max && store.used_by_writes().entries + new <= max * WITH_WRITERS_EIGHTHS / 8
}

/// Checks that the limits permit the changes together, and that the store has room for them in any order. They
/// may always take the room that was freed for them, since the store used `at_first`.
fn room_for_all<'a>(
    store: &Store,
    cx: &Context,
    at_first: Used,
    changes: impl Iterator<Item = AttributeChange<'a>>,
) -> Result<(), Full> {
    let limits = &cx.params.limits;
    let (mut new_keys, mut grown, mut shrunk) = (0, 0, 0);
    for (key, value) in changes {
        let held = store.find(cx.me.id, key).map(|slot| store.stored_len(slot));
        if held.is_none() && value.is_none() {
            continue;
        }
        let (before, after) = (held.unwrap_or(0), key.len() + value.map_or(0, <[u8]>::len));
        new_keys += usize::from(held.is_none());
        grown += after.saturating_sub(before);
        shrunk += before.saturating_sub(after);
    }
    let used = store.used_by_writes();
    if used.entries + new_keys > at_first.entries && !permits_new_keys(store, limits, new_keys) {
        Err(Full::Entries)
    } else if used.bytes + grown > shrunk + at_first.bytes.max(limits.state_bytes as usize)
        || grown > store.bytes_left(limits)
    {
        Err(Full::Bytes)
    } else {
        Ok(())
    }
}
