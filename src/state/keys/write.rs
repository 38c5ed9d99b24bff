//! Writes entries to the logs of this node: its own keys, and its contributions to shared keys.
//!
//! # Groups
//! Several attributes can be written as one *group*, which the views of all members show as a whole or not at all.
//!
//! A page leaves out superseded entries, so even a log without gaps may hold only a part of a group. Two reserved
//! entries let a reader find that out. Members that do not know them store and forward them like any other.
//!
//! - The *marker* precedes the first group of a process. It is never superseded, so a replica that holds an entry of a
//!   group, and has no gap before it, also holds the marker.
//! - The *commit* follows each later write or group. Its value is the sum of the hashes of the log's
//!   [plain](crate::state::store::Store::is_plain) entries. A replica with the same sum has all of them.

use super::watch::Watches;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::life::Ending;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::chores::Chore;
use crate::state::encoding::{DURABLE_VALUE_EXTRA, DurableKey};
use crate::state::spread::gossip::schedule_round_within;
use crate::state::spread::long_entries::TEXT_LEN_MAX;
use crate::state::spread::store_entries::replaced_by;
use crate::state::store::{Born, Entry, Full, LogKind, Stamp};
use crate::types::{Class, Phase, Refusal, Span};
use crate::wire::{Draft, KEY_MAX, Nature, RawSequence, STORED_KEY_MAX, StateWant};

/// Each writer of a shared key adds an entry, so members may write such entries up to this many eighths of the limits.
pub(crate) const WITH_WRITERS_EIGHTHS: usize = 11;

/// The key of the marker.
pub(crate) const MARKER_KEY: &[u8] = b"\0groups";
/// The key of the commit.
pub(crate) const COMMIT_KEY: &[u8] = b"\0commit";

/// A write to one of this node's own keys.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    /// The key: 1 to [`KEY_MAX`] bytes. The first byte must not be 0.
    pub key: &'a [u8],
    /// The new value, of at most [`Limits::state_value`](crate::Limits::state_value) bytes. `None` removes the key.
    pub value: Option<&'a [u8]>,
    /// The urgency of the change. The class decides whether the change is sent at once, in gossip rounds, or only when
    /// more urgent changes leave room in a datagram.
    pub class: Class,
    /// Whether the cluster keeps the value after this node has stopped. A write of either kind replaces a value of the other.
    ///
    /// A program with its own loop should call [`Node::set_wall_clock`](crate::Node::set_wall_clock) before a durable write.
    pub durable: bool,
    /// The time to live, in whole milliseconds, at least one. With `None` the value does not expire. A time above 2^32 ms
    /// (49.7 days) counts as that.
    pub ttl: Option<Span>,
}

/// An entry that this node is about to append to one of its logs.
#[derive(Clone, Copy)]
pub(crate) struct NewEntry<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    pub nature: Nature,
    pub ttl: Option<Span>,
}

impl<'a> NewEntry<'a> {
    /// Returns the entry with a version, but still without its hash.
    pub fn draft(self, version: u64) -> Draft<'a> {
        let Self { key, value, nature, ttl } = self;
        Draft { version, check: 0, nature, ttl_ms: ttl_ms(ttl), key, value }
    }
}

/// The limit that applies to a write of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    /// The configured limits for new writes.
    ToWrite,
    /// The whole capacity of the store, including the reserve for the writes of other members.
    ToHold,
}

/// Converts a time to live to milliseconds, where 0 means none.
fn ttl_ms(ttl: Option<Span>) -> u32 {
    ttl.map_or(0, |ttl| u32::try_from(ttl.as_millis()).unwrap_or(u32::MAX).max(1))
}

/// Checks that the program may write this key: it must have a valid length, and must not be reserved.
pub(crate) fn check_key(key: &[u8]) -> Result<(), Refusal> {
    let (got, max) = (key.len(), KEY_MAX);
    match key.first() {
        None => Err(Refusal::KeyLength { got, max }),
        Some(0) => Err(Refusal::ReservedKey),
        Some(_) if got > max => Err(Refusal::KeyLength { got, max }),
        Some(_) => Ok(()),
    }
}

/// Checks that this node is a member. Only members write, and only until their last handover.
pub(crate) fn check_phase(cx: &Context) -> Result<(), Refusal> {
    match cx.phase() {
        Phase::Joined if matches!(cx.life.ending, Ending::No) => Ok(()),
        Phase::Idle | Phase::Joining => Err(Refusal::NotJoined),
        Phase::Joined | Phase::Leaving | Phase::Left => Err(Refusal::NotRunning),
    }
}

impl Watches {
    /// Adds a prefix that the program wants to watch.
    pub(crate) fn watch(&mut self, cx: &Context, prefix: &[u8]) -> Result<(), Refusal> {
        let (got, max) = (prefix.len(), KEY_MAX);
        if got > max {
            return Err(Refusal::KeyLength { got, max });
        }
        let max = cx.params.limits.watches;
        if self.add(prefix) { Ok(()) } else { Err(Refusal::TooManyWatches { max }) }
    }
}

impl States {
    pub(crate) fn on_write(&mut self, cx: &mut Context, members: &Members, write: &Write<'_>) -> Result<(), Refusal> {
        check_key(write.key)?;
        check_phase(cx)?;
        let Write { key, value, class, durable, ttl } = *write;
        check_value(cx, key, value.unwrap_or(&[]))?;
        // The new value comes first, so that a refusal changes nothing, and the key is never without a value.
        let written = match value {
            Some(value) if durable => self.durable_attributes(cx, members).set_durable(write, value).map(|()| {
                let last = self.writers.last;
                // A tombstone takes less room than the value that it replaces.
                let _had_value = remove_ephemeral(self, cx, members, key, class);
                self.writers.last = last;
            }),
            Some(value) => check_room_to_unset(self, cx, key, value).and_then(|()| {
                self.write_own(cx, members, key, value, plain(class), ttl)?;
                self.durable_attributes(cx, members).unset_durable(key, class).map(drop)
            }),
            None => self.durable_attributes(cx, members).unset_durable(key, class).and_then(|had_durable| {
                (remove_ephemeral(self, cx, members, key, class)? || had_durable).ok_or(Refusal::NoSuchKey)
            }),
        };
        self.commit(cx, members, class);
        written
    }

    /// Writes an entry to this node's [named log](LogKind::Named).
    pub(crate) fn write_own(
        &mut self,
        cx: &mut Context,
        members: &Members,
        key: &[u8],
        value: &[u8],
        nature: Nature,
        ttl: Option<Span>,
    ) -> Result<(), Refusal> {
        check_phase(cx)?;
        check_value(cx, key, value)?;
        let log = self.own_log(cx, members)?;
        self.append(cx, members, log, NewEntry { key, value, nature, ttl }, Room::ToWrite)
    }

    /// Writes the next entry of a log of this node. A refused write does not use up a version, so the versions have no
    /// gaps (rule R8 in `CONTRIBUTING.md`).
    pub(crate) fn append(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        entry: NewEntry<'_>,
        room: Room,
    ) -> Result<(), Refusal> {
        let now = cx.now();
        let version = self.store.log(log).complete + 1;
        if version > RawSequence::MAX {
            return Err(Refusal::NotRunning);
        }
        let id = self.store.log(log).id();
        let mut draft = entry.draft(version);
        let replaced = replaced_by(&self.store, log, &draft).unwrap_or_default();
        draft.check = draft.hash(id.owner, id.generation);
        if entry.nature.removed && replaced.iter().all(|slot| self.store.get(*slot).is_tombstone()) {
            return Err(Refusal::NoSuchKey);
        }
        self.make_room(cx, members, &draft, &replaced, room)?;
        debug_assert!(self.store.find_version(log, version).is_none(), "no version is used twice");
        let (born, old) = (Born::ago(now, Span::ZERO), replaced.iter().map(|slot| self.store.stamp_of(*slot)).max());
        let slot = self.store_entry(cx, members, log, &draft, born, replaced).map_err(|full| full_refusal(cx, full))?;
        debug_assert_eq!(self.store.log(log).complete + 1, version, "this node's own versions have no gap");
        self.store.log_mut(log).complete = version;
        // The headers of logs and the entries of a checkpoint are no writes.
        let is_write = id.kind() == LogKind::Named || entry.nature.shared && id.kind().is_of_writer();
        if is_write {
            self.own_writes.count += 1;
            cx.counters.state_written += 1;
        }
        if let Some(old) = old {
            self.note_overwrite(old, id.at(version));
        }
        if self.store.is_hidden(log) {
            self.settle_or_schedule(cx, members, slot);
        } else {
            self.spread_own_entries(cx, members, slot, version - 1);
        }
        Ok(())
    }

    /// Makes the surveys that ask for this node's write `old` ask for `new` too, which stands in for it.
    pub(crate) fn note_overwrite(&mut self, old: Stamp, new: Stamp) {
        self.survey.overwrites.note(old, new);
        self.keeping.survey.note_overwrite(old, new);
    }

    /// Sends the entries of a log that this node has just written: those after a version, up to the one in `last`.
    pub(crate) fn spread_own_entries(&mut self, cx: &mut Context, members: &Members, last: EntrySlot, after: u64) {
        let id = self.store.stamp_of(last).log();
        self.on_entry_stored(cx, members, last, None);
        schedule_round_within(cx, Span::ZERO);
        self.writers.note_write(&mut self.store, id);
        let (unsent, want) = (&mut self.own_writes.unsent, StateWant { owner: id.owner, life: id.generation, after });
        if !unsent.iter().any(|other| (other.owner, other.life) == (id.owner, id.generation)) {
            // If the list is full, gossip and comparisons bring the writes to the other zones.
            let _is_listed = unsent.try_push(want);
        }
    }

    /// Returns the log of this node's present generation, and adds it if there is none.
    pub(crate) fn own_log(&mut self, cx: &mut Context, members: &Members) -> Result<LogSlot, Refusal> {
        let generation = members.table.get(LOCAL_SLOT).incarnation.generation();
        let log = self.log_of(cx, members, cx.me.id, generation).ok_or(no_log_refusal(cx))?;
        // No version may be used twice. So the next version must also be higher than those of the entries that this
        // node has lost and received back from other members.
        let last = self.store.last_version(log);
        if last == 0 {
            // The first group may come when the log is long, and must not have to add it up.
            self.store.plain_sum(log);
        }
        let record = self.store.log_mut(log);
        record.complete = record.complete.max(last);
        Ok(log)
    }

    /// Begins to write this node's entries from the generation `former` again in the present one. This is necessary when
    /// the node takes a new generation without a restart.
    pub(crate) fn renew_own_state(&mut self, cx: &mut Context, members: &Members, former: u32) {
        debug_assert!(former < members.table.get(LOCAL_SLOT).incarnation.generation());
        let Some(old) = self.store.find_log(cx.me.id, former) else { return };
        self.chores.add(old, Chore::Renew, 0);
        self.jobs.wake(cx);
        // The program may write a group before the marker of the former generation is copied.
        self.commit(cx, members, Class::Normal);
    }

    /// Writes the entry in `slot` again as this node's next write, with the rest of its time to live. Returns `false`
    /// if the write is refused, or if a memory error has damaged the entry.
    pub(crate) fn write_again(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) -> bool {
        let entry: Entry = *self.store.get(slot);
        let (key, value) = self.store.key_value(slot);
        let (key_len, len) = (key.len(), key.len() + value.len());
        if len > self.scratch.len() || !self.store.is_intact(slot) {
            return false;
        }
        let mut scratch = core::mem::take(&mut self.scratch);
        scratch[..key_len].copy_from_slice(key);
        scratch[key_len..len].copy_from_slice(value);
        let age_ms = entry.born.age(cx.now()).as_millis();
        let ttl = self.store.ttl(slot).map(|ttl| ttl.saturating_sub(Span::millis(age_ms)));
        let (key, value) = scratch[..len].split_at(key_len);
        let written = self.write_own(cx, members, key, value, entry.nature(), ttl);
        self.scratch = scratch;
        written.is_ok()
    }

    /// Writes the commit, if this process has written a group, and has written anything since the last commit.
    /// While attributes wait to be written in a new generation, or a group is incomplete, it writes only the marker.
    pub(crate) fn commit(&mut self, cx: &mut Context, members: &Members, class: Class) {
        if !self.writes_groups || !cx.is_member() {
            return;
        }
        let Ok(log) = self.own_log(cx, members) else { return };
        let (sum, nature) = (self.store.plain_sum(log).to_le_bytes(), plain(class));
        let store = &self.store;
        let in_log = |key| store.find(cx.me.id, key).filter(|slot| store.get(*slot).log() == log);
        // A new generation begins with copies of all entries, so its last write may be a commit with the former sum.
        if in_log(COMMIT_KEY).is_some_and(|slot| store.next_in_log(slot).is_none() && store.value(slot) == sum) {
            return;
        }
        let has_marker = in_log(MARKER_KEY).is_some();
        // The marker is missing only after this node has lost its membership. Each commit takes the room of the last.
        let entries = [(MARKER_KEY, &[][..]), (COMMIT_KEY, &sum[..])];
        let is_whole = store.reserved_by.is_none() && !self.chores.is_renewing();
        for &(key, value) in &entries[usize::from(has_marker)..=usize::from(is_whole)] {
            let written = self.append(cx, members, log, NewEntry { key, value, nature, ttl: None }, Room::ToHold);
            cx.counters.state_refused += u64::from(written.is_err());
        }
    }
}

/// Returns the maximum length of the value of an entry with this key, in bytes.
pub(crate) fn value_len_max(cx: &Context, key: &[u8]) -> usize {
    let extra = if DurableKey::read(key).is_some() { DURABLE_VALUE_EXTRA } else { 0 };
    (cx.params.limits.state_value as usize + extra).min(TEXT_LEN_MAX - key.len())
}

fn check_value(cx: &Context, key: &[u8], value: &[u8]) -> Result<(), Refusal> {
    let (got, max) = (value.len(), value_len_max(cx, key));
    if got > max { Err(Refusal::ValueTooLong { got, max }) } else { Ok(()) }
}

/// Returns the refusal of a write for which there is no room, with the setting that limits the room.
pub(crate) fn full_refusal(cx: &Context, full: Full) -> Refusal {
    let limits = &cx.params.limits;
    match full {
        Full::Entries => Refusal::StateFull { what: "limits.state_keys", max: limits.state_keys },
        Full::Bytes => Refusal::StateFull { what: "limits.state_bytes", max: limits.state_bytes },
    }
}

/// Returns the error for a write that needs a new log when no slot is free.
pub(crate) fn no_log_refusal(cx: &Context) -> Refusal {
    Refusal::StateFull { what: "limits.state_owners", max: cx.params.limits.state_owners }
}

/// Returns the nature of an ephemeral attribute.
pub(super) const fn plain(class: Class) -> Nature {
    Nature { class, durable: false, shared: false, removed: false }
}

/// Removes the ephemeral value of an attribute. Returns whether it had one.
fn remove_ephemeral(
    states: &mut States,
    cx: &mut Context,
    members: &Members,
    key: &[u8],
    class: Class,
) -> Result<bool, Refusal> {
    if states.store.find(cx.me.id, key).is_none_or(|slot| states.store.get(slot).is_tombstone()) {
        return Ok(false);
    }
    states.write_own(cx, members, key, &[], Nature { removed: true, ..plain(class) }, None).map(|()| true)
}

/// Checks that the store can take an ephemeral value together with the unset of a durable one, which may need a new log.
fn check_room_to_unset(states: &States, cx: &Context, key: &[u8], value: &[u8]) -> Result<(), Refusal> {
    if states.reader().durable_value(cx.me.id, key).is_none() {
        Ok(())
    } else if !states.store.has_room_for_logs(2) {
        Err(no_log_refusal(cx))
    } else if !states.store.has_room_for(3, 0) {
        Err(full_refusal(cx, Full::Entries))
    } else {
        states
            .store
            .has_room_for(0, value.len() + 3 * STORED_KEY_MAX + DURABLE_VALUE_EXTRA)
            .ok_or(full_refusal(cx, Full::Bytes))
    }
}
