//! The agent's calls for shared keys. It writes many in one call of the event loop, and shows the ages of writes.

use core::ops::Range;
use std::sync::Arc;

use super::shared_reads::Found;
use super::{Handle, shared_reads};
use crate::net::channels::calls::Turn;
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::system::clock::wall_ms;
use crate::net::values::Merged;
use crate::node::Node;
use crate::state::shared::set_elements::CHUNK;
use crate::state::{SharedOp, SharedValue, SharedWrite, is_control};
use crate::types::{Class, MergeRule, Refusal, Span};

/// The most writes in one call of the event loop. Each takes a few microseconds.
const WRITES_PER_CALL: usize = 16;

/// A write to a shared key that owns its bytes. See [`SharedWrite`].
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct KeyWrite {
    pub key: Vec<u8>,
    pub op: KeyOp,
    pub rule: Option<MergeRule>,
    pub class: Class,
    pub ttl: Option<Span>,
}

/// The operation of a [`KeyWrite`]. See [`SharedOp`].
#[doc(hidden)]
#[derive(Clone, Debug)]
pub enum KeyOp {
    Set(Vec<u8>),
    /// See [`Node::write_shared_beside`].
    SetBeside(Vec<u8>),
    Add(i64),
    /// Adds the amount that a counter lacks of this total.
    BringTo(i64),
    Insert(Vec<u8>),
    Remove(Vec<u8>),
}

/// The rule of a key after a write, and the generation and version of this node's contribution.
type Outcome = (Option<MergeRule>, (u32, u64));

/// The value of a key, if it is a counter.
#[derive(Clone, Copy)]
struct Sum(Option<i64>);

impl Handle {
    /// Makes the writes in their order, and returns the outcome of each. A refused write does not stop the others. The caller
    /// decides whether a key may begin with `bruit.`.
    #[doc(hidden)]
    #[must_use]
    pub fn write_all_shared(&self, writes: &Arc<[KeyWrite]>) -> Vec<Result<Outcome, CommandError>> {
        self.let_get_ready();
        let has_total = writes.iter().any(|write| matches!(write.op, KeyOp::BringTo(_)));
        // Otherwise two imports could read the same sum, and both add the difference.
        let _only_one = has_total.then(|| self.0.import.locked());
        let (mut outcomes, mut sum) = (Vec::with_capacity(writes.len()), None);
        while outcomes.len() < writes.len() {
            let part = outcomes.len()..writes.len().min(outcomes.len() + WRITES_PER_CALL);
            let end = part.end;
            match self.write_some_shared(writes, part, sum.take()) {
                Ok(done) => outcomes.extend(done.into_iter().map(|one| one.map_err(CommandError::Refused))),
                Err(error) => outcomes.resize(end, Err(error)),
            }
            let Some(write) = writes[..end].get(outcomes.len()) else { continue };
            if let KeyOp::Remove(element) = &write.op {
                let (key, op) = (&write.key, SharedOp::Remove(element));
                let removal = SharedWrite { key, op, rule: write.rule, class: write.class, wall_ms: wall_ms() };
                let last = |()| self.0.state.call(|turn| turn.node.last_shown_write());
                let stamp = self.remove_in_steps(&removal, element).and_then(last);
                outcomes.push(stamp.map(|stamp| (Some(MergeRule::Set), (stamp.life, stamp.version))));
                continue;
            }
            match shared_reads::shared(&self.0, &write.key).map(|key| key.map(|(key, _)| key.value)) {
                Ok(Some(Merged::Number(number))) => sum = Some(Sum(Some(number))),
                Ok(Some(_) | None) => sum = Some(Sum(None)),
                Err(error) => outcomes.push(Err(error)),
            }
        }
        let written = writes.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_ok());
        if let Some(key) = written.map(|(write, _)| &write.key).max_by_key(|key| is_control(key)) {
            self.0.viewer.catch_up_with(key);
        }
        outcomes
    }

    /// Removes an element that many members have inserted: reads their additions, and removes a chunk of them in each step.
    /// The set has the element until the last step.
    pub(super) fn remove_in_steps(&self, write: &SharedWrite<'_>, element: &[u8]) -> Result<(), CommandError> {
        let (additions, mut done) = (shared_reads::additions(&self.0, write.key, element)?, 0);
        let (key, element, SharedWrite { rule, class, wall_ms, .. }) = (write.key.to_vec(), element.to_vec(), *write);
        let result = self.0.state.call_in_steps(move |turn| {
            let write = SharedWrite { key: &key, op: SharedOp::Remove(&element), rule, class, wall_ms };
            let chunk = &additions[done..additions.len().min(done + CHUNK)];
            done += chunk.len();
            let result = turn.node.remove_additions(turn.now, &write, chunk);
            (result.is_err() || done == additions.len()).then_some(result)
        });
        result?.map_err(CommandError::Refused)
    }

    /// Makes a part of the writes in one call, and ends before one that needs steps. `sum` is the present value of the first
    /// write's counter, if the caller has read it in steps.
    fn write_some_shared(
        &self,
        writes: &Arc<[KeyWrite]>,
        part: Range<usize>,
        mut sum: Option<Sum>,
    ) -> Result<Vec<Result<Outcome, Refusal>>, CommandError> {
        let (writes, mut done) = (Arc::clone(writes), Vec::with_capacity(part.len()));
        let wall_ms = wall_ms();
        self.0.state.call(move |turn| {
            turn.node.set_wall_clock(wall_ms);
            for write in &writes[part.clone()] {
                if sum.is_none() && write.needs_steps(turn.node) {
                    break;
                }
                done.push(write.carry_out(turn, wall_ms, sum.take()).map(|()| write.outcome(turn.node)));
            }
            core::mem::take(&mut done)
        })
    }

    /// Like [`Handle::shared`], also at a node that is not ready, with the age, the class and the time to live of each contribution. Their stamps cannot
    /// identify them, since each log of a process numbers its own writes.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn shared_with_writes(&self, key: &[u8]) -> Result<Option<Found>, CommandError> {
        shared_reads::shared(&self.0, key)
    }

    /// Like [`Handle::shared_with_writes`], for the first of some keys and as many more as one call of the event loop takes.
    ///
    /// # Errors
    /// When the event loop does not accept or answer the request.
    #[doc(hidden)]
    pub fn some_shared<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> Result<Vec<Option<Found>>, CommandError> {
        shared_reads::some_shared(&self.0, keys)
    }
}

impl KeyWrite {
    /// Whether the write depends on the entries of many writers.
    fn needs_steps(&self, node: &Node) -> bool {
        match &self.op {
            KeyOp::BringTo(_) => shared_reads::is_large(node, &self.key),
            KeyOp::Remove(element) => self.ttl.is_none() && node.has_many_additions(&self.key, element),
            KeyOp::Set(_) | KeyOp::SetBeside(_) | KeyOp::Add(_) | KeyOp::Insert(_) => false,
        }
    }

    fn carry_out(&self, turn: &mut Turn<'_>, wall_ms: u64, sum: Option<Sum>) -> Result<(), Refusal> {
        let write = |op| SharedWrite { key: &self.key, op, rule: self.rule, class: self.class, wall_ms };
        let op = match &self.op {
            KeyOp::Set(value) | KeyOp::SetBeside(value) => SharedOp::Set(value),
            KeyOp::Add(amount) => SharedOp::Add(*amount),
            KeyOp::Insert(element) => SharedOp::Insert(element),
            KeyOp::Remove(element) => SharedOp::Remove(element),
            KeyOp::BringTo(total) => return bring_to(turn, &write(SharedOp::Unset), sum, *total, self.ttl),
        };
        turn.node.write_any_shared(turn.now, &write(op), self.ttl, matches!(self.op, KeyOp::SetBeside(_)))
    }

    fn outcome(&self, node: &Node) -> Outcome {
        let Some(rule) = node.written_rule(&self.key) else { return Outcome::default() };
        // An import may have written nothing. It reports this node's entry, unless that takes long to find.
        if node.may_be_large(&self.key) && (!matches!(self.op, KeyOp::BringTo(_)) || self.needs_steps(node)) {
            let stamp = node.last_shown_write();
            let is_element = matches!(self.op, KeyOp::Insert(_) | KeyOp::Remove(_));
            return (Some(if is_element { MergeRule::Set } else { rule }), (stamp.life, stamp.version));
        }
        let me = node.me().id;
        let own = node.shared_contributions(&self.key).filter(|held| held.stamp.owner == me);
        (Some(rule), own.map(|held| (held.stamp.life, held.stamp.version)).max().unwrap_or_default())
    }
}

/// Sets the counter that `unset` names to `total`, by adding the difference. Without a `sum`, reads it.
fn bring_to(
    turn: &mut Turn<'_>,
    unset: &SharedWrite<'_>,
    sum: Option<Sum>,
    total: i64,
    ttl: Option<Span>,
) -> Result<(), Refusal> {
    let Sum(present) = sum.unwrap_or_else(|| match turn.node.merged(unset.key) {
        Some((_, SharedValue::Number(present))) => Sum(Some(present)),
        Some(_) | None => Sum(None),
    });
    let mut write = |op| {
        let ttl = ttl.filter(|_| op != SharedOp::Unset);
        turn.node.write_any_shared(turn.now, &SharedWrite { op, ..*unset }, ttl, false)
    };
    let added = match present {
        None => return write(SharedOp::Add(total)),
        Some(present) if present == total => return Ok(()),
        // A saturated counter does not show its true sum, so the difference is unknown.
        Some(i64::MIN | i64::MAX) => None,
        Some(present) => total.checked_sub(present).map(|rest| write(SharedOp::Add(rest))),
    };
    match added {
        None | Some(Err(Refusal::CounterOverflow)) => write(SharedOp::Unset).and_then(|()| write(SharedOp::Add(total))),
        Some(done) => done,
    }
}
