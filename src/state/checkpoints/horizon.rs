//! Decides which logs are old enough for a [fold](super).
//!
//! The *horizon* is the time up to which every process that may come back has seen all writes, and has shown its own. A
//! fold takes only the logs whose writers had ended by then, and that have not changed since. So an absent member has no
//! further write in these logs, and each of its unsets names their last writes. A wrong horizon causes reports of dropped
//! writes, but never counts one twice.

use crate::bounded::{EntrySlot, LogSlot, boxed_slice};
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::state::reader::Reader;
use crate::state::shared::writer_logs::ERA_DELAY;
use crate::state::store::{Budget, LogKind, Store};
use crate::types::{Instant, NodeId, Span};

/// A horizon, and the absent member that holds it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Horizon {
    pub at: Instant,
    pub absent: Option<NodeId>,
}

impl Horizon {
    /// Returns the horizon that follows from the absences which this node knows.
    pub fn of(cx: &Context, members: &Members) -> Self {
        let (start, absent) = members.oldest_absence(cx).unwrap_or((cx.now(), None));
        // A write takes a settle time to reach all members, and so does an unset that has missed it.
        let margin = members.settle_time() + members.settle_time().max(ERA_DELAY);
        Self { at: start.clamp(cx.now() - cx.params.down_retention, cx.now()) - margin, absent }
    }

    pub fn earlier(self, other: Self) -> Self {
        let (first, second) = if other.at < self.at { (other, self) } else { (self, other) };
        Self { at: first.at, absent: first.absent.or(second.absent) }
    }
}

/// For each log, the last time at which this node saw it change, or saw its writer replaced by another process.
///
/// That can be long after the write. The ages of the entries stand in for the time before this node was in sync.
///
/// A time is in milliseconds, and 0 means none. After 49 days it seems recent again, which only delays the fold of its log.
#[derive(Debug)]
pub(super) struct Changes(Box<[u32]>);

fn wrapping_ms(at: Instant) -> u32 {
    at.since(Instant::ZERO).as_millis() as u32
}

impl Changes {
    pub fn new(limits: &Limits) -> Self {
        Self(boxed_slice(Store::log_slots(limits), 0))
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        Store::log_slots(limits) * size_of::<u32>()
    }

    pub fn set(&mut self, log: LogSlot, at: Instant) {
        self.0[log.index()] = if at == Instant::EARLIEST { 0 } else { wrapping_ms(at).max(1) };
    }

    pub fn last(&self, now: Instant, log: LogSlot) -> Instant {
        match self.0[log.index()] {
            0 => Instant::EARLIEST,
            ms => now - Span::millis(wrapping_ms(now).max(1).wrapping_sub(ms).into()),
        }
    }
}

/// The store, with all that tells the age of its logs.
#[derive(Clone, Copy)]
pub(super) struct Logs<'a> {
    pub keys: Reader<'a>,
    pub cx: &'a Context,
    pub members: &'a Members,
    pub changes: &'a Changes,
}

impl Logs<'_> {
    /// Whether the writer of a log is up. The named logs with shared keys are from old data folders, and have none.
    pub fn is_running(self, log: LogSlot) -> bool {
        self.keys.store.log(log).id().kind().is_of_writer() && self.keys.writer_slot(&self.members.table, log).is_some()
    }

    pub fn written_at(self, slot: EntrySlot) -> Instant {
        self.cx.now() - self.keys.store.get(slot).born.age(self.cx.now())
    }

    /// Returns the time since which a log has had neither a writer nor a change, or `None` if its writer is up. The writer
    /// has not ended as long as it is absent.
    pub fn quiet_since(self, log: LogSlot, budget: &mut Budget) -> Option<Instant> {
        let Self { keys: Reader { store, .. }, cx, members, changes } = self;
        let id = store.log(log).id();
        if id.kind() == LogKind::Named {
            return Some(changes.last(cx.now(), log));
        }
        budget.spend(2 * Budget::SEARCH + members.absences.len() as u32 / 16);
        if self.is_running(log) {
            return None;
        }
        let ended = store.writer_of(id).and_then(|writer| {
            if members.absences.since(cx, &members.table, writer.id, Some(writer.boot)).is_some() {
                return Some(cx.now());
            }
            let member = members.table.get(members.table.find(writer.id)?);
            (member.boot == writer.boot).then_some(member.settles_or_down_at)
        });
        let written = store.last_up_to(log, u64::MAX).map(|slot| self.written_at(slot));
        ended.into_iter().chain(written).chain([changes.last(cx.now(), log)]).max()
    }
}
