//! Carries out, in the event loop, the calls that read or write replicated state. Answers are copied into the buffer
//! that came with the call.

use super::calls::{Answer, CALLS, Call, LoopSide, OpKind, Query, StateRequest, Update, attribute_changes};
use super::encode::{
    put_aggregate, put_estimate, put_folding, put_packet_counters, put_shared, put_surveyed, put_suspicions,
    put_unable, put_value, put_zones,
};
use crate::net::error::CommandError;
use crate::net::values::keys::Change;
use crate::node::{Input, Node};
use crate::state::{SharedOp, SharedWrite, Stamp, Write};
use crate::types::{Instant, Refusal};

/// The highest number of keys that one prefix query scans. Without this limit, the search for
/// a rare prefix would hold up the event loop.
const SCANNED_PER_CALL: usize = 1_024;

impl LoopSide {
    pub(crate) const fn memory_bytes(changes: usize) -> usize {
        // A queue has an extra word for each slot.
        CALLS * (size_of::<Call>() + size_of::<usize>()) + changes * (size_of::<Change>() + size_of::<usize>())
    }

    pub(crate) fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }

    /// Carries out the next request of a handle to read or write replicated state. Returns `false` when none waits.
    /// Calls `before_answer` before the handle learns of the result.
    pub(crate) fn answer_one(&mut self, now: Instant, node: &mut Node, before_answer: impl Fn(&Node)) -> bool {
        let Ok(Call { request, payload, mut answer_buffer, reply }) = self.calls.try_recv() else { return false };
        let result = match request {
            StateRequest::Update(update) => {
                apply(now, node, update, &payload).map(|()| None).map_err(CommandError::Refused)
            }
            StateRequest::Query(query) => Ok(answer(now, node, query, &payload, &mut answer_buffer)),
        };
        before_answer(node);
        // The channel has room for the only answer that it ever gets. So this fails only if the caller has stopped
        // waiting.
        drop(reply.try_send(Answer { result, answer_buffer, _payload: payload }));
        true
    }

    /// Puts a change into the queue. If the queue is full, the change is lost and counted. As soon as there is room, a
    /// marker with the number of lost changes comes before the next change. Returns the number of changes lost.
    pub(crate) fn queue_change(&mut self, change: Change) -> u64 {
        let lost = if let Change::Resync { lost } = change { lost } else { 1 };
        if self.report_lost_items() && self.changes.try_send(change).is_ok() {
            return 0;
        }
        self.lost += lost;
        lost
    }

    /// Whether changes of watched keys wait for the reader.
    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// If the reader has lost changes of watched keys, queues a marker with their number. Returns `false` if the queue
    /// has no room for the marker yet.
    pub(crate) fn report_lost_items(&mut self) -> bool {
        if self.lost > 0 && self.changes.try_send(Change::Resync { lost: self.lost }).is_ok() {
            self.lost = 0;
        }
        self.lost == 0
    }
}

/// Carries out a request that changes the node.
fn apply(now: Instant, node: &mut Node, update: Update, payload: &[u8]) -> Result<(), Refusal> {
    let input = match update {
        Update::Write { key_len, removed, class, durable, ttl } => {
            let (key, value) = payload.split_at(key_len);
            Input::Write(Write { key, value: (!removed).then_some(value), class, durable, ttl })
        }
        Update::WriteAll { is_group } => return node.write_all(now, attribute_changes(payload), is_group),
        Update::WriteShared { key_len, op, rule, class, wall_ms, host_ms, is_beside, ttl } => {
            let (key, value) = payload.split_at(key_len);
            let write = SharedWrite { key, op: shared_op(op, value), rule, class, wall_ms };
            node.set_wall_clock(host_ms);
            match ttl {
                _ if is_beside => return node.write_shared_beside(now, &write, ttl),
                Some(ttl) => return node.write_shared_with_ttl(now, &write, ttl),
                None => Input::WriteShared(write),
            }
        }
        Update::Watch => Input::Watch(payload),
        Update::Unwatch => Input::Unwatch(payload),
        Update::WatchKey => return node.watch_key(now, payload),
        Update::UnwatchKey => {
            node.unwatch_key(now, payload);
            return Ok(());
        }
        Update::Survey(of) => {
            let (owner, generation, version) = of.unwrap_or_else(|| node.last_write());
            Input::Survey { owner, life: generation, version }
        }
        Update::SurveyStored(of) => {
            let (owner, generation, version) = of.unwrap_or_else(|| node.last_write());
            return node.survey_stored(now, Stamp { owner, life: generation, version });
        }
        Update::EndSurvey => Input::EndSurvey,
        Update::Reset => Input::ResetState,
        Update::Contribute(value) => Input::Contribute { name: payload, value },
    };
    node.handle_input(now, input)
}

const fn shared_op(op: OpKind, value: &[u8]) -> SharedOp<'_> {
    match op {
        OpKind::Set => SharedOp::Set(value),
        OpKind::Unset => SharedOp::Unset,
        OpKind::Add(delta) => SharedOp::Add(delta),
        OpKind::Insert => SharedOp::Insert(value),
        OpKind::Remove => SharedOp::Remove(value),
    }
}

/// Writes the answer to a query into `buffer`. Returns what [`Answer::result`] describes.
fn answer(now: Instant, node: &mut Node, query: Query, payload: &[u8], buffer: &mut Vec<u8>) -> Option<u32> {
    let fits = match query {
        Query::ValuesFrom(slot) => return list(now, node, slot, payload, buffer),
        // These four answers grow with the cluster. If one does not fit, the handle asks again with a larger buffer.
        Query::Shared => return (!put_shared(buffer, node, payload)).then_some(0),
        Query::Surveyed => return (!put_surveyed(buffer, node)).then_some(0),
        Query::UnableToStore => return (!put_unable(buffer, node)).then_some(0),
        Query::PacketCounters => return (!put_packet_counters(buffer, node, payload)).then_some(0),
        Query::ValueOf(owner) => node.state(now, owner, payload).is_none_or(|view| put_value(buffer, &view)),
        Query::ValueAt(changed) => node.state_at(now, &changed).is_none_or(|view| put_value(buffer, &view)),
        Query::Aggregate { key_len, zone } => {
            let (key, name) = payload.split_at(key_len);
            // The handle took these bytes from a `str`, so they are valid UTF-8.
            let zone = if zone { core::str::from_utf8(name).ok() } else { None };
            put_aggregate(buffer, &node.aggregate(now, key, zone))
        }
        Query::MayHoldFence(id) => {
            buffer.extend(node.may_hold_fence(now, id).then_some(1));
            true
        }
        Query::Zones => put_zones(buffer, now, node),
        Query::Folding => put_folding(buffer, node.folding()),
        Query::Estimate => node.estimate(payload).is_none_or(|estimate| put_estimate(buffer, &estimate)),
        Query::Suspicions => {
            put_suspicions(buffer, node);
            true
        }
    };
    debug_assert!(fits, "the buffer has room for the longest answer to {query:?}");
    None
}

/// Copies the entries whose keys begin with `prefix`, from slot `slot` on. Returns the slot at which the next request
/// has to continue, or `None` when no entries are left.
fn list(now: Instant, node: &Node, mut slot: u32, prefix: &[u8], buffer: &mut Vec<u8>) -> Option<u32> {
    for _ in 0..SCANNED_PER_CALL {
        let (at, view) = node.next_state_from(now, slot)?;
        if view.key.starts_with(prefix) && !put_value(buffer, &view) {
            return Some(at);
        }
        slot = at + 1;
    }
    Some(slot)
}
