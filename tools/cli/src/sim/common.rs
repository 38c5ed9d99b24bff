//! The flags that all experiments share.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use bruit::Profile;
use bruit_agent::config::{Parameter, named};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_sim::experiment::{Base, Engine, Runs, SetupError};
use bruit_sim::{Latency, Link};

use super::machine;

/// The flags that all experiments have. Each experiment has its own defaults.
#[derive(Clone, Debug, clap::Args)]
pub struct Common {
    /// The number of nodes
    #[arg(long, short = 'n')]
    pub nodes: Option<u32>,
    /// The number of runs, each with the next seed
    #[arg(long)]
    pub runs: Option<u32>,
    /// The seed of the first run
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The share of datagrams that are lost in each direction, in steps of 0.001
    #[arg(long, value_name = "SHARE", value_parser = permille)]
    pub loss: Option<u32>,
    /// The latency of a datagram: a time, as in 250us or 40ms, a range as in 10ms..50ms, from which the latency of each
    /// link is drawn, or a number of gossip intervals, as in 0.5
    #[arg(long, value_name = "TIME", value_parser = latency)]
    pub latency: Option<LatencyInput>,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = named(&Profile::ALL, Profile::name), hide_possible_values = true)]
    pub profile: Profile,
    /// The time between two probes of a node
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub probe_interval: Option<Duration>,
    /// The longest pause of a process for which the other members do not declare it dead
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub pause_to_forgive: Option<Duration>,
    /// Any other parameter of the protocol, by its name in the configuration, as in fanout=3; may be repeated.
    /// Parameters that the experiment varies itself are not changed
    #[arg(long, value_name = "KEY=VALUE", value_parser = Parameter::read)]
    pub set: Vec<Parameter>,
    /// Print one JSON document
    #[arg(long)]
    pub json: bool,
}

impl Common {
    /// Applies the flags to the defaults of an experiment.
    pub fn apply(&self, base: &mut Base, runs: &mut Runs) {
        base.nodes = self.nodes.unwrap_or(base.nodes);
        base.room = machine::memory_available();
        base.config.probe_interval = self.probe_interval.unwrap_or(base.config.probe_interval);
        base.config.pause_to_forgive = self.pause_to_forgive.unwrap_or(base.config.pause_to_forgive);
        self.set.iter().for_each(|parameter| parameter.apply(&mut base.config));
        // Set the link after the other parameters, because its latency may be given as a number of gossip intervals.
        base.link = Link {
            latency: self
                .latency
                .map_or(base.link.latency, |latency| latency.with_interval(base.config.gossip_interval)),
            loss_permille: self.loss.unwrap_or(base.link.loss_permille),
            ..base.link
        };
        *runs = Runs { count: self.runs.unwrap_or(runs.count), seed: self.seed };
    }
}

/// The value of a flag for a time. It can be printed, so that the flag can take its default from the library.
#[derive(Clone, Copy, Debug)]
pub struct Time(pub Duration);

impl FromStr for Time {
    type Err = humantime::DurationError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        humantime::parse_duration(text).map(Self)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.subsec_nanos() {
            0 => write!(f, "{}s", self.0.as_secs()),
            _ => humantime::format_duration(self.0).fmt(f),
        }
    }
}

/// The latency of a datagram, as the user gives it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LatencyInput {
    /// A fixed time.
    Time(Duration),
    /// A random time between these two for each link. All datagrams of a link have the same latency.
    Range(Duration, Duration),
    /// A multiple of the gossip interval.
    Intervals(f64),
}

impl LatencyInput {
    fn with_interval(self, interval: Duration) -> Latency {
        match self {
            Self::Time(time) => Latency::Constant(time.into()),
            Self::Range(least, most) => Latency::Uniform(least.into(), most.into()),
            Self::Intervals(n) => Latency::Constant(interval.mul_f64(n).into()),
        }
    }
}

fn latency(text: &str) -> Result<LatencyInput, String> {
    if let Some((least, most)) = text.split_once("..") {
        let time = |text| humantime::parse_duration(text).map_err(|error| error.to_string());
        let (least, most) = (time(least)?, time(most)?);
        if least >= most || most > Duration::from_secs(60) {
            return Err("a range goes from a shorter to a longer time, of at most a minute".to_owned());
        }
        return Ok(LatencyInput::Range(least, most));
    }
    match text.parse() {
        Ok(n) if (0.0..=10.0).contains(&n) => Ok(LatencyInput::Intervals(n)),
        Ok(_) => Err("a latency in gossip intervals is at least 0 and at most 10".to_owned()),
        Err(_) => humantime::parse_duration(text).map(LatencyInput::Time).map_err(|error| error.to_string()),
    }
}

/// Parses a share such as `0.05`, and returns it in thousandths.
pub fn permille(text: &str) -> Result<u32, String> {
    let share: f64 = text.parse().map_err(|_| "a share is a number such as 0.05".to_owned())?;
    let thousandths = share * 1_000.0;
    if !(0.0..1_000.0).contains(&thousandths) {
        return Err("a share is at least 0 and below 1".to_owned());
    }
    if (thousandths - thousandths.round()).abs() > 1e-6 {
        return Err("shares are in steps of 0.001".to_owned());
    }
    Ok(thousandths.round() as u32)
}

/// Returns a description of the engine of an experiment: real nodes or a simple model.
pub const fn engine_description(engine: Engine) -> &'static str {
    match engine {
        Engine::Node => "real nodes",
        Engine::Model => "the plain model",
    }
}

/// Turns the error of an experiment into a failure. The exit code is that for wrong usage if the setup is invalid. If a
/// table or queue of the nodes turns out to be too small during the run, the exit code is that for a failed command.
pub fn setup_failure(error: SetupError) -> Failure {
    let code = if let SetupError::Shortage { .. } = error { Code::Failed } else { Code::Usage };
    Failure::new(code, error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bruit::Span;

    #[test]
    fn latencies_are_times_or_intervals() {
        let interval = Duration::from_millis(100);
        let cases = [("40ms", 40_000), ("0.5", 50_000), ("0", 0), ("10", 1_000_000)];
        for (text, micros) in cases {
            let expected = Latency::Constant(Span::micros(micros));
            assert_eq!(latency(text).map(|latency| latency.with_interval(interval)), Ok(expected), "{text}");
        }
        let range = Latency::Uniform(Span::millis(10), Span::millis(50));
        assert_eq!(latency("10ms..50ms").map(|latency| latency.with_interval(interval)), Ok(range));
        for bad in ["-1", "11", "NaN", "soon", "50ms..10ms", "..10ms", "1s..2h"] {
            assert!(latency(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn shares_are_whole_thousandths() {
        assert_eq!([permille("0"), permille("0.3"), permille("0.015")], [Ok(0), Ok(300), Ok(15)]);
        for bad in ["1", "-0.1", "0.0005", "x", "NaN"] {
            assert!(permille(bad).is_err(), "{bad}");
        }
    }
}
