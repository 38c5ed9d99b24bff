//! Carries out the requests of a round: reads packet counters, calls members, and relays.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use bruit::net::Asked;
use bruit::{Name, NodeId, Unanswered};

use super::asking::{Asker, Outcome};
use super::messages::{CALL_TOPIC, Call, Request, TOPIC, write_numbers};
use crate::running::threads::{locked, thread};

/// The most requests that are carried out at the same time. Further ones are declined.
const WORKERS_MAX: usize = 16;

/// The state of the requests that are being carried out.
#[derive(Debug)]
pub struct Answerer {
    asker: Asker,
    workers: AtomicUsize,
    /// Held while this agent calls members, so that the rounds of several pages do not take all room for questions.
    calling: Mutex<()>,
}

/// The permission to carry out one request.
struct Worker(Arc<Answerer>);

impl Drop for Worker {
    fn drop(&mut self) {
        self.0.workers.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Answerer {
    pub const fn new(asker: Asker) -> Self {
        Self { asker, workers: AtomicUsize::new(0), calling: Mutex::new(()) }
    }

    /// Carries out a request on a thread of its own, since it may wait for seconds. Dropping the question declines it.
    pub fn begin(self: &Arc<Self>, asked: Asked) {
        let (others, worker) = (self.workers.fetch_add(1, Ordering::Relaxed), Worker(Arc::clone(self)));
        let Some(request) = Request::parse(asked.payload()).filter(|_| others < WORKERS_MAX) else { return };
        let end = Instant::now() + asked.time_left();
        let _ = thread("links-answer", move || {
            if let Some(answer) = worker.answer(&request, end) {
                // This fails only if the asker has given up.
                let _ = asked.reply(answer);
            }
        });
    }
}

impl Worker {
    fn answer(&self, request: &Request, end: Instant) -> Option<Vec<u8>> {
        let asker = &self.0.asker;
        match request {
            Request::Count(ids) => asker.cx.handle.packet_counters(ids).ok().map(write_numbers),
            // Leave time for the answer to travel.
            Request::Call(ids) => Some(self.call(ids, end.checked_sub(asker.patience / 2)?)),
            Request::Relay(to, request) => {
                let question = (self.find(&[*to]).remove(to)?.0, request.to_bytes());
                asker.ask(TOPIC, &[question], end.checked_duration_since(Instant::now())?, end).pop()??.ok()
            }
        }
    }

    /// Calls the members, and returns a [`Call`] for each.
    fn call(&self, ids: &[NodeId], end: Instant) -> Vec<u8> {
        let (asker, _calling) = (&self.0.asker, locked(&self.0.calling));
        let (handle, known) = (&asker.cx.handle, self.find(ids));
        let (zone, links) = (handle.info().zone, handle.setup().zone_links);
        let questions: Vec<_> = ids.iter().filter_map(|id| Some((known.get(id)?.0, Vec::new()))).collect();
        let mut outcomes = asker.ask(CALL_TOPIC, &questions, asker.patience, end).into_iter();
        let call = |id| match known.get(id) {
            Some((_, theirs)) => {
                let is_limited = *theirs != zone && links.between(&zone, theirs).bytes_per_second > 0;
                call_of(outcomes.next().flatten(), is_limited)
            }
            None => Call::Unsure,
        };
        ids.iter().map(call).map(|call| call as u8).collect()
    }

    /// Returns the name and the zone of those members that this node knows.
    fn find(&self, ids: &[NodeId]) -> HashMap<NodeId, (Name, String)> {
        let mut known = HashMap::new();
        self.0.asker.cx.handle.visit_members(|member| {
            if ids.contains(&member.id) {
                known.extend(Name::new(member.name).map(|name| (member.id, (name, member.zone.to_owned()))));
            }
        });
        known
    }
}

/// Interprets the outcome of a call. On a link with a limit of bytes, the node may have held the call back.
fn call_of(outcome: Outcome, is_limited: bool) -> Call {
    match outcome {
        Some(Ok(_) | Err(Unanswered::NoHandler | Unanswered::Busy)) => Call::Answered,
        Some(Err(Unanswered::Silent)) if !is_limited => Call::Silent,
        Some(Err(Unanswered::Dead)) => Call::Down,
        Some(Err(_)) | None => Call::Unsure,
    }
}
