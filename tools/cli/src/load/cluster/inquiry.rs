//! Asks the agents of a cluster to take part in a load test (a run), and afterwards to report what they have counted.
//!
//! The publishing agent puts the questions ([`bruit_agent::protocol::load`]). The agents that do not reply in time are
//! noted, with the reason if it is known.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bruit_agent::protocol::load::{self, Heard, Phase, Publishing, Reply, Run, Step, TTL, Tally};
use bruit_agent::protocol::measuring::Published;
use bruit_agent::protocol::view::{Info, Members, Stat};
use bruit_agent::protocol::{Client, Control, Next, Request, line, parse};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::progress::Line;

use super::listed::Listed;
use super::member::{Participant, Silent, joined};
use crate::load::Load;
use crate::time::millis;

/// If the publishing agent sends no progress report for this long, the load test fails.
const TELLS_WITHIN: Duration = Duration::from_secs(10);
/// How often to renew the run, so that it does not expire.
const RENEW_EVERY: Duration = Duration::from_secs(2);
/// How long to wait until the publisher has room for rumors. An earlier run may have filled its store.
const ROOM_WITHIN: Duration = Duration::from_secs(10);
/// The publisher has finished if it has sent no rumor for this long.
const QUIET_FOR: Duration = Duration::from_millis(300);
/// How often to look at the publisher during these waits.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Talks with all agents of a cluster through one of them. Dropping this value ends the load test (the run).
pub struct Inquiry<'a> {
    control: &'a Control,
    lead: Lead,
    /// The agents to which the run is limited, if it is.
    listed: Option<Listed>,
    /// The agent that publishes.
    pub info: Info,
    /// The agents that were asked, and have not given a usable reply.
    pub silent: Vec<Silent>,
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
        Request::LoadStep(Step { run: Run { phase: Phase::Count, ..self.run.clone() }, end, to: Vec::new() })
    }

    /// Reserves the agent for the run.
    fn begin(mut client: Client, run: Run) -> Result<Self, Failure> {
        client.patience(Some(TELLS_WITHIN))?;
        let step = Step { run: Run { phase: Phase::Count, ..run.clone() }, end: false, to: Vec::new() };
        client.ask_raw(&Request::LoadStep(step))?;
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
    /// Connects to the agent that shall publish, and reserves it for a run.
    ///
    /// # Errors
    /// If the agent is no member of a cluster, does not accept such rumors, or if another run has not ended yet.
    pub fn begin(
        control: &'a Control,
        listed: Option<Listed>,
        publishing: Publishing,
        load: &Load,
    ) -> Result<Self, Failure> {
        let mut client = Client::connect(control)?;
        let info = joined(&mut client)?;
        let run = Run {
            run: publishing.run,
            phase: Phase::Prepare,
            after: publish_first(&mut client, publishing)?,
            last: None,
            published: None,
            by_leader: 0,
            patience_ms: millis(load.patience),
            with_transit: listed.is_some(),
            has_several: load.publishers > 1,
            share: None,
        };
        Ok(Self { control, lead: Lead::begin(client, run)?, listed, info, silent: Vec::new() })
    }

    /// Returns the agents that shall count: the listed ones, or else all other members that are up, by name. With
    /// several publishers, the leader counts too, and comes first.
    ///
    /// # Errors
    /// If a whole cluster is to be measured, but the publisher is its only member.
    pub fn others(&mut self) -> Result<Vec<Participant>, Failure> {
        if let Some(listed) = &self.listed {
            return Ok(listed.others.clone());
        }
        let Members { own, members, .. } = self.members()?;
        let others = members.iter().filter(|member| member.id != self.info.id);
        let mut others: Vec<Participant> = others.filter_map(Participant::new).collect();
        others.sort_by(|a, b| a.name.cmp(&b.name));
        if others.is_empty() {
            let cause = format!("`{own}` sees no other member that is alive, so nobody would receive the rumors");
            return Err(Failure::because(cause)
                .advise("start more agents that join it, or measure nodes in this process with `bruit load` alone"));
        }
        let leader = members.iter().filter(|member| self.lead.run.has_several && member.id == self.info.id);
        others.splice(..0, leader.filter_map(Participant::new));
        Ok(others)
    }

    /// Returns how many allocations the event loops have made so far. That is known only of listed agents.
    pub fn allocations(&mut self) -> Result<Option<u64>, Failure> {
        self.listed.as_mut().map_or(Ok(None), Listed::allocations)
    }

    /// Returns the counters of the agent that publishes.
    pub fn stat(&mut self) -> Result<Stat, Failure> {
        self.lead.client.ask(&Request::Stat { last_ms: None })
    }

    /// Asks these agents to count the rumors of this run. Returns those that are ready.
    ///
    /// # Errors
    /// If another run begins at the same time.
    pub fn prepare(&mut self, agents: Vec<Participant>) -> Result<Vec<Participant>, Failure> {
        self.ask(agents, "asking agents", |agent, _| agent)
    }

    /// Makes the leader publish all its rumors, and calls `tell` with its progress.
    pub fn publish(
        &mut self,
        publishing: Publishing,
        mut tell: impl FnMut(&mut Self, &Published) -> Result<(), Failure>,
    ) -> Result<Published, Failure> {
        publish(&mut Client::connect(self.control)?, publishing, |told| {
            self.renew()?;
            tell(self, told)
        })
    }

    /// Makes each of these agents begin to publish a share. Returns their replies.
    pub fn share(&mut self, to: Vec<String>, share: Publishing) -> Result<BTreeMap<String, Reply>, Failure> {
        let run = Run { phase: Phase::Publish, share: Some(share), ..self.lead.run.clone() };
        self.replies(Step { run, end: false, to })
    }

    /// Asks all agents for their progress. Returns the replies that arrive in time.
    pub fn progress(&mut self, within: Duration) -> Result<BTreeMap<String, Reply>, Failure> {
        let run = Run { phase: Phase::Progress, patience_ms: millis(within), ..self.lead.run.clone() };
        self.replies(Step { run, end: false, to: Vec::new() })
    }

    fn replies(&mut self, step: Step) -> Result<BTreeMap<String, Reply>, Failure> {
        let (mut client, mut replies) = (self.send(step)?, BTreeMap::new());
        while let Some((name, reply)) = self.next_reply(&mut client)? {
            replies.extend(reply.map(|reply| (name, reply)));
        }
        Ok(replies)
    }

    /// Sends a step over a connection of its own, which is returned.
    fn send(&self, step: Step) -> Result<Client, Failure> {
        let client = Client::connect(self.control)?;
        client.sender()?.send(line(&Request::LoadStep(step)).as_bytes())?;
        Ok(client)
    }

    /// Returns the name of the next agent and its reply, if it has given one. Returns `None` after the last agent.
    fn next_reply(&mut self, client: &mut Client) -> Result<Option<(String, Option<Reply>)>, Failure> {
        loop {
            self.renew()?;
            let heard: Heard = match client.next_within(Some(RENEW_EVERY))? {
                Next::Line(said) => parse(&said)?,
                Next::Nothing => continue,
                Next::Closed => return Err(client.closed()),
            };
            let reply = heard.reply();
            return Ok(heard.name.map(|name| (name, reply)));
        }
    }

    /// Renews the run, if that was done more than [`RENEW_EVERY`] ago.
    fn renew(&mut self) -> Result<(), Failure> {
        if self.lead.renewed.elapsed() >= RENEW_EVERY {
            self.lead.renewed = Instant::now();
            self.lead.client.ask_raw(&self.lead.step(false))?;
            // This fails if a listed agent has gone.
            self.allocations()?;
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
        self.lead.run.patience_ms = millis(left);
        Ok(last)
    }

    /// Collects the reports of these agents. Passes each to `take` as it arrives, and returns the results in the order of
    /// the agents.
    pub fn report<T>(
        &mut self,
        agents: Vec<Participant>,
        published: u64,
        of_leader: &Published,
        mut take: impl FnMut(&str, Tally) -> T,
    ) -> Result<Vec<T>, Failure> {
        self.lead.run = Run {
            phase: Phase::Report,
            published: Some(published),
            by_leader: of_leader.published,
            last: Some(of_leader.last),
            ..self.lead.run.clone()
        };
        self.ask(agents, "collecting reports", |agent, reply| take(&agent.name, reply.tally.unwrap_or_default()))
    }

    /// Asks these agents to take part or to report, as the phase of the load test requires.
    ///
    /// # Errors
    /// If one of them leads another run, or if a listed agent is silent.
    fn ask<T>(
        &mut self,
        agents: Vec<Participant>,
        what: &str,
        mut take: impl FnMut(Participant, Reply) -> T,
    ) -> Result<Vec<T>, Failure> {
        if agents.is_empty() {
            return Ok(Vec::new());
        }
        let (progress, all) = (Line::new(what), agents.len());
        let mut client = self.send(Step { run: self.lead.run.clone(), end: false, to: Vec::new() })?;
        let numbered = agents.into_iter().enumerate();
        let mut waiting: BTreeMap<_, _> = numbered.map(|(nth, agent)| (agent.name.clone(), (nth, agent))).collect();
        let (mut taken, mut unanswered) = (BTreeMap::new(), Vec::new());
        while !waiting.is_empty() {
            let Some((name, reply)) = self.next_reply(&mut client)? else { break };
            let Some((nth, agent)) = waiting.remove(&name) else { continue };
            match reply {
                Some(reply) if reply.run != self.lead.run.run => return Err(load::other_run(&name, TTL)),
                Some(Reply { cannot: Some(why), .. }) => self.silent.push(Silent { name: agent.name, why }),
                Some(reply) => _ = taken.insert(nth, take(agent, reply)),
                None => unanswered.push(agent),
            }
            progress.tell((all - waiting.len()) as u32, all as u32);
        }
        unanswered.extend(waiting.into_values().map(|(_, agent)| agent));
        self.note_silent(unanswered)?;
        Ok(taken.into_values().collect())
    }

    /// Returns the members as the leader sees them.
    pub fn members(&mut self) -> Result<Members, Failure> {
        self.lead.client.ask(&Request::Members {})
    }

    /// Notes the agents that have not answered, each with the reason.
    fn note_silent(&mut self, agents: Vec<Participant>) -> Result<(), Failure> {
        if !agents.is_empty() {
            let members = self.members()?;
            self.silent.extend(agents.into_iter().map(|it| Silent { why: it.why_silent(&members), name: it.name }));
        }
        match self.silent.first() {
            Some(Silent { name, why }) if self.listed.is_some() => {
                Err(Failure::new(Code::Unreachable, format_args!("`{name}` does not take part: {why}"))
                    .advise("leave out its socket, or use --cluster, which goes on without such agents"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Publishes one rumor that does not count in the results, to find out whether the agent accepts such rumors. Returns its
/// sequence number.
fn publish_first(client: &mut Client, publishing: Publishing) -> Result<u64, Failure> {
    let end = Instant::now() + ROOM_WITHIN;
    loop {
        let first = publish(client, Publishing { rumors: 1, flat_out_ms: None, ..publishing }, |_| Ok(()))?;
        if first.published > 0 {
            return Ok(first.last);
        }
        if Instant::now() > end {
            return Err(Failure::because(first.refused_because.as_deref().unwrap_or("the agent takes no rumor")));
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

/// Makes an agent publish. Calls `tell` for each report of its progress, and returns the last.
///
/// # Errors
/// The agent's refusal, or if it says nothing for too long.
fn publish(
    client: &mut Client,
    publishing: Publishing,
    mut tell: impl FnMut(&Published) -> Result<(), Failure>,
) -> Result<Published, Failure> {
    client.sender()?.send(line(&Request::Load(publishing)).as_bytes())?;
    loop {
        let told: Published = match client.next_within(Some(TELLS_WITHIN))? {
            Next::Line(said) => parse(&said)?,
            Next::Closed => return Err(client.closed()),
            Next::Nothing => return Err(client.silent()),
        };
        tell(&told)?;
        if told.over {
            return Ok(told);
        }
    }
}
