//! Lists what is to be done with each entry of a log. The chores of a log are done together, in one pass of a
//! [job](super::jobs).

use super::store::{LogCursor, Store};
use crate::bounded::{EntrySlot, LogSlot, SlotSet, boxed_slice};
use crate::types::NodeId;

/// Something that is to be done with the entries of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chore {
    /// Advance the watermark over the entries whose earlier versions have arrived. This needs no pass of its own.
    Advance,
    /// Write the attributes again in this node's present generation. Until then, they count as before.
    Renew,
    /// Report the watched ephemeral attributes, which have appeared or disappeared with their owner.
    Announce,
    /// Drop the ephemeral entries, unless the owner is up again.
    Purge,
    /// Drop the entries with the mark [`MAYBE_REMOVED`], since no later write has replaced them.
    DropOmitted,
    /// The owner has gone: check whether its contributions are obsolete, and forget which attributes were omitted.
    CheckContributions,
    /// Check the contributions that these have overwritten, which had to stay while the log had gaps.
    CheckTargets,
    /// Drop all entries, because the state is reset.
    Forget,
}

/// A set of chores in the lowest byte, and above it the version after which their pass begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Todo(u64);

impl Todo {
    pub const fn has(self, chore: Chore) -> bool {
        self.0 & 1 << chore as u8 != 0
    }

    const fn is_empty(self) -> bool {
        self.0 as u8 == 0
    }

    const fn after(self) -> u64 {
        self.0 >> u8::BITS
    }

    fn with(self, chore: Chore, after: u64) -> Self {
        let after = if self.is_empty() { after } else { after.min(self.after()) };
        Self(after << u8::BITS | u64::from(self.0 as u8) | 1 << chore as u8)
    }

    const fn without(self, chore: Chore) -> Self {
        Self(self.0 & !(1 << chore as u8))
    }
}

/// The chores of all logs.
#[derive(Debug)]
pub(crate) struct Chores {
    waiting: SlotSet<LogSlot>,
    /// The [`Todo`] of each log.
    of_log: Box<[u64]>,
    /// The number of logs that wait for [`Chore::Advance`].
    advancing: u32,
    /// The pass in progress.
    present: Option<(LogCursor, Todo)>,
}

impl Chores {
    pub(super) fn new(logs: usize) -> Self {
        Self { waiting: SlotSet::new(logs), of_log: boxed_slice(logs, 0), advancing: 0, present: None }
    }

    pub const fn memory_bytes(logs: usize) -> usize {
        SlotSet::memory_bytes(logs) + logs * size_of::<u64>()
    }

    /// Adds a chore for the entries of a log after a version. The caller wakes the jobs.
    pub(super) fn add(&mut self, log: LogSlot, chore: Chore, after: u64) {
        self.replace(log, Todo(self.of_log[log.index()]).with(chore, after));
        self.waiting.insert(log);
    }

    /// Whether entries may be held back although the gap before them is filled.
    pub const fn is_advancing(&self) -> bool {
        self.advancing > 0
    }

    /// Sets the waiting chores of a log, and returns the former ones.
    fn replace(&mut self, log: LogSlot, todo: Todo) -> Todo {
        let former = Todo(core::mem::replace(&mut self.of_log[log.index()], todo.0));
        self.advancing = self.advancing + u32::from(todo.has(Chore::Advance)) - u32::from(former.has(Chore::Advance));
        former
    }

    /// Whether a chore of a log is not finished.
    pub(super) fn has(&self, log: LogSlot, chore: Chore) -> bool {
        self.waiting.contains(log) && Todo(self.of_log[log.index()]).has(chore)
            || self.present.is_some_and(|(cursor, todo)| cursor.log == log && todo.has(chore))
    }

    /// Whether this node, which has the id `me`, has attributes that wait to be written in its present generation.
    pub fn is_renewing(&self, store: &Store, me: NodeId) -> bool {
        (self.present.is_some() || !self.waiting.is_empty())
            && store.logs_in(me, me).any(|log| self.has(log, Chore::Renew))
    }

    pub(super) fn cancel(&mut self, log: LogSlot, chore: Chore) {
        self.replace(log, Todo(self.of_log[log.index()]).without(chore));
        if let Some((_, todo)) = self.present.as_mut().filter(|(cursor, _)| cursor.log == log) {
            *todo = todo.without(chore);
        }
    }

    /// Forgets the chores of a log that is released.
    pub(super) fn forget_log(&mut self, log: LogSlot) {
        if self.waiting.contains(log) {
            self.waiting.remove(log);
            self.replace(log, Todo::default());
        }
        self.present.take_if(|(cursor, _)| cursor.log == log);
    }

    /// Returns the next log, with its chores and its next entry. The pass of a log begins and ends without an entry.
    pub(super) fn next(&mut self, store: &Store) -> Option<(LogSlot, Todo, Step)> {
        let Some((cursor, todo)) = &mut self.present else {
            let log = self.waiting.pop()?;
            let todo = self.replace(log, Todo::default());
            let of_entries = todo.without(Chore::Advance);
            self.present = (!of_entries.is_empty()).then(|| (LogCursor::new(store, log, todo.after()), of_entries));
            return Some((log, todo, Step::Begin));
        };
        let (log, todo, slot) = (cursor.log, *todo, cursor.next(store));
        self.present.take_if(|_| slot.is_none());
        Some((log, todo, slot.map_or(Step::End, Step::Entry)))
    }
}

/// A step of the pass over a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Begin,
    Entry(EntrySlot),
    End,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::types::Instant;

    #[test]
    fn a_chore_that_comes_during_a_pass_gets_its_own() {
        let (mut store, mut chores) = (Store::new(&Limits::for_members(4)), Chores::new(4));
        let log = store.add_log(NodeId::from_u64(1), 1, Instant::ZERO).expect("the store is empty");
        let [purge, forget] = [Chore::Purge, Chore::Forget].map(|chore| Todo::default().with(chore, 0));
        chores.add(log, Chore::Purge, 0);
        assert_eq!(chores.next(&store), Some((log, purge, Step::Begin)));
        chores.add(log, Chore::Forget, 0);
        assert!(chores.has(log, Chore::Purge) && chores.has(log, Chore::Forget));
        let rest = [(log, purge, Step::End), (log, forget, Step::Begin), (log, forget, Step::End)];
        assert!(core::iter::from_fn(|| chores.next(&store)).eq(rest));
        assert!(!chores.has(log, Chore::Purge));
    }

    #[test]
    fn a_pass_begins_at_the_lowest_version_that_was_asked_for() {
        let todo = Todo::default().with(Chore::CheckTargets, 7).with(Chore::Advance, 9);
        assert_eq!((todo.after(), todo.with(Chore::Purge, 0).after()), (7, 0));
    }
}
