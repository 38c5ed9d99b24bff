//! Computes the entries of a checkpoint: the manifest, the totals, and the seal.
//!
//! The manifest also inherits lines from that of its parent. A member that has missed several [folds](super) holds logs and
//! a checkpoint that the newest one did not replace itself. Only inherited lines show it that its writes are contained.
//! Without them it must report them all as dropped.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use arrayvec::ArrayVec;

use super::checksums::is_unset_of_totals;
use super::selection::{FoldMarks, Logs, Selection};
use crate::bounded::{EntrySlot, LogSlot};
use crate::config::Limits;
use crate::events::Key;
use crate::state::Reader;
use crate::state::encoding::{ContributionHead, ContributionWriter};
use crate::state::manifest::{Checkpoint, Fate, Line, SEAL_KEY, Seal, Totals, manifest_key};
use crate::state::shared::merge::clamped;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::{Held, checksum_of, extreme};
use crate::state::store::{Budget, KeyWalk, LogCursor, LogId, LogKind, Stamp, Store};
use crate::types::{Class, Instant, MergeRule, NodeId};
use crate::wire::{KEY_MAX, Nature};

/// The maximum number of logs that one entry of a checkpoint's manifest lists. Such an entry fits any datagram.
const LINES_IN_ENTRY_MAX: usize = 39;
const PLAIN: Nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };

/// The maximum number of earlier checkpoints that a manifest inherits.
const ANCESTORS_MAX: usize = 48;
/// A manifest may inherit one writer log for this many keys of `limits.state_keys`.
const KEYS_PER_LOG: usize = 2;
/// The inherited writer logs take at most `limits.state_bytes` divided by this number.
const BYTES_PART: usize = 26;

/// A [job](crate::state::jobs) that returns the entries of a new checkpoint, one after the other.
///
/// The totals of two keys may be from different moments. That does no harm: the manifest comes first, so it claims no unset
/// that a total lacks, and a later unset cancels the total by its [checksum](super::checksums).
#[derive(Debug)]
pub(super) struct Maker {
    id: LogId,
    horizon: Instant,
    stage: Stage,
    seal: Option<Seal>,
    /// Whether the input has changed, so that the checkpoint must be discarded.
    pub is_spoiled: bool,
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "there is only one, and nothing is allocated after the start")]
enum Stage {
    Select(Selection),
    Lineage(Inheritance),
    Manifest(Manifest),
    /// The totals of the keys from this slot on come next.
    Totals(EntrySlot),
    /// The total of one key, and the slot at which the search for keys continues.
    Total(KeyWalk, Total, EntrySlot),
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
    pub fn new(id: LogId, horizon: Instant, marks: &mut FoldMarks) -> Self {
        let stage = Stage::Select(Selection::new(horizon, id.era(), marks));
        Self { id, horizon, stage, seal: None, is_spoiled: false }
    }

    /// Notes a new writer log. If the checkpoint covers its era, the manifest must list it, but may have passed its place.
    pub fn note_new_log(&mut self, log: LogId) {
        self.is_spoiled |= log.era() <= self.id.era();
    }

    /// Notes an unset. If its key is being added up, the total may have a part of its targets, which it could not cancel.
    pub fn note_unset(&mut self, key: &[u8]) {
        self.is_spoiled |= matches!(&self.stage, Stage::Total(walk, ..) if walk.key.as_bytes() == key);
    }

    /// Writes the value of the next entry into `buf`. Returns `None` if the budget is spent.
    pub fn next(
        &mut self,
        logs: Logs<'_>,
        marks: &mut FoldMarks,
        ranks: &mut Ranks,
        budget: &mut Budget,
        buf: &mut [u8],
    ) -> Option<Next> {
        let (keys, store, limits) = (logs.keys, logs.keys.store, &logs.cx.params.limits);
        loop {
            match &mut self.stage {
                Stage::Select(selection) => {
                    selection.step(logs, marks, budget)?;
                    if !selection.refine(marks) {
                        self.stage = Stage::Lineage(Inheritance::new(ranks));
                    }
                }
                Stage::Lineage(inheritance) => {
                    let lineage = match keys.installed.get() {
                        Some(parent) => inheritance.step(&parent, store, limits, ranks, budget)?,
                        None => Lineage::default(),
                    };
                    self.stage = Stage::Manifest(Manifest::new(keys, limits, lineage, self.id.era(), self.horizon));
                }
                Stage::Manifest(manifest) => {
                    if let Some(lines) = manifest.next_entry(logs, marks, budget, buf)? {
                        return Some(lines);
                    }
                    marks.handled.clear();
                    (self.seal, self.stage) = (Some(manifest.seal), Stage::Totals(EntrySlot::FIRST));
                }
                Stage::Totals(from) => {
                    budget.take(1).then_some(())?;
                    let Some(slot) = store.first_held_from(*from) else {
                        self.stage = Stage::Done;
                        continue;
                    };
                    *from = slot.next();
                    let held = keys.held_at(slot).filter(|held| FoldMarks::has_total(&marks.folded, store, held));
                    if let Some(walk) = held.and_then(|held| marks.begin_key(&held)) {
                        self.stage = Stage::Total(walk, Total::default(), slot.next());
                    }
                }
                Stage::Total(walk, total, from) => {
                    marks.walk_key(keys, walk, budget, |held, folded| {
                        if FoldMarks::has_total(folded, store, &held) {
                            total.add(keys, &held);
                        }
                    })?;
                    let entry = total.entry(keys, walk.key, buf);
                    self.stage = Stage::Totals(*from);
                    if entry.is_some() {
                        return entry;
                    }
                }
                Stage::Done => {
                    let Some(seal) = self.seal.take() else { return Some(Next::Done) };
                    buf[..Seal::LEN].copy_from_slice(&seal.to_bytes());
                    return Some(Next::entry(SEAL_KEY, Seal::LEN, Nature { class: Class::Urgent, ..PLAIN }));
                }
            }
        }
    }
}

/// Merges the replaced writes to a key.
#[derive(Clone, Copy, Debug, Default)]
struct Total {
    rule: Option<MergeRule>,
    sum: i128,
    checksum: u64,
    /// The write with the maximum or minimum so far.
    best: Option<(EntrySlot, Stamp)>,
}

impl Total {
    fn add(&mut self, keys: Reader<'_>, held: &Held<'_>) {
        let rule = *self.rule.get_or_insert(held.head.rule);
        self.checksum = self.checksum.wrapping_add(checksum_of(held));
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
        Some(writer.map_or(Next::GiveUp, |writer| Next::Entry { key, len: writer.finish_total(self.checksum), nature }))
    }
}

/// The progress of merging the lines about the logs in the store with those that the parent passes on.
#[derive(Debug)]
struct Manifest {
    seal: Seal,
    era: u32,
    horizon: Instant,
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
    fn new(keys: Reader<'_>, limits: &Limits, lineage: Lineage, era: u32, horizon: Instant) -> Self {
        let lines_in_entry = ((Store::entry_len_max(limits) - KEY_MAX) / Line::LEN).clamp(1, LINES_IN_ENTRY_MAX) as u32;
        Self {
            seal: Seal { parent: keys.installed.id(), lines: 0, named_lines: 0, lines_in_entry },
            era,
            horizon,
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
        logs: Logs<'_>,
        marks: &FoldMarks,
        budget: &mut Budget,
        buf: &mut [u8],
    ) -> Option<Option<Next>> {
        let keys = logs.keys;
        while self.lines.len() < self.seal.lines_in_entry as usize * Line::LEN {
            let own = self.next_own(logs, marks, budget)?;
            budget.take(Budget::SEARCH).then_some(())?;
            let inherited = keys.installed.get().and_then(|parent| parent.line(keys.store, self.next_inherited));
            if inherited.is_some_and(|line| !self.lineage.inherits(&line)) {
                self.next_inherited += 1;
                continue;
            }
            let inherited = inherited.map(Line::repeated);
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
    fn next_own(&mut self, logs: Logs<'_>, marks: &FoldMarks, budget: &mut Budget) -> Option<Option<Line>> {
        let keys = logs.keys;
        loop {
            self.own = match self.own {
                OwnLine::Ready(line) => return Some(Some(line)),
                OwnLine::End => return Some(None),
                _ if !budget.take(1) => return None,
                OwnLine::Passed => keys.store.logs_after(self.last_log).next().map_or(OwnLine::End, |log| {
                    budget.spend(2 * Budget::CHANGE);
                    self.last_log = keys.store.log(log).id();
                    self.line_about(keys, log, marks.folded.contains(log))
                }),
                OwnLine::Open(mut cursor, line) => match cursor.next(keys.store).map(|slot| keys.held_at(slot)) {
                    None => line.map_or(OwnLine::Passed, OwnLine::Ready),
                    // Of a log under a member's name, all up to the last total is folded.
                    Some(Some(held)) if held.stamp.log().kind() == LogKind::Named && is_total(&held) => {
                        OwnLine::Open(cursor, Some(Line::new(held.stamp, Fate::Folded)))
                    }
                    Some(held) if let Some(line) = line.filter(is_of_folded_totals) => {
                        let total = held.filter(is_total).map(|total| line.totals.with(total.stamp.version));
                        OwnLine::Open(cursor, Some(Line { totals: total.unwrap_or(line.totals), ..line }))
                    }
                    Some(Some(held)) if self.applies_unset(logs, marks, &held, budget) => {
                        let upto = line.map_or(held.stamp, |line| line.upto.max(held.stamp));
                        OwnLine::Open(cursor, Some(Line::new(upto, Fate::Kept)))
                    }
                    Some(_) => OwnLine::Open(cursor, line),
                },
            };
        }
    }

    /// Whether an entry is an unset of folded totals that the checkpoint counts as applied.
    fn applies_unset(&self, logs: Logs<'_>, marks: &FoldMarks, held: &Held<'_>, budget: &mut Budget) -> bool {
        if !is_unset_of_totals(held) || !marks.has_target_of(logs.keys, held, budget) {
            return false;
        }
        // A later unset stays unapplied, and so is not forgotten: an absent member's rival may lack it. But beside a total,
        // it would seem to have come too late.
        logs.written_at(held.slot) <= self.horizon || marks.has_total_of(logs.keys, held.key, budget)
    }

    /// Begins the line about a log in the store.
    fn line_about(&self, keys: Reader<'_>, log: LogSlot, is_folded: bool) -> OwnLine {
        let (id, complete) = (keys.store.log(log).id(), keys.store.log(log).complete);
        let (line, entries) = (|version, fate| Line::new(id.at(version), fate), LogCursor::new(keys.store, log, 0));
        match (id.kind(), is_folded) {
            (LogKind::Named, true) => OwnLine::Open(entries, None),
            (LogKind::Checkpoint, true) => OwnLine::Ready(line(0, Fate::Folded)),
            (LogKind::Values, true) => OwnLine::Ready(line(complete, Fate::Folded)),
            (LogKind::Totals, true) => {
                OwnLine::Open(entries, Some(Line { totals: Totals::NONE, ..line(complete, Fate::Folded) }))
            }
            (LogKind::Values, false) if id.era() <= self.era => OwnLine::Ready(line(complete, Fate::Kept)),
            (LogKind::Totals, false) => {
                let applied = keys.installed.get().map_or(0, |parent| parent.version_of(keys.store, id)).min(complete);
                OwnLine::Open(entries, (id.era() <= self.era || applied > 0).then(|| line(applied, Fate::Kept)))
            }
            (LogKind::Named | LogKind::Values | LogKind::Checkpoint, false) => OwnLine::Passed,
        }
    }
}

fn is_of_folded_totals(line: &Line) -> bool {
    line.fate == Fate::Folded && line.upto.log().kind() == LogKind::Totals
}

/// Orders the lines by the fold that replaced their logs, and then by era. A log that ran for long has an early era.
fn rank(line: &Line) -> u64 {
    u64::from(!line.repeats) << 32 | u64::from(line.upto.log().era())
}

/// The [ranks](rank) from which on a manifest inherits lines. The oldest lines go first, so its length is bounded.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lineage {
    checkpoints_from: u64,
    logs_from: u64,
}

impl Lineage {
    /// Whether the new manifest repeats a line of the parent's.
    pub fn inherits(self, line: &Line) -> bool {
        match line.upto.log().kind() {
            // A log under a member's own name has no era by which a checkpoint could tell that it was replaced. So all
            // later checkpoints list it.
            LogKind::Named => true,
            LogKind::Checkpoint => rank(line) >= self.checkpoints_from,
            LogKind::Values | LogKind::Totals => line.fate == Fate::Folded && rank(line) >= self.logs_from,
        }
    }
}

/// Returns the maximum number of writer logs that a manifest inherits.
const fn logs_max(limits: &Limits) -> usize {
    let (of_keys, of_bytes) =
        (limits.state_keys as usize / KEYS_PER_LOG, limits.state_bytes as usize / BYTES_PART / Line::LEN);
    let wanted = if of_keys > ANCESTORS_MAX { of_keys } else { ANCESTORS_MAX };
    if wanted < of_bytes { wanted } else { of_bytes }
}

/// The newest ranks of the lines that were read so far, the oldest of them on top.
#[derive(Debug)]
pub(super) struct Ranks {
    checkpoints: BinaryHeap<Reverse<u64>>,
    logs: BinaryHeap<Reverse<u64>>,
}

impl Ranks {
    pub fn new(limits: &Limits) -> Self {
        Self {
            checkpoints: BinaryHeap::with_capacity(ANCESTORS_MAX + 1),
            logs: BinaryHeap::with_capacity(logs_max(limits) + 1),
        }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        (ANCESTORS_MAX + logs_max(limits) + 2) * size_of::<u64>()
    }
}

/// A [job](crate::state::jobs) that selects the lines of the parent.
#[derive(Clone, Copy, Debug, Default)]
struct Inheritance {
    next_line: u32,
    found: Lineage,
}

impl Inheritance {
    pub fn new(ranks: &mut Ranks) -> Self {
        ranks.checkpoints.clear();
        ranks.logs.clear();
        Self::default()
    }

    /// Takes a step. Returns the result after the last one.
    pub fn step(
        &mut self,
        parent: &Checkpoint,
        store: &Store,
        limits: &Limits,
        ranks: &mut Ranks,
        budget: &mut Budget,
    ) -> Option<Lineage> {
        while let Some(line) = parent.line(store, self.next_line) {
            budget.take(Budget::SEARCH).then_some(())?;
            self.next_line += 1;
            let (rank, Lineage { checkpoints_from, logs_from }) = (rank(&line), &mut self.found);
            match (line.fate, line.upto.log().kind()) {
                (Fate::Kept, _) | (_, LogKind::Named) => {}
                (_, LogKind::Checkpoint) => add_rank(
                    rank,
                    ANCESTORS_MAX.min(Store::own_logs_max(limits)),
                    &mut ranks.checkpoints,
                    checkpoints_from,
                ),
                (_, LogKind::Values | LogKind::Totals) => {
                    add_rank(rank, logs_max(limits).min(Store::own_logs_max(limits)), &mut ranks.logs, logs_from)
                }
            }
        }
        Some(self.found)
    }
}

/// Adds a rank to the newest ones, and raises `first` so that at most `max` of all ranks are as high.
fn add_rank(rank: u64, max: usize, newest: &mut BinaryHeap<Reverse<u64>>, first: &mut u64) {
    newest.push(Reverse(rank));
    if newest.len() > max
        && let Some(Reverse(dropped)) = newest.pop()
    {
        *first = dropped.saturating_add(1).max(*first);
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
        assert_eq!(fates, [Some(Fate::Folded), Some(Fate::Folded), None]);
        assert_eq!(keys.held_in(new.log).count(), 0, "it counts only once it is installed");
        keys.installed.set(new);
        assert!(keys.held_in(new.log).map(|held| keys.reader().counted_amount(&held)).eq([21]));
    }

    #[cfg(feature = "sim-hooks")]
    #[test]
    fn a_counter_of_many_writers_is_added_up_in_steps() {
        use crate::state::checkpoints::fixture::{checkpoint_of, finish};
        let mut keys = Keys::new(2_048);
        (1..=2_000).for_each(|amount| _ = keys.write_log(1, [(0, amount)]));
        let (marks, ranks) = (&mut FoldMarks::new(&keys.limits), &mut Ranks::new(&keys.limits));
        let (mut maker, mut buf) = (Maker::new(checkpoint_of(1), Instant::ZERO, marks), [0; 1_024]);
        let len = finish(|budget| {
            let before = keys.store.touched();
            let next = maker.next(keys.logs(), marks, ranks, budget, &mut buf);
            assert!(keys.store.touched() - before < 10);
            if let Next::Entry { len, nature, .. } = next? { nature.shared.then_some(len) } else { None }
        });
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

    #[test]
    fn the_newest_ranks_stay() {
        let cases: [(&[u64], u64, &str); 4] = [
            (&[], 0, "there are none"),
            (&[5, 3, 4], 0, "all fit"),
            (&[5, 3, 4, 3], 4, "equal ranks go together"),
            (&[9, 1, 8, 2, 7, 3, 6, 4, 5, 10], 8, "they come in any order"),
        ];
        for (ranks, expected, reason) in cases {
            let (mut newest, mut first) = (BinaryHeap::new(), 0);
            ranks.iter().for_each(|rank| add_rank(*rank, 3, &mut newest, &mut first));
            assert_eq!((first, newest.len()), (expected, ranks.len().min(3)), "{reason}");
        }
    }
}
