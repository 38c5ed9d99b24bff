//! Converts a snapshot of format 1, whose durable attributes are entries in the logs of their owners.
//!
//! The attributes of each such log become [shared keys](crate::state::shared::attributes) in a *converted log*. Its id
//! follows from the owner and the generation, and each entry from the old one alone. So members that convert different
//! states of one log get different states of one log, and reconcile them as usual.

use std::collections::BTreeMap;

use zerocopy::IntoBytes;
use zerocopy::little_endian::U64;

use crate::snapshot::{Kind, RawBegin, RawLog, RawRemoval, Record, RestoreError, put};
use crate::state::encoding::{ContributionHead, ContributionWriter, DURABLE_VALUE_EXTRA, DurableKey, durable_clock};
use crate::state::store::{HEADER_KEY, LogId, LogKind, header_of_log};
use crate::types::{BootId, Class, MergeRule, NodeId};
use crate::wire::{Draft, Nature, RawSequence, StateEntry, StateHead, StatePage, shared_hash};

/// An empty named log shows that an old contribution to a shared key is gone. Only the first generations of an owner can have
/// had any, and one listing must hold all its logs.
const EMPTY_LOGS_OF_OWNER: usize = 16;

/// A store of format 1 holds up to this many entries for each key of `limits.state_keys`.
const ENTRIES_PER_KEY: usize = 3;

/// An entry, with the wall clock to which its age refers.
type Timed<'a> = (StateEntry<'a>, U64);

/// A named log at the end of a snapshot.
#[derive(Default)]
struct OldLog<'a> {
    complete: u64,
    floor: u64,
    /// Whether a memory error had destroyed an entry, so that a missing one was not removed.
    has_lost_entries: bool,
    entries: BTreeMap<u64, Timed<'a>>,
}

/// Returns the records that replace those of a snapshot with its additions, or `None` if it has the present format.
pub(crate) fn convert(snapshot: &[u8]) -> Result<Option<Vec<u8>>, RestoreError> {
    let (mut is_old, mut logs_max, mut free_entries) = (false, 0, 0_isize);
    crate::snapshot::read(snapshot, |record| {
        if record.kind == Kind::Begin {
            let [keys, _, _, owners] = record.fields::<RawBegin>()?.limits.map(|limit| limit.get() as usize);
            (is_old, logs_max) = (record.body.len() == size_of::<RawBegin>(), keys.max(owners) / 2);
            free_entries = (ENTRIES_PER_KEY * keys).cast_signed();
        } else if record.kind == Kind::Page {
            free_entries -= record.body.first().map_or(0, |count| isize::from(*count) - 1);
        } else if record.kind == Kind::Removal {
            free_entries += isize::from(record.fields::<RawRemoval>()?.version.get() > 0);
        }
        Ok(())
    })?;
    if !is_old {
        return Ok(None);
    }
    let (mut out, mut logs, mut clock, mut end) = (Vec::new(), BTreeMap::new(), U64::ZERO, &[][..]);
    crate::snapshot::read(snapshot, |record| {
        if record.kind == Kind::Clock {
            clock = record.fields()?;
        }
        if record.kind == Kind::End {
            end = record.body;
        } else if !take_named(&mut logs, &record, clock)? {
            put(&mut out, record.kind, &[record.body]);
        }
        Ok(())
    })?;
    let mut room = logs_max.saturating_sub(logs.len());
    for of_owner in logs.iter().collect::<Vec<_>>().chunk_by(|(one, _), (next, _)| one.owner == next.owner) {
        for (nth, (id, log)) in of_owner.iter().enumerate() {
            let has_contributions = log.entries.values().any(|(entry, _)| entry.draft.nature.shared);
            if has_contributions || nth < EMPTY_LOGS_OF_OWNER && room > 0 {
                room = room.saturating_sub(1);
                log.put_contributions(&mut out, **id);
            }
            log.put_attributes(&mut out, **id, &mut free_entries);
        }
    }
    put(&mut out, Kind::End, &[end]);
    Ok(Some(out))
}

/// Applies a record to `logs` if it is about a named log. Returns whether it is.
fn take_named<'a>(
    logs: &mut BTreeMap<LogId, OldLog<'a>>,
    record: &Record<'a>,
    clock: U64,
) -> Result<bool, RestoreError> {
    let named = |owner, generation| Some(LogId { owner, generation }).filter(|id| id.kind() == LogKind::Named);
    if record.kind == Kind::Page {
        let page = record.body.split_first().and_then(|(count, body)| StatePage::checked(*count, body));
        let page = page.ok_or(record.malformed())?;
        let Some(id) = named(page.head().owner, page.head().life) else { return Ok(false) };
        (page.is_whole() && page.head().upto < RawSequence::MAX).ok_or(record.malformed())?;
        let log = logs.entry(id).or_default();
        if page.head().base <= log.complete {
            log.complete = log.complete.max(page.head().upto);
        }
        log.entries.extend(page.entries().map(|entry| (entry.draft.version, (entry, clock))));
    } else if record.kind == Kind::Log {
        let raw: RawLog = record.fields()?;
        let Some(id) = named(NodeId::from_u64(raw.owner.get()), raw.generation.get()) else { return Ok(false) };
        if let Some(log) = logs.get_mut(&id) {
            (log.floor, log.has_lost_entries) = (log.floor.max(raw.floor.get()), raw.lost != 0);
        }
    } else if record.kind == Kind::Removal {
        let raw: RawRemoval = record.fields()?;
        let Some(id) = named(NodeId::from_u64(raw.owner.get()), raw.generation.get()) else { return Ok(false) };
        match (raw.version.get(), logs.get_mut(&id)) {
            (0, Some(log)) if log.entries.is_empty() => drop(logs.remove(&id)),
            (version, Some(log)) => drop(log.entries.remove(&version)),
            (_, None) => {}
        }
    } else {
        return Ok(false);
    }
    Ok(true)
}

impl OldLog<'_> {
    /// Appends the named log, with only its contributions to shared keys.
    fn put_contributions(&self, out: &mut Vec<u8>, id: LogId) {
        let mut pages = Pages { out, id, complete: self.complete, upto: 0 };
        self.entries.values().filter(|(entry, _)| entry.draft.nature.shared).for_each(|timed| pages.put(*timed));
        pages.end(self.floor);
    }

    /// Appends the converted log. Its header has the version 1, so all other versions are one higher than they were.
    ///
    /// A log without attributes gets no header, since there may be thousands. It is released when room is short.
    /// A store without `free_entries` gets none either, and takes the header from a member when it has room.
    fn put_attributes(&self, out: &mut Vec<u8>, old: LogId, free_entries: &mut isize) {
        let id = LogId::of_converted(shared_hash(&LogId::encode(Some(old))).as_u64());
        let is_attribute = |(entry, _): &&Timed<'_>| !entry.draft.nature.shared && entry.draft.key[0] != 0;
        let mut attributes = self.entries.values().filter(is_attribute).peekable();
        let mut pages = Pages { out, id, complete: self.complete + 1, upto: 0 };
        let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };
        if let Some((_, clock)) = attributes.peek().filter(|_| *free_entries > 0) {
            *free_entries -= 1;
            let value = &header_of_log(old.owner, BootId::from_u64(0), old.generation);
            let draft = Draft { version: 1, check: 0, nature, ttl_ms: 0, key: HEADER_KEY, value };
            pages.put((StateEntry { draft, age_ms: None }, *clock));
        }
        for &(StateEntry { draft, age_ms }, wall_clock) in attributes {
            let Some(key) = &(DurableKey { owner: old.owner, key: draft.key }).stored() else { continue };
            let (absent, clock) = (draft.nature.removed, durable_clock(old.generation, draft.version));
            let head = ContributionHead { absent, clock, ..ContributionHead::of_value(MergeRule::Latest) };
            let mut value = vec![0; draft.value.len() + DURABLE_VALUE_EXTRA];
            let len = ContributionWriter::with(&head, &mut value, draft.value).expect("there is room").len();
            let nature = Nature { class: draft.nature.class, shared: true, ..nature };
            let draft = Draft { version: draft.version + 1, nature, key, value: &value[..len], ..draft };
            pages.put((StateEntry { draft, age_ms }, wall_clock));
        }
        // In format 1, an expiry or an ephemeral value ended an attribute without raising the floor.
        pages.end(if self.has_lost_entries { 0 } else { self.complete + 1 });
    }
}

/// Appends the records of one log.
struct Pages<'a> {
    out: &'a mut Vec<u8>,
    id: LogId,
    /// The watermark of the log.
    complete: u64,
    /// The version up to which the pages so far have no gap.
    upto: u64,
}

impl Pages<'_> {
    const fn head(&self, base: u64, upto: u64) -> StateHead {
        StateHead { owner: self.id.owner, life: self.id.generation, base, upto, floor: 0, beyond: 0 }
    }

    /// Appends a page with the next entry.
    fn put(&mut self, (mut entry, clock): Timed<'_>) {
        let version = entry.draft.version;
        self.advance((version - 1).min(self.complete));
        entry.draft.check = entry.draft.hash(self.id.owner, self.id.generation);
        let front = entry.page_front(&self.head(version - 1, version));
        put(self.out, Kind::Clock, &[clock.as_bytes()]);
        put(self.out, Kind::Page, &[&[2], &front, entry.draft.key, entry.draft.value]);
        self.upto = version.min(self.complete);
    }

    /// Appends a page without entries up to a version, unless the pages have reached it.
    fn advance(&mut self, upto: u64) {
        if self.upto < upto {
            let head = self.head(self.upto, upto).with_checks(0);
            put(self.out, Kind::Page, &[&[1], head.as_bytes()]);
            self.upto = upto;
        }
    }

    fn end(mut self, floor: u64) {
        self.advance(self.complete);
        let (owner, generation) = (self.id.owner.as_u64().into(), self.id.generation.into());
        let raw = RawLog { owner, generation, floor: RawSequence::new(floor), partial: 0, lost: 0 };
        put(self.out, Kind::Log, &[raw.as_bytes()]);
    }
}
