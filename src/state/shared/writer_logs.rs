//! Opens the *writer logs*, in which this process writes shared keys. A log has one account of each key, so a large set
//! takes several logs. The process goes on writing to all of them, and uses their room again.
//!
//! A writer is a process, not a name: log ids derive from the boot id, so a restart, a clone or a restored backup
//! cannot reuse a stamp. The first entry of a log is a *header*, which identifies the writer and keeps the log from
//! becoming empty. So every member and disk keeps the log until a [fold](crate::state::checkpoints), and the log shows
//! which of its entries are gone. That is why a timer suffices to drop overwritten values. The header is:
//!
//! ```text
//!  0  node id u64     8  boot id u64     16  generation u32
//! ```

use arrayvec::ArrayVec;

use super::SharedOp;
use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Context;
use crate::members::Members;
use crate::members::table::Table;
use crate::state::encoding::DurableKey;
use crate::state::keys::write::{NewEntry, Room, no_log_refusal};
use crate::state::store::{HEADER_KEY, LogId, LogKind, Stamp, Store, header_of_log};
use crate::state::{Reader, States, named_log};
use crate::types::{Instant, MergeRule, Refusal, Span};
use crate::wire::{Nature, shared_hash};

/// The latest opening time of a log that is taken from a wall clock (the year 2097). Higher values are reserved, so
/// that each compaction can still move the time forward.
const CLOCK_ERA_MAX: u64 = 0xf000_0000;
/// A fold takes no log of a later era than this, and no new log follows such an era.
pub(crate) const ERA_MAX: u32 = 0xf800_0000;
/// A new log has a higher era than all logs that are this old. So eras rise without a clock, but never outrun one.
pub(crate) const ERA_DELAY: Span = Span::secs(1);
/// The number of its latest logs that a process remembers, for surveys and for the bridges to other zones. Earlier
/// ones are [archived](Store::archive).
pub(crate) const RECENT_LOGS: usize = 14;
/// A search for room looks at this many archived logs.
const ARCHIVED_TRIED: usize = 32;

/// The purpose of an open log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Values,
    Totals,
    /// Accounts of counters with a time to live. No fold takes such a log before all of them have expired.
    Expiring,
    /// Unsets of counters, sets, maxima and minima, and retractions. Nothing replaces them.
    Unsets,
    /// Durable attributes. Their writes bring no time, so a program without a wall clock must not date its shared keys by them.
    Attributes,
}

impl Role {
    pub(crate) fn of(op: SharedOp<'_>, rule: MergeRule, expires: bool) -> Self {
        match LogKind::for_rule(rule) {
            _ if op == SharedOp::Unset && !rule.replaces() => Self::Unsets,
            LogKind::Totals if expires => Self::Expiring,
            LogKind::Totals => Self::Totals,
            LogKind::Named | LogKind::Values | LogKind::Checkpoint => Self::Values,
        }
    }

    pub(crate) const fn kind(self) -> LogKind {
        match self {
            Self::Values | Self::Attributes => LogKind::Values,
            Self::Totals | Self::Expiring | Self::Unsets => LogKind::Totals,
        }
    }
}

/// The logs in which this process writes shared keys.
#[derive(Debug, Default)]
pub(crate) struct WriterLogs {
    /// The log that takes the next writes of each [`Role`].
    open: [Option<LogId>; 5],
    /// The logs that were written last, the latest one at the end.
    pub recent: ArrayVec<LogId, RECENT_LOGS>,
    /// The number of logs that were archived.
    pub archived: u64,
    /// The number after which the next search for room among them begins.
    searched_upto: u64,
    /// The log of the last write, or `None` if that was this node's named log.
    pub last: Option<LogId>,
    /// The log of the program's last write to a shared key. The node's own cleanup writes do not count.
    pub last_contribution: Option<LogId>,
    /// The number of logs that this process has opened.
    opened: u64,
    /// The wall clock at the last write, in seconds since 1970.
    clock_era: u32,
    /// The same time from the event loop's own clock, in case the program passes none.
    pub host_era: u32,
    /// The highest era that a checkpoint covers, or may be about to. New logs have later ones.
    ended_era: u32,
    /// The highest era of any log, and since when that log is known.
    newest_era: (u32, Instant),
}

impl WriterLogs {
    /// Makes the wall clock the lower bound for the opening time ([era](LogId::era)) of the next log. A node that has
    /// started alone knows no checkpoint, and its cluster may have compacted all earlier logs long ago.
    pub(super) fn note_clock(&mut self, wall_ms: u64) {
        self.clock_era = era_at(wall_ms).max(self.host_era);
    }

    /// Opens no more logs up to an era.
    pub(crate) fn end_era(&mut self, era: u32) {
        self.ended_era = self.ended_era.max(era);
    }

    /// Notes a log of any writer. A fold that takes it while this node is absent must not cover this node's later logs.
    pub(crate) fn note_era(&mut self, era: u32, opened_at: Instant) {
        let (newest, since) = self.newest_era;
        let supersedes = era > newest || era == newest && opened_at < since;
        if era <= ERA_MAX && supersedes {
            self.newest_era = (era, opened_at);
        }
    }

    /// Whether this process may write to a log that it has opened.
    pub(crate) fn is_writable(&self, store: &Store, log: LogId) -> bool {
        store.find_log(log.owner, log.generation).is_some_and(|at| store.log(at).is_writable)
    }

    pub(crate) fn is_open(&self, log: LogId) -> bool {
        self.open.contains(&Some(log))
    }

    fn open_log(&self, store: &Store, role: Role) -> Option<LogId> {
        self.open[role as usize].filter(|log| self.is_writable(store, *log))
    }

    /// Records a write to a log of this process.
    pub(crate) fn note_write(&mut self, store: &mut Store, log: LogId) {
        if log.kind() == LogKind::Checkpoint {
            return;
        }
        self.last = log.kind().is_of_writer().then_some(log);
        if self.last.is_some() && self.recent.last() != Some(&log) {
            self.recent.retain(|other| *other != log);
            if self.recent.is_full() {
                let oldest = self.recent.iter().position(|other| !self.is_open(*other));
                self.archived += 1;
                store.archive(self.recent.remove(oldest.unwrap_or(0)), self.archived);
            }
            self.recent.push(log);
        }
    }

    /// Returns the log for this node's next write to a shared key. The log need not exist yet.
    pub(super) fn log_to_write(&self, cx: &Context, store: &Store, role: Role) -> LogId {
        self.open_log(store, role).unwrap_or_else(|| self.new_log(cx, store, role.kind()))
    }

    /// Returns a log of values for which `has_room` holds, or else a new one. Each search looks at other archived logs.
    pub(super) fn log_with_room(&mut self, cx: &Context, store: &Store, has_room: impl Fn(LogId) -> bool) -> LogId {
        let (after, mut searched_upto) = (self.searched_upto, self.searched_upto);
        let archived = store.archived_after(cx.me.id, after);
        let from_start = store.archived_after(cx.me.id, 0).take_while(|(number, _)| *number <= after);
        let archived = archived.chain(from_start).take(ARCHIVED_TRIED).map(|(number, last)| {
            searched_upto = number;
            last.log()
        });
        let mut logs =
            self.open[Role::Values as usize].into_iter().chain(self.recent.iter().rev().copied()).chain(archived);
        let is_of_values =
            |log: &LogId| log.kind() == LogKind::Values && self.open[Role::Attributes as usize] != Some(*log);
        let found = logs.find(|log| is_of_values(log) && has_room(*log) && self.is_writable(store, *log));
        drop(logs);
        self.searched_upto = searched_upto;
        found.unwrap_or_else(|| self.new_log(cx, store, LogKind::Values))
    }

    /// Returns the id that the next new log of this process will have.
    pub(super) fn new_log(&self, cx: &Context, store: &Store, kind: LogKind) -> LogId {
        let Self { opened, clock_era, ended_era, newest_era: (newest, since), .. } = *self;
        let era = clock_era.max(ended_era.saturating_add(1)).max(newest + u32::from(cx.now() >= since + ERA_DELAY));
        let with_number = |number: u64| {
            let process = [cx.me.id.as_u64(), cx.me.boot.as_u64(), number].map(u64::to_le_bytes);
            LogId::of_writer(kind, era, shared_hash(process.as_flattened()).as_u64())
        };
        // A former process with the same boot id may have used an id. There are more candidates than logs.
        let mut ids = (opened..=opened + u64::from(store.log_count())).map(with_number);
        ids.find(|id| store.is_unused(*id)).unwrap_or(with_number(opened))
    }

    /// Makes a log that was just written the open log for its [`Role`], unless that has one.
    pub(super) fn keep_log_open(&mut self, store: &Store, log: LogId, key: &[u8], is_unset: bool) {
        let role = match log.kind() {
            LogKind::Values if DurableKey::read(key).is_some() => Role::Attributes,
            LogKind::Values => Role::Values,
            LogKind::Totals if self.is_open(log) => return,
            LogKind::Totals if is_unset => Role::Unsets,
            LogKind::Totals
                if store.find_log(log.owner, log.generation).is_some_and(|at| store.log(at).has_expiring) =>
            {
                Role::Expiring
            }
            LogKind::Totals => Role::Totals,
            LogKind::Named | LogKind::Checkpoint => return,
        };
        self.open[role as usize] = self.open_log(store, role).or(Some(log));
    }

    /// Whether a log is this node's named log, or a writer log of this process.
    pub(crate) fn is_own_log_id(&self, cx: &Context, members: &Members, store: &Store, log: LogId) -> bool {
        let writer = store.writer_of(log).map(|writer| (writer.id, writer.boot));
        log == named_log(cx, members) || self.recent.contains(&log) || writer == Some((cx.me.id, cx.me.boot))
    }

    /// Returns the stamp of the last write in this node's named log, and then in its recent writer logs, latest first.
    pub(crate) fn last_writes<'a>(
        &'a self,
        cx: &Context,
        members: &Members,
        store: &'a Store,
    ) -> impl Iterator<Item = Stamp> + use<'a> {
        let logs = core::iter::once(named_log(cx, members)).chain(self.recent.iter().rev().copied());
        logs.filter_map(|id| Some(id.at(store.log(store.find_log(id.owner, id.generation)?).complete)))
    }

    /// Sets the wall clock for the logs of this process.
    pub(crate) fn set_wall_clock(&mut self, wall_ms: u64) {
        self.host_era = era_at(wall_ms);
    }
}

/// Converts a wall clock in milliseconds to the opening time of a log ([era](LogId::era)), in seconds.
fn era_at(wall_ms: u64) -> u32 {
    (wall_ms / 1_000).min(CLOCK_ERA_MAX) as u32
}

impl Reader<'_> {
    /// Returns the slot of the member that has written a log, if that process is up. It may be this node.
    pub(crate) fn writer_slot(self, table: &Table, log: LogSlot) -> Option<MemberSlot> {
        let record = self.store.log(log);
        let Some(writer) = self.store.writer_of(record.id()) else {
            return if record.owner_is_up { table.find(record.owner) } else { None };
        };
        let is_up = |slot: &MemberSlot| table.get(*slot).boot == writer.boot && table.get(*slot).state.is_up();
        table.find(writer.id).filter(is_up)
    }
}

impl States {
    /// Writes an entry to a log of this node, which is added if it is new.
    pub(super) fn write_to_log(
        &mut self,
        cx: &mut Context,
        members: &Members,
        id: LogId,
        entry: NewEntry<'_>,
        room: Room,
    ) -> Result<(), Refusal> {
        if let Some(log) = self.store.find_log(id.owner, id.generation) {
            debug_assert!(self.store.log(log).is_writable, "the caller has chosen a writable log or an unused id");
            return self.append(cx, members, log, entry, room);
        }
        self.make_room_for_log(cx, members, entry, room)?;
        self.writers.opened += 1;
        let log = self.log_of(cx, members, id.owner, id.generation).ok_or(no_log_refusal(cx))?;
        self.store.log_mut(log).is_writable = true;
        let header = header_of_log(cx.me.id, cx.me.boot, named_log(cx, members).generation);
        let nature = Nature { shared: false, ..entry.nature };
        self.append(cx, members, log, NewEntry { key: HEADER_KEY, value: &header, nature, ttl: None }, Room::ToHold)?;
        self.append(cx, members, log, entry, Room::ToHold)
    }
}
