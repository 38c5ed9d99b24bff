//! Computes the entries of a checkpoint that all members have confirmed: the totals, the manifest, and the seal.

use super::digests::is_covered;
use super::kept::totals_to_keep;
use super::lineage::Lineage;
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::config::Limits;
use crate::events::Key;
use crate::state::encoding::{ContributionHead, ContributionWriter, Fate, Line, SEAL_KEY, Seal, manifest_key};
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::{Held, clamped, extreme};
use crate::state::store::{LogKind, Store};
use crate::types::{Class, MergeRule};
use crate::wire::{KEY_MAX, Nature};

/// The maximum number of logs that one entry of a checkpoint's manifest lists. Such an entry fits any datagram.
const LINES_IN_ENTRY_MAX: usize = 48;
const PLAIN: Nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };

/// Returns the entries of a new checkpoint, one after the other. Reads skip those that the caller has stored already,
/// because the checkpoint is not installed yet.
#[derive(Debug)]
pub(super) struct Maker {
    era: u32,
    stage: Stage,
    /// The logs that stay beside the checkpoint.
    kept: Marks<LogSlot>,
    /// One entry of each key that gets a total.
    firsts: Marks<EntrySlot>,
    /// The slots of all logs, sorted by id.
    logs: Vec<u32>,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Start,
    /// The totals of the keys in `firsts` between these slots come next.
    Totals {
        from: EntrySlot,
        end: EntrySlot,
    },
    Manifest(Manifest),
    Done,
}

/// The progress of merging the lines about the logs in the store with those that the parent passes on.
#[derive(Clone, Copy, Debug)]
struct Manifest {
    seal: Seal,
    lineage: Lineage,
    next_log: usize,
    next_inherited: u32,
}

/// The next thing that the leader has to do.
pub(super) enum Next {
    /// Append this entry. Its value is the first `len` bytes of the buffer.
    Entry {
        key: Key,
        len: usize,
        nature: Nature,
    },
    /// Give up, since a total does not fit the buffer.
    TooLong,
    Done,
}

impl Next {
    fn entry(key: &[u8], len: usize, nature: Nature) -> Self {
        Key::new(key).map_or(Self::TooLong, |key| Self::Entry { key, len, nature })
    }
}

impl Maker {
    /// Begins a checkpoint of the logs up to `era`. The other arguments are scratch space.
    pub fn new(keys: Reader<'_>, era: u32, mut kept: Marks<LogSlot>, firsts: Marks<EntrySlot>, logs: Vec<u32>) -> Self {
        totals_to_keep(keys, era, &mut kept);
        Self { era, stage: Stage::Start, kept, firsts, logs }
    }

    /// Returns the scratch space.
    pub fn into_buffers(self) -> (Marks<LogSlot>, Marks<EntrySlot>, Vec<u32>) {
        (self.kept, self.firsts, self.logs)
    }

    /// Writes the value of the next entry into `buf`.
    pub fn next(&mut self, keys: Reader<'_>, limits: &Limits, buf: &mut [u8]) -> Next {
        loop {
            self.stage = match self.stage {
                Stage::Start => Stage::Totals { from: EntrySlot::FIRST, end: self.mark_keys(keys) },
                Stage::Totals { from, end } if from == end => Stage::Manifest(self.begin_manifest(keys, limits)),
                Stage::Totals { from, end } => {
                    self.stage = Stage::Totals { from: from.next(), end };
                    let Some(total) = self.total_at(keys, from, buf) else { continue };
                    return total;
                }
                Stage::Manifest(manifest) => return self.continue_manifest(keys, manifest, buf),
                Stage::Done => return Next::Done,
            };
        }
    }

    fn is_folded(&self, store: &Store, held: &Held<'_>) -> bool {
        is_total(held) && is_covered(&held.stamp, self.era) && !self.kept.contains(store.get(held.slot).log())
    }

    /// Marks one entry of each counter, maximum or minimum in the replaced logs. Returns the slot after the last one.
    fn mark_keys(&mut self, keys: Reader<'_>) -> EntrySlot {
        self.firsts.clear();
        let mut from = EntrySlot::FIRST;
        while let Some(first) = keys.next_key_with(from, |held| self.is_folded(keys.store, held)) {
            self.firsts.insert(first.slot);
            from = first.slot.next();
        }
        from
    }

    /// Merges the replaced writes to the key in a marked slot. Returns `None` if none of them counts.
    fn total_at(&self, keys: Reader<'_>, slot: EntrySlot, buf: &mut [u8]) -> Option<Next> {
        if !self.firsts.contains(slot) {
            return None;
        }
        let key = keys.store.key(slot);
        let mut totals = keys.counting(key).filter(|held| self.is_folded(keys.store, held));
        let first = totals.next()?;
        let rule = first.head.rule;
        let head = ContributionHead { rule, absent: false, retracts: false, clock: 0 };
        let writer = if rule == MergeRule::Counter {
            let sum = core::iter::once(first).chain(totals).map(|held| keys.counted_amount(&held)).sum();
            ContributionWriter::with(&head, buf, &clamped(sum).to_le_bytes())
        } else {
            ContributionWriter::with(
                &head,
                buf,
                totals.fold(first.content, |best, held| extreme(rule, best, held.content)),
            )
        };
        Some(writer.map_or(Next::TooLong, |writer| Next::entry(key, writer.len(), Nature { shared: true, ..PLAIN })))
    }

    fn begin_manifest(&mut self, keys: Reader<'_>, limits: &Limits) -> Manifest {
        let (store, parent) = (keys.store, keys.installed.get());
        let lineage = parent.map(|parent| Lineage::of(&parent, store, limits, &mut self.logs)).unwrap_or_default();
        self.logs.clear();
        self.logs.extend(store.logs().map(LogSlot::number));
        self.logs.sort_unstable_by_key(|log| store.log(LogSlot::new(*log)).id());
        let lines_in_entry = ((Store::entry_len_max(limits) - KEY_MAX) / Line::LEN).clamp(1, LINES_IN_ENTRY_MAX) as u32;
        let seal = Seal { parent: keys.installed.id(), lines: 0, named_lines: 0, lines_in_entry };
        Manifest { seal, lineage, next_log: 0, next_inherited: 0 }
    }

    /// Writes the next lines of the manifest, or the seal after the last one.
    fn continue_manifest(&mut self, keys: Reader<'_>, mut manifest: Manifest, buf: &mut [u8]) -> Next {
        let (before, per_entry) = (manifest.seal.lines, manifest.seal.lines_in_entry);
        let lines = core::iter::from_fn(|| self.next_line(keys, &mut manifest)).take(per_entry as usize);
        lines.zip(buf.chunks_exact_mut(Line::LEN)).for_each(|(line, raw)| raw.copy_from_slice(&line.to_bytes()));
        if manifest.seal.lines > before {
            self.stage = Stage::Manifest(manifest);
            debug_assert_eq!(before % per_entry, 0, "only the last entry has fewer lines");
            return Next::entry(
                &manifest_key(before / per_entry),
                (manifest.seal.lines - before) as usize * Line::LEN,
                PLAIN,
            );
        }
        self.stage = Stage::Done;
        buf[..Seal::LEN].copy_from_slice(&manifest.seal.to_bytes());
        Next::entry(SEAL_KEY, Seal::LEN, Nature { class: Class::Urgent, ..PLAIN })
    }

    /// Returns the line with the lowest id that is not written yet. Of two lines about one log, the later version wins.
    fn next_line(&self, keys: Reader<'_>, manifest: &mut Manifest) -> Option<Line> {
        let inherited = loop {
            let line = keys.installed.get().and_then(|parent| parent.line(keys.store, manifest.next_inherited));
            if line.is_none_or(|line| manifest.lineage.inherits(&line)) {
                break line;
            }
            manifest.next_inherited += 1;
        };
        let own = loop {
            let Some(log) = self.logs.get(manifest.next_log) else { break None };
            if let Some(line) = self.line_about(keys, LogSlot::new(*log)) {
                break Some(line);
            }
            manifest.next_log += 1;
        };
        let line = [own, inherited].into_iter().flatten().min_by_key(|line| (line.upto.log(), !line.upto.version))?;
        let is_same_log = |other: Option<Line>| other.is_some_and(|other| other.upto.log() == line.upto.log());
        manifest.next_log += usize::from(is_same_log(own));
        manifest.next_inherited += u32::from(is_same_log(inherited));
        manifest.seal.named_lines += u32::from(line.upto.log().kind() == LogKind::Named);
        manifest.seal.lines += 1;
        Some(line)
    }

    /// Returns the line about a log in the store, or `None` if the manifest does not list it.
    fn line_about(&self, keys: Reader<'_>, log: LogSlot) -> Option<Line> {
        let (record, is_kept) = (keys.store.log(log), self.kept.contains(log));
        let (id, mut held) = (record.id(), keys.held_in(log));
        let (version, is_kept) = match id.kind() {
            LogKind::Named if !is_kept => (held.filter(is_total).last()?.stamp.version, false),
            LogKind::Values if id.era() <= self.era => (record.complete, held.next().is_some()),
            LogKind::Totals => (record.complete, id.era() > self.era || is_kept),
            LogKind::Checkpoint if keys.installed.is(id) => (0, false),
            LogKind::Named | LogKind::Values | LogKind::Checkpoint => return None,
        };
        Some(Line { upto: id.at(version), fate: if is_kept { Fate::Kept } else { Fate::Folded } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::checkpoints::fixture::Keys;

    #[test]
    fn the_covered_logs_are_added_up() {
        let mut keys = Keys::new(64);
        let logs = [(1, 1), (2, 20), (3, 300)].map(|(era, amount)| keys.write_log(era, [(7, amount)]));
        let new = keys.make(2);
        let fates = logs.map(|log| new.line_of(&keys.store, keys.store.log(log).id()).map(|line| line.fate));
        assert_eq!(fates, [Fate::Folded, Fate::Folded, Fate::Kept].map(Some));
        assert_eq!(keys.reader().held_in(new.log).count(), 0, "it counts only once it is installed");
        keys.installed.set(new);
        assert!(keys.reader().held_in(new.log).map(|held| keys.reader().counted_amount(&held)).eq([21]));
    }

    #[test]
    fn a_long_manifest_takes_several_entries() {
        for count in [LINES_IN_ENTRY_MAX - 1, LINES_IN_ENTRY_MAX, LINES_IN_ENTRY_MAX + 1] {
            let mut keys = Keys::new(256);
            let logs: Vec<_> = (0..count).map(|_| keys.write_log(1, [(0, 1)])).collect();
            let new = keys.make(1);
            assert_eq!(new.seal.lines as usize, count);
            assert!(logs.iter().all(|log| new.version_of(&keys.store, keys.store.log(*log).id()) == 1));
        }
    }
}
