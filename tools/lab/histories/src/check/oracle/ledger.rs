//! The acknowledged operations on one shared key, and which of them a value shows.
//!
//! A value or an element that only one operation has written shows this operation. A counter shows its additions if
//! their amounts are different powers of 3, with any signs: each has a digit of its own, which is 2 if it counts twice.
//! Other values show only which operations they may contain, so fewer faults are found.

use std::collections::BTreeSet;

use bruit::internals::content_len_max;
use bruit::{BootId, Instant, MergeRule, NodeId, SharedOp, Span};
use bruit_sim::inserted::Inserted;

use super::shown::{Shown, Value, text};

/// Some operations on a key, by their positions in its [`Ledger`].
pub(super) type Ops = BTreeSet<usize>;

/// The effect of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Sets a value, or inserts an element.
    Put(Vec<u8>),
    Add(i64),
    /// Removes an element.
    Remove(Vec<u8>),
    Unset,
}

impl From<SharedOp<'_>> for Change {
    fn from(op: SharedOp<'_>) -> Self {
        match op {
            SharedOp::Set(bytes) | SharedOp::Insert(bytes) => Self::Put(bytes.to_vec()),
            SharedOp::Add(amount) => Self::Add(amount),
            SharedOp::Remove(element) => Self::Remove(element.to_vec()),
            SharedOp::Unset => Self::Unset,
        }
    }
}

/// An operation that a node has acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Op {
    pub change: Change,
    /// The process that has made it.
    pub by: BootId,
    /// The name of that process.
    pub writer: NodeId,
    pub at: Instant,
    /// The time on the wall clock of its host.
    pub wall_ms: u64,
    pub ttl: Option<Span>,
    /// The writes that a read at the same node showed just before this operation.
    pub saw: Reading,
    /// The writes that its node had ever shown.
    pub knew: Ops,
}

impl core::fmt::Display for Op {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match &self.change {
            Change::Put(bytes) => write!(f, "the write of {}", text(bytes))?,
            Change::Add(amount) => write!(f, "the addition of {amount}")?,
            Change::Remove(element) => write!(f, "the removal of {}", text(element))?,
            Change::Unset => write!(f, "the unset")?,
        }
        write!(f, " at {} ms", self.at.since(Instant::ZERO).as_millis())
    }
}

/// The writes in a value.
#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    /// The writes that are certainly in the value.
    pub sure: Ops,
    /// The writes that may be in the value, which includes `sure`.
    pub maybe: Ops,
}

/// The writes of one key that a process or a data folder is known to have received.
#[derive(Clone, Debug, Default)]
pub(super) struct Knowledge {
    /// The writes that it has made or shown.
    pub held: Ops,
    /// The writes that it has ceased to show after their removal, or whose successors it has shown.
    pub gone: Ops,
    /// The writes that it has held before their successors.
    pub replaced: Ops,
    /// The writes with a time to live that it has only read from a folder, with a clock that was ahead.
    pub aged: Ops,
}

impl Knowledge {
    pub fn add(&mut self, other: &Self) {
        self.held.extend(&other.held);
        self.gone.extend(&other.gone);
        self.replaced.extend(&other.replaced);
        self.aged.extend(&other.aged);
    }

    /// Notes that these writes were read from a folder with a clock that was ahead.
    pub fn age(&mut self, ledger: &Ledger) {
        let is_timed = |nth: &usize| ledger.ops[*nth].ttl.is_some();
        self.aged.extend(self.held.iter().copied().filter(is_timed));
        self.held.retain(|nth| !is_timed(nth));
    }
}

/// All acknowledged operations on a key, in the order of real time.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub ops: Vec<Op>,
    /// The rule of the key. `None` as long as it was only unset.
    pub rule: Option<MergeRule>,
    /// The writes (`held`) and the removals of writes (`gone`) that a fold could miss at present: they were made while the
    /// cluster was divided, or a part of it lacks them.
    pub at_risk: Knowledge,
    /// The writes and removals that were at risk when a notice named the key and their writer.
    pub reported: Knowledge,
    /// The writes that were at risk when they were read from a folder with a clock that was ahead.
    pub aged_at_risk: Ops,
    /// The writes whose successor travelled in parts, and had not settled when its writer crashed.
    pub cut_short: Ops,
}

impl Ledger {
    /// Returns whether the rule of the key chooses one of several values.
    pub const fn chooses(&self) -> bool {
        matches!(self.rule, Some(MergeRule::Latest | MergeRule::Max | MergeRule::Min))
    }

    /// Returns the writes in a value, or an error message if no choice of writes gives this value.
    pub fn read(&self, shown: &Shown) -> Result<Reading, String> {
        if let Value::Number(sum) = shown.value {
            return self.read_sum(sum);
        }
        let mut reading = Reading::default();
        for part in shown.value.parts().into_iter().chain(shown.candidates.iter().map(Vec::as_slice)) {
            let writers: Ops = self.writers_of(part).inserted();
            match writers.len() {
                0 => return Err(format!("nobody has written {}", text(part))),
                1 => reading.sure.extend(&writers),
                _ => {}
            }
            reading.maybe.extend(writers);
        }
        if let Value::Bytes(extreme) = &shown.value {
            let is_hidden = |op: &Op| match (&op.change, self.rule) {
                (Change::Put(value), Some(rule)) => rule.prefers(extreme, value),
                _ => false,
            };
            reading.maybe.extend((0..self.ops.len()).filter(|nth| is_hidden(&self.ops[*nth])));
        }
        Ok(reading)
    }

    /// Adds what a value shows to the knowledge of the process that shows it.
    pub fn learn(&self, reading: &Reading, knowledge: &mut Knowledge) {
        knowledge.held.extend(&reading.sure);
        // A store without room can lack a write for a while. That is no sign of a removal that is made later.
        let is_removed = |write: &&usize| self.ops.iter().any(|op| self.removes(op, **write));
        knowledge.replaced.extend(knowledge.held.difference(&reading.maybe).filter(is_removed));
        knowledge.gone.extend(&knowledge.replaced);
        if self.rule.is_some_and(MergeRule::replaces) {
            knowledge.gone.extend(reading.sure.iter().flat_map(|nth| &self.ops[*nth].saw.sure));
        }
    }

    /// Returns whether `op` overwrites or removes a write that it may have seen.
    pub fn removes(&self, op: &Op, write: usize) -> bool {
        op.saw.maybe.contains(&write)
            && match &op.change {
                Change::Unset => true,
                Change::Put(_) => self.rule.is_some_and(MergeRule::replaces),
                Change::Remove(element) => matches!(&self.ops[write].change, Change::Put(put) if put == element),
                Change::Add(_) => false,
            }
    }

    /// Adds an acknowledged operation. Returns the knowledge of a replica that has received it.
    pub fn add(&mut self, op: Op) -> Knowledge {
        let gone: Ops = op.knew.iter().copied().filter(|write| self.removes(&op, *write)).inserted();
        let held = matches!(op.change, Change::Put(_) | Change::Add(_)).then_some(self.ops.len());
        self.ops.push(op);
        Knowledge { held: held.into_iter().inserted(), replaced: gone.clone(), gone, aged: Ops::new() }
    }

    /// Notes that a process has crashed, whose operations from `unsettled_since` on may not have spread. Its entries had values
    /// of at most `value_max` bytes.
    pub fn note_crash(&mut self, process: BootId, unsettled_since: Instant, value_max: usize) {
        let is_in_parts = |op: &&Op| {
            let room = content_len_max(value_max, op.saw.maybe.len());
            matches!(&op.change, Change::Put(value) if value.len() > room)
        };
        let unsettled = self.ops.iter().filter(|op| op.by == process && op.at >= unsettled_since);
        self.cut_short.extend(unsettled.filter(is_in_parts).flat_map(|op| &op.saw.maybe));
    }

    /// Notes that a part of a divided cluster knows no more than this.
    pub fn note_part(&mut self, knowledge: &Knowledge) {
        for nth in 0..self.ops.len() {
            if !knowledge.held.contains(&nth) {
                self.at_risk.held.insert(nth);
            }
            if !knowledge.gone.contains(&nth) {
                self.at_risk.gone.insert(nth);
            }
        }
    }

    /// Notes that the last operation was made while the cluster was divided.
    pub fn note_last_at_risk(&mut self) {
        let last = self.ops.len() - 1;
        let removed: Ops = (0..last).filter(|write| self.removes(&self.ops[last], *write)).inserted();
        self.at_risk.held.insert(last);
        self.at_risk.gone.extend(removed);
    }

    /// Notes a report that a write of `writer` was dropped. Without a writer, the report is about a whole checkpoint.
    pub fn note_report(&mut self, writer: Option<NodeId>) {
        let is_named = |op: &Op| writer.is_none_or(|writer| writer == op.writer);
        let is_removal_named = |write: &&usize| {
            let mut removals = self.ops.iter().filter(|op| self.removes(op, **write)).peekable();
            removals.peek().is_some() && (is_named(&self.ops[**write]) || removals.any(is_named))
        };
        let gone: Ops = self.at_risk.gone.iter().filter(is_removal_named).copied().inserted();
        self.reported.gone.extend(gone);
        self.reported.held.extend(self.at_risk.held.iter().filter(|write| is_named(&self.ops[**write])));
    }

    /// Notes a report that the unset of some counter, maximum or minimum was dropped.
    pub fn note_report_of_unsets(&mut self) {
        if matches!(self.rule, Some(MergeRule::Counter | MergeRule::Max | MergeRule::Min)) {
            self.reported.gone.extend(&self.at_risk.gone);
        }
    }

    /// Returns the operations that have written this value or element.
    pub fn writers_of<'a>(&'a self, part: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
        (0..self.ops.len()).filter(move |nth| matches!(&self.ops[*nth].change, Change::Put(bytes) if bytes == part))
    }

    /// Returns all additions, each with its amount.
    pub fn additions(&self) -> impl Iterator<Item = (usize, i128)> + '_ {
        let amount = |op: &Op| if let Change::Add(amount) = op.change { Some(i128::from(amount)) } else { None };
        self.ops.iter().enumerate().filter_map(move |(nth, op)| Some((nth, amount(op)?)))
    }

    fn read_sum(&self, sum: i64) -> Result<Reading, String> {
        let mut additions: Vec<(usize, i128)> = self.additions().collect();
        additions.sort_by_key(|(_, amount)| amount.abs());
        let is_digit = |amount: i128| amount != 0 && 3_i128.pow(amount.abs().ilog(3)) == amount.abs();
        let has_digits = additions.iter().all(|(_, amount)| is_digit(*amount))
            && additions.windows(2).all(|pair| pair[0].1.abs() != pair[1].1.abs());
        let mut rest = i128::from(sum);
        if !has_digits {
            let least: i128 = additions.iter().map(|(_, amount)| *amount.min(&0)).sum();
            let most: i128 = additions.iter().map(|(_, amount)| *amount.max(&0)).sum();
            if !(least..=most).contains(&rest) {
                return Err(format!("the additions give between {least} and {most}"));
            }
            return Ok(Reading { sure: Ops::new(), maybe: additions.iter().map(|(nth, _)| *nth).inserted() });
        }
        let mut sure = Ops::new();
        for (nth, amount) in additions {
            match (rest / amount).rem_euclid(3) {
                0 => {}
                1 => {
                    sure.insert(nth);
                    rest -= amount;
                }
                _ => return Err(format!("{} counts twice", self.ops[nth])),
            }
        }
        if rest != 0 {
            return Err(format!("nobody has added {rest}"));
        }
        Ok(Reading { maybe: sure.clone(), sure })
    }
}
