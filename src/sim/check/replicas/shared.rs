//! The reference model of shared keys, which all members may write.
//!
//! The *contribution* of a writer is the result of all its writes to a key. The value of the key is computed from the
//! contributions of all writers. A contribution also says which earlier writes it replaces. The model keeps every
//! addition to a counter and every element of a set separately. So it counts nothing twice, even if a node has combined
//! the contributions of several writers.

use std::collections::{BTreeMap, BTreeSet};

use super::{LogId, MergeRule, ReceivedWrites, Unsets, Value};
use crate::node::{Node, SharedOp, SharedWrite};
use crate::sim::inserted::Inserted;
use crate::state::{Stamp, greater};

/// An operation on a shared key.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    Set(Vec<u8>),
    Unset,
    Add(i64),
    Insert(Vec<u8>),
    Remove(Vec<u8>),
}

/// A write to a shared key that a program has requested from a node.
#[derive(Clone, Debug)]
pub(super) struct SharedRequest {
    operation: Operation,
    rule: Option<MergeRule>,
    /// The wall-clock time of the write, in milliseconds since 1970.
    wall_ms: u64,
    /// The writes of this key that the node had received before this request.
    held: Vec<Stamp>,
    /// Those writes among `held` that the node had taken over from members that have gone.
    taken_over: Vec<Stamp>,
}

impl SharedRequest {
    /// Creates the record of a write that is requested from `node`.
    pub fn of(write: &SharedWrite<'_>, node: &Node) -> Self {
        let held = node.shared_writes(write.key).map(|(_, write)| write).inserted();
        let is_taken_over = |(holder, write): &(Stamp, Stamp)| holder.owner == node.me().id && holder != write;
        let taken_over = node.shared_writes(write.key).filter(is_taken_over).map(|(_, write)| write).inserted();
        let operation = match write.op {
            SharedOp::Set(value) => Operation::Set(value.to_vec()),
            SharedOp::Unset => Operation::Unset,
            SharedOp::Add(delta) => Operation::Add(delta),
            SharedOp::Insert(element) => Operation::Insert(element.to_vec()),
            SharedOp::Remove(element) => Operation::Remove(element.to_vec()),
        };
        Self { operation, rule: write.rule, wall_ms: write.wall_ms, held, taken_over }
    }

    /// Returns the writes that this one replaces, if it unsets the key.
    pub fn unset_writes(&self) -> Option<&[Stamp]> {
        matches!(self.operation, Operation::Unset).then_some(&self.held)
    }
}

/// The contribution of one writer to a key: the result of all its writes up to a certain one.
#[derive(Clone, Debug)]
struct Contribution {
    /// Identifies the last write of the writer that the contribution includes.
    stamp: Stamp,
    rule: MergeRule,
    /// Whether the last write removed the value.
    absent: bool,
    /// The time of the last write, by which [`MergeRule::Latest`] orders the writes. It is later than the times of all
    /// writes of this key that the writer had received by then. With other merge rules it is 0.
    clock: u64,
    /// The writes that this contribution replaces: for each owner and generation, all writes up to this version.
    replaced: BTreeMap<LogId, u64>,
    /// The value that the writer has set. It is empty if the key is a counter or a set.
    value: Vec<u8>,
    /// The additions to a counter, by the write that made them.
    added: BTreeMap<Stamp, i64>,
    /// The elements that the writer has inserted into a set, by the write that inserted them.
    elements: BTreeMap<Stamp, Vec<u8>>,
    /// The insertions of other writers that this writer has undone by removing the element.
    removed: BTreeSet<Stamp>,
}

impl Contribution {
    /// Returns the owner and the generation of the last write.
    fn log(&self) -> LogId {
        LogId { owner: self.stamp.owner, generation: self.stamp.life }
    }

    /// Returns whether `other`, the contribution of another writer, is among those that this one replaces.
    fn replaces(&self, other: &Self) -> bool {
        self.replaced.get(&other.log()).is_some_and(|version| *version >= other.stamp.version)
    }

    /// Returns whether this is a later contribution of the same writer in the same generation.
    fn follows(&self, other: &Self) -> bool {
        self.log() == other.log() && self.stamp.version > other.stamp.version
    }

    /// Returns this contribution without the parts from earlier generations of its writer that one of `all` has unset.
    /// Nodes keep these parts separate, so a concurrent write of a later generation does not preserve them.
    fn without_unset(&self, all: &[&Self]) -> Self {
        let is_unset = |write: &Stamp| {
            let log = LogId { owner: write.owner, generation: write.life };
            let last = all.iter().filter(|c| c.log() == log).map(|c| c.stamp.version).max();
            log != self.log() && all.iter().any(|c| c.absent && c.replaced.get(&log).copied() >= last)
        };
        let mut kept = self.clone();
        kept.added.retain(|write, _| !is_unset(write));
        kept.elements.retain(|write, _| !is_unset(write));
        kept
    }

    /// Notes that this contribution replaces all writes that an owner has made in one generation (its log), up to this
    /// version.
    fn add_replaced(&mut self, log: LogId, version: u64) {
        let known = self.replaced.entry(log).or_default();
        *known = (*known).max(version);
    }
}

/// All contributions to each shared key, one for each write, oldest first. A contribution is the result of all writes
/// that one writer has made so far.
#[derive(Debug, Default)]
pub(super) struct SharedKeys {
    contributions: BTreeMap<Vec<u8>, Vec<Contribution>>,
    /// For each key, the last version in each log at which its owner has continued contributions of others.
    takeovers: BTreeMap<Vec<u8>, BTreeMap<LogId, u64>>,
    /// For each maximum and minimum, the values with which logs have shared a contribution that has copies.
    combined: BTreeMap<Vec<u8>, BTreeSet<(LogId, Vec<u8>)>>,
}

/// Returns the writers' contributions that determine the value of a key: those that no other one in the list replaces.
fn not_replaced<'a>(all: &[&'a Contribution]) -> Vec<&'a Contribution> {
    let is_current = |c: &&&Contribution| !all.iter().any(|other| other.follows(c) || other.replaces(c));
    all.iter().filter(is_current).copied().collect()
}

impl SharedKeys {
    pub fn is_empty(&self) -> bool {
        self.contributions.is_empty()
    }

    /// Notes the keys for which a node, whose present log is `log`, holds copies of other contributions in its own.
    pub fn note_takeovers(&mut self, log: LogId, node: &Node) {
        let is_own = |stamp: &Stamp| (stamp.owner, stamp.life) == (log.owner, log.generation);
        for key in self.contributions.keys() {
            if let Some((holder, _)) = node.shared_writes(key).find(|(holder, write)| is_own(holder) && !is_own(write))
            {
                self.takeovers.entry(key.clone()).or_default().insert(log, holder.version);
                let extreme = node
                    .shared_contributions(key)
                    .find(|held| held.stamp == holder && matches!(held.rule, MergeRule::Max | MergeRule::Min));
                let Some(extreme) = extreme else { continue };
                for (_, write) in node.shared_writes(key).filter(|(other, _)| *other == holder) {
                    let log = LogId { owner: write.owner, generation: write.life };
                    self.combined.entry(key.clone()).or_default().insert((log, extreme.said.to_vec()));
                }
            }
        }
    }

    /// Returns whether `got` is a value of a maximum or a minimum that was unset, and remains because a takeover has
    /// combined it with one of the contributions in `current`. A contribution has room for only one value.
    fn outlasts_unset(&self, key: &[u8], got: &Value, held: &[&Contribution], current: &[&Contribution]) -> bool {
        let (Value::Bytes(got), Some(combined)) = (got, self.combined.get(key)) else { return false };
        let was_unset = |c: &&Contribution| c.value == *got && held.iter().any(|by| by.absent && by.replaces(c));
        let is_beaten = |c: &&Contribution| combine(c.rule, got.clone(), c.value.clone()) == *got;
        held.iter().any(was_unset)
            && current.iter().all(is_beaten)
            && current.iter().any(|c| combined.contains(&(c.log(), got.clone())))
    }

    /// Returns whether a takeover of a key may be lost: members have the log of its writer only up to an earlier
    /// version, or two processes have written that log.
    fn has_lost_takeover(&self, key: &[u8], received: &ReceivedWrites) -> bool {
        self.takeovers.get(key).into_iter().flatten().any(|(log, version)| {
            received.ambiguous.contains(log) || received.contains(*log, 1) && !received.contains(*log, *version)
        })
    }

    /// Adds a write that a node has accepted. Computes the node's new contribution (the result of all its writes to the
    /// key) from the contributions that it held before.
    pub fn add(&mut self, key: &[u8], log: LogId, version: u64, request: SharedRequest) {
        let all = self.contributions.entry(key.to_vec()).or_default();
        let is_held = |c: &&Contribution| request.held.iter().any(|held| held.covers(&c.stamp));
        let held: Vec<&Contribution> = all.iter().filter(is_held).collect();
        let current = not_replaced(&held);
        let held_rule = current.iter().find(|c| !c.absent).map(|c| c.rule);
        let default_rule = match request.operation {
            Operation::Set(_) | Operation::Unset => MergeRule::Conflict,
            Operation::Add(_) => MergeRule::Counter,
            Operation::Insert(_) | Operation::Remove(_) => MergeRule::Set,
        };
        let rule = held_rule.or(request.rule).unwrap_or(default_rule);
        let own = || current.iter().filter(|c| c.stamp.owner == log.owner && !c.absent);
        let stamp = Stamp { owner: log.owner, life: log.generation, version };
        let absent = matches!(request.operation, Operation::Unset);
        // The hybrid clock does not follow a write that is more than a minute ahead.
        let highest = held.iter().map(|c| c.clock).filter(|c| c >> 16 <= request.wall_ms + 60_000).max().unwrap_or(0);
        let clock = if rule == MergeRule::Latest { (request.wall_ms << 16).max(highest + 1) } else { 0 };
        let (replaced, value) = (BTreeMap::new(), Vec::new());
        let (added, elements, removed) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        let mut new = Contribution { stamp, rule, absent, clock, replaced, value, added, elements, removed };
        for c in held.iter().filter(|c| absent || rule.replaces() || c.absent || c.stamp.owner == log.owner) {
            new.add_replaced(c.log(), c.stamp.version);
            c.replaced.iter().for_each(|(log, version)| new.add_replaced(*log, *version));
        }
        let removed: BTreeSet<Stamp> = current.iter().flat_map(|c| c.removed.iter().copied()).inserted();
        let is_present = |insertion: &Stamp| !removed.contains(insertion);
        if !absent {
            new.added = own().flat_map(|c| c.added.clone()).inserted();
            new.removed = own().flat_map(|c| c.removed.clone()).inserted();
            new.elements =
                own().flat_map(|c| c.elements.clone()).filter(|(insertion, _)| is_present(insertion)).inserted();
        }
        match request.operation {
            Operation::Unset => {}
            Operation::Set(value) => {
                // A contribution has only one value, so the values that its writer has taken over become its own.
                let is_taken_over = |c: &&&Contribution| request.taken_over.iter().any(|copy| copy.covers(&c.stamp));
                let included = own().chain(current.iter().filter(is_taken_over).filter(|c| !c.absent));
                new.value = included.fold(value, |combined, c| combine(rule, combined, c.value.clone()));
            }
            Operation::Add(delta) => drop(new.added.insert(stamp, delta)),
            Operation::Insert(element) => {
                new.elements.retain(|_, other| *other != element);
                new.elements.insert(stamp, element);
            }
            Operation::Remove(element) => {
                new.elements.retain(|_, other| *other != element);
                let others = current.iter().filter(|c| c.stamp.owner != log.owner).flat_map(|c| &c.elements);
                let insertions = others
                    .filter(|(insertion, other)| **other == element && is_present(insertion))
                    .map(|(insertion, _)| *insertion);
                new.removed.extend(insertions);
            }
        }
        all.push(new);
    }

    /// Returns an error message for the first shared key that has a wrong value at a node.
    pub fn wrong(&self, received: &ReceivedWrites, unsets: &Unsets, node: &Node) -> Option<String> {
        let is_certain = |key: &[u8]| !unsets.may_be_undone(key, received) && !self.has_lost_takeover(key, received);
        self.contributions.iter().filter(|(key, _)| is_certain(key)).find_map(|(key, all)| {
            // After a takeover, members forget the log of the writer. The write then counts as arrived if a
            // contribution has a copy of it.
            let is_copied = |c: &Contribution| node.shared_writes(key).any(|(_, write)| write.covers(&c.stamp));
            let has_arrived = |c: &&Contribution| received.contains(c.log(), c.stamp.version) || is_copied(c);
            let held: Vec<&Contribution> = all.iter().filter(has_arrived).collect();
            let has_lost_successor = |c: &Contribution| {
                all.iter().any(|other| other.follows(c) && !held.iter().any(|h| h.stamp == other.stamp))
            };
            if held.iter().any(|c| received.ambiguous.contains(&c.log()) || has_lost_successor(c)) {
                return None;
            }
            let current: Vec<Contribution> = not_replaced(&held).iter().map(|c| c.without_unset(&held)).collect();
            let current: Vec<&Contribution> = current.iter().collect();
            let got = Value::at(node, key);
            // After some time, nodes forget the removal of a value. So two values are correct: the one that is computed
            // with the removals, and the one without them.
            let without_removals: Vec<&Contribution> = current.iter().filter(|c| !c.absent).copied().collect();
            let expected = value(&current);
            let is_correct = got == expected
                || got == value(&without_removals)
                || self.outlasts_unset(key, &got, &held, &without_removals);
            (!is_correct).then(|| format!("holds {got:?} as {}, not {expected:?}", key.escape_ascii()))
        })
    }

    /// Returns an error message for the first shared key whose value at `node` is not the one at `other`.
    pub fn difference(&self, node: &Node, other: &Node) -> Option<String> {
        self.contributions.keys().find_map(|key| {
            let (got, theirs) = (Value::at(node, key), Value::at(other, key));
            (got != theirs).then(|| format!("holds {got:?} as {}, but another member {theirs:?}", key.escape_ascii()))
        })
    }
}

/// Combines two values of a key, from one writer or from two. Returns the greater value for [`MergeRule::Max`], the
/// smaller one for [`MergeRule::Min`], and `a` for all other rules.
fn combine(rule: MergeRule, a: Vec<u8>, b: Vec<u8>) -> Vec<u8> {
    match rule {
        MergeRule::Max if greater(&b, &a) => b,
        MergeRule::Min if greater(&a, &b) => b,
        MergeRule::Max | MergeRule::Min | MergeRule::Conflict | MergeRule::Latest => a,
        MergeRule::Counter | MergeRule::Set => a,
    }
}

/// Computes the value of a key from the writers' contributions. `current` must not include contributions that another
/// one replaces.
fn value(current: &[&Contribution]) -> Value {
    let present: Vec<&Contribution> = current.iter().filter(|c| !c.absent).copied().collect();
    let Some(first) = present.first() else { return Value::Absent };
    match first.rule {
        MergeRule::Conflict => {
            let values: BTreeSet<Vec<u8>> = present.iter().map(|c| c.value.clone()).inserted();
            let is_unanimous = values.len() == 1 && present.len() == current.len();
            if is_unanimous { Value::Bytes(first.value.clone()) } else { Value::Conflict(values) }
        }
        MergeRule::Latest => {
            let last = current.iter().max_by_key(|c| (c.clock, c.stamp)).unwrap_or(first);
            if last.absent { Value::Absent } else { Value::Bytes(last.value.clone()) }
        }
        rule @ (MergeRule::Max | MergeRule::Min) => {
            let all = present.iter().map(|c| c.value.clone());
            Value::Bytes(all.reduce(|a, b| combine(rule, a, b)).unwrap_or_default())
        }
        MergeRule::Counter => {
            let all: BTreeMap<Stamp, i64> = present.iter().flat_map(|c| c.added.clone()).inserted();
            Value::Number(all.values().sum())
        }
        MergeRule::Set => {
            let removed: BTreeSet<Stamp> = present.iter().flat_map(|c| c.removed.clone()).inserted();
            let all = present.iter().flat_map(|c| &c.elements).filter(|(insertion, _)| !removed.contains(insertion));
            Value::Set(all.map(|(_, element)| element.clone()).inserted())
        }
    }
}
