//! Computes the distribution of the number of informed nodes round by round, and the quantiles that follow from it.
//!
//! Mean values are not enough for a p99, because the number of rounds depends on chance: on whether the source's first
//! calls arrive, and on when the last few nodes are reached. So each round is computed from the whole distribution
//! after the previous one. The distribution is stored at the points of a [`Lattice`], which has one point for each
//! number of informed nodes at the start and at the end of a spread, and fewer points between. From each point, one
//! round informs a random number of further nodes. [`OneRound`] has the exact mean and variance of this number. Its
//! distribution is approximated:
//!
//! - A binomial distribution with this mean and variance is used while the standard deviation is small. While few nodes
//!   are informed, it is exact for pull. For push it is exact except for collisions among a handful of callers. When
//!   few nodes are left, it is nearly a Poisson distribution.
//! - A normal distribution is used if the standard deviation is at least [`NORMAL_FROM`] nodes. This is the middle part
//!   of a spread, where the deviation is small compared with the mean.
//!
//! Two formulas that are often quoted are wrong. For fanout f and N nodes, `(1 - f/N)^(f·k)` is given as the uninformed
//! share after k rounds, but counts the calls of only f nodes per round. `log_f N` is given as the number of rounds,
//! but assumes that every call finds an uninformed node. `tools/sim/GUIDE.md` shows by how much. For push with fanout 1
//! the mean agrees with Pittel (SIAM J. Appl. Math. 47, 1987), for push-pull with Karp, Schindelhauer, Shenker and
//! Vöcking (FOCS 2000).

use libm::exp;

use super::lattice::Lattice;
use super::model::{Model, ROUNDS_MAX};
use super::one_round::{NewlyInformed, OneRound};

/// The standard deviation, in nodes, from which a normal distribution replaces the binomial one.
const NORMAL_FROM: f64 = 24.0;
/// The binomial and the normal distribution are computed up to this many standard deviations below and above the mean.
const DEVIATIONS: f64 = 7.0;
/// The number of values on each side of the mean for which a normal distribution is computed.
const NORMAL_POINTS: i32 = 20;
/// Chances below this are treated as zero.
const NEGLIGIBLE: f64 = 1e-14;
/// A smaller variance than this is treated as zero, because it only results from rounding errors.
const VARIANCE_MIN: f64 = 1e-8;
/// The computation ends when the chance that fewer nodes than required are informed is at most this.
const UNREACHED_MAX: f64 = 1e-9;
const _: () = assert!(NEGLIGIBLE < UNREACHED_MAX, "the end of a spread is not neglected");

/// The planner computes when each of these shares of the living nodes is informed.
pub const GOALS: [f64; 3] = [0.99, 0.999, 1.0];
const _: () = assert!(GOALS[0] < GOALS[1] && GOALS[1] < GOALS[2] && GOALS[2] == 1.0);

/// The share of living nodes that is informed at the start of a round.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Coverage {
    /// The mean share of informed nodes over all possible runs.
    pub mean: f64,
    /// The 5th percentile: in 95 of 100 runs, at least this share of the nodes is informed.
    pub p5: f64,
    /// The 95th percentile: in 95 of 100 runs, at most this share of the nodes is informed.
    pub p95: f64,
}

/// The number of rounds until a goal is reached, as a distribution. The goal is a share of the living nodes that must
/// be informed.
#[derive(Clone, Debug, PartialEq)]
pub struct Arrival {
    /// For each round, the chance that the goal is reached by its start.
    reached: Vec<f64>,
}

impl Arrival {
    /// Returns the first round at whose start the goal is reached with at least this chance. Returns `None` if that
    /// takes more than [`ROUNDS_MAX`] rounds, or if the chance is above 0.999999999.
    #[must_use]
    pub fn quantile(&self, chance: f64) -> Option<u32> {
        self.reached.iter().position(|p| *p >= chance).map(|r| r as u32)
    }

    /// Returns the mean number of rounds; `None` if the chance that the goal takes more than [`ROUNDS_MAX`] rounds is
    /// above a millionth.
    #[must_use]
    pub fn mean(&self) -> Option<f64> {
        let last = *self.reached.last()?;
        (last >= 1.0 - 1e-6).then(|| self.reached.iter().map(|p| 1.0 - p).sum())
    }
}

/// The spread of an update in synchronous rounds.
#[derive(Clone, Debug, PartialEq)]
pub struct Rounds {
    /// The share of informed nodes at the start of each round, from round 0.
    pub coverage: Vec<Coverage>,
    /// The number of rounds until each share in [`GOALS`] is informed.
    pub arrivals: [Arrival; 3],
}

impl Rounds {
    /// Computes the spread. This usually takes a few milliseconds, whatever the size of the cluster. If high loss makes
    /// a spread last thousands of rounds, it can take half a second.
    #[must_use]
    pub fn of(model: &Model) -> Self {
        let mut coverage = Vec::new();
        let arrivals = arrivals(model, GOALS, |chain| coverage.push(chain.coverage()));
        Self { coverage, arrivals }
    }
}

impl Arrival {
    /// Computes when a share of the living nodes is informed. The share is above 0 and at most 1.
    #[must_use]
    pub fn of(model: &Model, share: f64) -> Self {
        let [arrival] = arrivals(model, [share], |_| ());
        arrival
    }
}

/// Computes when each of these shares of the living nodes is informed. Calls `on_round` at the start of each round.
fn arrivals<const N: usize>(model: &Model, shares: [f64; N], mut on_round: impl FnMut(&Chain)) -> [Arrival; N] {
    let mut chain = Chain::new(model);
    // For each share, the index of the first lattice point with at least this share of informed nodes.
    let needed = shares.map(|share| chain.lattice.at_or_below(f64::from(model.share_of_living(share)) - 0.5) + 1);
    let needed = needed.map(|index| index.min(chain.masses.len() - 1));
    let mut arrivals = shares.map(|_| Arrival { reached: Vec::new() });
    loop {
        on_round(&chain);
        for (arrival, from) in arrivals.iter_mut().zip(needed) {
            arrival.reached.push(1.0 - chain.masses[..from].iter().sum::<f64>().min(1.0));
        }
        let last = |arrival: &Arrival| arrival.reached[arrival.reached.len() - 1];
        if arrivals.iter().all(|a| last(a) >= 1.0 - UNREACHED_MAX) || arrivals[0].reached.len() > ROUNDS_MAX as usize {
            return arrivals;
        }
        chain.step();
    }
}

/// A Markov chain whose state is the number of informed nodes. Each step is one round. All lists except
/// `weights` have one entry for each point of the lattice.
struct Chain {
    lattice: Lattice,
    /// For each point of the lattice (a number of informed nodes), the mean and the variance of the number of further
    /// nodes that one round informs.
    newly_informed: Vec<NewlyInformed>,
    /// The rows of the transition matrix. A row is computed when it is first used. It is kept because a spread with
    /// high loss uses it thousands of times.
    rows: Vec<Option<Row>>,
    /// The chance of each number of informed nodes at the start of the present round.
    masses: Vec<f64>,
    /// The chance of each number of informed nodes at the start of the next round. [`Chain::row`] also uses this list
    /// as scratch space.
    next: Vec<f64>,
    /// Scratch space for a binomial distribution.
    weights: Vec<f64>,
}

/// A row of the transition matrix: the distribution of the number of informed nodes after one more round.
struct Row {
    /// The index of the first lattice point whose chance is not negligible.
    first: usize,
    /// The chances of the lattice point at index `first` and of the points after it.
    chances: Box<[f64]>,
}

impl Chain {
    fn new(model: &Model) -> Self {
        let lattice = Lattice::of(model.living());
        let round = OneRound::of(model);
        let newly_informed: Vec<_> = lattice.points().iter().map(|n| round.newly_informed(*n)).collect();
        let mut masses = vec![0.0; newly_informed.len()];
        masses[0] = 1.0;
        let rows = newly_informed.iter().map(|_| None).collect();
        Self { lattice, newly_informed, rows, next: vec![0.0; masses.len()], masses, weights: Vec::new() }
    }

    /// Computes the distribution at the start of the next round.
    fn step(&mut self) {
        // Compute all missing rows first, because `Chain::row` uses `self.next` as scratch space.
        self.next.fill(0.0);
        for index in 0..self.masses.len() {
            if self.masses[index] > NEGLIGIBLE && self.rows[index].is_none() {
                self.rows[index] = Some(self.row(index));
            }
        }
        for (mass, row) in self.masses.iter().zip(&self.rows) {
            if let (true, Some(row)) = (*mass > NEGLIGIBLE, row) {
                for (next, chance) in self.next[row.first..].iter_mut().zip(&row.chances) {
                    *next += mass * chance;
                }
            }
        }
        // Scale the sum of the chances back to 1, because negligible chances were left out.
        let total: f64 = self.next.iter().sum();
        debug_assert!((total - 1.0).abs() < 1e-6, "the chances add up to 1");
        self.next.iter_mut().for_each(|m| *m /= total);
        core::mem::swap(&mut self.masses, &mut self.next);
    }

    /// Computes the distribution of the number of informed nodes after one round. At the start of the round, this
    /// number is the lattice point at index `from`. `self.next` must contain only zeros, and contains only zeros again
    /// at the end.
    fn row(&mut self, from: usize) -> Row {
        let new = self.newly_informed[from];
        let deviation = new.variance.sqrt();
        let last = if new.variance < VARIANCE_MIN {
            self.lattice.add(&mut self.next, from, self.lattice.points()[from] + new.mean, 1.0)
        } else if deviation < NORMAL_FROM {
            self.add_binomial(from, new, deviation)
        } else {
            self.add_normal(from, new, deviation)
        };
        let changed = &mut self.next[from..self.masses.len().min(last + 2)];
        let counts = |chance: &f64| *chance > NEGLIGIBLE;
        let first = changed.iter().position(counts).unwrap_or(0);
        let end = changed.iter().rposition(counts).map_or(changed.len(), |last| last + 1);
        let chances = changed[first..end].into();
        changed.fill(0.0);
        Row { first: from + first, chances }
    }

    /// Adds the chance of each number of informed nodes after one round to `self.next`. The number of newly informed
    /// nodes gets a binomial distribution. Its mean is that of `new`, and its number of trials is chosen so that the
    /// variance is nearest to that of `new`. Only the entries of `self.next` up to the one after the returned index can
    /// change.
    fn add_binomial(&mut self, from: usize, new: NewlyInformed, deviation: f64) -> usize {
        let trials_exact = new.mean * new.mean / (new.mean - new.variance);
        let trials = trials_exact.round().clamp((new.mean - VARIANCE_MIN).ceil(), new.max);
        let odds = new.mean / (trials - new.mean).max(f64::MIN_POSITIVE);
        let first = (new.mean - DEVIATIONS * deviation - 2.0).floor().max(0.0);
        let end = (new.mean + DEVIATIONS * deviation + 8.0).ceil().min(trials);
        let mode = new.mean.floor();
        self.weights.clear();
        self.weights.resize((end - first) as usize + 1, 0.0);
        let at = (mode - first) as usize;
        self.weights[at] = 1.0;
        for i in at + 1..self.weights.len() {
            let k = first + i as f64;
            self.weights[i] = self.weights[i - 1] * (trials - k + 1.0) / k * odds;
        }
        for i in (0..at).rev() {
            let k = first + i as f64;
            self.weights[i] = self.weights[i + 1] * (k + 1.0) / (trials - k) / odds;
        }
        let total = self.weights.iter().sum::<f64>();
        let mut last = from;
        for (i, weight) in self.weights.iter().enumerate() {
            let x = self.lattice.points()[from] + first + i as f64;
            last = self.lattice.add(&mut self.next, last, x, weight / total);
        }
        last
    }

    /// Like [`add_binomial`](Self::add_binomial), with a normal distribution of the number of newly informed nodes.
    fn add_normal(&mut self, from: usize, new: NewlyInformed, deviation: f64) -> usize {
        let density = |i: i32| exp(-0.5 * (f64::from(i) * DEVIATIONS / f64::from(NORMAL_POINTS)).powi(2));
        let points = -NORMAL_POINTS..=NORMAL_POINTS;
        let total = points.clone().map(density).sum::<f64>();
        let mut last = from;
        for i in points {
            let more = new.mean + f64::from(i) * deviation * DEVIATIONS / f64::from(NORMAL_POINTS);
            let x = self.lattice.points()[from] + more.clamp(0.0, new.max);
            last = self.lattice.add(&mut self.next, last, x, density(i) / total);
        }
        last
    }

    /// Returns the share of informed nodes at the start of the present round.
    fn coverage(&self) -> Coverage {
        let points = self.lattice.points();
        let living = points[points.len() - 1];
        let mean: f64 = points.iter().zip(&self.masses).map(|(x, m)| x * m).sum();
        let quantile = |q: f64| {
            let mut sum = 0.0;
            let index = self.masses.iter().position(|m| {
                sum += m;
                sum >= q
            });
            points[index.unwrap_or(points.len() - 1)] / living
        };
        Coverage { mean: mean / living, p5: quantile(0.05), p95: quantile(0.95) }
    }
}

#[cfg(test)]
mod tests {
    use bruit::internals::Rng;
    use bruit::internals::wire::Mode;
    use libm::{log, log2};

    use super::*;
    use crate::plan::model::{Scenario, run};

    fn model(nodes: u32, mode: Mode, fanout: u32, loss: f64, dead: f64) -> Model {
        Model::try_from(Scenario { nodes, mode, fanout, loss, dead }).expect("makes sense")
    }

    fn mean(model: &Model) -> f64 {
        Rounds::of(model).arrivals[2].mean().expect("ends")
    }

    #[test]
    fn rounds_match_pittel_and_karp() {
        for nodes in [1_000_u32, 10_000, 100_000, 1_000_000] {
            let n = f64::from(nodes);
            let push = mean(&model(nodes, Mode::Push, 1, 0.0, 0.0));
            let pittel = log2(n) + log(n) + 1.17;
            assert!((push - pittel).abs() < 0.1, "push, {nodes}: {push}, Pittel {pittel}");
            let both = mean(&model(nodes, Mode::PushPull, 1, 0.0, 0.0));
            let karp = log(n) / log(3_f64) + log2(log(n));
            assert!((both - karp).abs() < 0.11, "push-pull, {nodes}: {both}, Karp {karp}");
        }
    }

    /// Compares the computed distribution with simulations. The means may differ by 0.1 round plus 4 standard errors.
    /// The p90 and the p99 may differ by one round plus two standard errors of the simulation.
    fn assert_agrees(model: &Model, runs: u32) {
        let rounds = Rounds::of(model);
        let mut rng = Rng::from_seed(7);
        let needed = GOALS.map(|share| model.share_of_living(share));
        let mut took: [Vec<u32>; 3] = Default::default();
        for _ in 0..runs {
            let counts = run(model, &mut rng);
            for (took, needed) in took.iter_mut().zip(needed) {
                took.push(counts.iter().position(|n| *n >= needed).expect("all are reached") as u32);
            }
        }
        for ((mut took, arrival), goal) in took.into_iter().zip(&rounds.arrivals).zip(GOALS) {
            took.sort_unstable();
            let n = f64::from(runs);
            let mean = took.iter().map(|t| f64::from(*t)).sum::<f64>() / n;
            let variance = took.iter().map(|t| (f64::from(*t) - mean).powi(2)).sum::<f64>() / (n - 1.0);
            let planned = arrival.mean().expect("ends");
            let difference = (planned - mean).abs();
            let s = model.scenario();
            assert!(
                difference <= 0.1 + 4.0 * (variance / n).sqrt(),
                "{s:?} {goal}: planned {planned}, ran {mean}, seed 7"
            );
            for quantile in [0.9, 0.99] {
                // The quantile of the simulated runs is itself uncertain. Accept all values within two standard errors
                // of its rank in the sorted runs.
                let rank = |errors: f64| {
                    (quantile * n + errors * (quantile * (1.0 - quantile) * n).sqrt()).ceil() as usize - 1
                };
                let (low, high) = (took[rank(-2.0)], took.get(rank(2.0)).copied().unwrap_or(u32::MAX - 1));
                let planned = arrival.quantile(quantile).expect("ends");
                let near = planned + 1 >= low && planned <= high + 1;
                assert!(near, "{s:?} {goal}: {quantile} planned {planned}, ran {low} to {high}, seed 7");
            }
        }
    }

    fn assert_grid_agrees(nodes: u32, mode: Mode, runs: u32) {
        for fanout in [1, 3, 10] {
            for loss in [0.0, 0.3] {
                for dead in [0.0, 0.3] {
                    assert_agrees(&model(nodes, mode, fanout, loss, dead), runs);
                }
            }
        }
    }

    #[test]
    fn push_matches_simulation_at_100() {
        assert_grid_agrees(100, Mode::Push, 500);
    }

    #[test]
    fn pull_matches_simulation_at_100() {
        assert_grid_agrees(100, Mode::Pull, 500);
    }

    #[test]
    fn push_pull_matches_simulation_at_100() {
        assert_grid_agrees(100, Mode::PushPull, 500);
    }

    #[test]
    fn push_matches_simulation_at_1000() {
        assert_grid_agrees(1000, Mode::Push, 60);
    }

    #[test]
    fn pull_matches_simulation_at_1000() {
        assert_grid_agrees(1000, Mode::Pull, 60);
    }

    #[test]
    fn push_pull_matches_simulation_at_1000() {
        assert_grid_agrees(1000, Mode::PushPull, 60);
    }
}
