//! Writes a checkpoint that all members have confirmed: the totals, the manifest, and the seal.

use arrayvec::ArrayVec;

use super::digests::is_covered;
use super::kept::totals_to_keep;
use super::lineage::Lineage;
use super::need::Change;
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::context::{Context, Timer};
use crate::events::Key;
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::{ContributionHead, ContributionWriter, Fate, Line, SEAL_KEY, Seal, manifest_key};
use crate::state::keys::write::Room;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::{Held, clamped, extreme};
use crate::state::store::{LogId, LogKind, Store};
use crate::types::{Class, MergeRule, Refusal};
use crate::wire::{KEY_MAX, Nature};

/// The maximum number of logs that one entry of a checkpoint's manifest lists. Such an entry fits any datagram.
const LINES_IN_ENTRY_MAX: usize = 48;
/// If the store had no room for a checkpoint, it is proposed again after this many times the cluster's spreading time.
const RETRY_AFTER: u32 = 16;
const PLAIN: Nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };

impl States {
    /// Writes the checkpoint, and installs it. If there is no room for it, leaves everything as it was.
    pub(super) fn make_checkpoint(&mut self, cx: &mut Context, members: &Members, id: LogId) {
        if !self.store.is_unused(id) {
            // Another process has written under this id, so the next proposal takes another one.
            return self.note_need(cx, members, Change::Other);
        }
        let mut kept = self.take_log_marks();
        totals_to_keep(self, id.era(), &mut kept);
        let log = self.log_of(cx, members, id.owner, id.generation);
        let written = log.ok_or(Self::no_log_refusal(cx)).and_then(|log| {
            self.write_totals(cx, members, log, &kept)?;
            let seal = self.write_manifest(cx, members, log, &kept)?;
            let nature = Nature { class: Class::Urgent, ..PLAIN };
            self.append(cx, members, log, (SEAL_KEY, &seal.to_bytes()), (nature, None), Room::ToHold)
        });
        self.log_marks = kept;
        match (log, written) {
            (Some(log), Ok(())) => self.install_if_complete(cx, members, log),
            (_, _) => {
                cx.counters.state_refused += 1;
                self.release_logs(cx, |_, other| Some(other) == log);
                self.note_refusal(cx, members);
                cx.arm(Timer::Fold, cx.now() + members.settle_time() * RETRY_AFTER);
            }
        }
    }

    /// Writes an entry to the new checkpoint for each counter, maximum or minimum in the logs that it replaces.
    fn write_totals(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        kept: &Marks<LogSlot>,
    ) -> Result<(), Refusal> {
        let era = self.store.log(log).id().era();
        let is_folded = |store: &Store, held: &Held<'_>| {
            is_total(held) && is_covered(&held.stamp, era) && !kept.contains(store.get(held.slot).log())
        };
        // Scans skip the new entries, because the checkpoint is not installed yet.
        let mut keys = core::mem::take(&mut self.slot_marks);
        keys.clear();
        let mut from = EntrySlot::FIRST;
        while let Some(first) = self.reader().next_key_with(from, |held| is_folded(&self.store, held)) {
            keys.insert(first.slot);
            from = first.slot.next();
        }
        let mut scratch = self.take_scratch();
        let written =
            self.store.used_slots().take(from.index()).filter(|slot| keys.contains(*slot)).try_for_each(|slot| {
                let Some(key) = Key::new(self.store.key(slot)) else { return Ok(()) };
                let mut totals = self.reader().counting(key.as_bytes()).filter(|held| is_folded(&self.store, held));
                let Some(first) = totals.next() else { return Ok(()) };
                let rule = first.head.rule;
                let head = ContributionHead { rule, absent: false, retracts: false, clock: 0 };
                let writer = if rule == MergeRule::Counter {
                    let sum =
                        core::iter::once(first).chain(totals).map(|held| self.reader().counted_amount(&held)).sum();
                    ContributionWriter::with(&head, &mut scratch, &clamped(sum).to_le_bytes())
                } else {
                    ContributionWriter::with(
                        &head,
                        &mut scratch,
                        totals.fold(first.content, |best, held| extreme(rule, best, held.content)),
                    )
                };
                let len = writer.ok_or(Self::no_log_refusal(cx))?.len();
                let nature = Nature { shared: true, ..PLAIN };
                self.append(cx, members, log, (key.as_bytes(), &scratch[..len]), (nature, None), Room::ToHold)
            });
        (self.scratch, self.slot_marks) = (scratch, keys);
        written
    }

    /// Writes the list of the logs from which a checkpoint is made (its manifest), sorted by id. Returns the
    /// checkpoint's last entry, which describes the list.
    fn write_manifest(
        &mut self,
        cx: &mut Context,
        members: &Members,
        log: LogSlot,
        kept: &Marks<LogSlot>,
    ) -> Result<Seal, Refusal> {
        let (parent, era) = (self.folds.installed.get(), self.store.log(log).id().era());
        let lines_in_entry =
            ((Store::entry_len_max(&cx.params.limits) - KEY_MAX) / Line::LEN).clamp(1, LINES_IN_ENTRY_MAX);
        let mut seal =
            Seal { parent: self.folds.installed.id(), lines: 0, named_lines: 0, lines_in_entry: lines_in_entry as u32 };
        let mut logs = core::mem::take(&mut self.folds.per_log);
        let lineage =
            parent.map(|parent| Lineage::of(&parent, &self.store, &cx.params.limits, &mut logs)).unwrap_or_default();
        logs.clear();
        logs.extend(self.store.logs().map(LogSlot::number));
        logs.sort_unstable_by_key(|log| self.store.log(LogSlot::new(*log)).id());
        let (mut next_log, mut next_inherited) = (0, 0);
        let mut entry = ArrayVec::<[u8; Line::LEN], LINES_IN_ENTRY_MAX>::new();
        let written = loop {
            let inherited = parent.and_then(|parent| parent.line(&self.store, next_inherited));
            if inherited.is_some_and(|line| !lineage.inherits(&line)) {
                next_inherited += 1;
                continue;
            }
            let own = logs.get(next_log).map(|log| line_about(self, LogSlot::new(*log), era, kept));
            if own == Some(None) {
                next_log += 1;
                continue;
            }
            let first = [own.flatten(), inherited]
                .into_iter()
                .flatten()
                .min_by_key(|line| (line.upto.log(), !line.upto.version));
            if let Some(line) = first {
                let is_same_log = |other: Option<Line>| other.is_some_and(|other| other.upto.log() == line.upto.log());
                next_log += usize::from(is_same_log(own.flatten()));
                next_inherited += u32::from(is_same_log(inherited));
                seal.named_lines += u32::from(line.upto.log().kind() == LogKind::Named);
                seal.lines += 1;
                entry.push(line.to_bytes());
            }
            if entry.len() == lines_in_entry || first.is_none() && !entry.is_empty() {
                let key = manifest_key((seal.lines - 1) / seal.lines_in_entry);
                if let Err(refusal) =
                    self.append(cx, members, log, (&key, entry.as_flattened()), (PLAIN, None), Room::ToHold)
                {
                    break Err(refusal);
                }
                entry.clear();
            }
            if first.is_none() {
                break Ok(seal);
            }
        };
        self.folds.per_log = logs;
        written
    }
}

/// Returns the record of a log for a checkpoint's list of source logs, or `None` if the log is not listed.
fn line_about(keys: &States, log: LogSlot, era: u32, kept: &Marks<LogSlot>) -> Option<Line> {
    let record = keys.store.log(log);
    let (id, mut held) = (record.id(), keys.store.entries_after(log, 0).filter_map(|slot| keys.reader().held_at(slot)));
    let (version, is_kept) = match id.kind() {
        LogKind::Named if !kept.contains(log) => (held.filter(is_total).last()?.stamp.version, false),
        LogKind::Values if id.era() <= era => (record.complete, held.next().is_some()),
        LogKind::Totals => (record.complete, id.era() > era || kept.contains(log)),
        LogKind::Checkpoint if keys.is_installed(id) => (0, false),
        LogKind::Named | LogKind::Values | LogKind::Checkpoint => return None,
    };
    Some(Line { upto: id.at(version), fate: if is_kept { Fate::Kept } else { Fate::Folded } })
}
