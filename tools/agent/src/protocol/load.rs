//! The load test of a whole cluster: the texts and figures that the command `bruit load --cluster` and the agents
//! exchange.
//!
//! One load test is a *run*. The command sends its agent a [`Step`] for each phase. That agent asks all others with the
//! [`Run`] as payload, and passes on each [`Reply`].
//!
//! ```text
//!  command                       its agent                              each other agent
//!  ready?     -- prepare -->     -- question -->                        subscribes to the topic, counts
//!  publishes  -- count   -->     <-- still running? --                  asks only after 10 s without a rumor
//!  reports?   -- report  -->     -- question -->                        answers when all have come, and forgets all
//! ```

use std::time::Duration;

use bruit::Sketch;
use serde::{Deserialize, Serialize};

use crate::config::RumorClass;
use crate::terminal::failure::{Code, Failure};

/// The topic of the rumors that a load test publishes.
pub const TOPIC: &str = "load";
/// The topic of the questions about a run.
pub const QUESTION_TOPIC: &str = "bruit.load";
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
    /// Go on counting. No reply is expected.
    Count,
    /// Reply with the figures when all rumors have arrived, or after the time limit for missing ones.
    Report,
}

/// The description of a run, which is one load test. As JSON, this is a question.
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
    /// How long the agents wait for missing rumors before they report.
    pub patience_ms: u64,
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
}

/// The outcome of a [`Step`] at one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the member. Null in the last line.
    pub name: Option<String>,
    /// Its encoded [`Reply`], as hexadecimal digits. Null if it has not answered.
    pub reply_hex: Option<String>,
}

/// Returns the failure for a run that cannot begin because the member `leader` has another one.
pub fn other_run(leader: &str, ends_within: Duration) -> Failure {
    let cause = format!("another load test is running through `{leader}`, and a cluster runs only one at a time");
    let left = ends_within.as_millis().div_ceil(1_000);
    let advice = format!("wait for its end; if its command was killed, the cluster forgets it within {left} s");
    Failure::new(Code::Failed, cause).advise(advice)
}

/// An agent's reply during a load test. It is the first line of an answer, as JSON.
/// The rest is an encoded [`Sketch`] of the ages of the rumors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The random number that identifies the load test. An agent that leads another one gives the number of that.
    pub run: u32,
    /// The reason why the agent cannot take part. Missing if it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot: Option<String>,
    /// The figures that the agent has counted. Missing in a reply to [`Phase::Prepare`], and if the agent cannot take
    /// part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub figures: Option<Figures>,
}

impl Reply {
    /// Returns the answer: this reply on one line, and then the encoded sketch `ages`.
    pub fn encode(&self, ages: &[u8]) -> Vec<u8> {
        let mut value = crate::terminal::output::json(self).into_bytes();
        value.push(b'\n');
        value.extend_from_slice(ages);
        value
    }

    /// Splits an answer into the reply and the encoded sketch of the ages of the rumors. Returns
    /// `None` if the value is not a reply.
    pub fn decode(value: &[u8]) -> Option<(Self, &[u8])> {
        let end = value.iter().position(|byte| *byte == b'\n')?;
        Some((serde_json::from_slice(&value[..end]).ok()?, &value[end + 1..]))
    }
}

const fn is_zero(n: &u64) -> bool {
    *n == 0
}

/// Declares the struct `Figures` from a list of names with doc comments. A figure that is 0 is left out of the JSON
/// text.
macro_rules! figures {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The figures that one agent has counted during a load test.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct Figures {
            $($(#[$doc])* #[serde(skip_serializing_if = "is_zero")] pub $name: u64,)*
        }
    };
}

figures! {
    /// Rumors of the load test that arrived at the agent.
    delivered,
    /// Rumors of the load test that the node reported as lost, because no member had them any more.
    lost,
    /// Rumors that were lost because the agent read too slowly.
    unread,
    /// Microseconds from the arrival of the first rumor of the load test to that of the last.
    span_us,
    /// Rumors of any publisher that arrived for the first time.
    new,
    /// Received copies of rumors that the node already had.
    known,
    /// Received datagrams with rumors.
    with_rumors,
    /// Datagrams sent.
    datagrams,
    /// Bytes of UDP payload sent.
    sent,
    /// Bytes of UDP payload received.
    received,
    /// Datagrams that the kernel dropped because the event loop was too slow.
    kernel_drops,
    /// Microseconds of processor time of the agent's process.
    cpu_us,
    /// How late timers have run since the start of the agent: the 99th percentile, in microseconds.
    late_p99_us,
    /// How late timers have run since the start of the agent: the maximum, in microseconds.
    late_max_us,
}

/// The distribution of the ages of rumors at one agent, as two histograms with different resolutions. The agent's reply
/// contains the finer one if it is short enough, and otherwise the coarser one.
#[derive(Debug)]
pub struct Ages(Box<[Sketch; 2]>);

/// The resolutions of the two sketches of the ages. With a resolution of n, there are 2^n buckets between two powers of
/// two.
const RESOLUTIONS: [u32; 2] = [4, 2];

impl Default for Ages {
    fn default() -> Self {
        Self(Box::new([Sketch::new(), Sketch::new()]))
    }
}

impl Ages {
    /// Adds the age of a rumor, in microseconds.
    pub fn record(&mut self, us: u64) {
        for (sketch, bits) in self.0.iter_mut().zip(RESOLUTIONS) {
            sketch.record(rounded(us, bits) as f64);
        }
    }

    /// Encodes the ages in at most `room` bytes. Returns `None` if they do not fit.
    pub fn encode(&self, room: usize) -> Option<Vec<u8>> {
        if self.0[0].count() == 0 {
            return Some(Vec::new());
        }
        let mut buf = vec![0; room];
        let len = self.0.iter().find_map(|sketch| sketch.encode(&mut buf))?;
        buf.truncate(len);
        Some(buf)
    }
}

/// Returns the middle of the bucket of `us`, if each power of two is divided into 2^`bits` buckets.
const fn rounded(us: u64, bits: u32) -> u64 {
    let width = 1_u64 << (u64::BITS - us.leading_zeros()).saturating_sub(bits + 1);
    us / width * width + width / 2
}

/// The first bytes of each payload in a load test: the number that identifies the test, and how late the rumor was
/// published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The random number that identifies the load test.
    pub run: u32,
    /// Microseconds from the scheduled time of the rumor to its publication.
    pub delay_us: u32,
}

impl Stamp {
    /// Returns the bytes of the stamp.
    pub fn encode(self) -> [u8; STAMP] {
        (u64::from(self.run) << u32::BITS | u64::from(self.delay_us)).to_be_bytes()
    }

    /// Reads the stamp of a payload. Returns `None` if the payload is too short.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let both = u64::from_be_bytes(*payload.first_chunk()?);
        Some(Self { run: (both >> u32::BITS) as u32, delay_us: both as u32 })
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
}

/// The progress of a publisher in a load test. An agent that publishes sends it to its client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The schema version: 1.
    pub schema: u32,
    /// Whether the agent has finished, so that no further report of its progress follows.
    pub over: bool,
    /// How many rumors were published.
    pub published: u64,
    /// How many rumors the node refused.
    pub refused: u64,
    /// The reason for the first refusal.
    pub refused_because: Option<String>,
    /// How many rumors were given up, because publishing took more than twice as long as scheduled.
    pub given_up: u64,
    /// The longest delay in microseconds from the scheduled time of a rumor to its publication.
    pub latest_us: u64,
    /// The sequence number of the last rumor that was published.
    pub last: u64,
}

impl Published {
    /// Returns how many rumors are published or refused.
    pub const fn offered(&self) -> u64 {
        self.published + self.refused
    }

    /// Counts a rumor that the node has refused. Keeps the first reason.
    pub fn refuse(&mut self, why: impl ToString) {
        self.refused += 1;
        self.refused_because.get_or_insert_with(|| why.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_carry_figures_and_ages() {
        let mut ages = Ages::default();
        (1..=1_000).for_each(|us| ages.record(us));
        let ages = ages.encode(600).expect("it fits");
        let figures = Figures { delivered: 1_000, cpu_us: 7, ..Figures::default() };
        let reply = Reply { run: 9, cannot: None, figures: Some(figures) };
        let value = reply.encode(&ages);
        assert!(value.starts_with(br#"{"run":9,"figures":{"delivered":1000,"cpu_us":7}}"#));
        let (read, behind) = Reply::decode(&value).expect("what was just written");
        assert_eq!((&read, behind), (&reply, &ages[..]));
        let mut sketch = Sketch::new();
        assert!(sketch.merge_encoded(behind));
        let p99 = sketch.quantile(0.99).expect("some ages");
        assert!((p99 - 990.0).abs() < 990.0 / 32.0 + 1.0, "{p99}");
    }

    #[test]
    fn ages_fit_any_reply() {
        // Fill every bucket of both sketches, so that their encoded forms are long.
        let mut ages = Ages::default();
        for us in (0..26).flat_map(|octave| (0..16).map(move |part| (1_u64 << octave) * (16 + part) / 16)) {
            (0..200).for_each(|_| ages.record(us));
        }
        assert_eq!((ages.encode(4_096).is_some(), ages.encode(100)), (true, None));
        let short = ages.encode(500).expect("the coarse ones fit");
        assert!(ages.encode(4_096).is_some_and(|long| long.len() > 2 * short.len()));
        assert_eq!(Ages::default().encode(0), Some(Vec::new()));
    }

    #[test]
    fn malformed_values_are_ignored() {
        for value in [&b""[..], b"\n", b"{}\n", b"{\"run\":1}", b"\"run\"\n", &[0xff, b'\n']] {
            assert_eq!(Reply::decode(value), None, "{value:?}");
        }
        let stamp = Stamp { run: u32::MAX, delay_us: 5 };
        assert_eq!(Stamp::decode(&stamp.encode()), Some(stamp));
        assert_eq!(Stamp::decode(&stamp.encode()[1..]), None);
    }

    #[test]
    fn rounding_keeps_the_leading_digits() {
        for us in (0..10_000).chain([1 << 40, (1 << 40) - 1]) {
            let (fine, coarse) = (rounded(us, 4), rounded(us, 2));
            assert!(fine.abs_diff(us) <= us / 32 + 1 && coarse.abs_diff(us) <= us / 8 + 1, "{us}: {fine} {coarse}");
        }
    }
}
