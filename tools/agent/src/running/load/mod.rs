//! Takes part in load tests of the whole cluster; [`crate::protocol::load`] describes the exchange.
//!
//! A run is one load test. The publishing member describes it in an attribute, a replicated key that only this member
//! writes. The first change of such an attribute starts a thread, which counts the rumors of the test. It sends a reply
//! to the publisher when the run asks for one, and ends when no member has a run any more. While there is no run, the
//! agent does no work for load tests. If the publisher or its client dies, the run expires, so nothing has to be
//! cleaned up.

mod count;
mod publish;

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bruit::net::{CommandError, Delivery, Handle, Value};
use bruit::{Class, NodeId, Order, Refusal, Span, Topic, Write};

use crate::protocol::load::{Phase, REPLY_KEY, RUN_KEY, Reply, Run, TOPIC, TTL};
use crate::running::clients::rumor_subscriptions::{RumorSubscription, RumorSubscriptions};
use crate::running::threads::{locked, thread};
use count::Count;
pub use count::cpu_us;
pub use publish::publish;

/// How often to check whether the present load test has expired.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often to look whether all rumors have arrived, once the publisher has finished.
const SETTLE_EVERY: Duration = Duration::from_millis(20);
/// The longest reply of an agent to the publisher of a load test, in bytes. It fits into one datagram.
const REPLY_MAX: usize = 1_000;
/// When the publisher of a load test has read an agent's reply, the agent replaces it by an empty one with this time to
/// live.
const EMPTY_TTL: Duration = Duration::from_secs(1);
/// How long an agent goes on counting rumors after the description of the load test has disappeared.
const MISSED_FOR: Duration = Duration::from_secs(10);

/// The data with which this agent takes part in load tests.
#[derive(Debug)]
pub struct Loads {
    handle: Handle,
    subscriptions: Arc<RumorSubscriptions>,
    following: Mutex<Following>,
    changed: Condvar,
    /// The numbers that this agent counts in the present load test, if there is one.
    count: Mutex<Option<Count>>,
}

#[derive(Debug, Default)]
struct Following {
    /// Whether the thread exists that takes part in the load tests of other members.
    runs: bool,
    /// Whether a load test has begun, changed or ended since the thread that takes part in it last checked.
    has_changed: bool,
}

impl Loads {
    /// Creates the state of an agent that takes part in no load test yet.
    pub fn new(handle: &Handle, subscriptions: &Arc<RumorSubscriptions>) -> Self {
        let (handle, subscriptions) = (handle.clone(), Arc::clone(subscriptions));
        Self { handle, subscriptions, following: Mutex::default(), changed: Condvar::new(), count: Mutex::default() }
    }

    /// Counts a rumor or a reported loss, if a load test is running.
    pub fn count(&self, delivery: &Delivery) {
        if let Some(count) = &mut *locked(&self.count) {
            count.take(delivery);
        }
    }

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

/// Handles a change of a load test. `owner` is the member that runs the test. It is `None` if the agent may have
/// missed changes, because then the test of any member may have changed.
pub fn on_change(loads: &Arc<Loads>, owner: Option<NodeId>) {
    if owner == Some(loads.handle.id()) {
        return;
    }
    let is_quiet = owner.is_none() && any_run(&loads.handle).is_none();
    let mut following = locked(&loads.following);
    following.has_changed = true;
    if !following.runs && !is_quiet {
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
/// description, or if its time to live is missing or longer than [`TTL`].
fn read(value: &Value) -> Option<Run> {
    if value.shared || value.ttl.is_none_or(|ttl| ttl > TTL) { None } else { serde_json::from_slice(&value.value).ok() }
}

/// This agent's participation in one load test. Dropping it ends the subscription and deletes the count.
struct Participation<'a> {
    loads: &'a Loads,
    publisher: NodeId,
    run: u32,
    /// The subscription to the rumors of the load test, or the reason why this agent cannot count them.
    subscription: Result<RumorSubscription<'a>, String>,
    /// When this agent last read the description of the load test.
    seen: Instant,
    /// Whether the publisher has begun to publish.
    has_begun: bool,
    /// When this agent was first asked to report the figures that it has counted.
    reports_since: Option<Instant>,
    /// The reply with the final figures, once the agent has finished counting.
    report: Option<Vec<u8>>,
    /// The last reply that this agent has written for the publisher.
    said: Option<Vec<u8>>,
}

impl Drop for Participation<'_> {
    fn drop(&mut self) {
        *locked(&self.loads.count) = None;
    }
}

impl<'a> Participation<'a> {
    /// Begins to take part in a load test that another member runs, if there is one.
    fn of_any(loads: &'a Loads) -> Option<Self> {
        let handle = &loads.handle;
        let (publisher, run) = any_run(handle)?;
        let subscription = if run.phase == Phase::Prepare {
            *locked(&loads.count) = Some(Count::new(count::counters(handle), publisher, &run));
            loads.subscriptions.add_silent(handle, Topic::new(TOPIC), Order::Arrival).map_err(|error| error.to_string())
        } else {
            Err("restarted or cut off during the run".to_owned())
        };
        let (run, seen) = (run.run, Instant::now());
        let (has_begun, reports_since, report, said) = (false, None, None, None);
        Some(Self { loads, publisher, run, subscription, seen, has_begun, reports_since, report, said })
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
        let reply = Reply { run: run.run, ..Reply::default() };
        let reply = match (&self.subscription, run.phase) {
            (Err(why), _) => Some(Reply { cannot: Some(why.clone()), ..reply }.encode(&[])),
            (Ok(_), Phase::Prepare) => Some(reply.encode(&[])),
            (Ok(_), Phase::Count) => {
                self.begin();
                None
            }
            (Ok(_), Phase::Report) => {
                self.settle(&run);
                self.report.clone()
            }
        };
        let is_said = if run.asks(self.loads.handle.id()) {
            reply.is_none_or(|reply| self.say(&reply, TTL))
        } else {
            // The publisher has read the report. Replace it by an empty reply that expires soon, because every member
            // stores a copy of each report.
            self.report.is_none() || self.said != self.report || self.say(&[], EMPTY_TTL)
        };
        let settles = self.reports_since.is_some() && self.report.is_none();
        Some(if settles || !is_said { SETTLE_EVERY } else { LOOK_EVERY })
    }

    /// Begins to count traffic and processor time when the publisher begins to publish, so that the figures leave out
    /// the preparation of the load test.
    fn begin(&mut self) {
        if self.has_begun {
            return;
        }
        // Read the counters before taking the lock: the loop may take a while to answer, and rumors arrive meanwhile.
        let before = count::counters(&self.loads.handle);
        if let Some(count) = &mut *locked(&self.loads.count) {
            count.begin(before);
        }
        self.has_begun = true;
    }

    /// Finishes the report when all rumors have arrived, or when the time limit for missing rumors is over.
    fn settle(&mut self, run: &Run) {
        let since = *self.reports_since.get_or_insert_with(Instant::now);
        let mut counting = locked(&self.loads.count);
        let Some(count) = counting.as_mut().filter(|_| self.report.is_none()) else { return };
        count.learn(run);
        let now = Instant::now();
        if count.is_complete(since, now) || now.duration_since(since) >= Duration::from_millis(run.patience_ms) {
            let reply = Reply { run: run.run, cannot: None, figures: Some(count.figures(&self.loads.handle)) };
            let room = REPLY_MAX.saturating_sub(reply.encode(&[]).len());
            let no_room = || format!("its report is longer than {REPLY_MAX} bytes");
            self.report = Some(match count.ages().encode(room) {
                Some(ages) => reply.encode(&ages),
                None => Reply { run: run.run, cannot: Some(no_room()), figures: None }.encode(&[]),
            });
        }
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
            let why = Reply { run: self.run, cannot: Some(refusal.to_string()), figures: None };
            written = write(handle, REPLY_KEY, &why.encode(&[]), ttl);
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
