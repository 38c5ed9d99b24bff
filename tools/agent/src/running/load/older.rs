//! Takes part in the load test of a command or an agent that knows no questions, and so uses attributes.
//!
//! The first change of the attribute with the run starts a thread. It writes a reply when the run asks for one, and ends
//! when no member has a run any more. If the publisher or its client dies, the run expires.

use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Handle, KeyChange, Value};
use bruit::{Class, NodeId, Refusal, Span, Write};

use super::Loads;
use super::part::{Part, SETTLE_EVERY, cannot};
use crate::protocol::load::{Phase, REPLY_KEY, RUN_KEY, Reply, Run, TTL};
use crate::running::threads::{locked, thread};

/// How often to check whether the present load test has expired.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// When the publisher of a load test has read an agent's reply, the agent replaces it by an empty one with this time to
/// live.
const EMPTY_TTL: Duration = Duration::from_secs(1);
/// How long an agent goes on counting rumors after the description of the load test has disappeared.
const MISSED_FOR: Duration = Duration::from_secs(10);

/// The state of the thread.
#[derive(Debug, Default)]
pub struct Following {
    /// Whether the thread exists that takes part in the load tests of other members.
    runs: bool,
    /// Whether a load test has begun, changed or ended since the thread that takes part in it last checked.
    has_changed: bool,
}

impl Loads {
    /// With a `patience`, waits up to that time for a load test to change, and returns `true`. With `None`, returns at
    /// once whether one has changed since the last call. If it returns `false`, the calling thread must end.
    fn goes_on(&self, patience: Option<Duration>) -> bool {
        let mut following = locked(&self.following);
        if let Some(patience) = patience {
            let nothing = |following: &mut Following| !following.has_changed;
            let waited = self.changed.wait_timeout_while(following, patience, nothing);
            following = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        following.runs = patience.is_some() || following.has_changed;
        following.has_changed = false;
        following.runs
    }
}

/// Handles a change of an attribute that may describe a run.
pub fn on_attribute(loads: &Arc<Loads>, change: &KeyChange) {
    if change.member.is_none_or(|name| name == loads.handle.name()) {
        return;
    }
    let mut following = locked(&loads.following);
    following.has_changed = true;
    if !following.runs {
        let follower = Arc::clone(loads);
        // Without a thread, this agent does not reply, and the publisher reports that.
        following.runs = thread("load", move || follow(&follower)).is_ok();
    }
    drop(following);
    loads.changed.notify_one();
}

/// Takes part in the load tests of other members until there are none.
fn follow(loads: &Loads) {
    let mut part: Option<Participation<'_>> = None;
    loop {
        let mut patience = part.as_mut().and_then(Participation::play);
        if patience.is_none() {
            // End the participation in the old load test before joining the next one, because ending it deletes the
            // count.
            drop(part.take());
            part = Participation::of_any(loads);
            patience = part.as_mut().and_then(Participation::play);
        }
        if !loads.goes_on(patience) {
            return;
        }
    }
}

/// Returns a member that runs a load test, and the description of the test. Ignores this node's own load test.
fn any_run(handle: &Handle) -> Option<(NodeId, Run)> {
    let values = handle.values(RUN_KEY.as_bytes()).ok()?;
    values.iter().filter(|value| value.owner != handle.id()).find_map(|value| Some((value.owner, read(value)?)))
}

/// Reads the description of a load test from the value of an attribute. Returns `None` if the value is not such a
/// description, if it is meant only for older agents, or if its time to live is missing or longer than [`TTL`].
fn read(value: &Value) -> Option<Run> {
    let expires = !value.shared && value.ttl.is_some_and(|ttl| ttl <= TTL);
    serde_json::from_slice::<Run>(&value.value).ok().filter(|run| expires && !run.for_older)
}

/// This agent's participation in one load test.
struct Participation<'a> {
    loads: &'a Loads,
    publisher: NodeId,
    run: u32,
    /// The count, or the reason why this agent cannot count.
    part: Result<Part<'a>, String>,
    /// When this agent last read the description of the load test.
    seen: Instant,
    /// Whether the publisher has begun to publish.
    has_begun: bool,
    /// The reply with the final figures, once the agent has finished counting.
    report: Option<Vec<u8>>,
    /// The last reply that this agent has written for the publisher.
    said: Option<Vec<u8>>,
}

impl<'a> Participation<'a> {
    /// Begins to take part in a load test that another member runs, if there is one.
    fn of_any(loads: &'a Loads) -> Option<Self> {
        let (publisher, run) = any_run(&loads.handle)?;
        let (part, seen) = (Part::begin(loads, publisher, &run), Instant::now());
        Some(Self { loads, publisher, run: run.run, part, seen, has_begun: false, report: None, said: None })
    }

    /// Does what the publisher of the load test asks for. Returns the longest time to wait before the next call, or
    /// `None` if the load test is over.
    fn play(&mut self) -> Option<Duration> {
        let handle = &self.loads.handle;
        let run = match handle.value(self.publisher, RUN_KEY.as_bytes()) {
            Ok(Some(value)) => read(&value).filter(|run| run.run == self.run)?,
            // In an overloaded cluster, the load test can seem to have expired, or its publisher to be dead. So go on
            // for a while.
            Ok(None) | Err(_) => {
                let goes_on = self.seen.elapsed() < MISSED_FOR && any_run(handle).is_none();
                return goes_on.then_some(LOOK_EVERY);
            }
        };
        self.seen = Instant::now();
        let reply = match (&mut self.part, run.phase) {
            (Err(why), _) => Some(cannot(run.run, why)),
            (Ok(_), Phase::Prepare) => Some(Reply { run: run.run, ..Reply::default() }.encode(&[])),
            (Ok(part), Phase::Count) => {
                if !std::mem::replace(&mut self.has_begun, true) {
                    part.restart_counters();
                }
                None
            }
            (Ok(part), Phase::Report) => {
                self.report = self.report.take().or_else(|| part.report(&run));
                self.report.clone()
            }
        };
        let settles = run.phase == Phase::Report && reply.is_none();
        let is_said = if run.asks(self.loads.handle.id()) {
            reply.is_none_or(|reply| self.say(&reply, TTL))
        } else {
            // The publisher has read the report. Replace it by an empty reply that expires soon, because every member
            // stores a copy of each report.
            self.report.is_none() || self.said != self.report || self.say(&[], EMPTY_TTL)
        };
        Some(if settles || !is_said { SETTLE_EVERY } else { LOOK_EVERY })
    }

    /// Replies to the publisher. Returns `false` if the event loop is too busy, so that the caller has to try again.
    fn say(&mut self, reply: &[u8], ttl: Duration) -> bool {
        if self.said.as_deref() == Some(reply) {
            return true;
        }
        let handle = &self.loads.handle;
        let mut written = write(handle, REPLY_KEY, reply, ttl);
        if let Err(CommandError::Refused(refusal @ (Refusal::ValueTooLong { .. } | Refusal::StateFull { .. }))) =
            written
        {
            written = write(handle, REPLY_KEY, &cannot(self.run, refusal), ttl);
        }
        if matches!(written, Err(CommandError::QueueFull | CommandError::NoAnswer)) {
            return false;
        }
        // Any other error would occur again, so do not retry. The publisher then reports that this agent does not
        // answer.
        self.said = Some(reply.to_vec());
        true
    }
}

/// Writes an attribute that reaches all members at once, and expires after `ttl`.
pub fn write(handle: &Handle, key: &str, value: &[u8], ttl: Duration) -> Result<(), CommandError> {
    let ttl = Some(Span::millis(ttl.as_millis() as u64));
    let (key, class) = (key.as_bytes(), Class::Urgent);
    handle.write(&Write { key, value: Some(value), class, durable: false, ttl })
}
