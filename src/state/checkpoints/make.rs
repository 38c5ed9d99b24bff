//! Computes the entries of a checkpoint that all members have confirmed: the totals, the manifest, and the seal.

use arrayvec::ArrayVec;

use super::digests::{Watch, is_covered};
use super::kept::{FoldMarks, KeptLogs};
use super::lineage::{Eras, Lineage, Selection};
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::config::Limits;
use crate::events::Key;
use crate::state::encoding::{ContributionHead, ContributionWriter};
use crate::state::manifest::{Fate, Line, SEAL_KEY, Seal, manifest_key};
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::{Held, clamped, extreme};
use crate::state::store::{Budget, KeyWalk, LogCursor, LogId, LogKind, Stamp, Store};
use crate::types::{Class, MergeRule, NodeId};
use crate::wire::{KEY_MAX, Nature};

/// The maximum number of logs that one entry of a checkpoint's manifest lists. Such an entry fits any datagram.
const LINES_IN_ENTRY_MAX: usize = 48;
const PLAIN: Nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };

/// A [job](crate::state::jobs) that returns the entries of a new checkpoint, one after the other.
///
/// The totals of two keys may be from different moments. That does no harm while `watch` has seen no change: each unset
/// that arrives then lists the checkpoint too, and so has the same effect whether or not the total includes its targets.
#[derive(Debug)]
pub(super) struct Maker {
    pub watch: Watch,
    stage: Stage,
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "there is only one, and nothing is allocated after the start")]
enum Stage {
    Kept(KeptLogs),
    /// The totals of the keys from this slot on come next.
    Totals(EntrySlot),
    /// The total of one key, and the slot at which the search for keys continues.
    Total(KeyWalk, Total, EntrySlot),
    Lineage(Selection),
    Manifest(Manifest),
    Done,
}

/// The next thing that the leader has to do.
pub(super) enum Next {
    /// Append this entry. Its value is the first `len` bytes of the buffer.
    Entry {
        key: Key,
        len: usize,
        nature: Nature,
    },
    /// A total does not fit the buffer, or the write with a maximum or minimum has gone.
    GiveUp,
    Done,
}

impl Next {
    fn entry(key: &[u8], len: usize, nature: Nature) -> Self {
        Key::new(key).map_or(Self::GiveUp, |key| Self::Entry { key, len, nature })
    }
}

impl Maker {
    /// Begins the checkpoint with this id.
    pub fn new(id: LogId, marks: &mut FoldMarks) -> Self {
        Self { watch: Watch::new(id.era(), Some(id)), stage: Stage::Kept(KeptLogs::new(id.era(), marks)) }
    }

    /// Writes the value of the next entry into `buf`. Returns `None` if the budget is spent.
    pub fn next(
        &mut self,
        keys: Reader<'_>,
        limits: &Limits,
        (marks, eras): (&mut FoldMarks, &mut Eras),
        budget: &mut Budget,
        buf: &mut [u8],
    ) -> Option<Next> {
        let (era, store) = (self.watch.era, keys.store);
        loop {
            match &mut self.stage {
                Stage::Kept(kept) => {
                    kept.step(keys, marks, budget)?;
                    marks.handled.clear();
                    self.stage = Stage::Totals(EntrySlot::FIRST);
                }
                Stage::Totals(from) => {
                    budget.take(1).then_some(())?;
                    let Some(slot) = store.first_held_from(*from) else {
                        self.stage = Stage::Lineage(Selection::new(eras));
                        continue;
                    };
                    *from = slot.next();
                    let held = keys.held_at(slot).filter(|held| is_folded(store, held, era, &marks.kept));
                    if let Some(walk) = held.and_then(|held| marks.begin_key(&held)) {
                        self.stage = Stage::Total(walk, Total::default(), slot.next());
                    }
                }
                Stage::Total(walk, total, from) => {
                    marks.walk_key(keys, walk, budget, |held, kept| {
                        if is_folded(store, &held, era, kept) {
                            total.add(keys, &held);
                        }
                    })?;
                    let entry = total.entry(keys, walk.key, buf);
                    self.stage = Stage::Totals(*from);
                    if entry.is_some() {
                        return entry;
                    }
                }
                Stage::Lineage(selection) => {
                    let lineage = match keys.installed.get() {
                        Some(parent) => selection.step(&parent, store, limits, eras, budget)?,
                        None => Lineage::default(),
                    };
                    self.stage = Stage::Manifest(Manifest::new(keys, limits, lineage));
                }
                Stage::Manifest(manifest) => {
                    if let lines @ Some(_) = manifest.next_entry(keys, (era, &marks.kept), budget, buf)? {
                        return lines;
                    }
                    buf[..Seal::LEN].copy_from_slice(&manifest.seal.to_bytes());
                    self.stage = Stage::Done;
                    return Some(Next::entry(SEAL_KEY, Seal::LEN, Nature { class: Class::Urgent, ..PLAIN }));
                }
                Stage::Done => return Some(Next::Done),
            }
        }
    }
}

fn is_folded(store: &Store, held: &Held<'_>, era: u32, kept: &Marks<LogSlot>) -> bool {
    is_total(held) && is_covered(&held.stamp, era) && !kept.contains(store.get(held.slot).log())
}

/// Merges the replaced writes to a key.
#[derive(Clone, Copy, Debug, Default)]
struct Total {
    rule: Option<MergeRule>,
    sum: i128,
    /// The write with the maximum or minimum so far.
    best: Option<(EntrySlot, Stamp)>,
}

impl Total {
    fn add(&mut self, keys: Reader<'_>, held: &Held<'_>) {
        let rule = *self.rule.get_or_insert(held.head.rule);
        if rule == MergeRule::Counter {
            self.sum += keys.counted_amount(held);
        } else if self.best.is_none() || self.best(keys).is_some_and(|best| extreme(rule, best, held.content) != best) {
            self.best = Some((held.slot, held.stamp));
        }
    }

    fn best<'a>(&self, keys: Reader<'a>) -> Option<&'a [u8]> {
        let (slot, stamp) = self.best.filter(|(slot, _)| keys.store.get(*slot).is_held())?;
        keys.counted(keys.held_at(slot).filter(|held| held.stamp == stamp)?).map(|held| held.content)
    }

    /// Writes the value of the checkpoint's entry into `buf`. Returns `None` if no write counts.
    fn entry(&self, keys: Reader<'_>, key: Key, buf: &mut [u8]) -> Option<Next> {
        let head = ContributionHead::of_value(self.rule?);
        let sum = clamped(self.sum).to_le_bytes();
        let content = if head.rule == MergeRule::Counter { Some(&sum[..]) } else { self.best(keys) };
        let Some(content) = content else { return Some(Next::GiveUp) };
        let (writer, nature) = (ContributionWriter::with(&head, buf, content), Nature { shared: true, ..PLAIN });
        Some(writer.map_or(Next::GiveUp, |writer| Next::Entry { key, len: writer.len(), nature }))
    }
}

/// The progress of merging the lines about the logs in the store with those that the parent passes on.
#[derive(Debug)]
struct Manifest {
    seal: Seal,
    lineage: Lineage,
    /// The id of the last log in the store that was looked at, and the result.
    last_log: LogId,
    own: OwnLine,
    next_inherited: u32,
    /// The lines of the next entry.
    lines: ArrayVec<u8, { LINES_IN_ENTRY_MAX * Line::LEN }>,
}

/// The line about a log in the store.
#[derive(Clone, Copy, Debug)]
enum OwnLine {
    /// The log has no line, or its line is written.
    Passed,
    /// The line depends on the entries. It is this one unless those after the cursor change it.
    Open(LogCursor, Option<Line>),
    Ready(Line),
    /// There is no further log.
    End,
}

impl Manifest {
    fn new(keys: Reader<'_>, limits: &Limits, lineage: Lineage) -> Self {
        let lines_in_entry = ((Store::entry_len_max(limits) - KEY_MAX) / Line::LEN).clamp(1, LINES_IN_ENTRY_MAX) as u32;
        Self {
            seal: Seal { parent: keys.installed.id(), lines: 0, named_lines: 0, lines_in_entry },
            lineage,
            last_log: LogId { owner: NodeId::from_u64(0), generation: 0 },
            own: OwnLine::Passed,
            next_inherited: 0,
            lines: ArrayVec::new(),
        }
    }

    /// Writes the next lines into `buf`. Returns `None` if the budget is spent, and `Some(None)` after the last line.
    fn next_entry(
        &mut self,
        keys: Reader<'_>,
        (era, kept): (u32, &Marks<LogSlot>),
        budget: &mut Budget,
        buf: &mut [u8],
    ) -> Option<Option<Next>> {
        while self.lines.len() < self.seal.lines_in_entry as usize * Line::LEN {
            let own = self.next_own(keys, era, kept, budget)?;
            budget.take(Budget::SEARCH).then_some(())?;
            let inherited = keys.installed.get().and_then(|parent| parent.line(keys.store, self.next_inherited));
            if inherited.is_some_and(|line| !self.lineage.inherits(&line)) {
                self.next_inherited += 1;
                continue;
            }
            // Of two lines about one log, the later version wins.
            let lowest =
                [own, inherited].into_iter().flatten().min_by_key(|line| (line.upto.log(), !line.upto.version));
            let Some(line) = lowest else { break };
            let is_same_log = |other: Option<Line>| other.is_some_and(|other| other.upto.log() == line.upto.log());
            if is_same_log(own) {
                self.own = OwnLine::Passed;
            }
            self.next_inherited += u32::from(is_same_log(inherited));
            self.seal.named_lines += u32::from(line.upto.log().kind() == LogKind::Named);
            self.seal.lines += 1;
            self.lines.extend(line.to_bytes());
        }
        let lines = self.lines.take();
        buf[..lines.len()].copy_from_slice(&lines);
        let index = || (self.seal.lines - 1) / self.seal.lines_in_entry;
        Some((!lines.is_empty()).then(|| Next::entry(&manifest_key(index()), lines.len(), PLAIN)))
    }

    /// Returns the next line about a log in the store, if there is one. Returns `None` if the budget is spent.
    fn next_own(
        &mut self,
        keys: Reader<'_>,
        era: u32,
        kept: &Marks<LogSlot>,
        budget: &mut Budget,
    ) -> Option<Option<Line>> {
        loop {
            self.own = match self.own {
                OwnLine::Ready(line) => return Some(Some(line)),
                OwnLine::End => return Some(None),
                _ if !budget.take(1) => return None,
                OwnLine::Passed => keys.store.logs_after(self.last_log).next().map_or(OwnLine::End, |log| {
                    budget.spend(Budget::SEARCH);
                    self.last_log = keys.store.log(log).id();
                    line_about(keys, log, era, kept.contains(log))
                }),
                OwnLine::Open(mut cursor, line) => match (cursor.next(keys.store).map(|slot| keys.held_at(slot)), line)
                {
                    (None, line) => line.map_or(OwnLine::Passed, OwnLine::Ready),
                    // A log of values stays if it has any.
                    (Some(Some(_)), Some(line)) if line.upto.log().kind() == LogKind::Values => {
                        OwnLine::Ready(Line { fate: Fate::Kept, ..line })
                    }
                    // Of a log under a member's name, all up to the last total is folded.
                    (Some(Some(held)), _) if is_total(&held) => {
                        OwnLine::Open(cursor, Some(Line { upto: held.stamp, fate: Fate::Folded }))
                    }
                    (Some(_), line) => OwnLine::Open(cursor, line),
                },
            };
        }
    }
}

/// Begins the line about a log in the store.
fn line_about(keys: Reader<'_>, log: LogSlot, era: u32, is_kept: bool) -> OwnLine {
    let (id, complete) = (keys.store.log(log).id(), keys.store.log(log).complete);
    let line = |version, is_kept| Line { upto: id.at(version), fate: if is_kept { Fate::Kept } else { Fate::Folded } };
    match id.kind() {
        LogKind::Named if !is_kept => OwnLine::Open(LogCursor::new(keys.store, log, 0), None),
        LogKind::Values if id.era() <= era => {
            OwnLine::Open(LogCursor::new(keys.store, log, 0), Some(line(complete, false)))
        }
        LogKind::Totals => OwnLine::Ready(line(complete, id.era() > era || is_kept)),
        LogKind::Checkpoint if keys.installed.is(id) => OwnLine::Ready(line(0, false)),
        LogKind::Named | LogKind::Values | LogKind::Checkpoint => OwnLine::Passed,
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
        assert_eq!(keys.held_in(new.log).count(), 0, "it counts only once it is installed");
        keys.installed.set(new);
        assert!(keys.held_in(new.log).map(|held| keys.reader().counted_amount(&held)).eq([21]));
    }

    #[cfg(feature = "sim")]
    #[test]
    fn a_counter_of_many_writers_is_added_up_in_steps() {
        use crate::state::checkpoints::fixture::{checkpoint_of, finish};
        let mut keys = Keys::new(2_048);
        (1..=2_000).for_each(|amount| _ = keys.write_log(1, [(0, amount)]));
        let (marks, eras) = (&mut FoldMarks::new(&keys.limits), &mut Eras::new(&keys.limits));
        let (mut maker, mut buf) = (Maker::new(checkpoint_of(1), marks), [0; 64]);
        let first = finish(|budget| {
            let before = keys.store.touched();
            let next = maker.next(keys.reader(), &keys.limits, (marks, eras), budget, &mut buf);
            assert!(keys.store.touched() - before < 10);
            next
        });
        let Next::Entry { len, .. } = first else { panic!("no total") };
        assert_eq!(
            crate::state::encoding::Contribution::read(&buf[..len]).map(|total| total.total()),
            Some(2_000 * 2_001 / 2)
        );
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
