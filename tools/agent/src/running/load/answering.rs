//! Answers the queries of an agent that leads a load test. The first one starts a thread, which ends with the run.
//!
//! A run ends for this agent with its report. Nobody announces that a run was given up: an agent that hears nothing of it
//! for a while asks the leader.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use bruit::{Name, Unanswered};

use super::Loads;
use super::part::{Part, SETTLE_EVERY};
use crate::protocol::load::{Phase, Reply, Run, TTL};
use crate::running::queries::{self, Received};
use crate::running::threads::{locked, thread};

/// How often to look whether the rumors have begun to arrive, or have ceased.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long to wait for a leader to say whether its run goes on.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(2);

/// Handles a query about a run.
pub fn on_query(loads: &Arc<Loads>, received: Received<Run>) {
    let (phase, is_own) = (received.query.phase, received.asker() == loads.cx.handle.name());
    match loads.led() {
        Some(_) if is_own && received.query.has_several && phase != Phase::Count => enqueue(loads, received),
        // This confirms the run to its agents, and refuses any other.
        Some(led) if phase != Phase::Report => refuse(received, led, "it leads a load test".to_owned()),
        Some(_) | None if is_own || phase == Phase::Count => received.reply(&None),
        Some(_) | None => enqueue(loads, received),
    }
}

/// Replies that this agent cannot take part.
fn refuse(received: Received<Run>, run: u32, why: String) {
    received.reply(&Some(Reply { run, cannot: Some(why), ..Reply::default() }));
}

/// Passes a query to the thread. Without a thread it is dropped, and the leader reports that this agent is silent.
fn enqueue(loads: &Arc<Loads>, received: Received<Run>) {
    let mut queue = locked(&loads.queries);
    if queue.is_none() {
        let ((sender, waiting), loads) = (channel(), Arc::clone(loads));
        *queue = thread("load", move || take_part(&loads, &waiting)).ok().map(|_| sender);
    }
    if let Some(sender) = &*queue {
        let _ = sender.send(received);
    }
}

/// Takes part in runs until there is none, and no query waits.
fn take_part(loads: &Loads, waiting: &Receiver<Received<Run>>) {
    let mut present: Option<Counting<'_>> = None;
    loop {
        let received = if let Some(counting) = &present {
            waiting.recv_timeout(if counting.asked.is_some() { SETTLE_EVERY } else { LOOK_EVERY }).ok()
        } else {
            let mut queue = locked(&loads.queries);
            let Ok(received) = waiting.try_recv() else { return *queue = None };
            Some(received)
        };
        if let Some(received) = received {
            present = answer(loads, present, received);
        }
        present = present.and_then(|counting| counting.go_on(loads));
    }
}

/// Handles a query, and returns the run in which this agent takes part afterwards.
fn answer<'a>(loads: &'a Loads, present: Option<Counting<'a>>, received: Received<Run>) -> Option<Counting<'a>> {
    let (leader, run) = (received.asker(), received.query.clone());
    let is_same = |counting: &Counting<'_>| (counting.leader, counting.run.run) == (leader, run.run);
    let present = match present {
        Some(counting) if is_same(&counting) && run.phase == Phase::Report => {
            return Some(Counting { run, asked: Some(received), ..counting });
        }
        Some(mut counting) if is_same(&counting) && matches!(run.phase, Phase::Publish | Phase::Progress) => {
            let part = &mut counting.part;
            received.reply(&Some(if run.phase == Phase::Publish { part.publish(&run) } else { part.progress(&run) }));
            return Some(Counting { confirmed: Instant::now(), ..counting });
        }
        // A leader has only one run at a time.
        other => other.filter(|it| run.phase != Phase::Prepare || it.leader != leader && it.is_running(loads)),
    };
    match Part::begin(loads, leader, &run) {
        Ok(part) => {
            received.reply(&Some(Reply { run: run.run, ..Reply::default() }));
            Some(Counting { part, leader, run, confirmed: Instant::now(), asked: None })
        }
        Err(why) => {
            refuse(received, run.run, why);
            present
        }
    }
}

/// The run in which this agent takes part.
struct Counting<'a> {
    part: Part<'a>,
    leader: Name,
    run: Run,
    /// When the leader last said that the run goes on.
    confirmed: Instant,
    /// The query for the report, once it has come.
    asked: Option<Received<Run>>,
}

impl Counting<'_> {
    /// Does what is due. Returns `None` if the run is over.
    fn go_on(mut self, loads: &Loads) -> Option<Self> {
        if let Some(asked) = self.asked.take() {
            let Some(report) = self.part.report(&self.run) else {
                return (!asked.time_left().is_zero()).then_some(Self { asked: Some(asked), ..self });
            };
            // The next run may begin as soon as the leader has the report.
            drop(self);
            asked.reply(&Some(report));
            return None;
        }
        let last = self.part.last_arrival();
        if last.is_none() && !self.part.has_share() {
            self.part.restart_counters();
        }
        // Further publishers would keep each other going without the leader.
        let last = last.filter(|_| !self.part.has_share());
        if last.map_or(self.confirmed, |last| last.max(self.confirmed)).elapsed() < TTL {
            return Some(self);
        }
        self.is_running(loads).then(|| Self { confirmed: Instant::now(), ..self })
    }

    /// Asks the leader whether the run goes on. One that is too busy to answer gets the benefit of the doubt.
    fn is_running(&self, loads: &Loads) -> bool {
        let query = (self.leader, Run { phase: Phase::Count, ..self.run.clone() });
        match queries::ask_each(&loads.cx, &[query], CONFIRMED_WITHIN).pop().flatten() {
            Some(Ok(reply)) => reply.is_some_and(|reply| reply.run == self.run.run),
            Some(Err(why)) => matches!(why, Unanswered::Silent | Unanswered::Busy),
            None => false,
        }
    }
}
