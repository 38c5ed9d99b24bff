//! Installs a complete [checkpoint](super), and atomically drops the logs that it replaces.

use super::dropped::Installer;
use super::need::Change;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::events::Key;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::encoding::Checkpoint;
use crate::state::installed::replaces;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::is_set;
use crate::state::store::{EntryStage, LogKind, Store};

impl States {
    /// Installs the log in a slot if it is a checkpoint that has just become complete. This may delete other logs.
    pub(in crate::state) fn install_if_complete(&mut self, cx: &mut Context, members: &Members, log: LogSlot) {
        if !self.installed.is_pending(self.store.log(log).id()) {
            return;
        }
        let Some(new) = Checkpoint::in_log(&self.store, log) else { return };
        let root = self.root();
        // No value changes if this node has verified the proposal's digests, and has the checkpoint's parent installed.
        let is_expected = self.folds.votes.has_checked(new.id) && new.seal.parent == self.installed.id();
        let is_joining = members.table.get(LOCAL_SLOT).incarnation.generation() == 0;
        let (me, (folds, keys)) = (Installer { now: cx.now(), boot: cx.me.boot, is_joining }, self.folds_and_keys());
        folds.dropped.report_replaced(&mut cx.counters, keys, me, &new);
        self.drop_folded_entries(cx, &new, is_expected);
        self.installed.set(new);
        self.release_logs(cx, |store, log| replaces(&new, store, store.log(log).id()));
        self.store.mark_all_changed();
        self.folds.on_installed(new.id);
        self.end_era(new.id);
        self.peer_check.restart(&self.store, cx.me.id);
        self.review_entries(cx, &new, is_expected);
        // A node that has not confirmed the fold may lack writes that still need a removal. It learns from the others
        // what they have dropped.
        if is_expected {
            self.sweep_closed_sets(cx, members);
        }
        self.note_root_change(cx.now(), root);
        self.note_need(cx, members, Change::Other);
    }

    /// Drops the entries of sets in [closed](super) logs that have no effect any more.
    fn sweep_closed_sets(&mut self, cx: &mut Context, members: &Members) {
        let mut from = EntrySlot::FIRST;
        while let Some(first) =
            self.reader().next_key_with(from, |held| is_set(held) && self.installed.closes(held.stamp.log()))
        {
            from = first.slot.next();
            let has_several_writers = self.reader().others(&first).next().is_some();
            if let (Some(key), true) = (Key::new(first.key), has_several_writers) {
                self.drop_spent_sets(cx, members, key.as_bytes());
            }
        }
    }

    /// Drops single entries that a new checkpoint makes obsolete: the counters, maxima and minima that it has merged
    /// from logs under members' names, and the writes that its replaced entries had overwritten.
    ///
    /// Emits change events for the entries that the checkpoint replaces without including them. If it `is_expected`, it
    /// does so only for writer logs.
    fn drop_folded_entries(&mut self, cx: &mut Context, new: &Checkpoint, is_expected: bool) {
        let mut from = LogSlot::FIRST;
        while let Some(log) = self.store.first_log_from(from) {
            from = log.next();
            let id = self.store.log(log).id();
            let is_named = id.kind() == LogKind::Named;
            if !(is_named && new.seal.named_lines > 0 || replaces(new, &self.store, id)) {
                continue;
            }
            let (upto, mut next) = (new.version_of(&self.store, id), self.store.first_after(log, 0));
            while let Some(slot) = next {
                next = self.store.next_in_log(slot);
                let Some(held) = self.reader().held_at(slot) else { continue };
                let is_folded = held.stamp.version <= upto;
                if is_named && !(is_folded && is_total(&held)) {
                    continue;
                }
                if !is_folded && (!is_expected || id.kind().is_of_writer()) {
                    self.emit_changed(cx, slot, true);
                }
                if is_folded && id.kind() != LogKind::Totals {
                    self.drop_targets(cx, &[slot], None);
                }
                if is_named {
                    self.drop_obsolete(cx, slot);
                }
            }
        }
    }

    /// Releases the logs that `is_released` selects, with all their entries.
    pub(super) fn release_logs(&mut self, cx: &mut Context, is_released: impl Fn(&Store, LogSlot) -> bool) {
        let (root, mut released) = (self.root(), self.take_log_marks());
        self.store.logs().filter(|log| is_released(&self.store, *log)).for_each(|log| released.insert(log));
        for slot in self.store.used_slots() {
            let entry = *self.store.get(slot);
            match entry.stage() {
                _ if entry.stage() == EntryStage::Free || !released.contains(entry.log()) => continue,
                EntryStage::Settling | EntryStage::Settled => self.store.remove(slot),
                EntryStage::Superseded | EntryStage::Free => self.store.release_ghost(slot),
            }
            self.deadlines.cancel(slot);
        }
        let mut from = LogSlot::FIRST;
        while let Some(log) = self.store.first_log_from(from) {
            from = log.next();
            if released.contains(log) {
                self.release_log(log);
            }
        }
        self.log_marks = released;
        self.note_root_change(cx.now(), root);
    }

    /// Rechecks all entries of shared keys after a checkpoint was installed. Reports those that came too late for it,
    /// emits change events if it was unexpected, and schedules the removal of the writes that were unset.
    fn review_entries(&mut self, cx: &mut Context, new: &Checkpoint, is_expected: bool) {
        for slot in self.store.used_slots() {
            let entry = *self.store.get(slot);
            let Some(held) = entry.is_held().then(|| self.reader().held_at(slot)).flatten() else { continue };
            let is_unset = held.stamp.log().kind() == LogKind::Totals && held.has_stamps();
            let (folds, keys) = self.folds_and_keys();
            folds.dropped.report_if_late(&mut cx.counters, keys, slot);
            if entry.log() == new.log && !is_expected {
                self.emit_changed(cx, slot, false);
            }
            if is_unset && entry.stage() == EntryStage::Settled {
                self.schedule_obsolete_checks(cx, slot);
            }
        }
        self.arm_deadlines(cx);
    }
}
