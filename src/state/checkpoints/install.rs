//! Installs a complete [checkpoint](super). It counts from one moment, at which the logs that it replaces are hidden.
//! Marking these before, and removing them afterwards, is a [job](crate::state::jobs).
//!
//! No snapshot ends meanwhile. So after a power cut, the node installs the checkpoint again, and reports again.

use super::Job;
use super::checksums::{UnsetsOfTotals, cancel_total};
use super::dropped::Installer;
use super::need::Change;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::chains::Descent;
use crate::state::manifest::Checkpoint;
use crate::state::manifest::{Ancestry, replaces};
use crate::state::shared::overwriting::is_total;
use crate::state::store::{Budget, EntryStage, LogId, LogKind, Stamp, Stop, Tour};

/// The installation of a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct Install {
    new: Checkpoint,
    me: Installer,
    /// Whether the former checkpoint has writes that the new one may lack.
    is_rival: bool,
    /// Whether this node had the leader's logs and its parent checkpoint. No value changes then.
    is_expected: bool,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Reports the unsets that were too late for the former checkpoint. The new one may count them as applied.
    Report,
    /// Finds out whether the new checkpoint contains the former one.
    Compare(Ancestry),
    /// Reports the writes that are lost, and marks the logs and entries that the checkpoint replaces.
    Mark(Tour, LogPlan),
    /// Removes all that is compacted.
    Sweep,
    /// Rechecks the entries of shared keys from this slot on.
    Review(EntrySlot),
}

/// The work for the entries of one log, before the checkpoint counts.
#[derive(Clone, Copy, Debug, Default)]
struct LogPlan {
    /// The version up to which the checkpoint includes entries that have targets or go by themselves.
    folded_upto: u64,
    /// The version after which the writes are lost, if any are.
    lost_after: Option<u64>,
    /// Whether each entry may have targets that need a look.
    reads_all: bool,
    /// Whether the log stays, and may have unsets that cancel totals of the checkpoint.
    may_cancel: bool,
}

impl States {
    /// Begins to install the log in a slot if it is a checkpoint that has just become complete.
    pub(crate) fn install_if_complete(&mut self, cx: &mut Context, log: LogSlot) {
        let id = self.store.log(log).id();
        if !self.installed.is_pending(id) {
            return;
        }
        let Some(new) = Checkpoint::in_log(&self.store, log) else { return };
        let folds = &mut self.folds;
        if let Some(present) = &folds.install {
            let is_best = folds.next_install.into_iter().chain([present.new.id]).all(|other| id.outranks(other));
            folds.next_install = if is_best { Some(id) } else { folds.next_install };
            return;
        }
        if let Job::Make(_, draft) = core::mem::take(&mut folds.job) {
            self.store.discard(draft);
        }
        let me = folds.dropped.installer(cx.me.boot, new.seal.parent == self.installed.id());
        folds.install = Some(Install { new, me, is_rival: false, is_expected: false, stage: Stage::Report });
        folds.asked.question = None;
        // From now on, the logs that it replaces get no more entries.
        self.installed.prepare(new);
        self.writers.end_era(new.id.era());
        self.jobs.wake(cx);
    }

    /// Takes the next steps of the installation, if there is one.
    pub(crate) fn continue_install(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        while let Some(mut install) = self.folds.install.filter(|_| budget.left() > 0) {
            let next = self.install_step(cx, members, &mut install, budget);
            self.folds.install = next.map(|stage| Install { stage, ..install });
            if next.is_none() {
                self.note_need(cx, members, Change::Other);
                let waiting = self.folds.next_install.take();
                if let Some(log) =
                    waiting.and_then(|LogId { owner, generation }| self.store.find_log(owner, generation))
                {
                    self.install_if_complete(cx, log);
                }
            }
        }
    }

    /// Works until the budget is spent or the stage ends. Returns the stage to continue with.
    fn install_step(
        &mut self,
        cx: &mut Context,
        members: &Members,
        install: &mut Install,
        budget: &mut Budget,
    ) -> Option<Stage> {
        Some(match install.stage {
            Stage::Report => match UnsetsOfTotals::new(self, cx, members).report_late_unsets(budget) {
                Some(()) => Stage::Compare(Ancestry::default()),
                None => Stage::Report,
            },
            Stage::Compare(mut ancestry) => {
                if let Some(former) = self.installed.get().filter(|_| install.me.doubts_former()) {
                    let Some(is_contained) = ancestry.step(&self.store, &former, &install.new, budget) else {
                        return Some(Stage::Compare(ancestry));
                    };
                    install.is_rival = !is_contained;
                }
                Stage::Mark(Tour::default(), LogPlan::default())
            }
            Stage::Mark(mut tour, mut plan) => {
                if self.mark_replaced(cx, install, (&mut tour, &mut plan), budget).is_none() {
                    return Some(Stage::Mark(tour, plan));
                }
                self.switch_to(cx, install);
                Stage::Sweep
            }
            Stage::Sweep => {
                self.sweep_logs(cx, budget);
                while let Some(slot) = self.store.first_compacted_from(EntrySlot::FIRST).filter(|_| budget.take(0)) {
                    budget.spend_on(&self.store, slot);
                    if !install.is_expected {
                        self.report_change(cx, slot, true);
                    }
                    self.drop_obsolete(cx, slot);
                }
                if budget.left() == 0 {
                    return Some(install.stage);
                }
                self.store.end_compaction();
                Stage::Review(EntrySlot::FIRST)
            }
            Stage::Review(from) => Stage::Review(self.review_entries(cx, members, install, from, budget)?),
        })
    }

    /// Reports the writes that the checkpoint replaces without containing them, and marks all that it replaces. That
    /// includes the counters, maxima and minima that it has merged from logs under members' names. Also drops the writes
    /// that merged entries had overwritten. Returns `Some` after the last log.
    fn mark_replaced(
        &mut self,
        cx: &mut Context,
        install: &Install,
        (tour, plan): (&mut Tour, &mut LogPlan),
        budget: &mut Budget,
    ) -> Option<()> {
        loop {
            match tour.next(&self.store, budget)? {
                Stop::Log(log) => {
                    // This pays for one search in the longest manifest.
                    budget.spend(2 * Budget::CHANGE);
                    let (store, id) = (&self.store, self.store.log(log).id());
                    let line = install.new.line_of(store, id);
                    let is_replaced = replaces(&install.new, id, line);
                    let is_rival = install.is_rival && (self.installed.is(id) || id == install.new.id);
                    let has_folded = id.kind() == LogKind::Named || is_replaced && id.kind() == LogKind::Values;
                    let folded_upto = line.filter(|_| has_folded).map_or(0, |line| line.upto.version);
                    *plan = LogPlan {
                        folded_upto,
                        // Two rivals may differ in any key, and their source logs are gone. So report the keys of both.
                        lost_after: if is_rival {
                            Some(0)
                        } else {
                            install.me.lost_after(store, &install.new, id, line)
                        },
                        reads_all: folded_upto > 0 || is_replaced && id.kind() == LogKind::Values,
                        may_cancel: !is_replaced && id.kind() == LogKind::Totals,
                    };
                    let visits_all = plan.reads_all || id.kind() == LogKind::Totals;
                    if let Some(after) = if visits_all { Some(0) } else { plan.lost_after } {
                        tour.enter(store, log, after);
                    }
                    if let Some(folded) = plan.lost_after {
                        self.folds.dropped.report_floor(&mut cx.counters, store.log(log), folded);
                    }
                    if is_replaced {
                        self.store.log_mut(log).is_writable = false;
                        self.store.mark_log_compacted(log);
                    }
                }
                Stop::Entry(slot) if plan.may_cancel => cancel_total(self, &install.new, slot, budget),
                Stop::Entry(slot) if self.store.get(slot).is_shared() => {
                    let (has_moved, stamp) = (self.store.exclude_if_compacted(slot), self.store.stamp_of(slot));
                    let is_dropped = plan.lost_after.is_some_and(|after| stamp.version > after);
                    if has_moved {
                        budget.spend_on(&self.store, slot);
                    }
                    if !plan.reads_all && !is_dropped {
                        budget.spend(Budget::SEARCH);
                        continue;
                    }
                    budget.spend_on(&self.store, slot);
                    let (is_named, held) = (stamp.log().kind() == LogKind::Named, self.reader().held_at(slot));
                    let is_folded =
                        stamp.version <= plan.folded_upto && held.is_some_and(|held| !is_named || is_total(&held));
                    if is_folded && !Descent::drop_targets_within(self, cx, &[slot], None, budget) {
                        tour.enter(&self.store, self.store.get(slot).log(), stamp.version - 1);
                        return None;
                    }
                    if is_dropped {
                        // The search in the manifest, for an entry that may have overwritten this one.
                        budget.spend(2 * Budget::CHANGE);
                        let (folds, keys) = self.folds_and_keys();
                        let (store, new) = (keys.store, &install.new);
                        // The tombstone of a total stands for an unset that may be forgotten.
                        if store.get(slot).is_tombstone()
                            && stamp.log().kind() == LogKind::Totals
                            && plan.lost_after > Some(0)
                        {
                            folds.dropped.report(&mut cx.counters, keys, slot);
                        }
                        let kept_upto = |log| install.me.lost_after(store, new, log, new.line_of(store, log));
                        let is_lost = |other: Stamp| kept_upto(other.log()).is_some_and(|upto| other.version > upto);
                        folds.dropped.report_unless_overwritten(&mut cx.counters, keys, slot, is_lost);
                    }
                    if is_folded {
                        self.store.set_compacted(slot, is_named);
                    }
                    // The switch may hide this entry. Its targets then count again.
                    self.store.release_targets(slot);
                }
                Stop::Entry(_) | Stop::EndOfLog(_) => {}
                Stop::End => return Some(()),
            }
        }
    }

    /// Makes the checkpoint count in place of all that is compacted.
    fn switch_to(&mut self, cx: &mut Context, install: &mut Install) {
        let (new, former) = (install.new, self.installed.id());
        let has_dropped_early = core::mem::take(&mut self.garbage.has_dropped_early);
        let has_same_input = self.folds.has_confirmed(new.id) && new.seal.parent == former;
        install.is_expected = has_same_input && !has_dropped_early && !self.folds.has_evicted;
        self.garbage.changed_checkpoint = if install.is_expected { None } else { former };
        if let (Some(former), true) = (former, install.is_rival) {
            self.folds.dropped.note_rival(cx.now(), former);
        }
        let was_cut_off = cx.life.stranding.was_in_minority(cx.now(), cx.params.down_retention);
        self.folds.dropped.report_dropped_totals(cx, was_cut_off && !has_same_input);
        self.installed.set(new);
        self.store.note_installed(new.log);
        self.store.hide_compacted();
        self.folds.on_installed();
        self.peer_check.restart(&self.store, cx.me.id);
    }

    /// Rechecks the entries of shared keys from a slot on. Reports those that came too late for the checkpoint, emits
    /// change events if it was unexpected, and schedules the removal of the writes that were unset.
    /// Returns the slot at which to continue.
    fn review_entries(
        &mut self,
        cx: &mut Context,
        members: &Members,
        install: &Install,
        mut from: EntrySlot,
        budget: &mut Budget,
    ) -> Option<EntrySlot> {
        while budget.take(1) {
            let slot = self.store.first_held_from(from)?;
            from = slot.next();
            let Some(held) = self.reader().held_at(slot) else { continue };
            let kind = held.stamp.log().kind();
            let is_unset = kind == LogKind::Totals && held.has_stamps();
            budget.spend(1);
            if kind == LogKind::Values || is_unset {
                budget.spend_on(&self.store, slot);
            }
            let (folds, keys) = self.folds_and_keys();
            folds.dropped.report_if_back(&mut cx.counters, keys, slot);
            if is_unset {
                UnsetsOfTotals::new(self, cx, members).note_if_late(slot);
            }
            if self.store.get(slot).log() == install.new.log && !install.is_expected {
                budget.spend(Budget::SEARCH);
                self.emit_changed(cx, slot, false);
            }
            if is_unset && self.store.get(slot).stage() == EntryStage::Settled {
                self.schedule_obsolete_checks(cx, slot);
            }
        }
        Some(from)
    }
}
