//! Carries the rumors and the additions of [workers](crate::net::Worker) into the event loop.
//!
//! Each worker has queues of its own, so it never meets another thread. The loop takes its rumors at once, and its sums at
//! intervals.

mod additions;
mod lane;

use std::sync::Arc;

use self::additions::{Account, Adder, Sums};
use self::lane::{Receiver, Sender, lane};
use super::publications::Publisher;
use super::shared::Shared;
use crate::events::{Key, Notice};
use crate::net::error::CommandError;
use crate::net::system::clock::wall_ms;
use crate::node::Node;
use crate::rumors::Publication;
use crate::rumors::publish::payload_max;
use crate::state::{SharedOp, SharedWrite};
use crate::types::{Class, Instant, Phase, Refusal, Span, Topic};

/// The most workers of a node.
const WORKERS_MAX: usize = 256;
/// A worker has room for this many rumors of the greatest length.
const RUMORS_QUEUED: usize = 256;
/// The most rumors that a round takes from one worker, and the most sums that it writes.
const RUMORS_PER_ROUND: usize = 256;
const SUMS_PER_ROUND: usize = 64;
/// The time between two passes over the sums. So a worker writes a counter at most a hundred times a second.
const PASS_EVERY: Span = Span::millis(10);
/// The pause before the next attempt, if the node cannot take what waits.
const RETRY: Span = Span::millis(1);
/// The least time between two notices about refused additions.
const REPORT_EVERY: Span = Span::secs(1);
/// The bytes that precede a payload: its topic and its class.
const HEAD: usize = size_of::<u64>() + 1;

/// A worker's ends of its queues.
#[derive(Debug)]
pub(crate) struct Outbox {
    rumors: Sender,
    adder: Adder,
}

/// The event loop's ends of the queues of one worker.
#[derive(Debug)]
pub(crate) struct Intake {
    rumors: Receiver,
    sums: Sums,
}

/// Allocates the queues of a worker.
pub(crate) fn channel(shared: &Shared) -> (Outbox, Box<Intake>) {
    let limits = &shared.fixed.limits;
    let (sender, rumors) = lane(RUMORS_QUEUED, HEAD + payload_max(limits), shared.waker());
    let seed = core::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ());
    let (adder, sums) = additions::table(limits, seed, shared.waker());
    (Outbox { rumors: sender, adder }, Box::new(Intake { rumors, sums }))
}

impl Outbox {
    /// Queues a rumor whose payload has a valid length.
    pub(crate) fn publish(
        &mut self,
        &Publication { topic, class, payload }: &Publication<'_>,
    ) -> Result<(), CommandError> {
        Ok(self.rumors.push([&topic.as_u64().to_le_bytes(), &[class as u8], payload])?)
    }

    /// Adds to a counter whose key has a valid length. `ttl_ms` is 0 for an amount that lasts.
    pub(crate) fn add(&mut self, key: &[u8], amount: i64, ttl_ms: u32) -> Result<(), CommandError> {
        self.adder.add(Account { key, ttl_ms }, amount)
    }
}

fn publication_in(record: &[u8]) -> Option<Publication<'_>> {
    let (&[topic @ .., class], payload) = record.split_first_chunk::<HEAD>()?;
    Some(Publication { topic: Topic::from_u64(u64::from_le_bytes(topic)), class: Class::from_code(class)?, payload })
}

/// The workers of one node.
#[derive(Debug)]
pub(crate) struct Workers {
    #[expect(clippy::vec_box, reason = "a node without workers then has only the pointers")]
    all: Vec<Box<Intake>>,
    publisher: Arc<Publisher>,
    /// The index of the worker whose rumors are taken first, so that none starves when room is short.
    turn: usize,
    next_pass: Instant,
    /// The time of the next step, if no worker wakes the event loop for it.
    due: Option<Instant>,
    /// Whether a handover waits for the marked rumors and sums.
    is_flushing: bool,
    is_closed: bool,
    /// The notice about the additions that were refused since the last one, and the earliest time for it.
    refused: Option<Notice>,
    next_report: Instant,
    /// The number of refused writes that the event loop has not counted yet.
    pub refusals: u64,
}

impl Workers {
    pub(crate) const MEMORY_BYTES: usize = WORKERS_MAX * size_of::<Box<Intake>>();

    pub(crate) fn new(publisher: Arc<Publisher>) -> Self {
        Self {
            all: Vec::with_capacity(WORKERS_MAX),
            publisher,
            turn: 0,
            next_pass: Instant::ZERO,
            due: None,
            is_flushing: false,
            is_closed: false,
            refused: None,
            next_report: Instant::ZERO,
            refusals: 0,
        }
    }

    /// Takes a new worker out of `intake`. Leaves one there that has finished, if there is such, for the caller to free.
    pub(crate) fn add(&mut self, intake: &mut Option<Box<Intake>>) -> Result<(), Refusal> {
        if self.is_closed {
            return Err(Refusal::NotRunning);
        }
        let finished = self.all.iter().position(|it| it.rumors.is_finished() && it.sums.keys.is_finished());
        if finished.is_none() && self.all.len() == WORKERS_MAX {
            return Err(Refusal::TooManyWorkers { max: WORKERS_MAX as u32 });
        }
        let former = finished.map(|at| self.all.swap_remove(at));
        self.all.extend(core::mem::replace(intake, former));
        Ok(())
    }

    /// Takes some rumors and sums. Returns whether the node has got writes.
    pub(crate) fn take_some(&mut self, now: Instant, node: &mut Node) -> bool {
        if self.all.is_empty() {
            return false;
        }
        let rumors_due = self.take_rumors(now);
        if now >= self.next_pass && !self.has_marked_sums() && self.all.iter().any(|it| it.sums.keys.len() > 0) {
            self.next_pass = now + PASS_EVERY;
            self.all.iter_mut().for_each(|it| it.sums.keys.mark());
        }
        // No caller waits for these writes, so they outlast any search for the seeds. Only a handover ends that.
        let is_early =
            node.is_getting_ready() && !self.is_closed || node.phase() == Phase::Joining && !self.is_flushing;
        let waits = is_early || node.is_amid_write() || node.has_many_unsets();
        let writes = self.has_marked_sums() && !waits;
        if writes {
            self.write_sums(node, now, SUMS_PER_ROUND);
        }
        let busy = self.all.iter().filter(|it| !it.sums.keys.is_idle()).count();
        let sums_due = match (self.has_marked_sums(), waits) {
            (true, true) => Some(now + if is_early { PASS_EVERY } else { RETRY }),
            (true, false) => Some(now),
            (false, _) => (busy > 0).then_some(self.next_pass),
        };
        self.due = rumors_due.into_iter().chain(sums_due).min();
        writes
    }

    /// Moves rumors into the node's queue of publications, which numbers them. Returns when to go on.
    fn take_rumors(&mut self, now: Instant) -> Option<Instant> {
        let (count, mut due) = (self.all.len(), None::<Instant>);
        self.turn = (self.turn + 1) % count;
        for at in (self.turn..count).chain(0..self.turn) {
            let rumors = &mut self.all[at].rumors;
            let mut is_stuck = false;
            if rumors.len() > 0 {
                let mut queue = self.publisher.try_lock();
                for _ in 0..RUMORS_PER_ROUND {
                    let Some(publication) = rumors.first().and_then(publication_in) else { break };
                    is_stuck = queue.as_mut().and_then(|queue| queue.put(&publication)).is_none();
                    if is_stuck {
                        break;
                    }
                    rumors.remove_first();
                }
            }
            if !rumors.is_idle() {
                due = due.into_iter().chain([if is_stuck { now + RETRY } else { now }]).min();
            }
        }
        due
    }

    fn has_marked_sums(&self) -> bool {
        self.all.iter().any(|it| it.sums.keys.has_marked())
    }

    /// Writes up to `max` of the marked sums.
    fn write_sums(&mut self, node: &mut Node, now: Instant, mut max: usize) {
        let wall_ms = wall_ms();
        node.set_wall_clock(wall_ms);
        for Intake { sums, .. } in self.all.iter_mut().map(Box::as_mut) {
            while max > 0 && sums.keys.has_marked() {
                max -= 1;
                sums.take(|Account { key, ttl_ms }, amount| {
                    let write =
                        SharedWrite { key, op: SharedOp::Add(amount), rule: None, class: Class::Urgent, wall_ms };
                    let ttl = (ttl_ms > 0).then(|| Span::millis(ttl_ms.into()));
                    if let Err(cause) = node.write_any_shared(now, &write, ttl, false) {
                        self.refusals += 1;
                        note_refusal(&mut self.refused, key, amount, cause);
                    }
                });
            }
        }
    }

    /// Returns the notice about refused additions, if one is due.
    pub(crate) fn take_notice(&mut self, now: Instant) -> Option<Notice> {
        let notice = self.refused.take_if(|_| now >= self.next_report || self.is_closed)?;
        self.next_report = now + REPORT_EVERY;
        Some(notice)
    }

    /// Returns the time of the next step.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due.into_iter().chain(self.refused.as_ref().map(|_| self.next_report)).min()
    }

    /// Returns the number of rumors that wait.
    pub(crate) fn rumors(&self) -> u32 {
        self.all.iter().map(|it| it.rumors.len() as u32).sum()
    }

    /// Whether the node has taken all that the workers had queued at the first of these calls. The next call after `true`
    /// begins anew. With `is_last`, the workers can queue nothing more.
    pub(crate) fn flush(&mut self, is_last: bool) -> bool {
        if !self.is_flushing || is_last && !self.is_closed {
            self.mark_all(is_last);
        }
        self.is_flushing = self.has_marked_sums() || self.all.iter().any(|it| it.rumors.has_marked());
        !self.is_flushing
    }

    fn mark_all(&mut self, closes: bool) {
        self.is_closed |= closes;
        for lane in self.all.iter_mut().flat_map(|it| [&mut it.rumors, &mut it.sums.keys]) {
            if closes {
                lane.close();
            }
            lane.mark();
        }
    }

    /// Refuses all further calls of the workers, and writes their sums, because the node leaves or ends.
    pub(crate) fn close(&mut self, now: Instant, node: &mut Node) {
        self.mark_all(true);
        self.write_sums(node, now, usize::MAX);
    }
}

fn note_refusal(notice: &mut Option<Notice>, key: &[u8], refused: i64, cause: Refusal) {
    let first = Notice::AdditionsRefused { key: Key::of_entry(key), cause, writes: 0, amount: 0 };
    if let Notice::AdditionsRefused { writes, amount, .. } = notice.get_or_insert(first) {
        *writes += 1;
        *amount = amount.saturating_add(refused);
    }
}
