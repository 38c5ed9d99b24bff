//! Carries out, in the event loop, the calls that read or write replicated state. Answers are copied into the buffer
//! that came with the call.

use super::Change;
use super::calls::{Answer, Ask, CALLS, Call, LoopSide, OpKind};
use super::encode::{
    put_aggregate, put_estimate, put_folding, put_shared, put_surveyed, put_suspicions, put_unable, put_value,
    put_zones,
};
use crate::net::error::CommandError;
use crate::node::{Input, Node, SharedOp, SharedWrite, Write};
use crate::state::Stamp;
use crate::time::Instant;

/// The highest number of keys that one request for all keys with a prefix looks at. Without this limit, the search for
/// a rare prefix would hold up the event loop.
const LOOKED_AT_PER_CALL: usize = 1_024;

impl LoopSide {
    pub(in crate::net) const fn memory_bytes(changes: usize) -> usize {
        // A queue has an extra word for each slot.
        CALLS * (size_of::<Call>() + size_of::<usize>()) + changes * (size_of::<Change>() + size_of::<usize>())
    }

    pub(in crate::net) fn is_called(&self) -> bool {
        !self.calls.is_empty()
    }

    /// Carries out the next request of a handle to read or write replicated state. Returns `false` when none waits.
    /// Calls `before_answer` before the handle learns of the result.
    pub(in crate::net) fn answer_one(&mut self, now: Instant, node: &mut Node, before_answer: impl Fn(&Node)) -> bool {
        let Ok(Call { ask, said, mut room, reply }) = self.calls.try_recv() else { return false };
        let result = carry_out(now, node, ask, &said, &mut room);
        before_answer(node);
        // The channel has room for the only answer that it ever gets. So this fails only if the caller has stopped
        // waiting.
        drop(reply.try_send(Answer { result, room, _said: said }));
        true
    }

    /// Puts a change into the queue. If the queue is full, the change is lost and counted. As soon as there is room, a
    /// marker with the number of lost changes comes before the next change. Returns the number of changes lost.
    pub(in crate::net) fn tell(&mut self, change: Change) -> u64 {
        let lost = if let Change::Resync { lost } = change { lost } else { 1 };
        if self.report_lost_items() && self.changes.try_send(change).is_ok() {
            return 0;
        }
        self.lost += lost;
        lost
    }

    /// If the reader has lost changes of watched keys, queues a marker with their number. Returns `false` if the queue
    /// has no room for the marker yet.
    pub(in crate::net) fn report_lost_items(&mut self) -> bool {
        if self.lost > 0 && self.changes.try_send(Change::Resync { lost: self.lost }).is_ok() {
            self.lost = 0;
        }
        self.lost == 0
    }
}

fn carry_out(
    now: Instant,
    node: &mut Node,
    ask: Ask,
    said: &[u8],
    room: &mut Vec<u8>,
) -> Result<Option<u32>, CommandError> {
    let input = match ask {
        Ask::Write { key_len, removed, class, durable, ttl } => {
            let (key, value) = said.split_at(key_len);
            Input::Write(Write { key, value: (!removed).then_some(value), class, durable, ttl })
        }
        Ask::WriteShared { key_len, op, rule, class, wall_ms, host_ms, is_beside, ttl } => {
            let (key, said) = said.split_at(key_len);
            let op = match op {
                OpKind::Set => SharedOp::Set(said),
                OpKind::Unset => SharedOp::Unset,
                OpKind::Add(delta) => SharedOp::Add(delta),
                OpKind::Insert => SharedOp::Insert(said),
                OpKind::Remove => SharedOp::Remove(said),
            };
            let write = SharedWrite { key, op, rule, class, wall_ms };
            node.set_wall_clock(host_ms);
            if is_beside {
                return node.write_shared_beside(now, &write, ttl).map(|()| None).map_err(CommandError::Refused);
            }
            if let Some(ttl) = ttl {
                let written = node.write_shared_with_ttl(now, &write, ttl);
                return written.map(|()| None).map_err(CommandError::Refused);
            }
            Input::WriteShared(write)
        }
        Ask::Watch => Input::Watch(said),
        Ask::Unwatch => Input::Unwatch(said),
        Ask::WatchKey => return node.watch_key(now, said).map(|()| None).map_err(CommandError::Refused),
        Ask::UnwatchKey => {
            node.unwatch_key(now, said);
            return Ok(None);
        }
        Ask::Of { owner } => {
            let fits = node.state(now, owner, said).is_none_or(|view| put_value(room, &view));
            debug_assert!(fits, "there is room for the longest");
            return Ok(None);
        }
        Ask::At(changed) => {
            let fits = node.state_at(now, &changed).is_none_or(|view| put_value(room, &view));
            debug_assert!(fits, "there is room for the longest");
            return Ok(None);
        }
        Ask::From { place } => return Ok(list(now, node, place, said, room)),
        Ask::Survey(of) => {
            let (owner, life, version) = of.unwrap_or_else(|| node.last_write());
            Input::Survey { owner, life, version }
        }
        Ask::SurveyStored(of) => {
            let (owner, life, version) = of.unwrap_or_else(|| node.last_write());
            return node
                .survey_stored(now, Stamp { owner, life, version })
                .map(|()| None)
                .map_err(CommandError::Refused);
        }
        Ask::UnableToStore => return Ok(if put_unable(room, node) { None } else { Some(0) }),
        Ask::EndSurvey => Input::EndSurvey,
        Ask::Reset => Input::ResetState,
        Ask::Contribute(value) => Input::Contribute { name: said, value },
        Ask::Aggregate { key_len, zone } => {
            let (key, name) = said.split_at(key_len);
            // The handle took these bytes from a `str`, so they are valid UTF-8.
            let zone = if zone { core::str::from_utf8(name).ok() } else { None };
            let fits = put_aggregate(room, &node.aggregate(now, key, zone));
            debug_assert!(fits, "there is room for the longest");
            return Ok(None);
        }
        Ask::Zones => {
            let fits = put_zones(room, now, node);
            debug_assert!(fits, "there is room for the most zones");
            return Ok(None);
        }
        Ask::Folding => {
            put_folding(room, node.folding());
            return Ok(None);
        }
        Ask::Suspicions => {
            put_suspicions(room, node);
            return Ok(None);
        }
        Ask::Estimate => {
            let fits = node.estimate(said).is_none_or(|estimate| put_estimate(room, &estimate));
            debug_assert!(fits, "there is room for it");
            return Ok(None);
        }
        Ask::Surveyed => return Ok(if put_surveyed(room, node) { None } else { Some(0) }),
        Ask::Shared => return Ok(if put_shared(room, node, said) { None } else { Some(0) }),
    };
    node.handle_input(now, input).map(|()| None).map_err(CommandError::Refused)
}

/// Copies the entries whose keys begin with `prefix`, from slot `place` on. Returns the slot at which the next request
/// has to continue, or `None` when no entries are left.
fn list(now: Instant, node: &Node, mut place: u32, prefix: &[u8], room: &mut Vec<u8>) -> Option<u32> {
    for _ in 0..LOOKED_AT_PER_CALL {
        let (at, view) = node.next_state_from(now, place)?;
        if view.key.starts_with(prefix) && !put_value(room, &view) {
            return Some(at);
        }
        place = at + 1;
    }
    Some(place)
}
