//! Installs a complete [checkpoint](super). It counts from one moment, the *switch*, at which the logs that it replaces are
//! hidden. Marking these before, and removing them afterwards, is a [job](crate::state::jobs) with five [stages](Stage).
//!
//! No snapshot ends meanwhile. So after a power cut, the node installs the checkpoint again, and reports again.

use super::Job;
use super::checksums::{UnsetsOfTotals, cancel_total};
use super::dropped::Installer;
use super::need::Change;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::members::Members;
use crate::state::chains::Descent;
use crate::state::manifest::{Ancestry, Checkpoint, Line, Totals, replaces};
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::{Budget, EntryStage, LogId, LogKind, LogPass, Stop};
use crate::state::{Reader, States};

/// The cost of one search in the longest manifest.
const MANIFEST_SEARCH: u32 = 2 * Budget::CHANGE;

/// The installation of a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct Install {
    new: Checkpoint,
    me: Installer,
    /// Whether the former checkpoint has writes that the new one may lack.
    is_rival: bool,
    /// Whether this node had the leader's logs and its parent checkpoint. No value changes then.
    is_expected: bool,
    /// Whether this node has confirmed the fold after a long time with the others. The leader then had its unsets, so totals
    /// that a full store has dropped on either side show no loss.
    was_in_sync: bool,
    /// Whether the checkpoint may have a total that this node has had, and has dropped.
    has_dropped_total: bool,
    stage: Stage,
}

/// The stages of an installation, in their order.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Reports the unsets that were too late for the former checkpoint. The new one may count them as applied.
    Report,
    /// Finds out whether the new checkpoint contains the former one.
    Compare(Ancestry),
    /// Reports the writes that are lost, and marks the logs and entries that the checkpoint replaces as compacted. Ends
    /// with the switch.
    Mark(LogPass, LogPlan),
    /// Removes all that is compacted.
    Sweep,
    /// Rechecks the entries of shared keys from this slot on.
    Review(EntrySlot),
}

/// The effect of the new checkpoint on one log.
#[derive(Clone, Copy, Debug, Default)]
struct LogPlan {
    /// Whether the checkpoint replaces the whole log.
    is_replaced: bool,
    /// The version up to which the checkpoint includes entries that have targets or go by themselves.
    folded_upto: u64,
    /// The version after which the writes are lost, if any are.
    lost_after: Option<u64>,
    /// For a folded log of totals: its line in the manifest, and the totals up to that version that were visited so far.
    totals: Option<(Line, Totals)>,
    /// Whether each entry may have targets that need a look.
    reads_all: bool,
    /// Whether the log stays, and may have unsets that cancel totals of the checkpoint.
    may_cancel: bool,
}

impl LogPlan {
    fn new(keys: Reader<'_>, install: &Install, id: LogId) -> Self {
        let line = install.new.line_of(keys.store, id);
        let is_replaced = replaces(&install.new, id, line);
        // A log of values takes its entries along, and the values that these have overwritten must not count again.
        let releases_values = is_replaced && id.kind() == LogKind::Values;
        // A log under a member's name stays, so the totals that were merged from it go one by one.
        let loses_single_totals = id.kind() == LogKind::Named;
        let folds_totals = is_replaced && id.kind() == LogKind::Totals;
        let folded_upto = match line {
            Some(line) if releases_values || loses_single_totals => line.upto.version,
            Some(_) | None => 0,
        };
        // Two rivals may differ in any key, and their source logs are gone. So report the keys of both.
        let is_rival = install.is_rival && (keys.installed.is(id) || id == install.new.id);
        let lost_after = if is_rival { Some(0) } else { install.me.lost_after(keys.store, &install.new, id, line) };
        Self {
            is_replaced,
            folded_upto,
            lost_after,
            totals: line.filter(|line| folds_totals && line.upto.version > 0).map(|line| (line, Totals::NONE)),
            reads_all: folded_upto > 0 || releases_values,
            may_cancel: !is_replaced && id.kind() == LogKind::Totals,
        }
    }

    /// Returns the version after which the entries of the log need a visit, if any do. In a log of totals all do: each is
    /// excluded from searches if the log goes, and may cancel a total if it stays.
    fn visits_after(&self, kind: LogKind) -> Option<u64> {
        if self.reads_all || kind == LogKind::Totals { Some(0) } else { self.lost_after }
    }

    /// Adds an entry to the visited totals, if it is one that the leader can have had.
    fn count(&mut self, held: &Held<'_>) {
        if let Some((line, visited)) = &mut self.totals
            && held.stamp.version <= line.upto.version
            && is_total(held)
        {
            *visited = visited.with(held.stamp.version);
        }
    }

    /// Returns the line of a folded log of totals, if the leader may have merged one that is not held here. The entries up to
    /// its version must have been visited.
    fn line_with_other_totals(&self) -> Option<Line> {
        self.totals.filter(|(line, visited)| line.totals.may_exceed(*visited)).map(|(line, _)| line)
    }

    /// Whether the write with this version is lost.
    fn loses(&self, version: u64) -> bool {
        self.lost_after.is_some_and(|after| version > after)
    }

    /// Whether the checkpoint includes an entry that needs care. Of a log under a member's name, it includes only totals.
    fn has_folded(&self, held: &Held<'_>) -> bool {
        held.stamp.version <= self.folded_upto && (held.stamp.log().kind() != LogKind::Named || is_total(held))
    }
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
            // One is installed at a time. Only the highest one waits, since it replaces the others.
            if id.outranks(present.new.id) && folds.next_install.is_none_or(|waiting| id.outranks(waiting)) {
                folds.next_install = Some(id);
            }
            return;
        }
        if let Job::Make(_, draft) = core::mem::take(&mut folds.job) {
            self.store.discard(draft);
        }
        let me = folds.dropped.installer(cx.me.boot, new.seal.parent == self.installed.id());
        let was_cut_off = cx.life.stranding.was_in_minority(cx.now(), cx.params.down_retention);
        let was_in_sync = folds.has_confirmed(id) && cx.life.has_caught_up() && !was_cut_off;
        let (is_rival, is_expected, has_dropped_total, stage) = (false, false, false, Stage::Report);
        folds.install = Some(Install { new, me, is_rival, is_expected, was_in_sync, has_dropped_total, stage });
        folds.asked.question = None;
        // From now on, the logs that it replaces get no more entries.
        self.installed.prepare(new);
        self.writers.end_era(new.id.era());
        self.jobs.wake(cx);
    }

    /// Takes the next steps of the installation, if there is one.
    pub(crate) fn continue_install(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        while budget.left() > 0
            && let Some(install) = self.folds.install
        {
            self.folds.install = InstallSteps { states: self, cx, members, install }.advance(budget);
            if self.folds.install.is_some() {
                continue;
            }
            self.note_need(cx, members, Change::Other);
            if let Some(waiting) = self.folds.next_install.take()
                && let Some(log) = self.store.find_log(waiting.owner, waiting.generation)
            {
                self.install_if_complete(cx, log);
            }
        }
    }
}

/// Carries out the stages of an installation.
struct InstallSteps<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
    install: Install,
}

impl InstallSteps<'_> {
    /// Works until the budget is spent or the stage ends. Returns the installation, unless it has ended.
    fn advance(mut self, budget: &mut Budget) -> Option<Install> {
        let stage = match self.install.stage {
            Stage::Report => self.report(budget),
            Stage::Compare(ancestry) => self.compare(ancestry, budget),
            Stage::Mark(pass, plan) => self.mark(pass, plan, budget),
            Stage::Sweep => self.sweep(budget),
            Stage::Review(from) => self.review(from, budget)?,
        };
        Some(Install { stage, ..self.install })
    }

    fn report(&mut self, budget: &mut Budget) -> Stage {
        match UnsetsOfTotals::new(self.states, self.cx, self.members).report_late_unsets(budget) {
            Some(()) => Stage::Compare(Ancestry::default()),
            None => Stage::Report,
        }
    }

    fn compare(&mut self, mut ancestry: Ancestry, budget: &mut Budget) -> Stage {
        if self.install.me.doubts_former()
            && let Some(former) = self.states.installed.get()
        {
            let Some(is_contained) = ancestry.step(&self.states.store, &former, &self.install.new, budget) else {
                return Stage::Compare(ancestry);
            };
            self.install.is_rival = !is_contained;
        }
        Stage::Mark(LogPass::default(), LogPlan::default())
    }

    /// Visits the logs, and the entries that their plans name. `plan` is that of the log in which the pass is.
    fn mark(&mut self, mut pass: LogPass, mut plan: LogPlan, budget: &mut Budget) -> Stage {
        while let Some(stop) = pass.next(&self.states.store, budget) {
            match stop {
                Stop::Log(log) => plan = self.mark_log(log, &mut pass, budget),
                Stop::Entry(slot) if plan.may_cancel => cancel_total(self.states, &self.install.new, slot, budget),
                Stop::Entry(slot) if self.states.store.get(slot).is_shared() => {
                    if !self.mark_entry(slot, &mut plan, budget) {
                        // The next step begins with this entry again.
                        let entry = self.states.store.get(slot);
                        pass.enter(&self.states.store, entry.log(), entry.version() - 1);
                        break;
                    }
                }
                Stop::Entry(_) => {}
                Stop::EndOfLog(log) => self.compare_totals(log, &plan),
                Stop::End => {
                    self.switch();
                    return Stage::Sweep;
                }
            }
        }
        Stage::Mark(pass, plan)
    }

    /// Plans the work on a log, leads the pass into it if necessary, and marks it if the checkpoint replaces it.
    fn mark_log(&mut self, log: LogSlot, pass: &mut LogPass, budget: &mut Budget) -> LogPlan {
        budget.spend(MANIFEST_SEARCH);
        let id = self.states.store.log(log).id();
        let plan = LogPlan::new(self.states.reader(), &self.install, id);
        let store = &mut self.states.store;
        if let Some(after) = plan.visits_after(id.kind()) {
            pass.enter(store, log, after);
        }
        if plan.is_replaced {
            store.log_mut(log).is_writable = false;
            store.mark_log_compacted(log);
        }
        plan
    }

    /// Reports a dropped write if the leader has merged a total that was unset here. The unset is forgotten, so only the floor
    /// of the log shows it, without a key. A total that is missing below the floor was dropped by a full store.
    fn compare_totals(&mut self, log: LogSlot, plan: &LogPlan) {
        let Some(line) = plan.line_with_other_totals().filter(|_| !self.install.was_in_sync) else { return };
        let (record, folded) = (self.states.store.log(log), line.upto.version);
        if record.floor > folded {
            self.states.folds.dropped.report_unnamed(&mut self.cx.counters);
        } else if record.floor > 0 && record.complete >= folded && line.totals != Totals::UNKNOWN {
            self.install.has_dropped_total = true;
        }
    }

    /// Prepares an entry of a shared key for the switch. Returns `false` if a long [chain](crate::state::chains) of
    /// overwritten writes has to go first.
    fn mark_entry(&mut self, slot: EntrySlot, plan: &mut LogPlan, budget: &mut Budget) -> bool {
        if let Some(held) = plan.totals.and_then(|_| self.states.reader().decoded(slot)) {
            plan.count(&held);
        }
        let store = &mut self.states.store;
        if store.exclude_if_compacted(slot) {
            budget.spend_on(store, slot);
        }
        let stamp = store.stamp_of(slot);
        let is_lost = plan.loses(stamp.version);
        if !plan.reads_all && !is_lost {
            budget.spend(Budget::SEARCH);
            return true;
        }
        budget.spend_on(store, slot);
        let is_folded = self.states.reader().held_at(slot).is_some_and(|held| plan.has_folded(&held));
        // The writes that a folded entry has overwritten would count again without it.
        if is_folded && !Descent::drop_targets_within(self.states, self.cx, &[slot], None, budget) {
            return false;
        }
        if is_lost {
            self.report_lost(slot, plan, budget);
        }
        if is_folded {
            // The entries of any other log are hidden with that log.
            self.states.store.set_compacted(slot, stamp.log().kind() == LogKind::Named);
        }
        // The switch may hide this entry. Its targets then count again.
        self.states.store.release_targets(slot);
        true
    }

    /// Reports a write that the checkpoint replaces without containing it, unless a surviving write has overwritten it.
    fn report_lost(&mut self, slot: EntrySlot, plan: &LogPlan, budget: &mut Budget) {
        // The manifest tells whether the overwriting write survives.
        budget.spend(MANIFEST_SEARCH);
        let (folds, keys) = self.states.folds_and_keys();
        let store = keys.store;
        // The tombstone of a total stands for an unset that may be forgotten. The checkpoint may have the amount.
        let is_unset_total = store.get(slot).is_tombstone() && store.stamp_of(slot).log().kind() == LogKind::Totals;
        if is_unset_total && plan.line_with_other_totals().is_some() {
            folds.dropped.report(&mut self.cx.counters, keys, slot);
        }
        folds.dropped.report_unless_overwritten(&mut self.cx.counters, keys, slot, |other| {
            self.install.me.loses(store, &self.install.new, other)
        });
    }

    /// Makes the checkpoint count in place of all that is compacted.
    fn switch(&mut self) {
        let Self { states, cx, members, install } = self;
        let (new, former) = (install.new, states.installed.id());
        let has_same_input = states.folds.has_confirmed(new.id) && new.seal.parent == former;
        // Entries that have gone early to make room have changed values, which the checkpoint now changes back.
        let has_made_room = core::mem::take(&mut states.garbage.has_dropped_early) || states.folds.has_evicted;
        install.is_expected = has_same_input && !has_made_room;
        states.garbage.changed_checkpoint = if install.is_expected { None } else { former };
        if install.is_rival
            && let Some(former) = former
        {
            states.folds.dropped.note_rival(cx.now(), former);
        }
        let was_cut_off = cx.life.stranding.was_in_minority(cx.now(), cx.params.down_retention);
        // The unset of a dropped total may be forgotten by now. A snapshot does not say when a total was dropped.
        let dropped_at = states.folds.dropped.first_total_dropped_at.take();
        let is_long_ago = match dropped_at {
            Some(at) => cx.now().since(at) * 2 >= cx.params.down_retention,
            None => install.has_dropped_total && members.join.recall.is_restored(),
        };
        if was_cut_off && !has_same_input && is_long_ago {
            states.folds.dropped.report_unnamed(&mut cx.counters);
        }
        states.installed.set(new);
        states.store.note_installed(new.log);
        states.store.hide_compacted();
        states.folds.on_installed();
        states.peer_check.restart(&states.store, cx.me.id);
    }

    /// Removes the compacted logs, and then the compacted entries of the logs that stay.
    fn sweep(&mut self, budget: &mut Budget) -> Stage {
        self.states.sweep_logs(self.cx, budget);
        while let Some(slot) = self.states.store.first_compacted_from(EntrySlot::FIRST)
            && budget.take(0)
        {
            budget.spend_on(&self.states.store, slot);
            if !self.install.is_expected {
                self.states.report_change(self.cx, slot, true);
            }
            self.states.drop_obsolete(self.cx, slot);
        }
        if budget.left() == 0 {
            return Stage::Sweep;
        }
        self.states.store.end_compaction();
        Stage::Review(EntrySlot::FIRST)
    }

    /// Rechecks the entries from a slot on. Returns `None` after the last one.
    fn review(&mut self, mut from: EntrySlot, budget: &mut Budget) -> Option<Stage> {
        while budget.take(1) {
            let slot = self.states.store.first_held_from(from)?;
            self.review_entry(slot, budget);
            from = slot.next();
        }
        Some(Stage::Review(from))
    }

    /// Reports a contribution that has come back or is too late for the checkpoint, emits the change of a total if the
    /// checkpoint was unexpected, and schedules the removal of the writes that an unset names.
    fn review_entry(&mut self, slot: EntrySlot, budget: &mut Budget) {
        let Self { states, cx, members, install } = self;
        let Some(held) = states.reader().held_at(slot) else { return };
        let kind = held.stamp.log().kind();
        let is_unset = kind == LogKind::Totals && held.has_stamps();
        budget.spend(1);
        if kind == LogKind::Values || is_unset {
            budget.spend_on(&states.store, slot);
        }
        let (folds, keys) = states.folds_and_keys();
        folds.dropped.report_if_back(&mut cx.counters, keys, slot);
        if is_unset {
            UnsetsOfTotals::new(states, cx, members).note_if_late(slot);
        }
        let is_new_total = states.store.get(slot).log() == install.new.log;
        if is_new_total && !install.is_expected {
            budget.spend(Budget::SEARCH);
            states.emit_changed(cx, slot, false);
        }
        if is_unset && states.store.get(slot).stage() == EntryStage::Settled {
            states.schedule_obsolete_checks(cx, slot);
        }
    }
}
