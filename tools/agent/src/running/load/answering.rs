//! Answers the questions of an agent that leads a load test. The first one starts a thread, which ends with the run.
//!
//! A run ends for this agent with its report. Nobody announces that a run was given up: an agent that hears nothing of it
//! for a while asks the leader.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use bruit::net::Asked;
use bruit::{Name, Question, Unanswered};

use super::Loads;
use super::part::{Part, SETTLE_EVERY, cannot};
use crate::protocol::load::{Phase, QUESTION_TOPIC, Reply, Run, TTL};
use crate::running::threads::{locked, thread};
use crate::terminal::output;

/// How often to look whether the rumors have begun to arrive, or have ceased.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long to wait for a leader to say whether its run goes on.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(2);

/// Handles a question about a run.
pub fn on_question(loads: &Arc<Loads>, asked: Asked) {
    let Ok(run) = serde_json::from_slice::<Run>(asked.payload()) else { return };
    let is_own = asked.from() == loads.handle.name();
    match loads.led() {
        // This confirms the run to its agents, and refuses any other.
        Some(led) if run.phase != Phase::Report => reply(asked, cannot(led, "it leads a load test")),
        Some(_) | None if is_own || run.phase == Phase::Count => reply(asked, Vec::new()),
        Some(_) | None => enqueue(loads, (asked, run)),
    }
}

fn reply(asked: Asked, answer: Vec<u8>) {
    // This fails only if the node has ended.
    let _ = asked.reply(answer);
}

/// Passes a question to the thread. Without a thread it is dropped, and the leader reports that this agent is silent.
fn enqueue(loads: &Arc<Loads>, question: (Asked, Run)) {
    let mut queue = locked(&loads.questions);
    if queue.is_none() {
        let ((sender, questions), loads) = (channel(), Arc::clone(loads));
        *queue = thread("load", move || take_part(&loads, &questions)).ok().map(|_| sender);
    }
    if let Some(sender) = &*queue {
        let _ = sender.send(question);
    }
}

/// Takes part in runs until there is none, and no question waits.
fn take_part(loads: &Loads, questions: &Receiver<(Asked, Run)>) {
    let mut present: Option<Counting<'_>> = None;
    loop {
        let question = if let Some(counting) = &present {
            questions.recv_timeout(if counting.asked.is_some() { SETTLE_EVERY } else { LOOK_EVERY }).ok()
        } else {
            let mut queue = locked(&loads.questions);
            let Ok(question) = questions.try_recv() else { return *queue = None };
            Some(question)
        };
        if let Some((asked, run)) = question {
            present = answer(loads, present, asked, run);
        }
        present = present.and_then(|counting| counting.go_on(loads));
    }
}

/// Handles a question, and returns the run in which this agent takes part afterwards.
fn answer<'a>(loads: &'a Loads, present: Option<Counting<'a>>, asked: Asked, run: Run) -> Option<Counting<'a>> {
    let leader = asked.from();
    let is_same = |counting: &Counting<'_>| (counting.leader, counting.run.run) == (leader, run.run);
    let present = match present {
        Some(counting) if is_same(&counting) && run.phase == Phase::Report => {
            return Some(Counting { run, asked: Some(asked), ..counting });
        }
        // A leader has only one run at a time.
        other => other.filter(|it| run.phase != Phase::Prepare || it.leader != leader && it.is_running(loads)),
    };
    match Part::begin(loads, leader.id(), &run) {
        Ok(part) => {
            reply(asked, Reply { run: run.run, ..Reply::default() }.encode(&[]));
            Some(Counting { part, leader, run, confirmed: Instant::now(), asked: None })
        }
        Err(why) => {
            reply(asked, cannot(run.run, why));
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
    /// The question for the report, once it has come.
    asked: Option<Asked>,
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
            reply(asked, report);
            return None;
        }
        let last = self.part.last_arrival();
        if last.is_none() {
            self.part.restart_counters();
        }
        if last.map_or(self.confirmed, |last| last.max(self.confirmed)).elapsed() < TTL {
            return Some(self);
        }
        self.is_running(loads).then(|| Self { confirmed: Instant::now(), ..self })
    }

    /// Asks the leader whether the run goes on. One that is too busy to answer gets the benefit of the doubt.
    fn is_running(&self, loads: &Loads) -> bool {
        let payload = output::json(&Run { phase: Phase::Count, ..self.run.clone() });
        let question = Question::new(QUESTION_TOPIC, &payload).to(self.leader.as_str()).timeout(CONFIRMED_WITHIN);
        match loads.handle.ask(question).ok().and_then(|mut answers| answers.next()).map(|answer| answer.result) {
            Some(Ok(answer)) => Reply::decode(&answer).is_some_and(|(reply, _)| reply.run == self.run.run),
            Some(Err(why)) => matches!(why, Unanswered::Silent | Unanswered::Busy),
            None => false,
        }
    }
}
