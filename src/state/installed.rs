//! Tells which logs and writes the installed [checkpoint](super::checkpoints) has replaced.

use super::manifest::{Checkpoint, Fate, Line};
use super::store::{Budget, LogId, LogKind, Stamp, Store};
use crate::bounded::{EntrySlot, Marks};
use crate::config::Limits;
use crate::types::NodeId;

/// The checkpoint that this node has installed, if any.
#[derive(Debug)]
pub(super) struct Installed {
    present: Option<Checkpoint>,
    /// The checkpoint that will count as soon as all that it replaces is marked.
    next: Option<Checkpoint>,
    /// The totals of these two that an unset has cancelled by their checksums.
    cancelled: Marks<EntrySlot>,
    cancelled_of_next: Marks<EntrySlot>,
}

impl Installed {
    pub fn new(limits: &Limits) -> Self {
        let marks = || Marks::new(Store::entry_slots(limits));
        Self { present: None, next: None, cancelled: marks(), cancelled_of_next: marks() }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        2 * Marks::memory_bytes(Store::entry_slots(limits))
    }

    pub const fn present_and_next(&self) -> [Option<Checkpoint>; 2] {
        [self.present, self.next]
    }

    /// Notes that a total of the installed checkpoint, or of the one that is about to be, does not count.
    pub fn cancel(&mut self, checkpoint: LogId, total: EntrySlot) {
        if self.is(checkpoint) { self.cancelled.insert(total) } else { self.cancelled_of_next.insert(total) }
    }

    /// Whether an entry of a log is a total that does not count: its checkpoint is not installed, or it was cancelled.
    #[inline]
    pub fn hides(&self, log: LogId, slot: EntrySlot) -> bool {
        log.kind() == LogKind::Checkpoint && (!self.is(log) || self.cancelled.contains(slot))
    }

    pub const fn get(&self) -> Option<Checkpoint> {
        self.present
    }

    pub fn set(&mut self, new: Checkpoint) {
        debug_assert!(self.is_pending(new.id), "a checkpoint is installed once");
        (self.present, self.next) = (Some(new), None);
        core::mem::swap(&mut self.cancelled, &mut self.cancelled_of_next);
        self.cancelled_of_next.clear();
    }

    /// Notes that a checkpoint is about to be installed.
    pub const fn prepare(&mut self, next: Checkpoint) {
        self.next = Some(next);
    }

    /// Whether a log is about to become [void](Self::voids). Its pages are ignored already.
    pub fn will_void(&self, store: &Store, log: LogId) -> bool {
        self.next.is_some_and(|next| replaces(&next, log, next.line_of(store, log)))
    }

    /// Whether the installed checkpoint, or the one that is about to be, has merged this total in a log under a member's
    /// name.
    pub fn will_have_folded(&self, store: &Store, write: &Stamp) -> bool {
        self.has_folded(store, write) || self.next.is_some_and(|next| has_merged(&next, store, write))
    }

    pub fn id(&self) -> Option<LogId> {
        self.present.map(|installed| installed.id)
    }

    /// Whether a log is that of the installed checkpoint.
    pub fn is(&self, log: LogId) -> bool {
        self.id() == Some(log)
    }

    /// Whether a log is a checkpoint that is not installed here.
    pub fn is_pending(&self, log: LogId) -> bool {
        log.kind() == LogKind::Checkpoint && !self.is(log)
    }

    /// Whether a log is a checkpoint that this node would install once it is complete.
    pub fn awaits(&self, log: LogId) -> bool {
        self.is_pending(log) && self.id().is_none_or(|installed| !installed.outranks(log))
    }

    /// Whether a log is *void*: the installed checkpoint has replaced it, so its pages are ignored.
    pub fn voids(&self, store: &Store, log: LogId) -> bool {
        let Some(installed) = self.present.as_ref().filter(|it| log.era() <= it.id.era()) else { return false };
        let is_held = log.kind().is_of_writer() && store.find_log(log.owner, log.generation).is_some();
        !is_held && replaces(installed, log, installed.line_of(store, log))
    }

    /// Whether the installed checkpoint has replaced this write to a counter, maximum or minimum.
    pub fn has_folded(&self, store: &Store, write: &Stamp) -> bool {
        match write.log().kind() {
            LogKind::Named => self.present.is_some_and(|installed| has_merged(&installed, store, write)),
            LogKind::Values => false,
            LogKind::Totals | LogKind::Checkpoint => self.voids(store, write.log()),
        }
    }

    /// Returns the version up to which the installed checkpoint includes a writer's log that it has replaced. Returns 0
    /// for all other logs.
    pub fn folded_version(&self, store: &Store, log: LogId) -> u64 {
        match self.present {
            Some(installed) if log.kind().is_of_writer() && self.voids(store, log) => installed.version_of(store, log),
            Some(_) | None => 0,
        }
    }

    /// Returns the highest generation of a member among the source logs of the installed checkpoint, or 0.
    pub fn last_generation(&self, store: &Store, owner: NodeId) -> u32 {
        let Some(installed) = self.present.filter(|installed| installed.seal.named_lines > 0) else { return 0 };
        let last = installed.last_line_up_to(store, LogId { owner, generation: u32::MAX });
        last.filter(|line| line.upto.owner == owner).map_or(0, |line| line.upto.life)
    }
}

/// Whether a checkpoint replaces this write to a counter, maximum or minimum. The checkpoint need not be installed.
pub(super) fn has_merged(checkpoint: &Checkpoint, store: &Store, write: &Stamp) -> bool {
    let log = write.log();
    match log.kind() {
        LogKind::Named => checkpoint.seal.named_lines > 0 && write.version <= checkpoint.version_of(store, log),
        LogKind::Values => false,
        LogKind::Checkpoint => checkpoint.id.outranks(log),
        LogKind::Totals => {
            log.era() <= checkpoint.id.era() && replaces(checkpoint, log, checkpoint.line_of(store, log))
        }
    }
}

/// Whether a checkpoint replaces a whole log. `line` is what its manifest says about that log.
pub(super) fn replaces(checkpoint: &Checkpoint, log: LogId, line: Option<Line>) -> bool {
    match log.kind() {
        LogKind::Named => false,
        LogKind::Checkpoint => checkpoint.id.outranks(log),
        LogKind::Values | LogKind::Totals => {
            log.era() <= checkpoint.id.era() && line.is_none_or(|line| line.fate == Fate::Folded)
        }
    }
}

/// A [job](super::jobs) that finds out whether the checkpoint `new` includes all writes that `former` has merged: it
/// descends from `former`, or from its parent, the same logs and the same unsets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ancestry {
    next_line: u32,
}

impl Ancestry {
    /// Takes a step. Returns the result after the last one.
    pub fn step(&mut self, store: &Store, former: &Checkpoint, new: &Checkpoint, budget: &mut Budget) -> Option<bool> {
        let is_ancestor = |id: LogId| new.seal.parent == Some(id) || new.line_of(store, id).is_some();
        if is_ancestor(former.id) || !former.seal.parent.is_none_or(is_ancestor) {
            return Some(is_ancestor(former.id));
        }
        while self.next_line < former.seal.lines {
            budget.take(2 * Budget::CHANGE).then_some(())?;
            let is_in_new = former.line(store, self.next_line).is_some_and(|line| {
                let same = new.line_of(store, line.upto.log());
                match (line.upto.log().kind(), line.fate) {
                    (LogKind::Checkpoint, _) | (LogKind::Named | LogKind::Values, Fate::Kept) => true,
                    (LogKind::Totals, Fate::Kept) => line.upto.version <= same.map_or(0, |same| same.upto.version),
                    (_, Fate::Folded) => {
                        same.is_some_and(|same| same.fate == Fate::Folded && same.upto.covers(&line.upto))
                    }
                }
            });
            if !is_in_new {
                return Some(false);
            }
            self.next_line += 1;
        }
        Some(true)
    }
}
