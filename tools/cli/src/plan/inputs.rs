//! The inputs of `bruit plan`, and their parsers.

use std::path::PathBuf;
use std::time::Duration;

use bruit::internals::FANOUT_MAX;
use bruit::{Config, Profile};
use bruit_agent::config::{self, AgentProfile, Flags, Settings, named};
use bruit_agent::terminal::failure::Failure;
use bruit_sim::plan::{
    Answer, Demand, Detect, Fixed, Ground, Milestone, Mode, Model, PlanError, Scenario, Watch, with_probe_interval,
};
use clap::ValueEnum;

/// The model of time while an update spreads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Timing {
    /// All nodes contact their peers at the same time, once per round.
    Rounds,
    /// Each node contacts its peers once per interval, in its own phase.
    Event,
}

impl Timing {
    /// Returns the name by which this timing is chosen on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rounds => "rounds",
            Self::Event => "event",
        }
    }

    /// Returns the unit of the time that an update needs to spread: gossip rounds or gossip intervals.
    pub const fn unit(self) -> &'static str {
        match self {
            Self::Rounds => "rounds",
            Self::Event => "intervals",
        }
    }
}

/// The inputs from which all figures of a plan are calculated.
#[derive(Clone, Debug, clap::Args)]
pub struct Inputs {
    /// The number of nodes, including dead ones: 2 to 1048576
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    pub nodes: u32,
    /// The mode of gossip: push, pull or push-pull
    #[arg(long, default_value = "push", value_parser = named(&Mode::ALL, Mode::name), hide_possible_values = true)]
    pub mode: Mode,
    /// The number of distinct peers that a node contacts in each round: 1 to 1000, and fewer than there are nodes
    /// [default: the profile's, 4 lan and wan, 3 local; or as a demand requires]
    #[arg(long, value_name = "N")]
    pub fanout: Option<u32>,
    /// The time between two gossip rounds: 1us to 1day [default: the profile's, 100ms lan, 500ms wan, 50ms local; or as
    /// a demand requires]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub interval: Option<humantime::Duration>,
    /// The share of datagrams that are lost, from 0 to below 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.0, allow_negative_numbers = true)]
    pub loss: f64,
    /// The share of nodes that are dead but still in all member lists while an update spreads, from 0 to below 1. The
    /// figures for failure detection assume that the dead nodes have been removed
    #[arg(long, value_name = "SHARE", default_value_t = 0.0, allow_negative_numbers = true)]
    pub dead: f64,
    /// Whether all nodes gossip at the same time (rounds), or each in its own phase (event)
    #[arg(long, value_enum, default_value_t = Timing::Rounds)]
    pub timing: Timing,
    /// The latency of a datagram in one direction [default: 250us lan, 25ms wan, 20us local]
    #[arg(long, value_name = "TIME")]
    pub latency: Option<humantime::Duration>,
    /// The size of an update in bytes, up to 4294MB
    #[arg(long, value_name = "BYTES", default_value = "24", value_parser = bytes)]
    pub payload: u32,
    /// The number of updates per second in the whole cluster: 0 to 1000000
    #[arg(long, value_name = "RATE", default_value_t = 0.0, value_parser = rate, allow_negative_numbers = true)]
    pub news_per_second: f64,
    /// The MTU of the path in bytes: 68 to 65535. It determines how IP fragments a payload that is sent in one datagram
    #[arg(long, value_name = "BYTES", default_value = "1500", value_parser = mtu)]
    pub mtu: u32,
    /// The profile that provides the parameters: lan, wan, local or realtime [default: lan]
    #[arg(long, value_parser = named(&AgentProfile::ALL, AgentProfile::name), hide_possible_values = true)]
    pub profile: Option<AgentProfile>,
    /// The configuration file of an agent. Its settings and the variables BRUIT_* take precedence over the profile, as
    /// for an agent
    #[arg(long, value_name = "FILE", env = "BRUIT_CONFIG")]
    pub config: Option<PathBuf>,
    /// The settings of the agent, which the other flags change.
    #[arg(skip = Box::new(Settings::of(Profile::Lan)))]
    pub agent: Box<Settings>,
    /// The time between two probes of a node, at least --interval [default: the profile's, 1s lan, 5s wan, 500ms local;
    /// or as a demand requires]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub probe_interval: Option<humantime::Duration>,
    /// The number of helpers that ping a member that does not answer: 0 to 8 [default: the profile's, or as a demand
    /// requires]
    #[arg(long, value_name = "N")]
    pub helpers: Option<u32>,
    /// The longest pause of a process for which the other members do not declare it dead, at least --interval [default:
    /// the profile's, 1s lan, 4s wan, 300ms local]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub pause_to_forgive: Option<humantime::Duration>,
}

impl Inputs {
    /// Returns these inputs with the settings that an agent would have.
    pub fn configured(&self) -> Result<Self, Failure> {
        let mut flags: Flags = Vec::new();
        if let Some(profile) = self.profile {
            flags.push(("profile", Box::new(move |settings| settings.profile = profile)));
        }
        let agent = config::resolve(&flags, &config::environment(), self.config.as_deref())?.settings;
        Ok(Self { agent: Box::new(agent), ..self.clone() })
    }

    /// Returns the model for the spread of updates.
    pub fn model(&self) -> Result<Model, PlanError> {
        Model::try_from(self.scenario())
    }

    fn scenario(&self) -> Scenario {
        let Self { nodes, mode, loss, dead, .. } = *self;
        Scenario { nodes, mode, fanout: self.fanout(), loss, dead }
    }

    /// Returns the parameters for failure detection among the living nodes, from the profile and the flags. If a flag
    /// does not fit the profile's value of another parameter, that value is adjusted.
    pub fn watch(&self, model: &Model) -> Watch {
        let mut watch = with_probe_interval(&self.watch_of_profile(model), self.probe_interval());
        watch.config.gossip_interval = self.interval().into();
        watch.config.fanout = self.fanout().min(FANOUT_MAX as u32);
        with_retentions(watch)
    }

    /// Returns the parameters for failure detection. The intervals and the fanout are those of the profile, even if
    /// there are flags for them.
    fn watch_of_profile(&self, model: &Model) -> Watch {
        let mut config: Config = self.agent.protocol.clone();
        config.helpers = self.helpers.unwrap_or(config.helpers);
        let least = self.interval.map_or(Duration::ZERO, Duration::from);
        config.pause_to_forgive = self.pause_to_forgive.map_or(config.pause_to_forgive.max(least), Duration::from);
        Watch { members: model.living(), loss: self.loss, round_trip: self.latency() * 2, config }
    }

    fn probe_interval(&self) -> Duration {
        let least = self.interval.map_or(Duration::ZERO, Duration::from);
        self.probe_interval.map_or_else(|| self.agent.protocol.probe_interval.max(least), Duration::from)
    }

    /// Returns the starting point for the search for the cheapest parameters that meet a demand. The search keeps the
    /// parameters for which a flag is given, and chooses the others.
    pub fn ground(&self, model: &Model) -> Ground {
        let mut watch = with_probe_interval(&self.watch_of_profile(model), self.probe_interval());
        let config = &mut watch.config;
        config.gossip_interval = self.interval.map_or(config.gossip_interval, Duration::from);
        config.fanout = self.fanout.unwrap_or(config.fanout);
        let fixed = Fixed {
            probe_interval: self.probe_interval.is_some(),
            gossip_interval: self.interval.is_some(),
            fanout: self.fanout.is_some(),
            helpers: self.helpers.is_some(),
        };
        let latency = match self.timing {
            Timing::Rounds => None,
            Timing::Event => Some(self.latency()),
        };
        Ground {
            watch: with_retentions(watch),
            scenario: self.scenario(),
            payload: self.payload,
            news_per_second: self.news_per_second,
            latency,
            fixed,
        }
    }

    /// Returns these inputs with the fanout and the gossip interval that the search for the cheapest parameters has
    /// found.
    pub fn with_answer(&self, answer: &Answer) -> Self {
        let config = &answer.watch.config;
        Self { fanout: Some(config.fanout), interval: Some(config.gossip_interval.into()), ..self.clone() }
    }

    /// Returns the fanout: how many peers a node contacts in one round.
    pub fn fanout(&self) -> u32 {
        self.fanout.unwrap_or_else(|| self.agent.protocol.fanout.min(self.nodes.saturating_sub(1).max(1)))
    }

    /// Returns the interval between two gossip rounds.
    pub fn interval(&self) -> humantime::Duration {
        let most = [self.probe_interval, self.pause_to_forgive].into_iter().flatten().map(Duration::from);
        let of_profile = || most.fold(self.agent.protocol.gossip_interval, Duration::min).into();
        self.interval.unwrap_or_else(of_profile)
    }

    /// Returns the latency of a datagram in one direction.
    pub fn latency(&self) -> Duration {
        self.latency.map_or_else(
            || match self.agent.profile.base() {
                Profile::Lan => Duration::from_micros(250),
                Profile::Wan => Duration::from_millis(25),
                Profile::Local => Duration::from_micros(20),
            },
            Duration::from,
        )
    }

    /// Returns the interval between two gossip rounds, in seconds.
    pub fn interval_s(&self) -> f64 {
        self.interval().as_secs_f64()
    }
}

/// Raises the retention times (how long a node remembers rumors, dead members and deleted keys) to the shortest ones
/// that are valid with the configured intervals. No figure of a plan depends on them.
fn with_retentions(mut watch: Watch) -> Watch {
    let config = &mut watch.config;
    config.rumor_retention = config.rumor_retention.max(config.gossip_interval);
    config.down_retention = config.down_retention.max(config.pause_to_forgive);
    config.tombstone_retention = config.tombstone_retention.max(config.down_retention);
    watch
}

/// The demands that the parameters must meet.
#[derive(Clone, Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("demand").args(["detect_within", "know_within"]).multiple(true)))]
pub struct Demands {
    /// Find the cheapest parameters with which a failure is detected within this time
    #[arg(long, value_name = "TIME")]
    pub detect_within: Option<humantime::Duration>,
    /// Find the cheapest parameters with which the share --coverage of the members knows an update within this time
    #[arg(long, value_name = "TIME")]
    pub know_within: Option<humantime::Duration>,
    /// The probability with which the demand is met, between 0 and 1
    #[arg(long, value_name = "CHANCE", default_value_t = 0.99, requires = "demand", allow_negative_numbers = true)]
    pub confidence: f64,
    /// When a failure counts as detected: suspected (by one member), dead (declared by one member), known (to the share
    /// --coverage)
    #[arg(long, value_name = "WHAT", default_value = "known", value_parser = named(&Milestone::ALL, Milestone::name), hide_possible_values = true, requires = "detect_within")]
    pub until: Milestone,
    /// The share of living members that must know of an update or a failure, above 0 and up to 1
    #[arg(long, value_name = "SHARE", default_value_t = 1.0, requires = "demand", allow_negative_numbers = true)]
    pub coverage: f64,
    /// The most bytes that each node may send per second, also while updates spread
    #[arg(long, value_name = "BYTES", value_parser = bytes, requires = "demand")]
    pub max_bytes_per_node: Option<u32>,
    /// The highest number of living members that are falsely suspected because of loss, per node and hour
    #[arg(long, value_name = "RATE", default_value_t = 0.1, requires = "detect_within", allow_negative_numbers = true)]
    pub max_false_positives: f64,
}

impl Demands {
    /// Returns the demands of the user on the cluster, or `None` without `--detect-within` and `--know-within`.
    pub fn demand(&self) -> Option<Demand> {
        let detect = self.detect_within.map(|within| Detect { within: within.into(), milestone: self.until });
        let know_within = self.know_within.map(Duration::from);
        (detect.is_some() || know_within.is_some()).then_some(Demand {
            detect,
            know_within,
            coverage: self.coverage,
            confidence: self.confidence,
            bytes_max: self.max_bytes_per_node.map(f64::from),
            // If there is no demand on failure detection, the number of false suspicions is not limited.
            false_positives_max: detect.map(|_| self.max_false_positives),
        })
    }
}

/// Parses a time in the range that the protocol's parameters accept.
fn time(text: &str) -> Result<humantime::Duration, String> {
    let time: humantime::Duration = text.parse().map_err(|error| format!("a time like 500ms is expected: {error}"))?;
    let range = Duration::from_micros(1)..=Duration::from_secs(86_400);
    if range.contains(&time) { Ok(time) } else { Err("it can be 1us to 1day".to_owned()) }
}

/// Parses a rate of updates per second.
fn rate(text: &str) -> Result<f64, String> {
    let rate: f64 = text.parse().map_err(|_| "a number is expected".to_owned())?;
    if (0.0..=1e6).contains(&rate) { Ok(rate) } else { Err("it can be 0 to 1000000".to_owned()) }
}

/// Parses the MTU of a path in bytes.
fn mtu(text: &str) -> Result<u32, String> {
    bytes(text).and_then(|size| match size {
        68..=65_535 => Ok(size),
        _ => Err("it can be 68 to 65535".to_owned()),
    })
}

/// Parses a size in bytes, with an optional unit for thousands or millions.
fn bytes(text: &str) -> Result<u32, String> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" | "B" => 1.0,
        "k" | "kB" | "KB" => 1e3,
        "M" | "MB" => 1e6,
        other => return Err(format!("`{other}` is not a unit; use B, kB or MB")),
    };
    let number: f64 = digits.parse().map_err(|_| "a size like 1200 or 10kB is expected".to_owned())?;
    let size = number * unit;
    if (0.0..=f64::from(u32::MAX)).contains(&size) {
        Ok(size as u32)
    } else {
        Err(format!("{size} bytes are out of range"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_sizes_may_have_units() {
        let cases = [("1200", Some(1_200)), ("10kB", Some(10_000)), ("10KB", Some(10_000)), ("1.5M", Some(1_500_000))];
        for (text, size) in cases.into_iter().chain([("", None), ("-1", None), ("1 GB", None), ("9999MB", None)]) {
            assert_eq!(bytes(text).ok(), size, "{text}");
        }
    }
}
