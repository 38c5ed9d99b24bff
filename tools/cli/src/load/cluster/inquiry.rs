//! Asks the agents of a cluster to take part in a load test (a run), and afterwards to report what they have counted.
//!
//! The publishing agent puts the questions ([`bruit_agent::protocol::load`]). The results list the agents that do not
//! reply in time, with the reason if it is known.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bruit_agent::protocol::hex::from_hex;
use bruit_agent::protocol::load::{self, Heard, Phase, Publishing, Reply, Run, Step, TTL};
use bruit_agent::protocol::view::{Info, Members, Stat};
use bruit_agent::protocol::{Client, Control, Next, Request, line, parse};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::progress::Line;

use super::member::{Host, Replies, Silent, no_answer};

/// If the publishing agent sends no progress report for this long, the load test fails.
const TELLS_WITHIN: Duration = Duration::from_secs(10);
/// How often to renew the run, so that it does not expire.
const RENEW_EVERY: Duration = Duration::from_secs(2);
/// The publisher has finished if it has sent no rumor for this long.
const QUIET_FOR: Duration = Duration::from_millis(300);
/// How often to look whether it has.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Talks with all agents of a cluster through one of them. Dropping this value ends the load test (the run).
pub struct Inquiry<'a> {
    control: &'a Control,
    lead: Lead,
    /// The agent that publishes.
    pub info: Info,
}

/// The run, and the connection over which it is renewed.
struct Lead {
    client: Client,
    run: Run,
    renewed: Instant,
}

impl Lead {
    /// Returns the request that begins, renews or ends the run without asking anybody.
    fn step(&self, end: bool) -> Request {
        Request::LoadStep(Step { run: Run { phase: Phase::Count, ..self.run.clone() }, end })
    }

    /// Reserves the agent for the run.
    fn begin(mut client: Client, run: Run) -> Result<Self, Failure> {
        client.patience(Some(TELLS_WITHIN))?;
        client.ask_raw(&Request::LoadStep(Step { run: Run { phase: Phase::Count, ..run.clone() }, end: false }))?;
        Ok(Self { client, run, renewed: Instant::now() })
    }
}

impl Drop for Lead {
    fn drop(&mut self) {
        // If this fails, the run expires by itself.
        let _ = self.client.ask_raw(&self.step(true));
    }
}

impl<'a> Inquiry<'a> {
    /// Connects to an agent, and publishes a first rumor to find out whether the agent accepts such rumors. This rumor
    /// does not count in the results.
    ///
    /// # Errors
    /// If the agent is no member of a cluster, does not accept the rumor, or if another run has not ended yet.
    pub fn begin(control: &'a Control, publishing: Publishing, patience: Duration) -> Result<Self, Failure> {
        let mut client = Client::connect(control)?;
        let info: Info = client.ask(&Request::Info {})?;
        if info.phase != "joined" {
            let cause = format!("`{}` has not joined the cluster yet: it is {}", info.name, info.phase);
            return Err(Failure::new(Code::Failed, cause).advise("use `bruit wait --members N` to wait for it"));
        }
        let first = Publishing { rumors: 1, ..publishing };
        client.sender()?.send(line(&Request::Load(first)).as_bytes())?;
        let first = published(&mut client, |_| Ok(()))?;
        let run = Run {
            run: publishing.run,
            phase: Phase::Prepare,
            after: first.last,
            last: None,
            published: None,
            patience_ms: u64::try_from(patience.as_millis()).unwrap_or(u64::MAX),
        };
        Ok(Self { control, lead: Lead::begin(client, run)?, info })
    }

    /// Returns all other members that are up.
    pub fn others(&mut self) -> Result<Vec<Host>, Failure> {
        let members: Members = self.lead.client.ask(&Request::Members {})?;
        Ok(members.members.iter().filter(|member| member.id != self.info.id).filter_map(Host::new).collect())
    }

    /// Returns the counters of the agent that publishes.
    pub fn stat(&mut self) -> Result<Stat, Failure> {
        self.lead.client.ask(&Request::Stat {})
    }

    /// Asks these agents to count the rumors of this run. Returns the agents that are ready to count, and the others
    /// with the reasons.
    ///
    /// # Errors
    /// If another run begins at the same time.
    pub fn prepare(&mut self, hosts: Vec<Host>) -> Result<(Vec<Host>, Vec<Silent>), Failure> {
        let replies = self.ask(hosts, "asking agents")?;
        Ok((replies.answers.into_iter().map(|(host, ..)| host).collect(), replies.silent))
    }

    /// Renews the run, if that was done more than [`RENEW_EVERY`] ago.
    pub fn renew(&mut self) -> Result<(), Failure> {
        if self.lead.renewed.elapsed() >= RENEW_EVERY {
            self.lead.renewed = Instant::now();
            self.lead.client.ask_raw(&self.lead.step(false))?;
        }
        Ok(())
    }

    /// Waits until the publisher sends no more rumors, so that the reports do not compete with them. Stops waiting if
    /// other programs publish too. The wait counts toward the time limit for the last rumors. Returns the publisher's
    /// counters.
    pub fn settle(&mut self) -> Result<Stat, Failure> {
        let sum = |stat: &Stat, of: &[&str]| -> u64 { of.iter().filter_map(|name| stat.counters.get(name)).sum() };
        let sent = |stat: &Stat| sum(stat, &["rumors_pushed", "rumors_told", "rumors_supplied"]);
        let known = |stat: &Stat| sum(stat, &["rumors_published", "rumors_new"]);
        let end = Instant::now() + Duration::from_millis(self.lead.run.patience_ms);
        let (mut last, mut quiet_since) = (self.stat()?, Instant::now());
        let known_at_first = known(&last);
        while quiet_since.elapsed() < QUIET_FOR && Instant::now() < end && known(&last) == known_at_first {
            std::thread::sleep(LOOK_EVERY);
            let stat = self.stat()?;
            if sent(&stat) != sent(&last) {
                quiet_since = Instant::now();
            }
            last = stat;
            self.renew()?;
        }
        let left = end.saturating_duration_since(Instant::now());
        self.lead.run.patience_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        Ok(last)
    }

    /// Collects the reports of all agents.
    pub fn report(&mut self, hosts: Vec<Host>, published: &load::Published) -> Result<Replies, Failure> {
        let run = &mut self.lead.run;
        (run.phase, run.published, run.last) = (Phase::Report, Some(published.published), Some(published.last));
        self.ask(hosts, "collecting reports")
    }

    /// Asks these agents to take part or to report, as the phase of the load test requires.
    fn ask(&mut self, hosts: Vec<Host>, what: &str) -> Result<Replies, Failure> {
        let (progress, mut replies) = (Line::new(what), Replies::default());
        let mut client = Client::connect(self.control)?;
        client.sender()?.send(line(&Request::LoadStep(Step { run: self.lead.run.clone(), end: false })).as_bytes())?;
        let mut waiting: BTreeMap<String, Host> = hosts.into_iter().map(|host| (host.name.clone(), host)).collect();
        let (all, mut silent) = (waiting.len(), Vec::new());
        while !waiting.is_empty() {
            self.renew()?;
            let heard: Heard = match client.next_within(Some(RENEW_EVERY))? {
                Next::Line(said) => parse(&said)?,
                Next::Nothing => continue,
                Next::Closed => return Err(client.closed()),
            };
            let Some(name) = heard.name else { break };
            let Some(host) = waiting.remove(&name) else { continue };
            match heard.reply_hex.as_deref().and_then(from_hex).as_deref().and_then(Reply::decode) {
                Some((reply, _)) if reply.run != self.lead.run.run => return Err(load::other_run(&name, TTL)),
                Some((reply, ages)) => replies.add(host, reply, ages.to_vec()),
                None => silent.push(host),
            }
            progress.tell((all - waiting.len()) as u32, all as u32);
        }
        silent.extend(waiting.into_values());
        if !silent.is_empty() {
            let members: Members = self.lead.client.ask(&Request::Members {})?;
            let named = |host: Host| Silent { why: host.gone(&members).unwrap_or_else(no_answer), name: host.name };
            replies.silent.extend(silent.into_iter().map(named));
        }
        Ok(replies)
    }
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
