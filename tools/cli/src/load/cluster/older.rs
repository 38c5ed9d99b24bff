//! Asks agents of protocol versions below 4, which know no questions. Nothing here runs in a cluster without them, except
//! for the look at their runs.
//!
//! The publishing agent writes the run into one of its attributes, and every agent that it names writes its reply into an
//! attribute of its own. Only some agents are asked at the same time. When half of them have replied, further ones are.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bruit_agent::protocol::hex::from_hex;
use bruit_agent::protocol::load::{self, Phase, REPLY_KEY, RUN_KEY, Reply, Run, TTL};
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{Key, Keys};
use bruit_agent::protocol::view::{Info, Members};
use bruit_agent::protocol::{Client, Control, Next, Request, parse};
use bruit_config::RumorClass;
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::progress::Line;
use serde::Deserialize;

use super::member::{Host, Replies, Silent, no_answer};

/// The most agents that are asked for their reports at the same time. Every member holds all of these reports, which
/// then take at most 32 kB.
const REPORTS_MAX: usize = 32;
/// The most agents that are asked at the same time to take part. Their replies are short, but the question grows with
/// each agent that it names.
const READY_MAX: usize = 96;
/// How long an agent may take to reply that it takes part. A report may take longer, because the agent first waits for
/// the last rumors.
const REPLY_WITHIN: Duration = Duration::from_secs(5);
/// An agent whose reply is late is given up only if no agent has replied for this long. As long as others reply, the
/// whole cluster may just be slow.
const QUIET_CLUSTER: Duration = Duration::from_secs(3);
/// The question to the agents is an attribute that names the agents asked. This is how long to collect replies before
/// the next agents are named. Each change of the attribute travels to all members, so there should be few.
const CHANGE_EVERY: Duration = Duration::from_millis(20);
/// How often to look whether an agent that has not replied is still a member.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Talks with the older agents of a cluster. Dropping this value ends the run for them.
pub struct Older {
    client: Client,
    replies: Client,
    /// The run as the attribute describes it.
    run: Run,
}

/// The fields that this module reads when the agent reports that an attribute has changed.
#[derive(Deserialize)]
struct Changed {
    event: String,
    owner_id: Option<String>,
    value: Option<String>,
    value_hex: Option<String>,
}

impl Drop for Older {
    fn drop(&mut self) {
        // Empty the attribute, so that all agents stop counting. If this fails, it expires by itself.
        let _ = self.client.ask_raw(&written("", Duration::from_secs(1)));
    }
}

fn written(value: &str, ttl: Duration) -> Request {
    Request::Set(asked::Set {
        key: RUN_KEY.to_owned(),
        value: Some(value.to_owned()),
        mine: true,
        ttl_ms: u64::try_from(ttl.as_millis()).ok(),
        class: RumorClass::Urgent,
        ..asked::Set::default()
    })
}

impl Older {
    /// Connects to the agent that publishes.
    pub fn new(control: &Control, run: Run) -> Result<Self, Failure> {
        let mut replies = Client::connect(control)?;
        replies.ask_raw(&Request::Watch(asked::Watch { prefix: REPLY_KEY.to_owned(), prefix_hex: None }))?;
        Ok(Self { client: Client::connect(control)?, replies, run })
    }

    /// Tells the agents that the rumors begin.
    pub fn begin_counting(&mut self) -> Result<(), Failure> {
        self.run.phase = Phase::Count;
        self.run.asked.clear();
        self.announce()
    }

    /// Writes the attribute that describes the run. This also keeps it from expiring.
    pub fn announce(&mut self) -> Result<(), Failure> {
        let run = bruit_terminal::output::json(&self.run);
        self.client.ask_raw(&written(&run, TTL)).map_err(|no| {
            let advice = "the run is announced as an attribute of the agent; make room for it";
            if no.advice.is_none() { no.advise(advice) } else { no }
        })?;
        Ok(())
    }

    /// Asks these agents to take part or to report, as the phase of `run` requires, and adds the outcome to `replies`. An
    /// agent whose reply is late is given up, unless others still reply, because then the whole cluster may be slow. Calls
    /// `is_due` all the time, which says whether the run must be renewed.
    pub fn ask(
        &mut self,
        (run, hosts): (&Run, Vec<Host>),
        line: &Line,
        replies: &mut Replies,
        mut is_due: impl FnMut() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        self.run = run.clone();
        let (at_once, patience) = match run.phase {
            Phase::Prepare | Phase::Count => (READY_MAX, REPLY_WITHIN),
            Phase::Report => (REPORTS_MAX, Duration::from_millis(run.patience_ms) + REPLY_WITHIN),
        };
        let (all, mut waiting, mut asked) =
            (hosts.len(), VecDeque::from(hosts), BTreeMap::<String, (Host, Instant)>::new());
        let (mut looked, mut heard) = (Instant::now(), Instant::now());
        while !waiting.is_empty() || !asked.is_empty() {
            // The names of the agents asked are in an attribute, and each change of it travels to all members. So wait
            // until half of these agents have replied, and then ask several new ones together.
            if !waiting.is_empty() && asked.len() <= at_once / 2 {
                let next = waiting.drain(..waiting.len().min(at_once - asked.len()));
                asked.extend(next.map(|host| (format!("{:016x}", host.id.as_u64()), (host, Instant::now()))));
                self.run.asked = asked.values().map(|(host, _)| load::tag(host.id)).collect();
                self.announce()?;
            }
            if is_due()? {
                self.announce()?;
            }
            let end = Instant::now() + CHANGE_EVERY;
            while let Some(said) = self.next_before(end)? {
                if let Some((id, reply, ages)) = self.reply(&said)?
                    && let Some((host, _)) = asked.remove(&id)
                {
                    heard = Instant::now();
                    replies.add(host, reply, ages);
                }
            }
            let mut members: Option<Members> = None;
            if looked.elapsed() >= LOOK_EVERY {
                (looked, members) = (Instant::now(), Some(self.client.ask(&Request::Members {})?));
            }
            asked.retain(|_, (host, since)| {
                let late = since.elapsed() >= patience && heard.elapsed() >= QUIET_CLUSTER;
                let why = members.as_ref().and_then(|members| host.gone(members)).or_else(|| late.then(no_answer));
                replies.silent.extend(why.clone().map(|why| Silent { name: host.name.clone(), why }));
                why.is_none()
            });
            line.tell((all - waiting.len() - asked.len()) as u32, all as u32);
        }
        Ok(())
    }

    /// Returns the next line about a changed attribute, if one comes before `end`.
    fn next_before(&mut self, end: Instant) -> Result<Option<String>, Failure> {
        let Some(left) = end.checked_duration_since(Instant::now()) else { return Ok(None) };
        match self.replies.next_within(Some(left.max(Duration::from_millis(1))))? {
            Next::Line(said) => Ok(Some(said)),
            Next::Nothing => Ok(None),
            Next::Closed => Err(Failure::new(Code::Unreachable, "the agent has closed the connection for replies")
                .advise("check whether it still runs, and start the load test again")),
        }
    }

    /// Reads a line about a changed attribute. Returns the id of the agent and its reply, if the line has a reply to
    /// the present question.
    fn reply(&self, line: &str) -> Result<Option<(String, Reply, Vec<u8>)>, Failure> {
        let changed: Changed = parse(line)?;
        let value = changed.value.map(String::into_bytes).or_else(|| changed.value_hex.as_deref().and_then(from_hex));
        let (Some(id), Some(value), "state" | "changed") = (changed.owner_id, value, &changed.event[..]) else {
            return Ok(None);
        };
        let reports = self.run.phase == Phase::Report;
        let is_answer =
            |reply: &Reply| reply.run == self.run.run && (reply.cannot.is_some() || reply.figures.is_some() == reports);
        let read = Reply::decode(&value).filter(|(reply, _)| is_answer(reply));
        Ok(read.map(|(reply, ages)| (id, reply, ages.to_vec())))
    }
}

/// Fails if another load test (run) is described in an attribute. `own` is the number of this command's own run.
pub fn check_no_other(client: &mut Client, info: &Info, own: Option<u32>) -> Result<(), Failure> {
    let keys = asked::Keys { prefix: RUN_KEY.to_owned(), ..asked::Keys::default() };
    let keys: Keys = client.ask(&Request::Keys(keys))?;
    let run = |key: &Key| serde_json::from_str::<Run>(key.said.value.as_deref()?).ok();
    let other = keys.keys.iter().find(|key| run(key).is_some_and(|run| Some(run.run) != own));
    let Some(other) = other else { return Ok(()) };
    let owner = other.owner.as_deref().unwrap_or(&info.name);
    let left = other.ttl_ms.unwrap_or_default().saturating_sub(other.age_ms.unwrap_or_default());
    Err(load::other_run(owner, Duration::from_millis(left)))
}
