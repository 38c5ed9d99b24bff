//! Publishes rumors through an agent's control socket. Requests are sent on schedule, even if earlier ones have not
//! been answered. The answers are read at the same time.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bruit_agent::protocol::load::Published;
use bruit_agent::protocol::measuring::{PAUSE_MAX, Pacer};
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Next, Publish, Refused, Request, Sender, line, parse};
use bruit_agent::terminal::failure::Failure;
use serde::Deserialize;

use super::Agent;
use crate::load::reader::PATIENCE;
use crate::load::{Load, Progress, TOPIC};

/// If the publisher is late and several requests are due, it sends at most this many of them together.
const TOGETHER_MAX: u64 = 32;

/// The sequence numbers of the published rumors with their scheduled times, sorted by sequence number.
#[derive(Debug, Default)]
pub struct Meant(Vec<(u64, Duration)>);

impl Meant {
    /// Returns the scheduled time of a rumor, or `None` if this load test has not published it.
    pub fn of(&self, sequence: u64) -> Option<Duration> {
        let found = self.0.binary_search_by_key(&sequence, |(sequence, _)| *sequence).ok()?;
        self.0.get(found).map(|(_, meant)| *meant)
    }
}

/// The connection through which rumors are published.
pub struct Publisher {
    client: Client,
    sender: Sender,
    request: Vec<u8>,
}

/// How many requests have been sent, and whether these are all. The thread that reads the answers needs this to know
/// when it has read all of them.
#[derive(Debug, Default)]
struct Sent {
    requests: AtomicU64,
    all: AtomicBool,
}

/// The field that this module reads from the answer to a `publish` request.
#[derive(Deserialize)]
struct Taken {
    sequence: u64,
}

impl Publisher {
    /// Connects to an agent.
    pub fn new(load: &Load, agent: &Agent) -> Result<Self, Failure> {
        let client = Client::open(agent.path.clone())?;
        // All payloads are equal. The rumors are told apart by their sequence numbers.
        let request = line(&Request::Publish(Publish {
            topic: TOPIC.to_owned(),
            class: load.class,
            payload: Some("*".repeat(load.size)),
            payload_hex: None,
        }));
        Ok(Self { sender: client.sender()?, client, request: request.into_bytes() })
    }

    /// Publishes rumors on schedule. Rumors that are late are sent together.
    ///
    /// # Errors
    /// If the agent has gone or does not answer, or if it refuses the very first rumor.
    pub fn publish(self, load: &Load, start: Instant, progress: &Progress) -> Result<(Published, Meant), Failure> {
        let Self { mut client, mut sender, request } = self;
        let sent = &Sent::default();
        std::thread::scope(|scope| {
            let writer = scope.spawn(move || {
                let published = send(load, &mut sender, &request, start, progress, sent);
                sent.all.store(true, Ordering::Release);
                published
            });
            let answers = super::ends_all(progress, read_answers(load, &mut client, sent, progress));
            let published = writer.join().expect("a writer does not panic");
            let (Answers { meant, counts }, Published { given_up, latest_us, .. }) = (answers?, published?);
            Ok((Published { given_up, latest_us, ..counts }, meant))
        })
    }
}

fn send(
    load: &Load,
    sender: &mut Sender,
    request: &[u8],
    start: Instant,
    progress: &Progress,
    sent: &Sent,
) -> Result<Published, Failure> {
    let requests = request.repeat(TOGETHER_MAX as usize);
    let mut pacer = Pacer::new(load.schedule(), start);
    while !pacer.is_over() && !progress.is_over() {
        pacer.wait(Duration::MAX);
        if pacer.give_up_after(load.given_up_after() + PAUSE_MAX) {
            break;
        }
        let together = pacer.batch(TOGETHER_MAX).len();
        sender.send(&requests[..request.len() * together])?;
        pacer.note_delay();
        pacer.done.published += together as u64;
        sent.requests.store(pacer.done.published, Ordering::Release);
        progress.published.store(pacer.done.published, Ordering::Relaxed);
    }
    Ok(pacer.done)
}

#[derive(Debug, Default)]
struct Answers {
    meant: Meant,
    counts: Published,
}

fn read_answers(load: &Load, client: &mut Client, sent: &Sent, progress: &Progress) -> Result<Answers, Failure> {
    let (schedule, mut answers) = (load.schedule(), Answers::default());
    let (mut answered, mut answered_at) = (0, Instant::now());
    loop {
        // Read `all` before `requests`. If `all` says that every request has been sent, `requests` has its final value.
        let all = sent.all.load(Ordering::Acquire);
        let waiting = sent.requests.load(Ordering::Acquire) > answered;
        if !waiting && (all || progress.is_over()) {
            return Ok(answers);
        }
        match client.answer_within(PATIENCE)? {
            Next::Line(line) => {
                answers.take(schedule.due(answered), &line)?;
                (answered, answered_at) = (answered + 1, Instant::now());
            }
            Next::Closed => return Err(client.closed()),
            Next::Nothing if waiting && answered_at.elapsed() > ANSWER_WITHIN => return Err(client.silent()),
            Next::Nothing => {}
        }
    }
}

impl Answers {
    fn take(&mut self, meant: Duration, line: &str) -> Result<(), Failure> {
        if let Ok(taken) = serde_json::from_str::<Taken>(line) {
            self.meant.0.push((taken.sequence, meant));
            self.counts.published += 1;
            return Ok(());
        }
        let no = Failure::from(parse::<Refused>(line)?);
        if self.meant.0.is_empty() {
            // The agent has not accepted any rumor yet, so the load is not the reason for the refusal. All later rumors
            // would be refused as well.
            return Err(no);
        }
        self.counts.refuse(no.cause);
        Ok(())
    }
}
