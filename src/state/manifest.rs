//! Reads the entries that describe a checkpoint: its manifest and its seal. They tell which logs and writes the
//! [installed](Installed) checkpoint has replaced.
//!
//! The *manifest* lists the logs from which the leader made the [checkpoint](crate::state::checkpoints), one *line* for
//! each, sorted by id. It also lists the parent, and the latest logs and checkpoints that the parent contains. It is split into entries with a fixed number of lines. The *seal* is the last entry, and marks
//! the checkpoint as complete.
//!
//! ```text
//! line   0  stamp of the last write that the leader had, 18 bytes
//!       18  0 folded, 1 kept, n + 1 folded n checkpoints ago u8
//!       19  hash of the leader's totals in a folded log u32; 0 if unknown; absent in old data folders
//! seal   0  id of the parent, or zeros, 12 bytes   12  lines u32   16  named lines u32   20  lines in an entry u32
//! ```

use super::store::{Budget, LogId, LogKind, Stamp, Store};
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::config::Limits;
use crate::types::NodeId;
use crate::wire::shared_hash;

/// The key of a checkpoint's last entry (its seal), which marks the checkpoint as complete.
pub const SEAL_KEY: &[u8] = b"\0seal";

/// Whether a checkpoint replaces a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The checkpoint replaces the log. Of a log under a member's name, it replaces only counters, maxima and minima.
    Folded = 0,
    /// The log stays valid beside the checkpoint.
    Kept = 1,
}

/// Identifies a set of totals in one log, by a sum of the hashes of their versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Totals(u32);

impl Totals {
    pub const UNKNOWN: Self = Self(0);
    pub const NONE: Self = Self(1);

    #[must_use]
    pub fn with(self, version: u64) -> Self {
        Self(self.0.wrapping_add(shared_hash(&version.to_le_bytes()).as_u64() as u32))
    }

    /// Whether this set may have a total that `other` lacks.
    #[must_use]
    pub fn may_exceed(self, other: Self) -> bool {
        self != Self::NONE && self != other
    }
}

/// The record of one source log of a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line {
    /// The log, and the version up to which the leader had it. For a log of totals that stays, it is the version up to which
    /// the checkpoint has applied the unsets.
    pub upto: Stamp,
    pub fate: Fate,
    /// The number of manifests that have repeated the line since the log was folded. It saturates.
    pub repeats: u8,
    /// For a folded log of totals: those that the leader had in it.
    pub totals: Totals,
}

impl Line {
    /// The length of an encoded line in bytes.
    pub const LEN: usize = Stamp::LEN + 5;

    #[must_use]
    pub const fn new(upto: Stamp, fate: Fate) -> Self {
        Self { upto, fate, repeats: 0, totals: Totals::UNKNOWN }
    }

    /// Returns the line about a folded log as the next manifest has it.
    #[must_use]
    pub const fn repeated(self) -> Self {
        Self { repeats: self.repeats.saturating_add(1), ..self }
    }

    #[must_use]
    pub fn to_bytes(self) -> [u8; Self::LEN] {
        let mut bytes = [if self.repeats == 0 { self.fate as u8 } else { self.repeats.saturating_add(1) }; Self::LEN];
        bytes[..Stamp::LEN].copy_from_slice(&self.upto.to_bytes());
        bytes[Stamp::LEN + 1..].copy_from_slice(&self.totals.0.to_le_bytes());
        bytes
    }

    fn read(encoded: &[u8]) -> Option<Self> {
        let ([upto @ .., fate], rest) = encoded.split_first_chunk::<{ Stamp::LEN + 1 }>()?;
        Some(Self {
            upto: Stamp::from_bytes(upto),
            fate: if *fate == Fate::Kept as u8 { Fate::Kept } else { Fate::Folded },
            repeats: fate.saturating_sub(1),
            totals: rest.first_chunk().map_or(Totals::UNKNOWN, |totals| Totals(u32::from_le_bytes(*totals))),
        })
    }
}

/// The lines in one entry of a manifest. All have the same length.
#[derive(Clone, Copy)]
struct Lines<'a> {
    encoded: &'a [u8],
    count: u32,
}

impl Lines<'_> {
    fn get(self, nth: u32) -> Option<Line> {
        let len = self.encoded.len().checked_div(self.count as usize)?;
        Line::read(self.encoded.get(nth as usize * len..)?.get(..len)?)
    }
}

/// Returns the key of the entry that holds part number `index` of a checkpoint's list of source logs.
#[must_use]
pub const fn manifest_key(index: u32) -> [u8; 6] {
    let [a, b, c, d] = index.to_le_bytes();
    [0, b'm', a, b, c, d]
}

/// The last entry of a checkpoint. It describes the checkpoint's list of source logs (the manifest).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seal {
    /// The checkpoint that the leader had installed when it made this one.
    pub parent: Option<LogId>,
    pub lines: u32,
    /// The number of listed source logs that are under a member's own name.
    pub named_lines: u32,
    pub lines_in_entry: u32,
}

impl Seal {
    /// The length of an encoded seal in bytes.
    pub const LEN: usize = LogId::LEN + 12;

    #[must_use]
    pub fn to_bytes(self) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        let (parent, numbers) = bytes.split_at_mut(LogId::LEN);
        parent.copy_from_slice(&LogId::encode(self.parent));
        numbers
            .copy_from_slice([self.lines, self.named_lines, self.lines_in_entry].map(u32::to_le_bytes).as_flattened());
        bytes
    }

    fn read(value: &[u8]) -> Option<Self> {
        let (parent, numbers) = value.split_first_chunk()?;
        let number = |nth: usize| Some(u32::from_le_bytes(*numbers.get(nth * 4..)?.first_chunk()?));
        let lines_in_entry = number(2).filter(|lines| *lines > 0)?;
        Some(Self { parent: LogId::decode(parent), lines: number(0)?, named_lines: number(1)?, lines_in_entry })
    }
}

/// A checkpoint whose log is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    pub id: LogId,
    /// The slot of its log.
    pub log: LogSlot,
    pub seal: Seal,
}

impl Checkpoint {
    /// Returns the checkpoint in a log, if the seal and all earlier versions have arrived.
    #[must_use]
    pub fn in_log(store: &Store, log: LogSlot) -> Option<Self> {
        let record = store.log(log);
        let seal = store.find(record.owner, SEAL_KEY)?;
        let is_complete = store.get(seal).log() == log && store.get(seal).version() <= record.complete;
        is_complete.then_some(Self { id: record.id(), log, seal: Seal::read(store.value(seal))? })
    }

    /// Returns the record with this index in the checkpoint's list of source logs.
    #[must_use]
    pub fn line(&self, store: &Store, index: u32) -> Option<Line> {
        if index >= self.seal.lines {
            return None;
        }
        self.lines_in(store, index / self.seal.lines_in_entry)?.get(index % self.seal.lines_in_entry)
    }

    /// Returns the lines in one entry of the manifest. The index must be that of an entry.
    fn lines_in<'a>(&self, store: &'a Store, entry: u32) -> Option<Lines<'a>> {
        let Seal { lines, lines_in_entry, .. } = self.seal;
        let encoded = store.value(store.find(self.id.owner, &manifest_key(entry))?);
        Some(Lines { encoded, count: lines_in_entry.min(lines - entry * lines_in_entry) })
    }

    /// Returns the last line about a log up to an id. If an entry is missing, it may return an earlier line.
    ///
    /// It searches for the entry first, and then within it. So a million lines take 15 lookups in the store.
    #[must_use]
    pub fn last_line_up_to(&self, store: &Store, log: LogId) -> Option<Line> {
        let up_to = |lines: Lines<'_>, nth| lines.get(nth).filter(|line| line.upto.log() <= log);
        let lines = last_found(self.seal.lines.div_ceil(self.seal.lines_in_entry), |entry| {
            self.lines_in(store, entry).filter(|lines| up_to(*lines, 0).is_some())
        })?;
        last_found(lines.count, |nth| up_to(lines, nth))
    }

    /// Looks a log up in the checkpoint's list of source logs.
    #[must_use]
    pub fn line_of(&self, store: &Store, log: LogId) -> Option<Line> {
        self.last_line_up_to(store, log).filter(|line| line.upto.log() == log)
    }

    /// Returns the version up to which the checkpoint's leader had a log, or 0 if the checkpoint does not list the log.
    #[must_use]
    pub fn version_of(&self, store: &Store, log: LogId) -> u64 {
        self.line_of(store, log).map_or(0, |line| line.upto.version)
    }
}

/// Returns the last item that `get` finds at an index below `len`, by binary search. The items after one
/// that is not found may be overlooked.
fn last_found<T>(len: u32, get: impl Fn(u32) -> Option<T>) -> Option<T> {
    let (mut low, mut high, mut last) = (0, len, None);
    while low < high {
        let middle = low + (high - low) / 2;
        match get(middle) {
            Some(item) => (low, last) = (middle + 1, Some(item)),
            None => high = middle,
        }
    }
    last
}

/// The checkpoint that this node has installed, if any.
#[derive(Debug)]
pub(super) struct Installed {
    present: Option<Checkpoint>,
    /// The checkpoint that will count as soon as all that it replaces is marked.
    next: Option<Checkpoint>,
    /// The totals of these two that an unset has cancelled by their checksums.
    cancelled: Marks<EntrySlot>,
    cancelled_of_next: Marks<EntrySlot>,
}

impl Installed {
    pub fn new(limits: &Limits) -> Self {
        let marks = || Marks::new(Store::entry_slots(limits));
        Self { present: None, next: None, cancelled: marks(), cancelled_of_next: marks() }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        2 * Marks::memory_bytes(Store::entry_slots(limits))
    }

    pub const fn present_and_next(&self) -> [Option<Checkpoint>; 2] {
        [self.present, self.next]
    }

    /// Notes that a total of the installed checkpoint, or of the one that is about to be, does not count.
    pub fn cancel(&mut self, checkpoint: LogId, total: EntrySlot) {
        if self.is(checkpoint) { self.cancelled.insert(total) } else { self.cancelled_of_next.insert(total) }
    }

    /// Whether an entry of a log is a total that does not count: its checkpoint is not installed, or it was cancelled.
    #[inline]
    pub fn hides(&self, log: LogId, slot: EntrySlot) -> bool {
        log.kind() == LogKind::Checkpoint && (!self.is(log) || self.cancelled.contains(slot))
    }

    pub const fn get(&self) -> Option<Checkpoint> {
        self.present
    }

    pub fn set(&mut self, new: Checkpoint) {
        debug_assert!(self.is_pending(new.id), "a checkpoint is installed once");
        (self.present, self.next) = (Some(new), None);
        core::mem::swap(&mut self.cancelled, &mut self.cancelled_of_next);
        self.cancelled_of_next.clear();
    }

    /// Notes that a checkpoint is about to be installed.
    pub const fn prepare(&mut self, next: Checkpoint) {
        self.next = Some(next);
    }

    /// Whether a log is about to become [void](Self::voids). Its pages are ignored already.
    pub fn will_void(&self, store: &Store, log: LogId) -> bool {
        self.next.is_some_and(|next| replaces(&next, log, next.line_of(store, log)))
    }

    /// Whether the installed checkpoint, or the one that is about to be, has merged this total in a log under a member's
    /// name.
    pub fn will_have_folded(&self, store: &Store, write: &Stamp) -> bool {
        self.has_folded(store, write) || self.next.is_some_and(|next| has_merged(&next, store, write))
    }

    pub fn id(&self) -> Option<LogId> {
        self.present.map(|installed| installed.id)
    }

    /// Whether a log is that of the installed checkpoint.
    pub fn is(&self, log: LogId) -> bool {
        self.id() == Some(log)
    }

    /// Whether a log is a checkpoint that is not installed here.
    pub fn is_pending(&self, log: LogId) -> bool {
        log.kind() == LogKind::Checkpoint && !self.is(log)
    }

    /// Whether a log is a checkpoint that this node would install once it is complete.
    pub fn awaits(&self, log: LogId) -> bool {
        self.is_pending(log) && self.id().is_none_or(|installed| !installed.outranks(log))
    }

    /// Whether a log is *void*: the installed checkpoint has replaced it, so its pages are ignored.
    pub fn voids(&self, store: &Store, log: LogId) -> bool {
        let Some(installed) = self.present.as_ref().filter(|it| log.era() <= it.id.era()) else { return false };
        let is_held = log.kind().is_of_writer() && store.find_log(log.owner, log.generation).is_some();
        !is_held && replaces(installed, log, installed.line_of(store, log))
    }

    /// Whether the installed checkpoint has replaced this write to a counter, maximum or minimum.
    pub fn has_folded(&self, store: &Store, write: &Stamp) -> bool {
        match write.log().kind() {
            LogKind::Named => self.present.is_some_and(|installed| has_merged(&installed, store, write)),
            LogKind::Values => false,
            LogKind::Totals | LogKind::Checkpoint => self.voids(store, write.log()),
        }
    }

    /// Returns the version up to which the installed checkpoint includes a writer's log that it has replaced. Returns 0
    /// for all other logs.
    pub fn folded_version(&self, store: &Store, log: LogId) -> u64 {
        match self.present {
            Some(installed) if log.kind().is_of_writer() && self.voids(store, log) => installed.version_of(store, log),
            Some(_) | None => 0,
        }
    }

    /// Returns the highest generation of a member among the source logs of the installed checkpoint, or 0.
    pub fn last_generation(&self, store: &Store, owner: NodeId) -> u32 {
        let Some(installed) = self.present.filter(|installed| installed.seal.named_lines > 0) else { return 0 };
        let last = installed.last_line_up_to(store, LogId { owner, generation: u32::MAX });
        last.filter(|line| line.upto.owner == owner).map_or(0, |line| line.upto.life)
    }
}

/// Whether a checkpoint replaces this write to a counter, maximum or minimum. The checkpoint need not be installed.
pub(super) fn has_merged(checkpoint: &Checkpoint, store: &Store, write: &Stamp) -> bool {
    let log = write.log();
    match log.kind() {
        LogKind::Named => checkpoint.seal.named_lines > 0 && write.version <= checkpoint.version_of(store, log),
        LogKind::Values => false,
        LogKind::Checkpoint => checkpoint.id.outranks(log),
        LogKind::Totals => {
            log.era() <= checkpoint.id.era() && replaces(checkpoint, log, checkpoint.line_of(store, log))
        }
    }
}

/// Whether a checkpoint replaces a whole log. `line` is what its manifest says about that log.
pub(super) fn replaces(checkpoint: &Checkpoint, log: LogId, line: Option<Line>) -> bool {
    match log.kind() {
        LogKind::Named => false,
        LogKind::Checkpoint => checkpoint.id.outranks(log),
        LogKind::Values | LogKind::Totals => {
            log.era() <= checkpoint.id.era() && line.is_none_or(|line| line.fate == Fate::Folded)
        }
    }
}

/// A [job](super::jobs) that finds out whether the checkpoint `new` includes all writes that `former` has merged: it
/// descends from `former`, or from its parent, the same logs and the same unsets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ancestry {
    next_line: u32,
}

impl Ancestry {
    /// Takes a step. Returns the result after the last one.
    pub fn step(&mut self, store: &Store, former: &Checkpoint, new: &Checkpoint, budget: &mut Budget) -> Option<bool> {
        let is_ancestor = |id: LogId| new.seal.parent == Some(id) || new.line_of(store, id).is_some();
        if is_ancestor(former.id) || !former.seal.parent.is_none_or(is_ancestor) {
            return Some(is_ancestor(former.id));
        }
        while self.next_line < former.seal.lines {
            budget.take(2 * Budget::CHANGE).then_some(())?;
            let is_in_new = former.line(store, self.next_line).is_some_and(|line| {
                let same = new.line_of(store, line.upto.log());
                match (line.upto.log().kind(), line.fate) {
                    (LogKind::Checkpoint, _) | (LogKind::Named | LogKind::Values, Fate::Kept) => true,
                    (LogKind::Totals, Fate::Kept) => line.upto.version <= same.map_or(0, |same| same.upto.version),
                    (_, Fate::Folded) => {
                        same.is_some_and(|same| same.fate == Fate::Folded && same.upto.covers(&line.upto))
                    }
                }
            });
            if !is_in_new {
                return Some(false);
            }
            self.next_line += 1;
        }
        Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_with_and_without_their_totals() {
        let upto = Stamp { owner: NodeId::from_u64(7), life: 3, version: 9 };
        let lines = [0, 1, 200, 254].map(|repeats| Line {
            repeats,
            totals: Totals::NONE.with(2),
            ..Line::new(upto, Fate::Folded)
        });
        for (len, totals) in [(Line::LEN, lines[0].totals), (Stamp::LEN + 1, Totals::UNKNOWN)] {
            let encoded: Vec<_> = lines.iter().flat_map(|line| line.to_bytes().into_iter().take(len)).collect();
            let read = (0..).map_while(|nth| Lines { encoded: &encoded, count: 4 }.get(nth));
            assert!(read.eq(lines.map(|line| Line { totals, ..line })), "lines of {len} bytes");
            assert!(totals.may_exceed(Totals::NONE));
        }
    }
}
