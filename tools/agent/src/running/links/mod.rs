//! Finds out who hears whom, for the picture on the page.
//!
//! A node's own data cannot show that. It exchanges datagrams with few members, and indirect probes hide a broken link.
//! So the agent whose page is open lets a `sample` of the members call each other, in a `round` of questions. `verdict`
//! judges each link by their reports, and `findings` puts the faults into sentences. Nothing is sent unless somebody
//! requests the picture.

mod answering;
mod asking;
mod findings;
mod messages;
mod picture;
mod round;
mod sample;
mod verdict;

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bruit::net::Asked;
use bruit_config::Settings;
use serde::Serialize;

use crate::running::context::Context;
use crate::running::convert;
use crate::running::threads::{locked, thread};
use answering::Answerer;
use asking::Asker;
pub use messages::TOPIC;
use picture::Picture;
use verdict::Failures;

/// The shortest time between the end of a round and the next one, however many requests arrive.
const PAUSE: Duration = Duration::from_secs(5);
/// The results of a round are discarded if no other has begun within this time.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// This agent's part in the tests of links: its own rounds, and its answers to those of others.
#[derive(Debug)]
pub struct Links {
    asker: Asker,
    answerer: Arc<Answerer>,
    rounds: Mutex<Rounds>,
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
        let asker = Asker::new(cx, settings.protocol.ack_ceiling);
        Self { answerer: Arc::new(Answerer::new(asker.clone())), asker, rounds: Mutex::default() }
    }

    /// Answers a question of a round.
    pub fn on_question(&self, asked: Asked) {
        self.answerer.begin(asked);
    }

    /// Returns the last picture at once, and begins the next round if it is due.
    pub fn look(self: &Arc<Self>) -> Document {
        let mut rounds = locked(&self.rounds);
        let age = rounds.last.as_ref().map(|(at, _)| at.elapsed());
        if !rounds.is_running && age.is_none_or(|age| age >= PAUSE) {
            if age.is_some_and(|age| age >= KEPT_FOR) {
                (rounds.last, rounds.failures) = (None, Failures::default());
            }
            let links = Arc::clone(self);
            // If no thread can be started, the next request tries again.
            rounds.is_running = thread("links", move || links.run()).is_ok();
        }
        let (age_ms, picture) = rounds.last.clone().map(|(at, it)| (convert::millis(at.elapsed()), it)).unzip();
        Document { schema: 1, rounds: rounds.finished, age_ms, picture }
    }

    fn run(&self) {
        let handle = &self.asker.cx.handle;
        let (mut members, total) = sample::choose(handle);
        let reports = round::run(&self.asker, &mut members);
        sample::update(handle, &mut members);
        let (mut rounds, now) = (locked(&self.rounds), Instant::now());
        let links = rounds.failures.judge(&members, &reports, now);
        let findings = findings::of(&members, &links);
        rounds.last = Some((now, Picture { total, members, links, findings }));
        (rounds.is_running, rounds.finished) = (false, rounds.finished + 1);
    }
}
