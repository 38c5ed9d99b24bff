//! Asks other agents and collects their replies, for `bruit doctor`, the test of links, load tests, and the list of
//! failures.
//!
//! A query is a [`Question`] whose payload and answer are JSON. Each type of query has a topic of its own, so that a node
//! can answer some and not others.

use std::time::{Duration, Instant};

use bruit::net::{Answer, Answers, Asked};
use bruit::{Name, Question, Unanswered};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::running::context::Context;
use crate::terminal::failure::Failure;
use crate::terminal::output;

/// The most queries that [`ask_each`] keeps open. A node has room for 16 questions of its tools, and several may ask at
/// once.
pub const WINDOW: usize = 6;
/// The longest time until the end of any open query is noticed.
const POLL: Duration = Duration::from_millis(20);

/// A question that one agent puts to others.
pub trait Query: Serialize + DeserializeOwned {
    /// The topic. It begins with `bruit.`, so it takes none of the room for the user's questions.
    const TOPIC: &str;
    /// The answer of one agent.
    type Reply: Serialize + DeserializeOwned;
}

/// The reply of a member, or the reason why there is none.
pub type Outcome<Q> = Result<<Q as Query>::Reply, Unanswered>;

/// Asks all members, this one included. Yields the outcome at each as it arrives. Dropping the iterator cancels the query.
///
/// # Errors
/// If the node is no member, or has no room for the question within `timeout`.
pub fn ask_all<Q: Query>(
    cx: &Context,
    query: &Q,
    timeout: Duration,
) -> Result<impl Iterator<Item = (Name, Outcome<Q>)> + use<Q>, Failure> {
    let payload = output::json(query);
    let answers = cx.handle.ask(Question::new(Q::TOPIC, &payload).timeout(timeout)).map_err(Failure::because)?;
    Ok(answers.map(|answer| (answer.from, outcome::<Q>(answer))))
}

/// Sends each query to its member, a few at a time, and returns the outcomes in the same order. `None` means that a
/// member was not asked, or too late for its silence to count.
pub fn ask_each<Q: Query>(cx: &Context, queries: &[(Name, Q)], timeout: Duration) -> Vec<Option<Outcome<Q>>> {
    ask_each_until(cx, queries, timeout, Instant::now() + time_for(queries.len(), timeout))
}

/// Returns the time in which [`ask_each`] ends, if each of `count` queries takes `timeout`.
pub fn time_for(count: usize, timeout: Duration) -> Duration {
    timeout * (count.div_ceil(WINDOW) as u32 + 1)
}

/// Like [`ask_each`], but returns at `end` at the latest.
pub fn ask_each_until<Q: Query>(
    cx: &Context,
    queries: &[(Name, Q)],
    timeout: Duration,
    end: Instant,
) -> Vec<Option<Outcome<Q>>> {
    let mut outcomes: Vec<_> = queries.iter().map(|_| None).collect();
    let (mut waiting, mut open) = (queries.iter().enumerate(), Vec::<Open>::new());
    while Instant::now() < end && !cx.has_ended() {
        let next = if open.len() < WINDOW { waiting.next() } else { None };
        if let Some((index, (name, query))) = next {
            let (payload, began) = (output::json(query), Instant::now());
            if let Ok(answers) = cx.handle.ask(Question::new(Q::TOPIC, &payload).to(name.as_str()).timeout(timeout)) {
                open.push(Open { index, answers, is_late: began.elapsed() > timeout / 4 });
            }
            continue;
        }
        if open.is_empty() {
            break;
        }
        let mut wait = POLL;
        open.retain_mut(|open| {
            let Some(answer) = open.answers.next_within(std::mem::take(&mut wait)) else {
                return !open.answers.has_ended();
            };
            let counts = !open.is_late || answer.result != Err(Unanswered::Silent);
            outcomes[open.index] = counts.then(|| outcome::<Q>(answer));
            false
        });
    }
    outcomes
}

/// A query of [`ask_each`] that awaits its reply.
struct Open {
    index: usize,
    answers: Answers,
    /// Whether the question has spent much of its time waiting for room.
    is_late: bool,
}

/// Parses an answer. A member that sends anything but a reply is reachable, but has no handler for the query.
fn outcome<Q: Query>(answer: Answer) -> Outcome<Q> {
    serde_json::from_slice(&answer.result?).map_err(|_| Unanswered::NoHandler)
}

/// A query of another agent. Dropping this value declines it.
#[derive(Debug)]
pub struct Received<Q> {
    pub query: Q,
    asked: Asked,
}

impl<Q: Query> Received<Q> {
    /// Parses a question. Declines it if it is malformed.
    pub fn parse(asked: Asked) -> Option<Self> {
        Some(Self { query: serde_json::from_slice(asked.payload()).ok()?, asked })
    }

    /// Returns the name of the agent that asks.
    pub fn asker(&self) -> Name {
        self.asked.from()
    }

    /// Returns the time for which the asker still waits.
    pub fn time_left(&self) -> Duration {
        self.asked.time_left()
    }

    /// Sends the reply.
    pub fn reply(self, reply: &Q::Reply) {
        // This fails only if the asker has given up, or the node has ended.
        let _ = self.asked.reply(output::json(reply));
    }
}
