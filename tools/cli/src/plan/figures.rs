//! Calculates all figures of a plan from its inputs.

use bruit_sim::plan::cost::{self, Fragmented, Pages, Rates, Traffic};
use bruit_sim::plan::{Coverage, Detection, EventTime, GOALS, Mode, Model, PlanError, Rounds, Scenario, Watch};

use super::fast::FastFigures;
use super::inputs::{Inputs, Timing};

/// If an update takes at most this many rounds or intervals to spread, the coverage (the share of informed nodes) is
/// reported after each of them. Otherwise it is reported only after every second or third one, and so on.
const POINTS_MAX: usize = 60;
/// How many times per interval the coverage is reported if each node gossips in its own phase ([`Timing::Event`]). If
/// an update spreads slowly, the coverage is reported less often.
const POINTS_PER_INTERVAL: usize = 4;

/// The distribution of a time, either in rounds (or intervals) or in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Times {
    pub mean: Option<f64>,
    pub p50: Option<f64>,
    pub p99: Option<f64>,
}

impl Times {
    fn scaled(self, factor: f64) -> Self {
        let scaled = |x: Option<f64>| x.map(|x| x * factor);
        Self { mean: scaled(self.mean), p50: scaled(self.p50), p99: scaled(self.p99) }
    }
}

/// The spread of one update.
#[derive(Debug)]
pub struct Spread {
    /// The coverage (the share of informed nodes) at each round, or at each quarter of an interval, until almost
    /// certainly all nodes know the update. If the update spreads slowly, the points are farther apart.
    pub coverage: Vec<(f64, Coverage)>,
    /// The time to reach each of [`GOALS`] (99 %, 99.9 % and all of the nodes), in rounds or intervals.
    pub rounds: [Times; 3],
    /// The time to reach each of [`GOALS`], in seconds.
    pub seconds: [Times; 3],
    /// The growth rate λ for [`Timing::Event`]: while few nodes are informed, their number grows by a factor of e^λ per
    /// interval.
    pub growth: Option<f64>,
}

/// All figures of a plan.
#[derive(Debug)]
pub struct Figures {
    pub spread: Spread,
    pub detection: Detection,
    /// The figures of fast suspicion, if the profile has it. `rates` includes its traffic.
    pub fast: Option<FastFigures>,
    pub rates: Rates,
    pub repair: Traffic,
    pub members: u32,
    /// The median time in seconds until 99 % of the nodes know an update that is only piggybacked on pings and acks.
    /// `None` if hardly any datagram arrives.
    pub piggyback_s: Option<f64>,
    /// The cost of sending an update in one datagram. `None` if the update is too long for UDP.
    pub whole: Option<Fragmented>,
    /// The cost of sending an update in several independent datagrams.
    pub pages: Pages,
    pub memory_bytes: u64,
}

impl Figures {
    /// Calculates all figures of a plan, such as the time until all nodes know an update, from its inputs.
    pub fn of(inputs: &Inputs) -> Result<Self, PlanError> {
        let model = inputs.model()?;
        Self::with(inputs, &model, inputs.watch(&model))
    }

    /// Calculates all figures with the given parameters for failure detection.
    pub fn with(inputs: &Inputs, model: &Model, watch: Watch) -> Result<Self, PlanError> {
        let max_datagram = watch.config.max_datagram;
        let detection = Detection::of(watch)?;
        let piggyback_s = piggyback_seconds(detection.watch()).ok();
        let spread = spread(inputs, model)?;
        let fast = inputs.agent.fast_suspicion().and_then(|fast| FastFigures::of(detection.watch(), &fast));
        let mut rates = Rates::of(model, &detection, inputs.interval().into(), inputs.payload, inputs.news_per_second);
        rates.quiet = fast.map_or(rates.quiet, |fast| rates.quiet.plus(fast.traffic()));
        Ok(Self {
            spread,
            fast,
            rates,
            repair: cost::one_repair(model.living(), max_datagram),
            members: model.living(),
            piggyback_s,
            whole: Fragmented::of(inputs.payload, inputs.mtu, inputs.loss).ok(),
            pages: Pages::of(inputs.payload, max_datagram),
            memory_bytes: cost::memory_bytes(&detection),
            detection,
        })
    }

    /// Returns what each node sends per second on average, if there are as many updates as `--news-per-second` says.
    pub fn traffic(&self) -> Traffic {
        self.rates.quiet.plus(self.rates.news)
    }

    /// Returns what each node sends per second while there are updates to spread.
    pub fn busy(&self) -> Traffic {
        self.rates.quiet.plus(self.rates.rounds)
    }
}

fn spread(inputs: &Inputs, model: &Model) -> Result<Spread, PlanError> {
    match inputs.timing {
        Timing::Rounds => Ok(in_rounds(model, inputs.interval_s())),
        Timing::Event => in_event_time(model, inputs.interval_s(), inputs.latency().as_secs_f64()),
    }
}

fn in_rounds(model: &Model, interval_s: f64) -> Spread {
    let spread = Rounds::of(model);
    let rounds = spread.arrivals.each_ref().map(|arrival| Times {
        mean: arrival.mean(),
        p50: arrival.quantile(0.5).map(f64::from),
        p99: arrival.quantile(0.99).map(f64::from),
    });
    let coverage = spread.coverage;
    let last = rounds[2].p99.map_or(coverage.len() - 1, |last| (last as usize).min(coverage.len() - 1));
    let shown = (0..last).step_by(stride(last)).chain([last]);
    let coverage = shown.map(|round| (round as f64, coverage[round])).collect();
    Spread { coverage, rounds, seconds: rounds.map(|times| times.scaled(interval_s)), growth: None }
}

fn in_event_time(model: &Model, interval_s: f64, latency_s: f64) -> Result<Spread, PlanError> {
    let event = EventTime::of(model, latency_s / interval_s)?;
    let rounds = [0, 1, 2].map(|goal| Times {
        mean: Some(event.mean(goal)),
        p50: Some(event.quantile(goal, 0.5)),
        p99: Some(event.quantile(goal, 0.99)),
    });
    let last = event.quantile(GOALS.len() - 1, 0.99).ceil() as usize;
    let step = match stride(last) {
        1 => 1.0 / POINTS_PER_INTERVAL as f64,
        intervals => intervals as f64,
    };
    let moments = (0..).map(|n| f64::from(n) * step).take_while(|time| *time < last as f64).chain([last as f64]);
    let coverage = moments.map(|time| (time, event.coverage(time))).collect();
    Ok(Spread { coverage, rounds, seconds: rounds.map(|times| times.scaled(interval_s)), growth: Some(event.growth()) })
}

/// Returns after how many rounds or intervals the coverage is reported again. This number grows with `last`, the round
/// in which all nodes know the update.
const fn stride(last: usize) -> usize {
    last.div_ceil(POINTS_MAX).saturating_sub(1) + 1
}

/// Returns the median time until 99 % of the nodes know an update that is only piggybacked, in seconds. A ping carries
/// updates to the probed node, and the ack carries updates back. So this equals push-pull gossip with one peer, where
/// each node gossips in its own phase.
fn piggyback_seconds(watch: &Watch) -> Result<f64, PlanError> {
    let scenario = Scenario { nodes: watch.members, mode: Mode::PushPull, fanout: 1, loss: watch.loss, dead: 0.0 };
    let interval = watch.config.probe_interval.as_secs_f64();
    let latency = (watch.round_trip.as_secs_f64() / 2.0 / interval).min(bruit_sim::plan::LATENCY_MAX);
    Ok(EventTime::of(&Model::try_from(scenario)?, latency)?.quantile(0, 0.5) * interval)
}
