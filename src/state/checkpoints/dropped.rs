//! Reports the writes that are lost because a [checkpoint](super) was made without them.
//!
//! This happens only if a member was away for longer than `down_retention`, a backup was restored, or two clusters were
//! founded separately. The writes are not repeated, because a concurrent checkpoint that includes them may still win.

use super::installed::{is_contained_in, replaces};
use crate::bounded::{EntrySlot, LogSlot};
use crate::config::Limits;
use crate::context::Context;
use crate::events::{Key, Notice};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::encoding::Checkpoint;
use crate::state::shared::values::{has_element_upto, is_set};
use crate::state::store::LogKind;
use crate::types::{Instant, NodeId};

/// The room for the keys that wait to be reported, in bytes for each key of `limits.state_keys`.
const BYTES_PER_KEY: usize = 32;
const BYTES_MIN: usize = 4_096;

/// The reports of lost writes that the program has not read yet. They wait here, because a compaction can drop more
/// writes than the queue of notices holds.
#[derive(Debug)]
pub(super) struct Dropped {
    /// For each report, the id of the writer or 0, the length of the key, and the key.
    records: Vec<u8>,
    read: usize,
    /// The number of reports for which there was no room.
    unnamed: u64,
    rival: Option<Rival>,
}

/// The last checkpoint that has lost here against a concurrent one.
#[derive(Clone, Copy, Debug)]
struct Rival {
    era: u32,
    lost_at: Instant,
}

impl Dropped {
    pub(super) fn new(limits: &Limits) -> Self {
        Self { records: Vec::with_capacity(Self::memory_bytes(limits)), read: 0, unnamed: 0, rival: None }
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

    fn pop(&mut self) -> Option<Notice> {
        let Some(([writer @ .., len], rest)) = self.records[self.read..].split_first_chunk::<9>() else {
            self.records.clear();
            self.read = 0;
            return (self.unnamed > 0).then(|| Notice::MoreWritesDropped { count: core::mem::take(&mut self.unnamed) });
        };
        self.read += 9 + usize::from(*len);
        let writer = Some(u64::from_le_bytes(*writer)).filter(|id| *id != 0).map(NodeId::from_u64);
        Some(Notice::WriteDropped { key: Key::new(&rest[..usize::from(*len)])?, writer })
    }
}

impl States {
    /// Returns the next report of a dropped write.
    pub(crate) fn poll_dropped_write(&mut self) -> Option<Notice> {
        self.folds.dropped.pop()
    }

    /// Reports the write in a slot as dropped.
    fn report(&mut self, cx: &mut Context, slot: EntrySlot) {
        let writer = self.store.writer_of(self.store.stamp_of(slot).log()).map(|writer| writer.id);
        self.folds.dropped.push(self.store.key(slot), writer);
        cx.counters.state_writes_dropped += 1;
    }

    /// Tells the program that a log's writes to shared keys after `version` are lost, unless others have
    /// overwritten them anyway.
    pub(super) fn report_after(&mut self, cx: &mut Context, log: LogSlot, version: u64) {
        let mut next = self.store.first_after(log, version);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            let entry = self.store.get(slot);
            // The removals in a set count even after an unset.
            let is_overwritten =
                self.reader().held_at(slot).is_some_and(|held| !is_set(&held) && self.reader().is_superseded(&held));
            if entry.is_shared() && !entry.is_tombstone() && !self.store.is_held_back(slot) && !is_overwritten {
                self.report(cx, slot);
            }
        }
    }

    /// Reports the writes that a checkpoint is about to replace without containing them.
    pub(super) fn report_dropped_writes(&mut self, cx: &mut Context, members: &Members, new: &Checkpoint) {
        let is_child = new.seal.parent == self.folds.installed.id();
        // A checkpoint lists only the latest logs that earlier checkpoints have replaced, so an unlisted log need not be
        // lost. If this node passed its logs to a member before it stopped, that member has merged or reported them. A
        // new node has only logs that came from members.
        let is_newcomer = !self.folds.is_restored && members.table.get(LOCAL_SLOT).incarnation.generation() == 0;
        let trusts = (self.folds.has_handed_over || is_newcomer) && !is_child;
        let mut from = LogSlot::FIRST;
        while let Some(log) = self.store.first_log_from(from) {
            from = log.next();
            let id = self.store.log(log).id();
            let line = new.line_of(&self.store, id);
            let is_own = self.store.writer_of(id).is_some_and(|writer| writer.boot == cx.me.boot);
            if id.kind().is_of_writer() && replaces(new, &self.store, id) && (line.is_some() || !trusts || is_own) {
                self.report_after(cx, log, line.map_or(0, |line| line.upto.version));
            }
        }
        if let Some(former) = self
            .folds
            .installed
            .get()
            .filter(|former| !is_child && !trusts && !is_contained_in(&self.store, former, new))
        {
            // The two checkpoints may differ in any key, and the source logs are gone. So report the keys of both.
            self.report_after(cx, former.log, 0);
            self.report_after(cx, new.log, 0);
            self.folds.dropped.rival = Some(Rival { era: former.id.era(), lost_at: cx.now() });
        }
    }

    /// Reports a contribution that stays valid beside the installed checkpoint, but may not have its intended effect:
    ///
    /// - It unsets [totals](crate::state::shared) that the checkpoint has merged without this unset.
    /// - It changes a set in a [closed](super) log, and repeats an element from an entry that may have been dropped here.
    ///   The removal of that element may be gone too.
    /// - It reappears, because the checkpoint that had folded its log has lost against a concurrent one.
    pub(in crate::state) fn report_if_late(&mut self, cx: &mut Context, slot: EntrySlot) {
        let Some((installed, held)) = self.folds.installed.get().zip(self.reader().held_at(slot)) else { return };
        let (id, record) = (held.stamp.log(), self.store.log(self.store.get(slot).log()));
        let is_unknown = || held.stamp.version > installed.version_of(&self.store, id);
        let is_late = match id.kind() {
            LogKind::Totals => {
                held.named_stamps().any(|named| self.is_folded(&named))
                    && held.named_stamps().all(|named| named.log() != installed.id)
                    && self.reader().contribution_in(installed.id, held.key).is_some()
                    && is_unknown()
            }
            LogKind::Values => {
                let was_dropped = id.at(record.floor.min(installed.version_of(&self.store, id)));
                self.is_closed(id) && is_unknown() && has_element_upto(&held, &was_dropped)
            }
            LogKind::Named | LogKind::Checkpoint => return,
        };
        let comes_back = self
            .folds
            .dropped
            .rival
            .is_some_and(|rival| id.era() <= rival.era && record.owner_down_since >= rival.lost_at);
        if is_late || comes_back {
            self.report(cx, slot);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
