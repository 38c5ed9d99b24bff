//! Tells which logs and writes the installed [checkpoint](super::checkpoints) has replaced.

use super::encoding::{Checkpoint, Fate};
use super::store::{LogId, LogKind, Stamp, Store};
use crate::types::NodeId;

/// The checkpoint that this node has installed, if any.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Installed(Option<Checkpoint>);

impl Installed {
    pub const fn get(&self) -> Option<Checkpoint> {
        self.0
    }

    pub fn set(&mut self, new: Checkpoint) {
        debug_assert!(self.is_pending(new.id), "a checkpoint is installed once");
        self.0 = Some(new);
    }

    pub fn id(&self) -> Option<LogId> {
        self.0.map(|installed| installed.id)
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

    /// Whether a log is *closed*: it was opened no later than the time up to which the installed checkpoint compacts
    /// logs. Only a writer that was cut off for a long time still writes to such a log.
    pub fn closes(&self, log: LogId) -> bool {
        self.id().is_some_and(|installed| log.era() <= installed.era())
    }

    /// Whether a log is *void*: the installed checkpoint has replaced it, so its pages are ignored.
    pub fn voids(&self, store: &Store, log: LogId) -> bool {
        let (Some(installed), true) = (&self.0, self.closes(log)) else { return false };
        let is_held = log.kind().is_of_writer() && store.find_log(log.owner, log.generation).is_some();
        !is_held && replaces(installed, store, log)
    }

    /// Whether the installed checkpoint has replaced this write to a counter, maximum or minimum.
    pub fn has_folded(&self, store: &Store, write: &Stamp) -> bool {
        match write.log().kind() {
            LogKind::Named => self.0.is_some_and(|installed| {
                installed.seal.named_lines > 0 && write.version <= installed.version_of(store, write.log())
            }),
            LogKind::Values => false,
            LogKind::Totals | LogKind::Checkpoint => self.voids(store, write.log()),
        }
    }

    /// Returns the version up to which the installed checkpoint includes a writer's log that it has replaced. Returns 0
    /// for all other logs.
    pub fn folded_version(&self, store: &Store, log: LogId) -> u64 {
        match self.0 {
            Some(installed) if log.kind().is_of_writer() && self.voids(store, log) => installed.version_of(store, log),
            Some(_) | None => 0,
        }
    }

    /// Returns the highest generation of a member among the source logs of the installed checkpoint, or 0.
    pub fn last_generation(&self, store: &Store, owner: NodeId) -> u32 {
        let Some(installed) = self.0.filter(|installed| installed.seal.named_lines > 0) else { return 0 };
        let lines = (0..installed.seal.lines).map_while(|index| installed.line(store, index));
        lines.filter(|line| line.upto.owner == owner).map(|line| line.upto.life).max().unwrap_or(0)
    }
}

/// Whether a checkpoint replaces a whole log.
pub(super) fn replaces(checkpoint: &Checkpoint, store: &Store, log: LogId) -> bool {
    match log.kind() {
        LogKind::Named => false,
        LogKind::Checkpoint => checkpoint.id.outranks(log),
        LogKind::Values | LogKind::Totals => {
            log.era() <= checkpoint.id.era()
                && checkpoint.line_of(store, log).is_none_or(|line| line.fate == Fate::Folded)
        }
    }
}

/// Whether the checkpoint `new` includes all writes that `former` has merged: it descends from `former`, or from its
/// parent and the same logs.
pub(super) fn is_contained_in(store: &Store, former: &Checkpoint, new: &Checkpoint) -> bool {
    let is_ancestor = |id: LogId| new.seal.parent == Some(id) || new.line_of(store, id).is_some();
    let parent = former.seal.parent;
    let is_in_new = |index| {
        former.line(store, index).is_some_and(|line| {
            let same = new.line_of(store, line.upto.log());
            line.fate == Fate::Kept
                || line.upto.log().kind() == LogKind::Checkpoint
                || same.is_some_and(|same| same.fate == Fate::Folded && same.upto.covers(&line.upto))
        })
    };
    is_ancestor(former.id) || parent.is_none_or(is_ancestor) && (0..former.seal.lines).all(is_in_new)
}
