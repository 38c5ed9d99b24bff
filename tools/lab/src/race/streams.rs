//! Streams of messages between network namespaces, under several conditions: their ages, and the highest rate.
//!
//! The systems take turns. In each run each has new clusters, and no other system runs meanwhile. So a disturbance of
//! the machine spoils one run of a system, and not its median.

use std::collections::BTreeMap;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::count;
use serde_json::{Value, json};

use super::systems::{Hosts, Lane, Options, Program, System};
use super::table::{Table, Unit, number};
use super::{Race, SIZE};
use crate::burst::{Burst, Outcome};
use crate::figures::rounded;
use crate::network::{Link, Network};

pub(super) const MEDIAN: &str = "p50";
pub(super) const TAIL: &str = "p99.9";
pub(super) const HIGHEST: &str = "highest rate, messages a second";
const MISSING: &str = "not delivered";

/// The messages of a steady stream in a second. With many receivers they are fewer, so that two cores are not the limit.
const STEADY_RATE: usize = 1_000;
const STEADY_DELIVERIES_MAX: usize = 8_000;
/// The seconds that receivers wait beyond the end of a steady stream, and of a trial in the search for the highest rate.
const STEADY_PATIENCE_S: u64 = 30;
const TRIAL_PATIENCE_S: u64 = 4;
/// A trial lasts as long as a steady stream, divided by this number.
const TRIAL_PART: u32 = 8;
/// The search ends when a system reaches less than this share of the rate that it is offered.
const SATURATED: f64 = 0.6;
/// The search ends after this many trials, or after this many in which messages were missing.
const TRIALS_MAX: usize = 10;
const FAILURES_MAX: usize = 2;

/// The circumstances of one group of columns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Condition {
    pub name: &'static str,
    /// The share of the packets that are lost.
    pub loss: f64,
    /// The least retransmission timeout of TCP, if it is not the kernel's default.
    pub rto_min: Option<Duration>,
    /// Whether the libraries encrypt. Agents always do, and NATS never does.
    pub is_encrypted: bool,
}

impl Condition {
    pub(super) const PLAIN: Self = Self { name: "", loss: 0.0, rto_min: None, is_encrypted: false };

    /// Whether the condition concerns a system. If not, the system has the figures of the condition before it.
    const fn concerns(&self, system: System) -> bool {
        self.rto_min.is_none() || !system.is_bruit()
    }
}

/// The plan of one table.
pub(super) struct Course {
    pub block: &'static str,
    /// bruit, and then its peers.
    pub systems: &'static [System],
    pub conditions: &'static [Condition],
}

/// A system, the number of receivers, and the name of a condition.
pub(super) type Cell = (System, usize, &'static str);

/// The results of a course.
pub(crate) struct Results {
    pub table: Table,
    /// Each stream that was sent, as JSON.
    pub streams: Vec<Value>,
    /// The steady stream of each run.
    pub(super) steady: BTreeMap<Cell, Vec<Outcome>>,
    /// The offer of the best trial in the last run. It saves the next search most of its trials.
    best_offers: BTreeMap<Cell, u64>,
}

/// Returns the title of a row.
pub(super) fn title(receivers: usize, figure: &str) -> String {
    format!("{}: {figure}", count(receivers, "receiver"))
}

pub(super) fn steady_rate(receivers: usize) -> usize {
    STEADY_RATE.min(STEADY_DELIVERIES_MAX / receivers)
}

impl Course {
    /// Measures all systems with each of these numbers of receivers.
    pub(super) fn run(&self, race: &mut Race, receivers: &[usize]) -> Result<Results, Failure> {
        let table = self.table(race, receivers);
        let mut results = Results { table, streams: Vec::new(), steady: BTreeMap::new(), best_offers: BTreeMap::new() };
        for &receivers in receivers {
            race.progress.show(format_args!("{}: making {} hosts", self.block, receivers + 1));
            let network = &Network::make(receivers + 1, &Link::default())?;
            network.avoid_arp()?;
            let track = &mut Track { network, condition: Condition::PLAIN, dropped: 0 };
            for run in 1..=race.runs {
                for (system, program) in race.installed(self.systems) {
                    let what = format!("{}, {}, run {run}", self.block, title(receivers, system.name()));
                    let mut heat = Heat { race, results: &mut results, track, system, receivers, run, what: &what };
                    let result = heat.all(&program, self.conditions);
                    race.survive(&what, result)?;
                }
            }
        }
        Ok(results)
    }

    fn table(&self, race: &Race, receivers: &[usize]) -> Table {
        let rate = |n: &usize| format!("{} a second to {n}", number(steady_rate(*n)));
        let (rates, versions) = (receivers.iter().map(rate).collect::<Vec<_>>(), race.versions(&self.systems[1..]));
        let note =
            format!("{}. Steady streams of {} s: {}. {versions}", race.medians(), race.seconds, rates.join(", "));
        let names: Vec<_> = self.systems.iter().map(|system| system.name()).collect();
        Table::new(self.block, format!("messages of {SIZE} bytes"), &names, note)
    }
}

/// A network, and the condition that it is in. Each change and each count starts a tool on every host, so it makes only
/// the necessary ones.
struct Track<'n> {
    network: &'n Network,
    condition: Condition,
    /// The packets that the present rule had dropped when they were last counted.
    dropped: u64,
}

impl Track<'_> {
    fn set(&mut self, condition: &Condition) -> Result<(), Failure> {
        if condition.rto_min != self.condition.rto_min {
            self.network.set_rto_min(condition.rto_min)?;
        }
        if condition.loss != self.condition.loss {
            self.network.set_loss(condition.loss)?;
            self.dropped = 0;
        }
        self.condition = *condition;
        Ok(())
    }

    /// Returns the packets that were dropped since the last call.
    fn newly_dropped(&mut self) -> Result<u64, Failure> {
        let all = if self.condition.loss > 0.0 { self.network.lost()? } else { 0 };
        Ok(all - std::mem::replace(&mut self.dropped, all))
    }
}

/// The figures of one measurement, each with the name of its row.
type Figures = Vec<(&'static str, Unit, f64)>;

/// One run of one system with one number of receivers.
struct Heat<'a, 'n> {
    race: &'a mut Race,
    results: &'a mut Results,
    track: &'a mut Track<'n>,
    system: System,
    receivers: usize,
    run: usize,
    what: &'a str,
}

impl Heat<'_, '_> {
    fn all(&mut self, program: &Program, conditions: &[Condition]) -> Result<(), Failure> {
        let hosts = Hosts { count: self.receivers + 1, network: Some(self.track.network) };
        let mut lane = Lane::new(self.system, program.clone(), Options::FRAMES, hosts);
        // The steady streams come first, since an overload leaves its traces in a system.
        for measure in [Self::steady, Self::search] {
            let mut figures = Figures::new();
            for condition in conditions {
                if condition.concerns(self.system) {
                    lane.set_up_library(condition.is_encrypted);
                    figures = measure(self, &mut lane, condition)?;
                }
                for &(figure, unit, value) in &figures {
                    let row = (&*title(self.receivers, figure), condition.name);
                    self.results.table.add(row, unit, self.system.name(), value);
                }
            }
        }
        Ok(())
    }

    fn steady(&mut self, lane: &mut Lane<'_>, condition: &Condition) -> Result<Figures, Failure> {
        let (rate, seconds) = (steady_rate(self.receivers) as u64, self.race.seconds);
        let messages = (rate * seconds) as usize;
        let burst = Burst { messages, size: SIZE, rate, is_timed: true, within_s: seconds + STEADY_PATIENCE_S };
        let outcome = self.send(lane, condition, &burst)?;
        self.race.judge(self.system, format_args!("{}, {}", self.what, condition.name), &outcome);
        let figures = vec![
            (MEDIAN, Unit::Nanoseconds, outcome.age_ns(0.5)),
            (TAIL, Unit::Nanoseconds, outcome.age_ns(0.999)),
            (MISSING, Unit::Count, outcome.missing() as f64),
        ];
        self.results.steady.entry((self.system, self.receivers, condition.name)).or_default().push(outcome);
        Ok(figures)
    }

    fn search(&mut self, lane: &mut Lane<'_>, condition: &Condition) -> Result<Figures, Failure> {
        let cell = (self.system, self.receivers, condition.name);
        let time = Duration::from_secs(self.race.seconds) / TRIAL_PART;
        // A first guess: each message costs the publisher about as much as three deliveries.
        let guess = 800_000 / (self.receivers as u64 + 3);
        // Begin below the last result, since the first trial of a new cluster also touches its memory for the first time.
        let first = self.results.best_offers.get(&cell).map_or(guess, |offer| offer.div_ceil(2));
        let best = best_trial(first, |rate| {
            let messages = (rate as f64 * time.as_secs_f64()).clamp(1.0, 5e7) as usize;
            let burst =
                Burst { messages, size: SIZE, rate, is_timed: false, within_s: time.as_secs() + TRIAL_PATIENCE_S };
            let outcome = self.send(lane, condition, &burst)?;
            // The last message is due before the end of the trial, so no system may beat the offer.
            Ok((outcome.missing() == 0).then(|| (outcome.rate() / self.receivers as f64).min(rate as f64)))
        })?;
        self.results.best_offers.extend(best.map(|best| (cell, best.offered)));
        Ok(vec![(HIGHEST, Unit::Gain, best.map_or(0.0, |best| best.reached))])
    }

    /// Sends one stream. A cluster forms without loss.
    fn send(&mut self, lane: &mut Lane<'_>, condition: &Condition, burst: &Burst) -> Result<Outcome, Failure> {
        let (what, words, offered) = (self.what, condition.name, number(burst.rate as usize));
        self.race.progress.show(format_args!("{what}: {words}, {offered} a second"));
        if self.track.condition.rto_min.is_some() && condition.rto_min.is_none() {
            // Open connections would keep their short timeout.
            lane.stop();
        }
        if !lane.is_running() {
            self.track.set(&Condition::PLAIN)?;
            lane.warm_up()?;
        }
        self.track.set(condition)?;
        let outcome = lane.send(burst)?;
        self.results.streams.push(json!({
            "system": self.system.name(), "receivers": self.receivers, "run": self.run, "condition": condition.name,
            "loss": condition.loss, "steady": burst.is_timed, "offered_per_s": burst.rate,
            "expected": outcome.expected, "delivered": outcome.delivered, "reported_lost": outcome.lost,
            "refused": outcome.refused, "unexpected": outcome.unexpected, "seconds": rounded(outcome.took.as_secs_f64()),
            "packets_dropped": self.track.newly_dropped()?,
        }));
        Ok(outcome)
    }
}

/// A trial in which everything arrived, with its rates in messages a second.
#[derive(Clone, Copy, Debug)]
struct Trial {
    offered: u64,
    reached: f64,
}

/// Returns the trial with the highest rate in which a system has delivered everything. `trial` offers a rate, and
/// returns the rate that was reached, or `None` if messages are missing.
fn best_trial(
    first: u64,
    mut trial: impl FnMut(u64) -> Result<Option<f64>, Failure>,
) -> Result<Option<Trial>, Failure> {
    let (mut offered, mut best, mut failures) = (first, None::<Trial>, 0);
    let (mut passed, mut failed) = (None, None);
    for _ in 0..TRIALS_MAX {
        if let Some(reached) = trial(offered)? {
            passed = Some(offered);
            if best.is_none_or(|best| reached > best.reached) {
                best = Some(Trial { offered, reached });
            }
            if reached < offered as f64 * SATURATED {
                break;
            }
        } else {
            (failures, failed) = (failures + 1, Some(offered));
        }
        offered = match (passed, failed) {
            (Some(low), Some(high)) if failures >= FAILURES_MAX || high * 4 < low * 5 => break,
            (Some(low), Some(high)) => (low * high).isqrt(),
            (None, Some(high)) => (high / 4).max(1),
            (_, None) => offered * 2,
        };
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn highest(first: u64, trial: impl Fn(u64) -> Option<f64>) -> Option<Trial> {
        best_trial(first, |rate| Ok(trial(rate))).expect("no failure")
    }

    #[test]
    fn the_search_finds_the_capacity() {
        for capacity in [700, 30_000, 1_000_000] {
            let slows = highest(10_000, |rate| Some(rate.min(capacity) as f64)).expect("a trial").reached;
            assert_eq!(slows, capacity as f64);
            let loses = highest(10_000, |rate| (rate <= capacity).then_some(rate as f64)).expect("a trial").reached;
            assert!(loses <= slows && loses > slows * 0.7, "{loses} of {capacity}");
        }
        assert!(highest(10_000, |_| None).is_none());
    }

    #[test]
    fn a_disturbed_run_does_not_limit_the_next_one() {
        let disturbed = highest(10_000, |rate| Some(rate.min(20_000) as f64)).expect("a trial");
        let next = highest(disturbed.offered, |rate| Some(rate.min(500_000) as f64)).expect("a trial");
        assert_eq!(next.reached, 500_000.0);
    }
}
