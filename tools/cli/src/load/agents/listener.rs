//! Receives rumors from an agent through a subscription, and records when this process has read each of them.

use std::time::{Duration, Instant};

use bruit_agent::protocol::view::Info;
use bruit_agent::protocol::{Client, Next, Request, Subscribe, parse};
use bruit_agent::terminal::failure::Failure;
use serde::Deserialize;

use super::Agent;
use super::publisher::Meant;
use crate::load::reader::{Heard, PATIENCE};
use crate::load::{Progress, TOPIC};

/// A subscription to the topic `load` at one agent. Ignores rumors whose publisher is not the one with the id
/// `origin_id`.
pub struct Listener {
    client: Client,
    origin_id: String,
    boot: String,
}

/// The rumors that one listener has received or lost.
#[derive(Debug, Default)]
pub struct Arrived {
    rumors: Vec<Arrival>,
    lost: u64,
    unread: u64,
}

#[derive(Debug)]
struct Arrival {
    sequence: u64,
    read: Duration,
    agent_age_us: u32,
}

/// The fields that the measurement needs from a line of the subscription. The agent sends one line for each event.
#[derive(Deserialize)]
struct Line<'a> {
    event: &'a str,
    origin_id: Option<&'a str>,
    boot: Option<&'a str>,
    sequence: Option<u64>,
    age_us: Option<u64>,
    from: Option<u64>,
    to: Option<u64>,
    lost: Option<u64>,
}

impl Listener {
    /// Subscribes at an agent to the rumors of `origin`. The subscription is active when this function returns, so all
    /// rumors published afterwards arrive.
    pub fn start(agent: &Agent, origin: &Info) -> Result<Self, Failure> {
        let mut client = Client::open(agent.path.clone())?;
        client.ask_raw(&Request::Subscribe(Subscribe { topic: Some(TOPIC.to_owned()), ..Subscribe::default() }))?;
        // The boot id is random and changes at each start of the publisher. A rumor contains only its low half.
        let boot = origin.boot_id.get(8..).unwrap_or_default().to_owned();
        Ok(Self { client, origin_id: origin.id.clone(), boot })
    }

    /// Reads the lines that the agent sends, until the load test is over.
    ///
    /// # Errors
    /// If the agent has gone.
    pub fn listen(mut self, start: Instant, progress: &Progress) -> Result<Arrived, Failure> {
        let mut arrived = Arrived::default();
        while !progress.is_over() {
            match self.client.next_within(Some(PATIENCE))? {
                Next::Line(line) => {
                    let read = start.elapsed();
                    progress.settle(self.take(&mut arrived, &parse(&line)?, read));
                }
                Next::Closed => return Err(self.client.closed()),
                Next::Nothing => {}
            }
        }
        Ok(arrived)
    }

    /// Records a line of the subscription. Returns how many rumors the line delivers or reports as lost.
    fn take(&self, arrived: &mut Arrived, line: &Line<'_>, read: Duration) -> u64 {
        let is_ours = line.origin_id == Some(&self.origin_id) && line.boot == Some(&self.boot);
        match (line.event, line.sequence, line.from.zip(line.to)) {
            ("rumor", Some(sequence), _) if is_ours => {
                let agent_age_us = line.age_us.and_then(|us| u32::try_from(us).ok()).unwrap_or(u32::MAX);
                arrived.rumors.push(Arrival { sequence, read, agent_age_us });
                1
            }
            ("rumors_lost", _, Some((from, to))) if is_ours => {
                let lost = (to + 1).saturating_sub(from);
                arrived.lost += lost;
                lost
            }
            ("resync", ..) => {
                let unread = line.lost.unwrap_or_default();
                arrived.unread += unread;
                unread
            }
            _ => 0,
        }
    }
}

impl Arrived {
    /// Returns the ages of the received rumors, counted from their scheduled times in `meant`. Leaves out rumors that
    /// other clients published through the same agent during the load test.
    pub fn heard(self, meant: &Meant) -> Heard {
        let mut heard = Heard { lost: self.lost, unread: self.unread, ..Heard::default() };
        for arrival in &self.rumors {
            if let Some(meant) = meant.of(arrival.sequence) {
                heard.rumor(meant, arrival.read);
                heard.agent_ages_us.push(arrival.agent_age_us);
            }
        }
        heard
    }
}
