//! A store with logs of counters, for the unit tests of folds.

use super::make::{Maker, Next, Ranks};
use super::selection::{Changes, FoldMarks, Logs};
use crate::bounded::LogSlot;
use crate::config::Limits;
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::members::tests::lone_node;
use crate::state::Reader;
use crate::state::disk::estimates::Estimates;
use crate::state::encoding::{ContributionHead, ContributionWriter};
use crate::state::manifest::{Checkpoint, Installed};
use crate::state::shared::values::Held;
use crate::state::store::{Born, Budget, LogId, LogKind, Store};
use crate::types::{Class, Instant, MergeRule, Span};
use crate::wire::{Draft, Nature};

/// The present time. All entries were written a second earlier.
pub(super) const NOW: Instant = Instant::from_nanos(1_000_000_000);

pub(super) fn checkpoint_of(era: u32) -> LogId {
    LogId::of_checkpoint(era, 2, 0)
}

/// Runs a job in the smallest steps, and returns its result.
pub(super) fn finish<T>(mut step: impl FnMut(&mut Budget) -> Option<T>) -> T {
    (0..100_000).find_map(|_| step(&mut Budget::new(1))).expect("each step makes progress")
}

pub(super) struct Keys {
    pub limits: Limits,
    pub store: Store,
    pub installed: Installed,
    pub changes: Changes,
    estimates: Estimates,
    cx: Context,
    members: Members,
}

impl Keys {
    pub fn new(state_keys: u32) -> Self {
        let limits = Limits { state_keys, ..Limits::default() };
        let estimates = Estimates::new(Store::entry_slots(&limits), Instant::ZERO);
        let (cx, members) = lone_node(&limits, NOW);
        let (store, installed, changes) = (Store::new(&limits), Installed::new(&limits), Changes::new(&limits));
        Self { limits, store, installed, changes, estimates, cx, members }
    }

    /// Returns the name of the counter with this number.
    pub fn key(number: u8) -> Key {
        Key::new(&[b'k', number]).expect("it is short")
    }

    pub const fn reader(&self) -> Reader<'_> {
        Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed }
    }

    pub const fn logs(&self) -> Logs<'_> {
        Logs { keys: self.reader(), cx: &self.cx, members: &self.members, changes: &self.changes }
    }

    pub fn held_in(&self, log: LogSlot) -> impl Iterator<Item = Held<'_>> {
        self.store.entries_after(log, 0).filter_map(|slot| self.reader().held_at(slot))
    }

    /// Adds the log of a new writer, who adds these amounts to the counters with these numbers.
    pub fn write_log(&mut self, era: u32, additions: impl IntoIterator<Item = (u8, i64)>) -> LogSlot {
        let hash = u64::from(self.store.log_count() + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let log = self.add_log(LogId::of_writer(LogKind::Totals, era, hash));
        for (key, amount) in additions {
            self.add(log, key, amount);
        }
        log
    }

    pub fn add(&mut self, log: LogSlot, key: u8, amount: i64) {
        let (head, mut buf) = (ContributionHead::of_value(MergeRule::Counter), [0; 32]);
        let len = ContributionWriter::with(&head, &mut buf, &amount.to_le_bytes()).expect("it fits").len();
        let nature = Nature { class: Class::Normal, durable: true, shared: true, removed: false };
        self.append(log, Self::key(key), &buf[..len], nature);
    }

    /// Writes a checkpoint of the logs up to `era`, without installing it.
    pub fn make(&mut self, era: u32) -> Checkpoint {
        let (marks, ranks) = (&mut FoldMarks::new(&self.limits), &mut Ranks::new(&self.limits));
        let mut maker = Maker::new(checkpoint_of(era), Instant::ZERO, marks);
        let (log, mut buf) = (self.add_log(checkpoint_of(era)), vec![0; Store::entry_len_max(&self.limits)]);
        while let Next::Entry { key, len, nature } =
            finish(|budget| maker.next(self.logs(), marks, ranks, budget, &mut buf))
        {
            self.append(log, key, &buf[..len], nature);
        }
        Checkpoint::in_log(&self.store, log).expect("it is complete")
    }

    fn add_log(&mut self, id: LogId) -> LogSlot {
        self.store.add_log(id.owner, id.generation, Instant::ZERO).expect("there is room")
    }

    fn append(&mut self, log: LogSlot, key: Key, value: &[u8], nature: Nature) {
        let version = self.store.log(log).complete + 1;
        let draft = Draft { version, check: version, nature, ttl_ms: 0, key: key.as_bytes(), value };
        self.store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO)).expect("there is room");
        self.store.log_mut(log).complete = version;
    }
}
