//! The load test of a whole cluster: the texts and figures that the command `bruit load` and the agents
//! exchange.
//!
//! One load test is a *run*. The command sends its agent a [`Step`] for each phase. That agent sends the [`Run`]
//! to all others, and passes on each [`Reply`].
//!
//! ```text
//!  command                       its agent                              each other agent
//!  ready?     -- prepare -->     -- question -->                        compares its clock, subscribes, counts
//!  further publishers  -->       -- question -->                        publishes its share
//!  publishes  -- count   -->     <-- still running? --                  asks only after 10 s without a rumor
//!  progress?  -- progress -->    -- question -->                        answers at once
//!  reports?   -- report  -->     -- question -->                        answers when all have come, and forgets all
//! ```

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hex::{from_hex, to_hex};
use super::measuring::{Ages, Figures, Published, counters};
use super::view::Route;
use crate::config::RumorClass;
use crate::terminal::failure::{Code, Failure};
use crate::terminal::output;

/// The topic of the rumors that a load test publishes.
pub const TOPIC: &str = "load";
/// The time after which a run ends unless its command renews it.
pub const TTL: Duration = Duration::from_secs(10);
/// The length of the [`Stamp`] at the start of every payload, in bytes.
pub const STAMP: usize = 2 * size_of::<u32>();

/// The phase of a load test, which says what the agents shall do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Begin to count rumors, and reply that the agent takes part.
    Prepare,
    /// Begin to publish [`Run::share`]. Only the agents in [`Step::to`] are asked.
    Publish,
    /// Go on counting. No reply is expected.
    Count,
    /// Reply with the number of deliveries so far, and with the ages since the last such reply.
    Progress,
    /// Reply with the figures when all rumors have arrived, or after the time limit for missing ones.
    Report,
}

/// The description of a run, which is one load test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// A random number that identifies the load test. The payload of each of its rumors begins with it.
    pub run: u32,
    /// The phase, which says what the agents shall do now.
    pub phase: Phase,
    /// The sequence number of the publisher's last rumor before the load test.
    pub after: u64,
    /// The sequence number of the last rumor of the load test, once it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<u64>,
    /// The number of published rumors, once it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<u64>,
    /// How many of these the leader has published.
    #[serde(default)]
    pub by_leader: u64,
    /// How long the agents wait for missing rumors before they report. In [`Phase::Progress`], how long they may take to
    /// reply.
    pub patience_ms: u64,
    /// Whether the agents also report the ages that their nodes have estimated.
    #[serde(default)]
    pub with_transit: bool,
    /// Whether other agents publish too. The leader then counts like the others.
    #[serde(default)]
    pub has_several: bool,
    /// The rumors that each agent shall publish in [`Phase::Publish`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Publishing>,
}

/// A request to lead a run: to begin or renew it, and to ask all agents unless its phase is [`Phase::Count`]. The agent
/// sends a [`Heard`] for each member, and a last one without a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The run.
    pub run: Run,
    /// Whether to end the run instead.
    #[serde(default)]
    pub end: bool,
    /// The names of the agents that shall publish, in [`Phase::Publish`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
}

/// The outcome of a [`Step`] at one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the member. Null in the last line.
    pub name: Option<String>,
    /// The JSON text of its [`Reply`], as hexadecimal digits. Null if it has not answered.
    pub reply_hex: Option<String>,
}

impl Heard {
    /// Returns the line for a member.
    pub fn new(name: &str, reply: Option<&Reply>) -> Self {
        Self { schema: 1, name: Some(name.to_owned()), reply_hex: reply.map(|it| to_hex(output::json(it).as_bytes())) }
    }

    /// Returns the member's reply, if it has sent one.
    pub fn reply(&self) -> Option<Reply> {
        serde_json::from_slice(&from_hex(self.reply_hex.as_ref()?)?).ok()
    }
}

/// Returns the failure for a run that cannot begin because the member `leader` has another one.
pub fn other_run(leader: &str, ends_within: Duration) -> Failure {
    let cause = format!("another load test is running through `{leader}`, and a cluster runs only one at a time");
    let left = ends_within.as_millis().div_ceil(1_000);
    let advice = format!("wait for its end; if its command was killed, the cluster forgets it within {left} s");
    Failure::new(Code::Failed, cause).advise(advice)
}

/// An agent's reply during a load test.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reply {
    /// The random number that identifies the load test. An agent that leads another one gives the number of that.
    pub run: u32,
    /// The reason why the agent cannot take part. Missing if it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot: Option<String>,
    /// The report. Missing in a reply to [`Phase::Prepare`], and if the agent cannot take part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tally: Option<Tally>,
    /// The progress of the agent's own share, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<Published>,
}

/// All that one node has counted during a load test, or several nodes together.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// The counters.
    pub figures: Figures,
    /// The ages of the rumors that have arrived, from their scheduled time.
    pub ages: Ages,
    /// The ages that the node has estimated. Empty unless [`Run::with_transit`] asks for them.
    pub transit: Ages,
    /// By how much the agent may be wrong about the leader's clock.
    #[serde(default)]
    pub clock_error_us: u64,
    /// The members that the agent knows to be left behind, and its links that are lossy or were congested, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<(String, Route)>,
}

impl Tally {
    /// Adds the tally of another node.
    pub fn merge(&mut self, other: &Self) {
        self.figures = counters::sum(self.figures, other.figures);
        self.ages.merge(&other.ages);
        self.transit.merge(&other.transit);
        self.clock_error_us = self.clock_error_us.max(other.clock_error_us);
    }
}

/// The first bytes of each payload in a load test: the number that identifies the test, and the time from which the
/// rumor's age counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The random number that identifies the load test.
    pub run: u32,
    /// The low bits of the rumor's scheduled time, in microseconds on the leader's clock.
    pub due_us: u32,
}

impl Stamp {
    /// Returns the age of the rumor at a time on the leader's clock. An error of the clocks makes no age negative.
    pub fn age(self, now_us: i64) -> Duration {
        let age = (now_us as u32).wrapping_sub(self.due_us).cast_signed();
        Duration::from_micros(u64::try_from(age).unwrap_or(0))
    }

    /// Returns the bytes of the stamp.
    pub fn encode(self) -> [u8; STAMP] {
        (u64::from(self.run) << u32::BITS | u64::from(self.due_us)).to_be_bytes()
    }

    /// Reads the stamp of a payload. Returns `None` if the payload is too short.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let both = u64::from_be_bytes(*payload.first_chunk()?);
        Some(Self { run: (both >> u32::BITS) as u32, due_us: both as u32 })
    }
}

/// A request to publish rumors at a given rate. The agent sends [`Published`] again and again until all are published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Publishing {
    /// The random number that identifies the load test. Every payload begins with it.
    pub run: u32,
    /// How many rumors to publish.
    pub rumors: u64,
    /// The rate in rumors a second.
    pub rate: u32,
    /// The length of each payload in bytes, at least [`STAMP`].
    pub size: u32,
    /// The class of the rumors, which sets their priority.
    #[serde(default)]
    pub class: RumorClass,
    /// Publish for so many milliseconds as fast as the node takes the rumors, and ignore `rumors` and `rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flat_out_ms: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_reach_the_command() {
        let mut tally =
            Tally { figures: Figures { delivered: 1, cpu_us: 7, ..Figures::default() }, ..Tally::default() };
        tally.ages.record(Duration::from_micros(5));
        let heard = Heard::new("a", Some(&Reply { run: 9, tally: Some(tally.clone()), ..Reply::default() }));
        let read = heard.reply().and_then(|reply| reply.tally).expect("it was just written");
        assert_eq!((read.figures, read.ages.curve(), read.transit.count()), (tally.figures, tally.ages.curve(), 0));
        assert!(Heard::new("a", None).reply().is_none());
    }

    #[test]
    fn ages_survive_the_wrap_of_the_stamp() {
        let stamp = Stamp { run: 1, due_us: u32::MAX - 1 };
        let ages = [-9, -2, 5, (7 << 32) + 5].map(|now_us| stamp.age(now_us).as_micros());
        assert_eq!(ages, [0, 0, 7, 7]);
    }

    #[test]
    fn short_payloads_have_no_stamp() {
        let stamp = Stamp { run: u32::MAX, due_us: 5 };
        assert_eq!(Stamp::decode(&stamp.encode()), Some(stamp));
        assert_eq!(Stamp::decode(&stamp.encode()[1..]), None);
    }
}
