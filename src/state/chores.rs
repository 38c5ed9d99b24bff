//! Lists what is to be done with each entry of a log. The chores of a log are done together, in one pass of a
//! [job](super::jobs).

use arrayvec::ArrayVec;

use super::store::{LogCursor, LogId, Store};
use crate::bounded::{EntrySlot, LogSlot, SlotSet, boxed_slice};
use crate::context::Context;
use crate::members::Members;
use crate::types::{Instant, NodeId};
use crate::wire::{RawSequence, State};

/// Something that is to be done with the entries of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chore {
    /// Advance the watermark over the entries whose earlier versions have arrived. This needs no pass of its own.
    Advance,
    /// Write the attributes again in this node's present generation. Until then, they count as before.
    Renew,
    /// Report the watched ephemeral attributes, which have appeared or disappeared with their owner.
    Announce,
    /// Drop the ephemeral entries and their log, unless the owner is up again.
    Purge,
    /// Drop the entries with the mark [`MAYBE_REMOVED`](super::store::MAYBE_REMOVED), since no later write has replaced
    /// them.
    DropOmitted,
    /// The owner has gone: check whether its contributions are obsolete.
    CheckContributions,
    /// Check the contributions that these have overwritten, which had to stay while the log had gaps.
    CheckTargets,
    /// Drop all entries, because the state is reset.
    Forget,
    /// Note [`OwnerChange::Up`] in this log and the earlier ones of its owner. Like the next two, this needs no pass.
    NoteUp,
    /// Note [`OwnerChange::Down`] in them.
    NoteDown,
    /// Note [`OwnerChange::Forgotten`] in them.
    NoteForgotten,
}

/// The change of an owner is noted in this many of its logs at once.
const LOGS_AT_ONCE: usize = 16;

/// The ephemeral entries of a dead member are kept only while at most this part of the limits is used.
const KEPT_PART: u32 = 4;

/// Returns the last generation of another member if its ephemeral entries are not worth their room: it has left, or it is
/// dead and the store is filling.
pub(super) fn unwanted_generation(store: &Store, cx: &Context, members: &Members, id: NodeId) -> Option<u32> {
    let (member, limits, used) = (members.table.get(members.table.find_other(id)?), &cx.params.limits, store.used());
    let is_filling = used.entries > (limits.state_keys / KEPT_PART) as usize
        || used.bytes > (limits.state_bytes / KEPT_PART) as usize;
    (member.state == State::Left || member.state == State::Dead && is_filling).then(|| member.incarnation.generation())
}

/// A change of an owner that concerns all its logs in which it is not up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OwnerChange {
    /// It is up in a later generation.
    Up,
    Down,
    Forgotten,
}

impl OwnerChange {
    const ALL: [Self; 3] = [Self::Up, Self::Down, Self::Forgotten];

    const fn chore(self) -> Chore {
        match self {
            Self::Up => Chore::NoteUp,
            Self::Down => Chore::NoteDown,
            Self::Forgotten => Chore::NoteForgotten,
        }
    }
}

/// A set of chores in the lowest two bytes, and above it the version after which their pass begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Todo(u64);

impl Todo {
    pub const fn has(self, chore: Chore) -> bool {
        self.0 & 1 << chore as u8 != 0
    }

    const fn is_empty(self) -> bool {
        self.0 as u16 == 0
    }

    const fn after(self) -> u64 {
        self.0 >> u16::BITS
    }

    fn with(self, chore: Chore, after: u64) -> Self {
        let after = if self.is_empty() { after } else { after.min(self.after()) };
        Self(after << u16::BITS | u64::from(self.0 as u16) | 1 << chore as u8)
    }

    const fn without(self, chore: Chore) -> Self {
        Self(self.0 & !(1 << chore as u8))
    }

    /// Returns the chores that need a pass over the entries.
    fn of_entries(self) -> Self {
        OwnerChange::ALL.map(OwnerChange::chore).into_iter().fold(self.without(Chore::Advance), Self::without)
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
    /// The logs with an unfinished [`Chore::Renew`]. In the [`Todo`] of any other log, that chore is cancelled.
    renewing: SlotSet<LogSlot>,
    /// The pass in progress.
    present: Option<(LogCursor, Todo)>,
}

impl Chores {
    pub(super) fn new(logs: usize) -> Self {
        let (waiting, renewing) = (SlotSet::new(logs), SlotSet::new(logs));
        Self { waiting, of_log: boxed_slice(logs, 0), advancing: 0, renewing, present: None }
    }

    pub const fn memory_bytes(logs: usize) -> usize {
        2 * SlotSet::memory_bytes(logs) + logs * size_of::<u64>()
    }

    /// Adds a chore for the entries of a log after a version. The caller wakes the jobs.
    pub(super) fn add(&mut self, log: LogSlot, chore: Chore, after: u64) {
        self.replace(log, Todo(self.of_log[log.index()]).with(chore, after));
        self.waiting.insert(log);
        if chore == Chore::Renew {
            self.renewing.insert(log);
        }
    }

    /// Notes a change of an owner in one of its logs, unless it is up in that generation. The caller wakes the jobs.
    pub(super) fn note_change(&mut self, store: &mut Store, now: Instant, log: LogSlot, change: OwnerChange) {
        let record = store.log_mut(log);
        if record.owner_is_up {
            return;
        }
        if change != OwnerChange::Up {
            record.owner_down_since = now;
        }
        self.add(log, if change == OwnerChange::Down { Chore::CheckContributions } else { Chore::Purge }, 0);
    }

    /// Notes a change of an owner in its logs up to the id `last`: in the latest ones now, and in the others by a chore.
    /// Returns the number of logs that it has looked at. The caller wakes the jobs if there are any.
    pub(super) fn note_change_upto(
        &mut self,
        store: &mut Store,
        now: Instant,
        last: LogId,
        change: OwnerChange,
    ) -> u32 {
        let logs: ArrayVec<_, { LOGS_AT_ONCE + 1 }> =
            store.logs_back_from(last, last.owner).take(LOGS_AT_ONCE + 1).collect();
        logs.iter().take(LOGS_AT_ONCE).for_each(|log| self.note_change(store, now, *log, change));
        if let Some(next) = logs.get(LOGS_AT_ONCE) {
            self.add(*next, change.chore(), RawSequence::MAX);
        }
        logs.len() as u32
    }

    /// Continues those changes of a log's owner that `todo` has. Returns the number of logs that it has looked at.
    pub(super) fn continue_changes(&mut self, store: &mut Store, now: Instant, log: LogSlot, todo: Todo) -> u32 {
        let changes = OwnerChange::ALL.into_iter().filter(|change| todo.has(change.chore()));
        changes.map(|change| self.note_change_upto(store, now, store.log(log).id(), change)).sum()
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
        if chore == Chore::Renew {
            return self.renewing.contains(log);
        }
        self.waiting.contains(log) && Todo(self.of_log[log.index()]).has(chore)
            || self.present.is_some_and(|(cursor, todo)| cursor.log == log && todo.has(chore))
    }

    /// Whether this node has attributes that wait to be written in its present generation.
    pub fn is_renewing(&self) -> bool {
        !self.renewing.is_empty()
    }

    /// Cancels [`Chore::Renew`] for all logs.
    pub(super) fn cancel_renewals(&mut self) {
        self.renewing.clear();
        if let Some((_, todo)) = &mut self.present {
            *todo = todo.without(Chore::Renew);
        }
    }

    /// Forgets the chores of a log that is about to be released. The changes of its owner go on with the log before it.
    pub(super) fn forget_log(&mut self, store: &Store, log: LogSlot) {
        if self.waiting.contains(log) {
            self.waiting.remove(log);
            let (todo, id) = (self.replace(log, Todo::default()), store.log(log).id());
            for chore in OwnerChange::ALL.map(OwnerChange::chore).into_iter().filter(|chore| todo.has(*chore)) {
                if let Some(earlier) = store.logs_back_from(id, id.owner).find(|other| *other != log) {
                    self.add(earlier, chore, RawSequence::MAX);
                }
            }
        }
        self.renewing.remove(log);
        self.present.take_if(|(cursor, _)| cursor.log == log);
    }

    /// Returns the next log, with its chores and its next entry. The pass of a log begins and ends without an entry.
    pub(super) fn next(&mut self, store: &Store) -> Option<(LogSlot, Todo, Step)> {
        let Some((cursor, todo)) = &mut self.present else {
            let log = self.waiting.pop()?;
            let todo = self.replace(log, Todo::default());
            let todo = if self.renewing.contains(log) { todo } else { todo.without(Chore::Renew) };
            let of_entries = todo.of_entries();
            self.present = (!of_entries.is_empty()).then(|| (LogCursor::new(store, log, todo.after()), of_entries));
            return Some((log, todo, Step::Begin));
        };
        let (log, todo, slot) = (cursor.log, *todo, cursor.next(store));
        self.present.take_if(|_| slot.is_none());
        if slot.is_none() && !Todo(self.of_log[log.index()]).has(Chore::Renew) {
            self.renewing.remove(log);
        }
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
    use crate::types::NodeId;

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
    fn the_change_of_an_owner_reaches_all_its_logs() {
        let (mut store, owner) = (Store::new(&Limits::default()), NodeId::from_u64(1));
        let mut chores = Chores::new(Store::log_slots(&Limits::default()));
        let mut logs: Vec<_> = (1..=100).filter_map(|nth| store.add_log(owner, nth, Instant::ZERO)).collect();
        chores.note_change_upto(
            &mut store,
            Instant::ZERO,
            LogId { owner, generation: u32::MAX },
            OwnerChange::Forgotten,
        );
        // Meanwhile, the log that carries the chore goes, and the owner returns in an early generation.
        let carrier = logs.remove(logs.len() - 1 - LOGS_AT_ONCE);
        assert!(chores.has(carrier, Chore::NoteForgotten));
        chores.forget_log(&store, carrier);
        store.release_log(carrier);
        store.set_owner_up(logs.remove(3), true);
        let mut purged = Vec::new();
        while let Some((log, todo, step)) = chores.next(&store) {
            assert!(chores.continue_changes(&mut store, Instant::ZERO, log, todo) <= LOGS_AT_ONCE as u32 + 1);
            purged.extend((step == Step::End && todo.has(Chore::Purge)).then_some(log));
        }
        purged.sort_unstable();
        assert_eq!(purged, logs);
    }

    #[test]
    fn all_renewals_are_cancelled_at_once() {
        let (mut store, mut chores) = (Store::new(&Limits::for_members(4)), Chores::new(4));
        let logs = [1, 2].map(|nth| store.add_log(NodeId::from_u64(1), nth, Instant::ZERO).expect("there is room"));
        for is_cancelled in [true, false] {
            logs.iter().for_each(|log| chores.add(*log, Chore::Renew, 0));
            assert!(chores.next(&store).is_some() && chores.is_renewing());
            if is_cancelled {
                chores.cancel_renewals();
            }
            assert!(logs.iter().all(|log| chores.has(*log, Chore::Renew) != is_cancelled));
            assert!(
                core::iter::from_fn(|| chores.next(&store)).all(|(_, todo, _)| todo.has(Chore::Renew) != is_cancelled)
            );
            assert!(!chores.is_renewing());
        }
    }

    #[test]
    fn a_pass_begins_at_the_lowest_version_that_was_asked_for() {
        let todo = Todo::default().with(Chore::CheckTargets, 7).with(Chore::Advance, 9);
        assert_eq!((todo.after(), todo.with(Chore::Purge, 0).after()), (7, 0));
    }
}
