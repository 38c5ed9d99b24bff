//! Reports the writes that are lost because a [checkpoint](super) was made without them.
//!
//! This happens only if a member was away for longer than `down_retention`, a backup was restored, or two clusters were
//! founded separately. The writes are not repeated, because a concurrent checkpoint that includes them may still win.

use crate::bounded::{EntrySlot, LogSlot};
use crate::config::Limits;
use crate::events::{Key, Notice};
use crate::measure::Counters;
use crate::state::encoding::Checkpoint;
use crate::state::installed::{is_contained_in, replaces};
use crate::state::reader::Reader;
use crate::state::shared::values::{has_element_upto, is_set};
use crate::state::store::LogKind;
use crate::types::{BootId, Instant, NodeId};

/// The room for the keys that wait to be reported, in bytes for each key of `limits.state_keys`.
const BYTES_PER_KEY: usize = 32;
const BYTES_MIN: usize = 4_096;

/// The reports of lost writes that the program has not read yet. They wait here, because a compaction can drop more
/// writes than the queue of notices holds.
#[derive(Debug)]
pub(crate) struct Dropped {
    /// For each report, the id of the writer or 0, the length of the key, and the key.
    records: Vec<u8>,
    read: usize,
    /// The number of reports for which there was no room.
    unnamed: u64,
    rival: Option<Rival>,
    past: Past,
}

/// The data that this process has from an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Past {
    /// This process has started without a snapshot.
    Nothing,
    Snapshot,
    /// A snapshot, all of whose entries a member had confirmed before that process stopped.
    HandedOver,
}

/// The process that installs a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct Installer {
    pub now: Instant,
    pub boot: BootId,
    /// Whether it has not been a member yet.
    pub is_joining: bool,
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
            read: 0,
            unnamed: 0,
            rival: None,
            past: Past::Nothing,
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        BYTES_MIN + limits.state_keys as usize * BYTES_PER_KEY
    }

    fn push(&mut self, key: &[u8], writer: Option<NodeId>) {
        let record = [&writer.map_or(0, NodeId::as_u64).to_le_bytes()[..], &[key.len() as u8], key];
        if record.iter().map(|part| part.len()).sum::<usize>() <= self.records.capacity() - self.records.len() {
            record.iter().for_each(|part| self.records.extend_from_slice(part));
        } else {
            self.unnamed += 1;
        }
    }

    /// Returns the next report.
    pub fn pop(&mut self) -> Option<Notice> {
        let Some(([writer @ .., len], rest)) = self.records[self.read..].split_first_chunk::<9>() else {
            self.records.clear();
            self.read = 0;
            return (self.unnamed > 0).then(|| Notice::MoreWritesDropped { count: core::mem::take(&mut self.unnamed) });
        };
        self.read += 9 + usize::from(*len);
        let writer = Some(u64::from_le_bytes(*writer)).filter(|id| *id != 0).map(NodeId::from_u64);
        Some(Notice::WriteDropped { key: Key::new(&rest[..usize::from(*len)])?, writer })
    }

    /// Notes that this process starts from a snapshot.
    pub const fn note_restore(&mut self, was_handed_over: bool) {
        self.past = if was_handed_over { Past::HandedOver } else { Past::Snapshot };
    }

    /// Notes that the store may now have entries that no member has confirmed to the earlier process.
    pub fn distrust_handover(&mut self) {
        if self.past == Past::HandedOver {
            self.past = Past::Snapshot;
        }
    }

    /// Reports the write in a slot as dropped.
    fn report(&mut self, counters: &mut Counters, keys: Reader<'_>, slot: EntrySlot) {
        let writer = keys.store.writer_of(keys.store.stamp_of(slot).log()).map(|writer| writer.id);
        self.push(keys.store.key(slot), writer);
        counters.state_writes_dropped += 1;
    }

    /// Tells the program that a log's writes to shared keys after `version` are lost, unless others have
    /// overwritten them anyway.
    pub(super) fn report_after(&mut self, counters: &mut Counters, keys: Reader<'_>, log: LogSlot, version: u64) {
        for slot in keys.store.entries_after(log, version) {
            let entry = keys.store.get(slot);
            // The removals in a set count even after an unset.
            let is_overwritten = keys.held_at(slot).is_some_and(|held| !is_set(&held) && keys.is_superseded(&held));
            if entry.is_shared() && !entry.is_tombstone() && !keys.store.is_held_back(slot) && !is_overwritten {
                self.report(counters, keys, slot);
            }
        }
    }

    /// Reports the writes that a checkpoint is about to replace without containing them.
    pub(super) fn report_replaced(
        &mut self,
        counters: &mut Counters,
        keys: Reader<'_>,
        me: Installer,
        new: &Checkpoint,
    ) {
        let is_child = new.seal.parent == keys.installed.id();
        // A checkpoint lists only the latest logs that earlier checkpoints have replaced, so an unlisted log need not be
        // lost. If this node passed its logs to a member before it stopped, that member has merged or reported them. A
        // new node has only logs that came from members.
        let is_newcomer = self.past == Past::Nothing && me.is_joining;
        let trusts = (self.past == Past::HandedOver || is_newcomer) && !is_child;
        for log in keys.store.logs() {
            let id = keys.store.log(log).id();
            let line = new.line_of(keys.store, id);
            let is_own = keys.store.writer_of(id).is_some_and(|writer| writer.boot == me.boot);
            if id.kind().is_of_writer() && replaces(new, keys.store, id) && (line.is_some() || !trusts || is_own) {
                self.report_after(counters, keys, log, line.map_or(0, |line| line.upto.version));
            }
        }
        if let Some(former) =
            keys.installed.get().filter(|former| !is_child && !trusts && !is_contained_in(keys.store, former, new))
        {
            // The two checkpoints may differ in any key, and the source logs are gone. So report the keys of both.
            self.report_after(counters, keys, former.log, 0);
            self.report_after(counters, keys, new.log, 0);
            self.rival = Some(Rival { era: former.id.era(), lost_at: me.now });
        }
    }

    /// Reports a contribution that stays valid beside the installed checkpoint, but may not have its intended effect:
    ///
    /// - It unsets [totals](crate::state::shared) that the checkpoint has merged without this unset.
    /// - It changes a set in a [closed](super) log, and repeats an element from an entry that may have been dropped here.
    ///   The removal of that element may be gone too.
    /// - It reappears, because the checkpoint that had folded its log has lost against a concurrent one.
    pub(in crate::state) fn report_if_late(&mut self, counters: &mut Counters, keys: Reader<'_>, slot: EntrySlot) {
        let Some((installed, held)) = keys.installed.get().zip(keys.held_at(slot)) else { return };
        let (id, record) = (held.stamp.log(), keys.store.log(keys.store.get(slot).log()));
        let is_unknown = || held.stamp.version > installed.version_of(keys.store, id);
        let is_late = match id.kind() {
            LogKind::Totals => {
                held.named_stamps().any(|named| keys.installed.has_folded(keys.store, &named))
                    && held.named_stamps().all(|named| named.log() != installed.id)
                    && keys.contribution_in(installed.id, held.key).is_some()
                    && is_unknown()
            }
            LogKind::Values => {
                let was_dropped = id.at(record.floor.min(installed.version_of(keys.store, id)));
                keys.installed.closes(id) && is_unknown() && has_element_upto(&held, &was_dropped)
            }
            LogKind::Named | LogKind::Checkpoint => return,
        };
        let comes_back =
            self.rival.is_some_and(|rival| id.era() <= rival.era && record.owner_down_since >= rival.lost_at);
        if is_late || comes_back {
            self.report(counters, keys, slot);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::checkpoints::fixture::Keys;

    #[test]
    fn writes_beyond_the_manifest_are_reported() {
        for (past, is_joining, has_parent, lost, reason) in [
            (Past::Nothing, false, false, &[1, 2][..], "the leader had neither the later write nor the other log"),
            (Past::HandedOver, false, false, &[1, 2], "the manifest of a child lists all that it contains"),
            (Past::HandedOver, false, true, &[1], "a member has merged or reported the unlisted log"),
            (Past::Nothing, true, true, &[1], "the unlisted log has come from a member"),
            (Past::Snapshot, true, true, &[1, 2], "it may come from the snapshot alone"),
        ] {
            let mut keys = Keys::new(64);
            let listed = keys.write_log(1, [(0, 1)]);
            let mut new = keys.make(1);
            new.seal.parent = has_parent.then_some(new.id);
            keys.add(listed, 1, 1);
            keys.write_log(1, [(2, 1)]);
            let (mut dropped, mut counters) = (Dropped { past, ..Dropped::new(&keys.limits) }, Counters::default());
            let me = Installer { now: Instant::ZERO, boot: BootId::from_u64(1), is_joining };
            dropped.report_replaced(&mut counters, keys.reader(), me, &new);
            let report = |key: &u8| Notice::WriteDropped { key: Keys::key(*key), writer: None };
            assert!(core::iter::from_fn(|| dropped.pop()).eq(lost.iter().map(report)), "{reason}");
            assert_eq!(counters.state_writes_dropped, lost.len() as u64);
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
