//! Finds out who hears whom, for the picture on the page and for `bruit doctor`.
//!
//! A node's own data cannot show that. It exchanges datagrams with few members, and indirect probes hide a broken link.
//! So the agent that is asked lets a `sample` of the members call each other, in a `round` of queries. `verdict`
//! judges each link by their reports, and `findings` puts the faults into sentences. Nothing is sent unless somebody
//! requests the picture.

mod answering;
mod findings;
mod messages;
mod picture;
mod round;
mod sample;
mod verdict;

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bruit::Name;
use serde::Serialize;

use crate::config::Settings;
use crate::protocol::examination::TestedLinks;
use crate::running::context::Context;
use crate::running::convert;
use crate::running::queries::Received;
use crate::running::threads::{locked, thread};
use answering::Answerer;
use messages::Request;
use picture::Picture;
use verdict::Failures;

/// The shortest time between the end of a round and the next one for a page, however many requests arrive.
const PAUSE: Duration = Duration::from_secs(5);
/// The results of a round are discarded if no other has begun within this time.
const KEPT_FOR: Duration = Duration::from_secs(30);
/// The shortest time for which a member waits for a response.
const PATIENCE_MIN: Duration = Duration::from_secs(2);

/// This agent's part in the tests of links: its own rounds, and its answers to those of others.
#[derive(Debug)]
pub struct Links {
    cx: Context,
    /// The time limit for one round trip, with several repeats.
    patience: Duration,
    answerer: Arc<Answerer>,
    rounds: Mutex<Rounds>,
    /// Signals the end of a round.
    ended: Condvar,
}

#[derive(Debug, Default)]
struct Rounds {
    is_running: bool,
    finished: u64,
    /// The end of the last round, and its picture.
    last: Option<(Instant, Picture)>,
    failures: Failures,
}

/// The document `/links.json`.
#[derive(Debug, Serialize)]
pub struct Document {
    schema: u32,
    /// The number of rounds that have ended.
    rounds: u64,
    /// The time since the last round has ended.
    age_ms: Option<u64>,
    picture: Option<Picture>,
}

impl Links {
    /// Creates the part of a node with these settings.
    pub fn new(cx: &Context, settings: &Settings) -> Self {
        let patience = PATIENCE_MIN.max(2 * settings.protocol.ack_ceiling);
        Self {
            cx: cx.clone(),
            patience,
            answerer: Arc::new(Answerer::new(cx, patience)),
            rounds: Mutex::default(),
            ended: Condvar::new(),
        }
    }

    /// Answers a query of a round.
    pub fn on_query(&self, received: Received<Request>) {
        self.answerer.begin(received);
    }

    /// Returns the last picture at once, and begins the next round if it is due.
    pub fn look(self: &Arc<Self>) -> Document {
        let mut rounds = locked(&self.rounds);
        if !rounds.is_running && rounds.last.as_ref().is_none_or(|(at, _)| at.elapsed() >= PAUSE) {
            // If no thread can be started, the next request tries again.
            self.begin(&mut rounds, &[]);
        }
        if let Some((_, picture)) = &mut rounds.last {
            sample::forget_changed(&self.cx.handle, picture);
            picture.findings = findings::of(&picture.members, &picture.links);
        }
        let (age_ms, picture) = rounds.last.clone().map(|(at, it)| (convert::millis(at.elapsed()), it)).unzip();
        Document { schema: 1, rounds: rounds.finished, age_ms, picture }
    }

    /// Tests the links now, among a sample that prefers the members `doubted`. Returns `None` if that takes longer than
    /// `timeout`.
    pub fn test(self: &Arc<Self>, doubted: &[Name], timeout: Duration) -> Option<TestedLinks> {
        let (mut rounds, end) = (locked(&self.rounds), Instant::now() + timeout);
        // A round that runs already may have begun before a fault or its repair, so only the own ones count.
        for own_rounds in 0.. {
            let left = end.saturating_duration_since(Instant::now());
            let waited = self.ended.wait_timeout_while(rounds, left, |rounds| rounds.is_running);
            (rounds, _) = waited.unwrap_or_else(PoisonError::into_inner);
            if rounds.is_running {
                return None;
            }
            if own_rounds == 2 || own_rounds == 1 && !rounds.failures.need_another_round() {
                break;
            }
            self.begin(&mut rounds, doubted);
            if !rounds.is_running {
                return None;
            }
        }
        rounds.last.as_ref().map(|(_, picture)| picture.summary())
    }

    /// Starts the thread of a round, if that is possible.
    fn begin(self: &Arc<Self>, rounds: &mut Rounds, doubted: &[Name]) {
        if rounds.last.as_ref().is_some_and(|(at, _)| at.elapsed() >= KEPT_FOR) {
            (rounds.last, rounds.failures) = (None, Failures::default());
        }
        let (links, doubted) = (Arc::clone(self), doubted.to_vec());
        rounds.is_running = thread("links", move || links.run(&doubted)).is_ok();
    }

    fn run(&self, doubted: &[Name]) {
        let handle = &self.cx.handle;
        let (mut members, total) = sample::choose(handle, doubted);
        let reports = round::run(&self.cx, self.patience, &mut members);
        sample::update(handle, &mut members);
        let (mut rounds, now) = (locked(&self.rounds), Instant::now());
        let links = rounds.failures.judge(&members, &reports, now);
        let findings = findings::of(&members, &links);
        rounds.last = Some((now, Picture { total, members, links, findings }));
        (rounds.is_running, rounds.finished) = (false, rounds.finished + 1);
        self.ended.notify_all();
    }
}
