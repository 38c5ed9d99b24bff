//! Reports the writes that are lost because a [checkpoint](super) was made without them.
//!
//! This happens only if a member was away for longer than `down_retention`, a backup was restored, or two clusters were
//! founded separately. The writes are not repeated, because a concurrent checkpoint that includes them may still win.

use crate::bounded::EntrySlot;
use crate::config::Limits;
use crate::events::{Key, Notice};
use crate::measure::Counters;
use crate::state::Reader;
use crate::state::encoding::DurableKey;
use crate::state::manifest::{Checkpoint, Line, replaces};
use crate::state::shared::values::{Held, is_set};
use crate::state::store::{FEW, LogId, Shape, Stamp, Store};
use crate::types::{BootId, Instant, MergeRule, NodeId};

/// The room for the keys that wait to be reported, in bytes for each key of `limits.state_keys`.
const BYTES_PER_KEY: usize = 32;
const BYTES_MIN: usize = 4_096;

/// The reports of lost writes that the program has not read yet. They wait here, because a compaction can drop more
/// writes than the queue of notices holds.
#[derive(Debug)]
pub(crate) struct Dropped {
    /// For each report, the id of the writer or 0, the length of the key, and the key.
    records: Vec<u8>,
    /// How far the program has read.
    read: Cursor,
    /// How far an event loop has written the reports to the log, which does not wait for the program.
    logged: Cursor,
    /// The number of reports for which there was no room.
    unnamed: u64,
    rival: Option<Rival>,
    /// Whether this process has started from a snapshot, or has ever been a member. It may then hold writes that no
    /// member has. That is so even after a handover, since the other member may have been cut off too.
    pub has_past: bool,
    /// The first time since the last checkpoint at which a full store has dropped the unset total of a writer that had ended.
    pub first_total_dropped_at: Option<Instant>,
}

/// The bytes of records, and the number of unnamed reports, that one reader has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cursor {
    bytes: usize,
    unnamed: u64,
}

impl Cursor {
    fn next(&mut self, records: &[u8], unnamed: u64) -> Option<Notice> {
        let Some(([writer @ .., len], rest)) = records[self.bytes..].split_first_chunk::<9>() else {
            let count = unnamed - core::mem::replace(&mut self.unnamed, unnamed);
            return (count > 0).then_some(Notice::MoreWritesDropped { count });
        };
        self.bytes += 9 + usize::from(*len);
        let writer = Some(u64::from_le_bytes(*writer)).filter(|id| *id != 0).map(NodeId::from_u64);
        Some(Notice::WriteDropped { key: Key::new(&rest[..usize::from(*len)])?, writer })
    }
}

/// The process that installs a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct Installer {
    boot: BootId,
    /// Whether the checkpoint is a child of the one that this process has.
    is_child: bool,
    /// Whether members have merged or reported all that this process holds, except for its own writes.
    trusts: bool,
}

impl Installer {
    /// Whether the former checkpoint may have writes that the new one lacks, and that nobody has reported.
    pub const fn doubts_former(self) -> bool {
        !self.is_child && !self.trusts
    }

    /// Returns the version after which a checkpoint replaces the writes of a log without containing them. `line` is
    /// what its manifest says about that log.
    pub fn lost_after(self, store: &Store, new: &Checkpoint, log: LogId, line: Option<Line>) -> Option<u64> {
        if !log.kind().is_of_writer() || !replaces(new, log, line) {
            return None;
        }
        let is_own = || store.writer_of(log).is_some_and(|writer| writer.boot == self.boot);
        line.map(|line| line.upto.version).or_else(|| (!self.trusts || is_own()).then_some(0))
    }

    /// Whether a checkpoint replaces a write without containing it.
    pub fn loses(self, store: &Store, new: &Checkpoint, write: Stamp) -> bool {
        let line = new.line_of(store, write.log());
        self.lost_after(store, new, write.log(), line).is_some_and(|after| write.version > after)
    }
}

/// The last checkpoint that has lost here against a concurrent one.
#[derive(Clone, Copy, Debug)]
struct Rival {
    era: u32,
    lost_at: Instant,
}

impl Dropped {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            records: Vec::with_capacity(Self::memory_bytes(limits)),
            read: Cursor::default(),
            logged: Cursor::default(),
            unnamed: 0,
            rival: None,
            has_past: false,
            first_total_dropped_at: None,
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        BYTES_MIN + limits.state_keys as usize * BYTES_PER_KEY
    }

    fn push(&mut self, key: &[u8], writer: Option<NodeId>) {
        let record = [&writer.map_or(0, NodeId::as_u64).to_le_bytes()[..], &[key.len() as u8], key];
        if record.iter().map(|part| part.len()).sum::<usize>() <= self.records.capacity() - self.records.len() {
            for part in record {
                self.records.extend_from_slice(part);
            }
        } else {
            self.unnamed += 1;
        }
    }

    /// Returns the next report.
    pub fn pop(&mut self) -> Option<Notice> {
        if self.is_empty() {
            return None;
        }
        let notice = self.read.next(&self.records, self.unnamed);
        if self.read == self.end() {
            self.records.clear();
            (self.read, self.logged, self.unnamed) = (Cursor::default(), Cursor::default(), 0);
        }
        notice
    }

    pub fn is_empty(&self) -> bool {
        self.read == self.end()
    }

    fn end(&self) -> Cursor {
        Cursor { bytes: self.records.len(), unnamed: self.unnamed }
    }

    /// Returns the next report for the log, and keeps it for the program.
    #[cfg(feature = "net")]
    pub fn next_to_log(&mut self) -> Option<Notice> {
        self.logged.next(&self.records, self.unnamed)
    }

    /// Like [`Self::pop`], but does not overtake the log.
    #[cfg(feature = "net")]
    pub fn pop_logged(&mut self) -> Option<Notice> {
        if self.read.bytes < self.logged.bytes || self.logged == self.end() { self.pop() } else { None }
    }

    /// Reports the write in a slot as dropped.
    pub(crate) fn report(&mut self, counters: &mut Counters, keys: Reader<'_>, slot: EntrySlot) {
        let writer = keys.store.writer_of(keys.store.stamp_of(slot).log()).map(|writer| writer.id);
        self.push(DurableKey::shown(keys.store.key(slot)), writer);
        counters.state_writes_dropped += 1;
    }

    /// Tells the program that the write in a slot is lost, unless another write would hide it anyway. `is_lost` says
    /// whether that other write goes too.
    pub(crate) fn report_unless_overwritten(
        &mut self,
        counters: &mut Counters,
        keys: Reader<'_>,
        slot: EntrySlot,
        is_lost: impl Fn(Stamp) -> bool,
    ) {
        let entry = keys.store.get(slot);
        let is_overwritten = keys.decoded(slot).is_some_and(|held| is_hidden_by_survivor(keys, &held, is_lost));
        let has_taken_effect = entry.is_contribution() && !keys.store.is_held_back(slot);
        if has_taken_effect && !is_overwritten {
            self.report(counters, keys, slot);
        }
    }

    /// Reports a write whose key is not known.
    pub(super) const fn report_unnamed(&mut self, counters: &mut Counters) {
        self.unnamed += 1;
        counters.state_writes_dropped += 1;
    }

    /// Describes this process for the installation of a checkpoint.
    pub(super) const fn installer(&self, boot: BootId, is_child: bool) -> Installer {
        // A checkpoint lists only the latest logs that earlier checkpoints have replaced, so an unlisted log need not be
        // lost. A new node has only logs that came from members, which report them.
        Installer { boot, is_child, trusts: !self.has_past && !is_child }
    }

    /// Notes that the checkpoint `former` has lost against a concurrent one.
    pub(super) const fn note_rival(&mut self, now: Instant, former: LogId) {
        self.rival = Some(Rival { era: former.era(), lost_at: now });
    }

    /// Reports a contribution that reappears, because the checkpoint that had folded its log has lost against a concurrent one.
    pub(crate) fn report_if_back(&mut self, counters: &mut Counters, keys: Reader<'_>, slot: EntrySlot) {
        let record = keys.store.log(keys.store.get(slot).log());
        let is_back = |rival: Rival| record.id().era() <= rival.era && record.owner_down_since >= rival.lost_at;
        if self.rival.is_some_and(is_back) && record.id().kind().is_of_writer() && keys.held_at(slot).is_some() {
            self.report(counters, keys, slot);
        }
    }
}

/// Whether a write that is not lost has overwritten a contribution, or is later under the rule `Latest`.
fn is_hidden_by_survivor(keys: Reader<'_>, held: &Held<'_>, is_lost: impl Fn(Stamp) -> bool) -> bool {
    // The removals in a set count even after an unset.
    if is_set(held) {
        return false;
    }
    if keys.superseders_of(held).take(FEW).any(|other| !is_lost(other.stamp)) {
        return true;
    }
    let time = (held.head.clock, held.stamp);
    let mut timed = keys.each_counting(held.key, Shape::has_clock).take(FEW);
    held.head.rule == MergeRule::Latest
        && timed.any(|other| (other.head.clock, other.stamp) > time && !is_lost(other.stamp))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::checkpoints::fixture::Keys;

    #[test]
    fn writes_beyond_the_manifest_are_reported() {
        for (has_past, has_parent, lost, reason) in [
            (true, false, &[1, 2][..], "the leader had neither the later write nor the other log"),
            (false, false, &[1, 2], "the manifest of a child lists all that it contains"),
            (false, true, &[1], "the unlisted log has come from a member"),
            (true, true, &[1, 2], "it may come from the snapshot alone"),
        ] {
            let mut keys = Keys::new(64);
            let listed = keys.write_log(1, [(0, 1)]);
            let new = keys.make(1);
            keys.add(listed, 1, 1);
            let unlisted = keys.write_log(1, [(2, 1)]);
            let (mut dropped, mut counters) = (Dropped { has_past, ..Dropped::new(&keys.limits) }, Counters::default());
            let me = dropped.installer(BootId::from_u64(1), !has_parent);
            for log in [listed, unlisted] {
                let id = keys.store.log(log).id();
                let after = me.lost_after(&keys.store, &new, id, new.line_of(&keys.store, id)).unwrap_or(u64::MAX);
                let slots = keys.store.entries_after(log, after);
                slots.for_each(|slot| dropped.report_unless_overwritten(&mut counters, keys.reader(), slot, |_| false));
            }
            let report = |key: &u8| Notice::WriteDropped { key: Keys::key(*key), writer: None };
            assert!(core::iter::from_fn(|| dropped.pop()).eq(lost.iter().map(report)), "{reason}");
            assert_eq!(counters.state_writes_dropped, lost.len() as u64);
        }
    }

    #[cfg(feature = "net")]
    #[test]
    fn the_log_gets_each_report_once_and_before_the_program() {
        let mut dropped = Dropped::new(&Limits { state_keys: 0, ..Limits::for_members(1) });
        for _ in 0..2 {
            (0..BYTES_MIN / 16 + 2).for_each(|_| dropped.push(b"7 bytes", None));
            assert_eq!(dropped.pop_logged(), None);
            assert_eq!(core::iter::from_fn(|| dropped.next_to_log()).count(), BYTES_MIN / 16 + 1);
            dropped.push(b"7 bytes", None);
            assert_eq!(core::iter::from_fn(|| dropped.pop_logged()).count(), BYTES_MIN / 16);
            assert_eq!(dropped.next_to_log(), Some(Notice::MoreWritesDropped { count: 1 }));
            assert_eq!(dropped.pop_logged(), Some(Notice::MoreWritesDropped { count: 3 }));
        }
    }

    #[test]
    fn reports_beyond_the_room_are_counted() {
        let mut dropped = Dropped::new(&Limits { state_keys: 0, ..Limits::for_members(1) });
        // Each record has 16 bytes.
        let (key, writer, room) = (b"7 bytes", Some(NodeId::from_u64(1)), BYTES_MIN / 16);
        let named = Notice::WriteDropped { key: Key::new(key).expect("it is short"), writer };
        for (reports, last, reason) in [
            (room + 2, Some(Notice::MoreWritesDropped { count: 2 }), "two do not fit"),
            (room, None, "all fit, since the earlier ones were read"),
        ] {
            (0..reports).for_each(|_| dropped.push(key, writer));
            assert!((0..room).all(|_| dropped.pop() == Some(named)), "{reason}");
            assert_eq!((dropped.pop(), dropped.pop()), (last, None), "{reason}");
        }
    }
}
