//! Computes how long an update takes to reach all nodes in event time, in which each node contacts others (calls them)
//! at its own moment.
//!
//! In synchronous rounds all nodes call at once, which is a simplification. In event time each node calls once per
//! interval. The moment of its call, its tick, is random but the same in every interval. A call takes the latency L (in
//! intervals), so a node can forward an update within the interval in which it received it. With push, the number of
//! informed nodes grows by a factor of e^λ per interval, with λ = f·s·e^(-λL), where f is the fanout and s the chance
//! that a call succeeds. At fanout 3 and a low latency this is a factor of twenty, instead of four in synchronous
//! rounds. The computation has three parts:
//!
//! - the start: by chance, a spread gets ahead of the mean or falls behind it, as [`head_start`](super::head_start)
//!   computes;
//! - the middle: the number of informed nodes follows the expected [curve](super::curve), which is the same for all
//!   spreads except for that shift in time;
//! - the end: the remaining uninformed nodes are independent of each other, so their number has a Poisson distribution.
//!
//! Push, pull and push-pull work as in [`model`](super::model), with ticks instead of rounds. If L is about half an
//! interval, the results are those of synchronous rounds.
//!
//! If one tick informs [`BURST_MIN`] nodes or more, all nodes are informed within a few hops of the source's first
//! tick. Then only the moment of that tick is treated as random, and the curve begins with the source itself.
//!
//! In a small cluster, the start and the end of a spread overlap. Up to [`SMALL`] living nodes, the spread is therefore
//! [simulated](super::event_model::run_event), always with the same seed.

use bruit::internals::Rng;
use libm::exp;

use super::curve::{CurveStart, SpreadCurve};
use super::early_rates::EarlyRates;
use super::error::{PlanError, within};
use super::event_model::run_event;
use super::head_start::HeadStart;
use super::model::{Model, ROUNDS_MAX, share_of};
use super::rounds::{Coverage, GOALS};

/// The longest latency that can be planned for, in intervals.
pub const LATENCY_MAX: f64 = 10.0;
/// The fewest nodes that one node may inform per interval on average. With fewer, the spread takes many thousands of
/// intervals, and [`EventTime::of`] returns an error.
const INFORMED_PER_INTERVAL_MIN: f64 = 0.002;
/// The largest number of living nodes for which the spread is simulated instead of calculated.
pub const SMALL: u32 = 200;
/// The maximum number of simulated runs of a small cluster.
const RUNS_MAX: usize = 2_000;
/// The minimum number of simulated runs of a small cluster.
const RUNS_MIN: usize = 100;
/// After `RUNS_MIN` runs, the simulation ends when the effort of all runs together reaches this. The effort of a run is
/// its number of nodes times the intervals that it lasted.
const EFFORT_MAX: f64 = 3e6;
/// If the pushes of one tick inform at least this many nodes, an update spreads so fast that only one random event
/// matters: the first tick of the source. All other random events change the times by only about a twentieth of an
/// interval.
const BURST_MIN: f64 = 16.0;
/// The maximum number of time steps per interval. Times are then accurate to half a thousandth of an interval. With
/// more steps, the calculation would take seconds at the longest latency.
const STEPS_MAX: f64 = 2_048.0;
/// The source first ticks at a random moment of the interval. If the mode pulls, the spread is computed for this many
/// such moments, which lie evenly in the interval. Each of them needs a curve of its own.
const SOURCE_TICKS_PULL: u32 = 16;
/// Like [`SOURCE_TICKS_PULL`], if the mode only pushes. The number is higher, because all moments share one curve,
/// which is only shifted in time.
const SOURCE_TICKS_PUSH: u32 = 256;
/// If fewer nodes than this are expected to be informed besides the source, the planner treats their number as random,
/// with a Poisson distribution.
const FEW: f64 = 20.0;
/// The length of a list with the chances that 0, 1, 2, ... nodes are informed besides the source. It is used while few
/// nodes are informed. The last entry stands for all larger numbers.
const FEW_VALUES: usize = 64;
/// The largest `max` for which [`poisson_at_most`] adds up the terms of the distribution. Above it, the function uses
/// an approximation.
const POISSON_SUMMED_MAX: f64 = 60.0;

const _: () = assert!(FEW * 2.0 < FEW_VALUES as f64, "the last value is hardly ever reached");

/// The spread of an update if each node contacts others at its own moment, not in common rounds. Times are in gossip
/// intervals.
#[derive(Clone, Debug)]
pub struct EventTime {
    spread: Spread,
    latency: f64,
    growth: f64,
    living: u32,
}

#[derive(Clone, Debug)]
enum Spread {
    /// Equally likely curves, and the distribution of the random shift in time that is added to each.
    Calculated { curves: Vec<SpreadCurve>, head_start: HeadStart },
    /// The times at which the nodes of each simulated run were informed, ascending.
    Simulated(Vec<Vec<f64>>),
}

impl EventTime {
    /// Computes the spread. `latency` is the time that a datagram travels, in gossip intervals.
    ///
    /// # Errors
    /// If the latency is negative or above [`LATENCY_MAX`], or if hardly any call informs a node because so many
    /// datagrams are lost or so many nodes are dead.
    pub fn of(model: &Model, latency: f64) -> Result<Self, PlanError> {
        within("latency, in intervals,", latency, 0.0, LATENCY_MAX)?;
        let rates = EarlyRates::of(model, latency);
        let informed = rates.informed_per_interval();
        within(
            "the number of nodes that one node informs per interval",
            informed,
            INFORMED_PER_INTERVAL_MIN,
            f64::INFINITY,
        )?;
        let is_small = model.living() <= SMALL;
        let spread = if is_small { Spread::Simulated(simulate(model, latency)) } else { calculate(model, latency) };
        let growth = rates.growth_per_step() * rates.steps_per_interval as f64;
        Ok(Self { spread, latency, growth, living: model.living() })
    }

    /// Returns λ: while few nodes are informed, their number grows by a factor of e^λ per interval.
    #[must_use]
    pub const fn growth(&self) -> f64 {
        self.growth
    }

    /// Returns the share of nodes that are informed at `time`. Until one latency has passed, only the source is
    /// informed.
    ///
    /// Above [`SMALL`] living nodes, the result is approximate in these cases:
    /// - While fewer than ten nodes are informed, the mean is off by up to a tenth. With a latency of a third of an
    ///   interval, it is off by a seventh just after the first latency.
    /// - While few nodes are informed by push, the quantiles are too low, because a push informs `fanout` nodes at
    ///   once. For example, at 1,000 nodes and fanout 3, p95 is 5 instead of 7 after a quarter of an interval.
    /// - If one node informs very many others at once, the result is an eighth too high until a quarter of the cluster
    ///   is informed.
    #[must_use]
    pub fn coverage(&self, time: f64) -> Coverage {
        let living = f64::from(self.living);
        // Pairs of a share of informed nodes and its chance, the smallest share first.
        let mut shares: Vec<(f64, f64)> = match &self.spread {
            Spread::Calculated { curves, head_start } => self.informed_shares(curves, head_start, time),
            Spread::Simulated(runs) => {
                let informed = |run: &Vec<f64>| run.partition_point(|t| *t <= time) as f64 / living;
                runs.iter().map(|run| (informed(run), 1.0 / runs.len() as f64)).collect()
            }
        };
        debug_assert!((shares.iter().map(|(_, p)| p).sum::<f64>() - 1.0).abs() < 1e-6);
        shares.sort_by(|a, b| a.0.total_cmp(&b.0));
        let quantile = |chance: f64| {
            let mut sum = 0.0;
            let reached = shares.iter().find(|(_, p)| {
                sum += p;
                sum >= chance
            });
            reached.or(shares.last()).map_or(0.0, |(share, _)| *share)
        };
        let mean = shares.iter().map(|(share, p)| share * p).sum();
        Coverage { mean, p5: quantile(0.05), p95: quantile(0.95) }
    }

    /// Returns the possible shares of informed living nodes at a time, with their chances, for a calculated spread.
    fn informed_shares(&self, curves: &[SpreadCurve], head_start: &HeadStart, time: f64) -> Vec<(f64, f64)> {
        let living = f64::from(self.living);
        // A datagram of the source takes one latency to arrive. Until then, only the source is informed.
        if time <= self.latency {
            return vec![(1.0 / living, 1.0)];
        }
        let mut shares = Vec::new();
        // The chance of each small number of informed nodes besides the source.
        let mut few = [0.0; FEW_VALUES];
        for curve in curves {
            for (ahead, p) in &head_start.steps_ahead {
                let p = p / curves.len() as f64;
                let uninformed = |time: f64| curve.uninformed_at(time * curve.steps_per_interval + ahead);
                let (now, first) = (uninformed(time), uninformed(self.latency));
                // The source is always informed, so only the number of other nodes is random. For a given growth factor
                // W (see `head_start`), their number at time t has a Poisson distribution with the mean W·(e^(λt) - 1),
                // where λ is the growth rate. This holds exactly if nodes are informed at a constant rate (Kendall, J.
                // London Math. Soc. 41, 1966).
                let others = living * (1.0 - now) - (living * (1.0 - first) - 1.0) * now - 1.0;
                if others < FEW {
                    add_poisson(&mut few, others.max(0.0), p);
                } else {
                    shares.push(((1.0 + others).min(living) / living, p));
                }
            }
        }
        shares.extend(few.iter().enumerate().map(|(k, p)| ((k + 1) as f64 / living, *p)));
        shares
    }

    /// Returns the chance that a certain share of the living nodes is informed at `time`. `goal` is the index of this
    /// share in [`GOALS`].
    #[must_use]
    pub fn reached(&self, goal: usize, time: f64) -> f64 {
        self.share_knows(GOALS[goal], time)
    }

    /// Returns the time within which a certain share of the living nodes is informed with probability `chance`. `goal`
    /// is the index of this share in [`GOALS`].
    #[must_use]
    pub fn quantile(&self, goal: usize, chance: f64) -> f64 {
        self.time_to(GOALS[goal], chance)
    }

    /// Returns the time within which this share of the living nodes is informed with probability `chance`.
    #[must_use]
    pub fn time_to(&self, share: f64, chance: f64) -> f64 {
        let (mut low, mut high) = (0.0, self.longest());
        for _ in 0..40 {
            let middle = 0.5 * (low + high);
            if self.share_knows(share, middle) < chance { low = middle } else { high = middle }
        }
        high
    }

    /// Returns the chance that this share of the living nodes is informed at `time`.
    #[must_use]
    pub fn share_knows(&self, share: f64, time: f64) -> f64 {
        if time < 0.0 {
            return 0.0;
        }
        let uninformed_max = self.living - share_of(self.living, share);
        match &self.spread {
            Spread::Calculated { curves, head_start } => {
                let chance_on = |curve: &SpreadCurve| {
                    let uninformed = |ahead: f64| {
                        f64::from(self.living) * curve.uninformed_at(time * curve.steps_per_interval + ahead)
                    };
                    let reached = |ahead: f64| poisson_at_most(uninformed(ahead), f64::from(uninformed_max));
                    head_start.steps_ahead.iter().map(|(ahead, p)| p * reached(*ahead)).sum::<f64>()
                };
                curves.iter().map(chance_on).sum::<f64>() / curves.len() as f64
            }
            Spread::Simulated(runs) => {
                let reached = |run: &&Vec<f64>| run[run.len() - 1 - uninformed_max as usize] <= time;
                runs.iter().filter(reached).count() as f64 / runs.len() as f64
            }
        }
    }

    /// Returns the mean time until a share of the living nodes is informed. `goal` is the index of the share in
    /// [`GOALS`].
    #[must_use]
    pub fn mean(&self, goal: usize) -> f64 {
        const POINTS: u32 = 400;
        let step = self.longest() / f64::from(POINTS);
        (0..POINTS).map(|i| (1.0 - self.reached(goal, (f64::from(i) + 0.5) * step)) * step).sum()
    }

    /// Returns a time by which all nodes are informed even in the slowest spread. A simulated run that has not ended
    /// after [`ROUNDS_MAX`] intervals counts as if it had ended then.
    fn longest(&self) -> f64 {
        match &self.spread {
            Spread::Calculated { curves, head_start } => {
                let behind = head_start.steps_ahead.last().map_or(0.0, |(ahead, _)| -ahead);
                let steps = |curve: &SpreadCurve| curve.first_step + curve.uninformed.len() as f64 + behind;
                curves.iter().map(|curve| steps(curve) / curve.steps_per_interval).fold(1.0, f64::max)
            }
            Spread::Simulated(runs) => {
                let slowest = runs.iter().filter_map(|run| run.last()).fold(1.0, |most, t| t.max(most));
                slowest.min(f64::from(ROUNDS_MAX))
            }
        }
    }
}

/// Calculates for a large cluster how long a spread takes, as a distribution.
///
/// If the pushes of one tick inform [`BURST_MIN`] nodes or more, the spread ends a few hops after the source's first
/// tick. The moment of that tick then decides how long the spread takes.
fn calculate(model: &Model, latency: f64) -> Spread {
    let rates = EarlyRates::with_steps_max(model, latency, STEPS_MAX);
    if f64::from(rates.fanout) * rates.push_success < BURST_MIN {
        let curve = SpreadCurve::of(model, &rates, CurveStart::Share);
        return Spread::Calculated { curves: vec![curve], head_start: HeadStart::of(&rates) };
    }
    let ticks = |count: u32| (0..count).map(move |i| (f64::from(i) + 0.5) / f64::from(count));
    if model.scenario().mode.pulls() {
        // Other nodes already pull from the source before its first tick. So the moment of that tick changes the whole
        // curve.
        let curve = |tick: f64| SpreadCurve::of(model, &rates, CurveStart::SourceTick(tick));
        let curves = ticks(SOURCE_TICKS_PULL).map(curve).collect();
        return Spread::Calculated { curves, head_start: HeadStart::none() };
    }
    let behind = |tick: f64| (-tick * rates.steps_per_interval as f64, 1.0 / f64::from(SOURCE_TICKS_PUSH));
    let head_start = HeadStart { steps_ahead: ticks(SOURCE_TICKS_PUSH).map(behind).collect() };
    Spread::Calculated { curves: vec![SpreadCurve::of(model, &rates, CurveStart::SourceTick(0.0))], head_start }
}

/// Adds a Poisson distribution, weighted by `weight`, to `chances`. The last element collects the chance of all larger
/// numbers.
fn add_poisson(chances: &mut [f64], mean: f64, weight: f64) {
    let last = chances.len() - 1;
    let mut term = weight * exp(-mean);
    let mut rest = weight;
    for (k, chance) in chances[..last].iter_mut().enumerate() {
        *chance += term;
        rest -= term;
        term *= mean / (k + 1) as f64;
    }
    chances[last] += rest.max(0.0);
}

/// Simulates a small cluster. Returns the times at which the nodes of each run were informed, ascending. The seed is
/// fixed, so the result is always the same.
fn simulate(model: &Model, latency: f64) -> Vec<Vec<f64>> {
    let mut rng = Rng::from_seed(u64::from(model.living()));
    let mut runs: Vec<Vec<f64>> = Vec::new();
    let mut effort = 0.0;
    while runs.len() < RUNS_MIN || (runs.len() < RUNS_MAX && effort < EFFORT_MAX) {
        let run = run_event(model, latency, &mut rng);
        effort += run.last().map_or(0.0, |last| last.min(1e6) + 1.0) * run.len() as f64;
        runs.push(run);
    }
    runs
}

/// Returns the chance that a number with a Poisson distribution is at most `max`. Above [`POISSON_SUMMED_MAX`], the
/// result is only approximate: it comes from a logistic function, which is close to the normal distribution.
pub fn poisson_at_most(mean: f64, max: f64) -> f64 {
    if max > POISSON_SUMMED_MAX {
        let deviations = (max + 0.5 - mean) / mean.max(1e-9).sqrt();
        return 1.0 / (1.0 + exp(-1.702 * deviations));
    }
    let (mut term, mut sum) = (exp(-mean), 0.0);
    for k in 0..=max as u32 {
        sum += term;
        term *= mean / f64::from(k + 1);
    }
    sum.min(1.0)
}

#[cfg(test)]
mod tests {
    use bruit::internals::wire::Mode;
    use libm::log;

    use super::*;
    use crate::plan::model::Scenario;

    fn model(nodes: u32, mode: Mode, fanout: u32, loss: f64) -> Model {
        Model::try_from(Scenario { nodes, mode, fanout, loss, dead: 0.0 }).expect("makes sense")
    }

    /// Compares the plan with simulated runs. The mean time until all are informed may differ by 0.1 interval plus 4
    /// standard errors. The median time until 99 % are informed and the p90 of the time until all are informed may
    /// differ by half an interval plus 4 standard errors.
    fn assert_agrees(model: &Model, latency: f64, runs: usize) {
        let planned = EventTime::of(model, latency).expect("makes sense");
        let mut rng = Rng::from_seed(5);
        let (mut most, mut all) = (Vec::new(), Vec::new());
        for _ in 0..runs {
            let informed_at = run_event(model, latency, &mut rng);
            most.push(informed_at[model.share_of_living(0.99) as usize - 1]);
            all.push(informed_at[informed_at.len() - 1]);
        }
        most.sort_by(f64::total_cmp);
        all.sort_by(f64::total_cmp);
        let n = runs as f64;
        let mean = all.iter().sum::<f64>() / n;
        let error = (all.iter().map(|t| (t - mean).powi(2)).sum::<f64>() / (n * (n - 1.0))).sqrt();
        let case = (model.scenario(), latency, "seed 5");
        assert!((planned.mean(2) - mean).abs() < 0.1 + 4.0 * error, "{case:?}: {} for {mean}", planned.mean(2));
        let pairs = [(planned.quantile(0, 0.5), most[runs / 2]), (planned.quantile(2, 0.9), all[runs * 9 / 10 - 1])];
        for (planned, ran) in pairs {
            assert!((planned - ran).abs() < 0.5 + 4.0 * error, "{case:?}: {planned} for {ran}");
        }
    }

    #[test]
    fn push_plan_matches_simulation() {
        for (fanout, loss, latency) in [(3, 0.0, 0.001), (1, 0.3, 0.0), (3, 0.1, 0.5)] {
            assert_agrees(&model(1_000, Mode::Push, fanout, loss), latency, 100);
        }
    }

    #[test]
    fn pull_plan_matches_simulation() {
        for (fanout, loss, latency) in [(1, 0.0, 0.0), (3, 0.1, 0.1)] {
            assert_agrees(&model(1_000, Mode::Pull, fanout, loss), latency, 100);
        }
    }

    #[test]
    fn push_pull_plan_matches_simulation() {
        for (fanout, loss, latency) in [(1, 0.0, 0.0), (1, 0.3, 0.0), (4, 0.3, 0.05)] {
            assert_agrees(&model(1_000, Mode::PushPull, fanout, loss), latency, 100);
        }
    }

    #[test]
    fn low_latency_beats_synchronous_rounds() {
        let model = model(1_000, Mode::Push, 3, 0.0);
        let event = EventTime::of(&model, 0.001).expect("makes sense");
        let rounds = crate::plan::Rounds::of(&model).arrivals[2].mean().expect("ends");
        assert!((event.mean(2) - 5.0).abs() < 0.1 && (rounds - 8.2).abs() < 0.1, "{} {rounds}", event.mean(2));
        // With a latency of half an interval the mean is that of synchronous rounds.
        let slow = EventTime::of(&model, 0.5).expect("makes sense").mean(2);
        assert!((slow - rounds).abs() < 0.5, "{slow} {rounds}");
    }

    #[test]
    fn coverage_grows_from_source_to_all() {
        let event = EventTime::of(&model(1_000, Mode::Push, 3, 0.1), 0.0).expect("makes sense");
        let course: Vec<Coverage> = (0..12).map(|t| event.coverage(f64::from(t))).collect();
        assert!(course.windows(2).all(|w| w[0].mean <= w[1].mean), "{course:?}");
        assert!(course.iter().all(|c| 0.001 <= c.p5 && c.p5 <= c.p95 && c.p95 <= 1.0), "{course:?}");
        assert!((course[0].p5, course[11].mean > 0.999_999) == (0.001, true), "{course:?}");
        assert!((course[1].mean - 0.0147).abs() < 1e-3 && course[11].p5 > 0.999_999, "{course:?}");
    }

    #[test]
    fn high_fanout_waits_for_first_tick() {
        // The last two numbers are the mean and the p99 of 1,500 simulated runs. With push, no node is informed before
        // the source first calls others, which takes half an interval on average.
        for (nodes, mode, fanout, loss, latency, mean, p99) in [
            (1_000, Mode::Push, 64, 0.0, 0.001, 0.668, 1.168),
            (1_000, Mode::Push, 20, 0.3, 0.001, 1.359, 1.998),
            (1_000, Mode::PushPull, 64, 0.0, 0.001, 0.643, 1.081),
            (201, Mode::Push, 200, 0.0, 0.1, 0.603, 1.087),
        ] {
            let event = EventTime::of(&model(nodes, mode, fanout, loss), latency).expect("makes sense");
            let got = (event.mean(2), event.quantile(2, 0.99));
            assert!((got.0 - mean).abs() < 0.05 && (got.1 - p99).abs() < 0.1, "{nodes} {mode:?} {fanout}: {got:?}");
        }
    }

    #[test]
    fn high_fanout_plan_matches_simulation() {
        for (mode, fanout, loss, latency) in
            [(Mode::Push, 40, 0.3, 0.1), (Mode::Pull, 40, 0.0, 0.1), (Mode::PushPull, 40, 0.0, 0.001)]
        {
            assert_agrees(&model(201, mode, fanout, loss), latency, 60);
        }
    }

    #[test]
    fn early_coverage_follows_branching_process() {
        let at = |mode, latency, time| {
            let Coverage { mean, p5, p95 } =
                EventTime::of(&model(1_000, mode, 3, 0.0), latency).expect("makes sense").coverage(time);
            [mean, p5, p95].map(|share| share * 1e3)
        };
        for mode in Mode::ALL {
            for (latency, time) in [(0.0, 0.0), (0.3, 0.0), (0.3, 0.3)] {
                assert!(at(mode, latency, time).iter().all(|n| (n - 1.0).abs() < 1e-9), "{mode:?} {latency} {time}");
            }
        }
        // The mean number of informed nodes in a branching process is e^(λt). Here λ is 3.
        for (mode, time) in [(Mode::Push, 0.25), (Mode::Push, 0.5), (Mode::Pull, 0.25), (Mode::Pull, 0.5)] {
            let (mean, expected) = (at(mode, 0.0, time)[0], exp(3.0 * time));
            assert!((mean - expected).abs() < 0.03 * expected, "{mode:?} {time}: {mean} {expected}");
        }
        // In Yule's process, where nodes are informed at a constant rate λ, the number of informed nodes has a
        // geometric distribution: more than k nodes are informed with probability (1 - e^(-λt))^k.
        let [_, p5, p95] = at(Mode::Pull, 0.0, 0.25);
        assert!((p5 - 1.0).abs() < 1e-9 && (p95 - 5.0).abs() < 1e-9, "{p5} {p95}");
    }

    #[test]
    fn both_methods_agree_at_their_boundary() {
        // Checks cluster sizes on both sides of `SMALL`, and two nodes, for which only the moment of the source's first
        // call matters.
        for mode in Mode::ALL {
            let mean = |nodes| EventTime::of(&model(nodes, mode, 3, 0.1), 0.01).expect("makes sense").mean(2);
            assert!((mean(SMALL) - mean(SMALL + 1)).abs() < 0.2, "{mode:?}: {} {}", mean(SMALL), mean(SMALL + 1));
        }
        let many = |nodes| EventTime::of(&model(nodes, Mode::Push, 32, 0.0), 0.01).expect("makes sense").mean(2);
        assert!((many(SMALL) - many(SMALL + 1)).abs() < 0.1, "{} {}", many(SMALL), many(SMALL + 1));
        let pair = EventTime::of(&model(2, Mode::Push, 1, 0.0), 0.1).expect("makes sense");
        assert!((pair.mean(2) - 0.6).abs() < 0.03 && pair.quantile(2, 0.99) <= 1.1, "{}", pair.mean(2));
    }

    #[test]
    fn invalid_latency_is_refused() {
        let model = model(10, Mode::Push, 1, 0.0);
        assert!(EventTime::of(&model, -1.0).is_err() && EventTime::of(&model, f64::NAN).is_err());
    }

    #[test]
    fn unfinished_runs_give_finite_times() {
        let spread = Spread::Simulated(vec![vec![0.0, 3.0], vec![0.0, f64::INFINITY]]);
        let event = EventTime { spread, latency: 0.0, growth: 0.1, living: 2 };
        let (median, p99, mean) = (event.quantile(2, 0.5), event.quantile(2, 0.99), event.mean(2));
        assert!((median - 3.0).abs() < 0.01 && (p99 - f64::from(ROUNDS_MAX)).abs() < 0.01, "{median} {p99}");
        assert!((4_900.0..5_100.0).contains(&mean), "{mean}");
    }

    #[test]
    fn extreme_loss_is_planned_or_refused() {
        let slow = EventTime::of(&model(1_000, Mode::Push, 1, 0.98), 0.0).expect("makes sense");
        assert!((slow.mean(2) - 50.0 * (2.0 * log(1_000_f64) + 0.577)).abs() < 100.0, "{}", slow.mean(2));
        assert!(EventTime::of(&model(1_000, Mode::Pull, 1, 0.99), 0.0).is_err());
    }
}
