//! Asks the agents of a cluster to take part in a load test (a run), and afterwards to report what they have counted.
//!
//! The publishing agent writes the question into one of its attributes, which are keys that only their owner can write.
//! Every other agent writes its reply into an attribute of its own ([`bruit_agent::protocol::load`]). Only some agents are asked
//! at the same time. When half of them have replied, further ones are asked. The results list the agents that do not
//! reply in time, with the reason if it is known.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit_agent::protocol::hex::from_hex;
use bruit_agent::protocol::load::{self, Phase, Publishing, REPLY_KEY, RUN_KEY, Reply, Run, TTL};
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{Key, Keys};
use bruit_agent::protocol::view::{Info, Member, Members, Stat};
use bruit_agent::protocol::{Client, Control, Next, Request, line, parse};
use bruit_config::RumorClass;
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::progress::Line;
use serde::Deserialize;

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
/// If the publishing agent sends no progress report for this long, the load test fails.
const TELLS_WITHIN: Duration = Duration::from_secs(10);
/// How often to renew the attribute that describes the load test, so that it does not expire.
const RENEW_EVERY: Duration = Duration::from_secs(2);
/// The question to the agents is an attribute that names the agents asked. This is how long to collect replies before
/// the next agents are named. Each change of the attribute travels to all members, so there should be few.
const CHANGE_EVERY: Duration = Duration::from_millis(20);
/// The publisher has finished if it has sent no rumor for this long.
const QUIET_FOR: Duration = Duration::from_millis(300);
/// How often to look whether an agent that has not replied is still a member.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// An agent that takes part in the run.
#[derive(Clone, Debug)]
pub struct Host {
    /// The agent's name.
    pub name: String,
    id: NodeId,
    boot: String,
}

impl Host {
    fn new(member: &Member) -> Option<Self> {
        let id = NodeId::from_u64(u64::from_str_radix(&member.id, 16).ok()?);
        Some(Self { name: member.name.clone(), id, boot: member.boot_id.clone() })
    }
}

/// An agent that has not reported, and the reason.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Silent {
    /// The agent's name.
    pub name: String,
    /// The reason why the agent has not reported.
    pub why: String,
}

/// An agent, its reply, and an encoded summary ([`bruit::Sketch`]) of the ages of the rumors that it received.
pub type Answer = (Host, Reply, Vec<u8>);

/// Talks with all agents of a cluster through one of them. Dropping this value ends the load test (the run).
pub struct Inquiry {
    client: Client,
    replies: Client,
    /// The agent that publishes.
    pub info: Info,
    run: Run,
    renewed: Instant,
    /// Whether the agents have been told about this load test, so that they must be told when it ends.
    is_announced: bool,
}

/// The fields that this module reads when the agent reports that an attribute has changed.
#[derive(Deserialize)]
struct Changed {
    event: String,
    owner_id: Option<String>,
    value: Option<String>,
    value_hex: Option<String>,
}

impl Drop for Inquiry {
    fn drop(&mut self) {
        if self.is_announced {
            // Empty the attribute that describes the load test, so that all agents stop counting. If this fails, the
            // attribute expires by itself.
            let _ = self.client.ask_raw(&written("", Duration::from_secs(1)));
        }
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

impl Inquiry {
    /// Connects to an agent, and publishes a first rumor to find out whether the agent accepts such rumors. This rumor
    /// does not count in the results.
    ///
    /// # Errors
    /// If the agent is no member of a cluster, does not accept the rumor, or if another run has not ended yet.
    pub fn begin(control: &Control, publishing: Publishing, patience: Duration) -> Result<Self, Failure> {
        let mut client = Client::connect(control)?;
        let info: Info = client.ask(&Request::Info {})?;
        if info.phase != "joined" {
            let cause = format!("`{}` has not joined the cluster yet: it is {}", info.name, info.phase);
            return Err(Failure::new(Code::Failed, cause).advise("use `bruit wait --members N` to wait for it"));
        }
        check_no_other(&mut client, &info, None)?;
        let first = Publishing { rumors: 1, ..publishing };
        client.sender()?.send(line(&Request::Load(first)).as_bytes())?;
        let first = published(&mut client, |_| Ok(())).map_err(|no| too_old(no, &info))?;
        let mut replies = Client::connect(control)?;
        let watch = asked::Watch { prefix: REPLY_KEY.to_owned(), prefix_hex: None };
        replies.ask_raw(&Request::Watch(watch))?;
        let run = Run {
            run: publishing.run,
            phase: Phase::Prepare,
            after: first.last,
            last: None,
            published: None,
            patience_ms: u64::try_from(patience.as_millis()).unwrap_or(u64::MAX),
            asked: String::new(),
        };
        Ok(Self { client, replies, info, run, renewed: Instant::now(), is_announced: false })
    }

    /// Returns all other members that are up.
    pub fn others(&mut self) -> Result<Vec<Host>, Failure> {
        let members: Members = self.client.ask(&Request::Members {})?;
        let others = members.members.iter().filter(|member| is_up(member) && member.id != self.info.id);
        Ok(others.filter_map(Host::new).collect())
    }

    /// Returns the counters of the agent that publishes.
    pub fn stat(&mut self) -> Result<Stat, Failure> {
        self.client.ask(&Request::Stat {})
    }

    /// Asks these agents to count the rumors of this run. Returns the agents that are ready to count, and the others
    /// with the reasons.
    ///
    /// # Errors
    /// If another run begins at the same time.
    pub fn prepare(&mut self, hosts: Vec<Host>) -> Result<(Vec<Host>, Vec<Silent>), Failure> {
        let (ready, silent) = self.ask(hosts, "asking agents", (READY_MAX, REPLY_WITHIN))?;
        // Look for another run again, because two commands may have begun at the same time. All agents know of this run
        // by now, so at least one of the two commands finds the other run and fails.
        check_no_other(&mut self.client, &self.info, Some(self.run.run))?;
        self.run.phase = Phase::Count;
        self.run.asked.clear();
        self.announce()?;
        Ok((ready.into_iter().map(|(host, ..)| host).collect(), silent))
    }

    /// Renews the attribute that describes the run, if it was written more than [`RENEW_EVERY`] ago.
    pub fn renew(&mut self) -> Result<(), Failure> {
        if self.renewed.elapsed() >= RENEW_EVERY { self.announce() } else { Ok(()) }
    }

    /// Waits until the publisher sends no more rumors, so that the reports do not compete with them. Stops waiting
    /// after the time limit for the last rumors. Returns the publisher's counters.
    pub fn settle(&mut self) -> Result<Stat, Failure> {
        let sent = |stat: &Stat| -> u64 {
            let of = ["rumors_pushed", "rumors_told", "rumors_supplied"];
            of.iter().filter_map(|name| stat.counters.get(name)).sum()
        };
        let end = Instant::now() + Duration::from_millis(self.run.patience_ms);
        let (mut last, mut quiet_since) = (self.stat()?, Instant::now());
        while quiet_since.elapsed() < QUIET_FOR && Instant::now() < end {
            std::thread::sleep(CHANGE_EVERY);
            let stat = self.stat()?;
            if sent(&stat) != sent(&last) {
                quiet_since = Instant::now();
            }
            last = stat;
            self.renew()?;
        }
        Ok(last)
    }

    /// Collects the reports of all agents. Also returns the agents without a report.
    pub fn report(
        &mut self,
        hosts: Vec<Host>,
        published: &load::Published,
    ) -> Result<(Vec<Answer>, Vec<Silent>), Failure> {
        self.run.phase = Phase::Report;
        (self.run.published, self.run.last) = (Some(published.published), Some(published.last));
        let patience = Duration::from_millis(self.run.patience_ms) + REPLY_WITHIN;
        self.ask(hosts, "collecting reports", (REPORTS_MAX, patience))
    }

    fn announce(&mut self) -> Result<(), Failure> {
        self.is_announced = true;
        let run = bruit_terminal::output::json(&self.run);
        self.client.ask_raw(&written(&run, TTL)).map_err(|no| {
            let advice = "the run is announced as an attribute of the agent; make room for it";
            if no.advice.is_none() { no.advise(advice) } else { no }
        })?;
        self.renewed = Instant::now();
        Ok(())
    }

    /// Asks these agents to take part or to report, as the phase of the load test requires. Asks at most `at_once` of
    /// them at the same time. Returns the replies, and the agents without a usable reply. An agent that has not replied
    /// after `patience` is given up, unless others still reply, because then the whole cluster may be slow.
    fn ask(
        &mut self,
        hosts: Vec<Host>,
        what: &str,
        (at_once, patience): (usize, Duration),
    ) -> Result<(Vec<Answer>, Vec<Silent>), Failure> {
        let (all, line) = (hosts.len(), Line::new(what));
        let (mut waiting, mut asked) = (VecDeque::from(hosts), BTreeMap::<String, (Host, Instant)>::new());
        let (mut answers, mut silent) = (Vec::new(), Vec::new());
        let (mut looked, mut heard) = (Instant::now(), Instant::now());
        while answers.len() + silent.len() < all {
            // The names of the agents asked are in an attribute, and each change of it travels to all members. So wait
            // until half of these agents have replied, and then ask several new ones together.
            if !waiting.is_empty() && asked.len() <= at_once / 2 {
                let next = waiting.drain(..waiting.len().min(at_once - asked.len()));
                asked.extend(next.map(|host| (format!("{:016x}", host.id.as_u64()), (host, Instant::now()))));
                self.run.asked = asked.values().map(|(host, _)| load::tag(host.id)).collect();
                self.announce()?;
            }
            self.renew()?;
            let end = Instant::now() + CHANGE_EVERY;
            loop {
                let said = match self.replies.next_within(Some(left(end)))? {
                    Next::Line(said) => said,
                    Next::Nothing => break,
                    Next::Closed => {
                        return Err(Failure::new(Code::Unreachable, "the agent has closed the connection for replies")
                            .advise("check whether it still runs, and start the load test again"));
                    }
                };
                if let Some((id, reply, ages)) = self.reply(&said)?
                    && let Some((host, _)) = asked.remove(&id)
                {
                    heard = Instant::now();
                    match &reply.cannot {
                        Some(why) => silent.push(Silent { name: host.name, why: why.clone() }),
                        None => answers.push((host, reply, ages)),
                    }
                }
                if Instant::now() >= end {
                    break;
                }
            }
            let gone = if looked.elapsed() >= LOOK_EVERY {
                looked = Instant::now();
                self.gone(&asked)?
            } else {
                BTreeMap::new()
            };
            asked.retain(|id, (host, since)| {
                let late = since.elapsed() >= patience && heard.elapsed() >= QUIET_CLUSTER;
                let why = gone.get(id).cloned().or_else(|| late.then(no_answer));
                silent.extend(why.clone().map(|why| Silent { name: host.name.clone(), why }));
                why.is_none()
            });
            line.tell((answers.len() + silent.len()) as u32, all as u32);
        }
        Ok((answers, silent))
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

    /// Returns which of these agents cannot reply any more, with the reasons.
    fn gone(&mut self, asked: &BTreeMap<String, (Host, Instant)>) -> Result<BTreeMap<String, String>, Failure> {
        let members: Members = self.client.ask(&Request::Members {})?;
        let why = |id: &String, host: &Host| match members.members.iter().find(|member| member.id == *id) {
            None => Some("it is no member any more".to_owned()),
            Some(member) if !is_up(member) => Some(format!("it is {}", member.state)),
            Some(member) if member.boot_id != host.boot => Some("it was restarted during the run".to_owned()),
            Some(_) => None,
        };
        Ok(asked.iter().filter_map(|(id, (host, _))| Some((id.clone(), why(id, host)?))).collect())
    }
}

fn left(end: Instant) -> Duration {
    end.saturating_duration_since(Instant::now()).max(Duration::from_millis(1))
}

fn is_up(member: &Member) -> bool {
    matches!(&member.state[..], "alive" | "suspect") && !member.unreachable
}

fn no_answer() -> String {
    "no answer; it is stopped, or of an earlier build, or a program without an agent".to_owned()
}

/// Reads the progress reports of an agent that publishes, and returns the last one. Calls `tell` for each earlier
/// report.
///
/// # Errors
/// The agent's refusal, or if it says nothing for too long.
pub fn published(
    client: &mut Client,
    mut tell: impl FnMut(&load::Published) -> Result<(), Failure>,
) -> Result<load::Published, Failure> {
    loop {
        let told: load::Published = match client.next_within(Some(TELLS_WITHIN))? {
            Next::Line(said) => parse(&said)?,
            Next::Closed => return Err(client.closed()),
            Next::Nothing => return Err(client.silent()),
        };
        if told.over {
            return Ok(told);
        }
        tell(&told)?;
    }
}

/// If `no` says that the agent does not know [`Request::Load`], returns a failure that explains that the agent's build
/// is too old. Otherwise returns `no` unchanged.
fn too_old(no: Failure, info: &Info) -> Failure {
    if !no.cause.contains("unknown variant") {
        return no;
    }
    Failure::new(Code::Failed, format_args!("`{}` is of an earlier build, which cannot run load tests", info.name))
        .advise("name an agent of this build with --control")
}

/// Fails if another load test (run) is going on in the cluster. `own` is the number of this command's own run.
fn check_no_other(client: &mut Client, info: &Info, own: Option<u32>) -> Result<(), Failure> {
    let keys = asked::Keys { prefix: RUN_KEY.to_owned(), ..asked::Keys::default() };
    let keys: Keys = client.ask(&Request::Keys(keys))?;
    let run = |key: &Key| serde_json::from_str::<Run>(key.said.value.as_deref()?).ok();
    let other = keys.keys.iter().find(|key| run(key).is_some_and(|run| Some(run.run) != own));
    let Some(other) = other else { return Ok(()) };
    let owner = other.owner.as_deref().unwrap_or(&info.name);
    let left = other.ttl_ms.unwrap_or_default().saturating_sub(other.age_ms.unwrap_or_default()).div_ceil(1_000);
    let cause = format!("another load test is running through `{owner}`, and a cluster runs only one at a time");
    let advice = format!("wait for its end; if its command was killed, the cluster forgets it within {left} s");
    Err(Failure::new(Code::Failed, cause).advise(advice))
}
