//! Carries out the requests of a round: reads packet counters, calls members, and relays.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bruit::net::Links;
use bruit::{LinkStats, Name, NodeId, Unanswered};

use super::messages::{Call, MEMBERS_MAX, Ping, Reply, Request, Task};
use crate::running::context::Context;
use crate::running::queries::{self, Outcome, Received};
use crate::running::threads::{locked, thread};

/// The most requests that are carried out at the same time. Further ones are declined.
const WORKERS_MAX: usize = 16;

/// The number of polls that find out whether a link loses any packets, and of the further ones that measure how many.
const FIRST_POLLS: u32 = 12;
const FURTHER_POLLS: u32 = 60;
/// The pause between two polls. The answers to closer ones could be combined into one.
const POLL_EVERY: Duration = Duration::from_millis(2);

/// The state of the requests that are being carried out.
#[derive(Debug)]
pub struct Answerer {
    cx: Context,
    /// The time limit for a call.
    patience: Duration,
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
    pub fn new(cx: &Context, patience: Duration) -> Self {
        Self { cx: cx.clone(), patience, workers: AtomicUsize::new(0), calling: Mutex::new(()) }
    }

    /// Carries out a request on a thread of its own, since it may wait for seconds.
    pub fn begin(self: &Arc<Self>, received: Received<Request>) {
        let (others, worker) = (self.workers.fetch_add(1, Ordering::Relaxed), Worker(Arc::clone(self)));
        if others >= WORKERS_MAX || received.query.ids.len() > MEMBERS_MAX {
            return;
        }
        let end = Instant::now() + received.time_left();
        let _ = thread("links-answer", move || {
            if let Some(reply) = worker.0.answer(&received.query, end) {
                received.reply(&reply);
            }
        });
    }

    fn answer(&self, request: &Request, end: Instant) -> Option<Reply> {
        if let Some(to) = request.relay_to.map(NodeId::from_u64) {
            let relayed = (self.find(&[to]).remove(&to)?.0, Request { relay_to: None, ..request.clone() });
            let left = end.checked_duration_since(Instant::now())?;
            return queries::ask_each_until(&self.cx, &[relayed], left, end).pop()??.ok();
        }
        let ids: Vec<NodeId> = request.ids.iter().copied().map(NodeId::from_u64).collect();
        match request.task {
            Task::Count => self.cx.handle.packet_counters(&ids).ok().map(Reply::Counters),
            // Leave time for the reply to travel.
            Task::Call => Some(self.call(&ids, end.checked_sub(self.patience / 2)?)),
        }
    }

    /// Calls the members, and measures the loss on the links to them.
    fn call(&self, ids: &[NodeId], end: Instant) -> Reply {
        let _calling = locked(&self.calling);
        let (handle, known) = (&self.cx.handle, self.find(ids));
        let (zone, links) = (handle.info().zone, handle.setup().zone_links);
        let is_limited = |theirs: &String| *theirs != zone && links.between(&zone, theirs).bytes_per_second > 0;
        let mut polled: Vec<NodeId> =
            known.iter().filter(|(_, (_, zone))| !is_limited(zone)).map(|(id, _)| *id).collect();
        let before = handle.links().unwrap_or_default();
        self.sound(&polled, FIRST_POLLS, end);
        let pings: Vec<_> = ids.iter().filter_map(|id| Some((known.get(id)?.0, Ping))).collect();
        let mut outcomes = queries::ask_each_until(&self.cx, &pings, self.patience, end).into_iter();
        let call =
            |id| known.get(id).map_or(Call::Unsure, |(_, zone)| call_of(outcomes.next().flatten(), is_limited(zone)));
        let calls: Vec<Call> = ids.iter().map(call).collect();

        let first = since(&before, handle.links().unwrap_or_default());
        let is_clean = |link: &LinkStats| link.lost == 0 && link.sent >= u64::from(FIRST_POLLS / 2);
        let has_answered = |id: &NodeId| ids.iter().zip(&calls).any(|called| called == (id, &Call::Answered));
        polled.retain(|id| has_answered(id) && !first.to.get(id).is_some_and(is_clean));
        self.sound(&polled, FURTHER_POLLS, end);
        let round_trip = polled.iter().filter_map(|id| first.to.get(id)?.round_trip).max().unwrap_or_default();
        std::thread::sleep(Duration::from(round_trip).min(end.saturating_duration_since(Instant::now())));
        let found = since(&before, handle.links().unwrap_or_default());
        let lossy = ids.iter().map(|id| found.to.get(id).is_some_and(LinkStats::is_lossy)).collect();
        Reply::Calls { calls, lossy, is_left_behind: found.left_behind.contains_key(&handle.name().id()) }
    }

    /// Sends each of the members a number of polls, as far as the time permits.
    fn sound(&self, members: &[NodeId], polls: u32, end: Instant) {
        for _ in 0..polls {
            if members.is_empty() || Instant::now() >= end || self.cx.handle.sound_links(members).is_err() {
                return;
            }
            std::thread::sleep(POLL_EVERY);
        }
    }

    /// Returns the name and the zone of those members that this node knows.
    fn find(&self, ids: &[NodeId]) -> HashMap<NodeId, (Name, String)> {
        let mut known = HashMap::new();
        self.cx.handle.visit_members(|member| {
            if ids.contains(&member.id) {
                known.extend(Name::new(member.name).map(|name| (member.id, (name, member.zone.to_owned()))));
            }
        });
        known
    }
}

/// Leaves out the packets from before the test, so that it shows how the links are now.
fn since(before: &Links, mut links: Links) -> Links {
    for (id, link) in &mut links.to {
        // The node may have forgotten older packets meanwhile.
        if let Some(before) = before.to.get(id).filter(|before| before.sent <= link.sent) {
            link.sent -= before.sent;
            link.lost = link.lost.saturating_sub(before.lost).min(link.sent);
        }
    }
    links
}

/// Interprets the outcome of a call. On a link with a limit of bytes, the node may have held the call back.
fn call_of(outcome: Option<Outcome<Ping>>, is_limited: bool) -> Call {
    match outcome {
        Some(Ok(()) | Err(Unanswered::NoHandler | Unanswered::Busy)) => Call::Answered,
        Some(Err(Unanswered::Silent)) if !is_limited => Call::Silent,
        Some(Err(Unanswered::Dead)) => Call::Down,
        Some(Err(_)) | None => Call::Unsure,
    }
}
