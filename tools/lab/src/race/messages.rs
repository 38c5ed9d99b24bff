//! Streams of messages between network namespaces, with and without loss: their ages, and the highest rate.

use std::time::Duration;

use bruit_terminal::failure::Failure;
use bruit_terminal::output::count;
use bruit_terminal::plot::{Plot, Series, Style, plot, series};
use serde_json::{Value, json};

use super::systems::{Hosts, Lane, Options, System};
use super::table::{Table, Unit, number};
use super::{Race, SIZE};
use crate::burst::{Burst, Outcome};
use crate::figures::rounded;
use crate::network::{Link, Network};

pub(super) const BLOCK: &str = "messages";
pub(super) const MEDIAN: &str = "p50";
pub(super) const TAIL: &str = "p99.9";
pub(super) const HIGHEST: &str = "highest rate, messages a second";
const MISSING: &str = "not delivered";
/// The shares of the packets that are lost, each with its name.
pub(super) const LOSSES: [(&str, f64); 2] = [("no loss", 0.0), ("1 % loss", 0.01)];

/// The messages of a steady stream in a second. With many receivers they are fewer, so that two cores are not the limit.
const STEADY_RATE: usize = 1_000;
const STEADY_DELIVERIES_MAX: usize = 8_000;
/// The seconds that receivers wait beyond the end of a steady stream, and of a trial in the search for the highest rate.
const STEADY_PATIENCE_S: u64 = 30;
const TRIAL_PATIENCE_S: u64 = 4;
/// The search ends when a system reaches less than this share of the rate that it is offered.
const SATURATED: f64 = 0.6;
/// The search ends after this many trials, or after this many in which messages were missing.
const TRIALS_MAX: usize = 10;
const FAILURES_MAX: usize = 2;

/// The results of this part.
pub(crate) struct Results {
    pub table: Table,
    /// The ages of the steady streams with the middle number of receivers.
    pub plot: Plot,
    /// Each stream that was sent, as JSON.
    pub streams: Vec<Value>,
}

/// Returns the title of a row.
pub(super) fn title(receivers: usize, figure: &str) -> String {
    format!("{}: {figure}", count(receivers, "receiver"))
}

/// Measures all systems with each of these numbers of receivers, of which there must be at least one.
pub(crate) fn run(race: &mut Race, receivers: &[usize]) -> Result<Results, Failure> {
    let systems = [System::Bruit, System::Nats, System::Zenoh];
    let rates = receivers.iter().map(|n| format!("{} a second to {n}", number(steady_rate(*n)))).collect::<Vec<_>>();
    let note = format!(
        "One run. Steady streams of {} s: {}. {}",
        race.seconds,
        rates.join(", "),
        race.versions(&systems[1..])
    );
    let table = Table::new(BLOCK, format!("messages of {SIZE} bytes"), &systems.map(System::name), note);
    let plotted = receivers[receivers.len() / 2];
    let heading = format!("{} messages a second to {}", number(steady_rate(plotted)), count(plotted, "receiver"));
    let ages =
        plot(heading, "share of the deliveries".to_owned(), "milliseconds until a client has the message", Vec::new());
    let mut results = Results { table, plot: Plot { percentiles: true, log_y: true, ..ages }, streams: Vec::new() };
    for &receivers in receivers {
        race.progress.show(format_args!("messages: making {} hosts", receivers + 1));
        let network = Network::make(receivers + 1, &Link::default())?;
        network.avoid_arp()?;
        for (system, program) in race.installed(&systems) {
            let lane =
                Lane::new(system, program, Options::FAST, Hosts { count: receivers + 1, network: Some(&network) });
            let mut heat = Heat { race, results: &mut results, network: &network, lane, receivers };
            let result = heat.all(receivers == plotted);
            drop(heat);
            race.survive(format_args!("messages, {}", title(receivers, system.name())), result)?;
        }
    }
    Ok(results)
}

fn steady_rate(receivers: usize) -> usize {
    STEADY_RATE.min(STEADY_DELIVERIES_MAX / receivers)
}

/// One system with one number of receivers.
struct Heat<'a> {
    race: &'a mut Race,
    results: &'a mut Results,
    network: &'a Network,
    lane: Lane<'a>,
    receivers: usize,
}

impl Heat<'_> {
    fn all(&mut self, is_plotted: bool) -> Result<(), Failure> {
        let (name, rate, seconds) = (self.lane.system.name(), steady_rate(self.receivers) as u64, self.race.seconds);
        let messages = (rate * seconds) as usize;
        let steady = Burst { messages, size: SIZE, rate, is_timed: true, within_s: seconds + STEADY_PATIENCE_S };
        // The steady streams come first, since an overload leaves its traces in a system.
        for loss in LOSSES {
            let outcome = self.send(loss, &steady)?;
            self.race.judge(self.lane.system, title(self.receivers, loss.0), &outcome);
            self.add(MEDIAN, loss.0, Unit::Nanoseconds, outcome.age_ns(0.5));
            self.add(TAIL, loss.0, Unit::Nanoseconds, outcome.age_ns(0.999));
            self.add(MISSING, loss.0, Unit::Count, outcome.missing() as f64);
            if is_plotted {
                self.results.plot.series.push(curve(name, loss, &outcome));
            }
        }
        for loss in LOSSES {
            let time = Duration::from_secs(seconds) / 10;
            // A first guess: each message costs the publisher about as much as three deliveries.
            let first = 400_000 / (self.receivers as u64 + 3);
            let highest = highest_rate(first, |rate| {
                let messages = (rate as f64 * time.as_secs_f64()).clamp(1.0, 5e7) as usize;
                let within_s = time.as_secs() + TRIAL_PATIENCE_S;
                let outcome = self.send(loss, &Burst { messages, size: SIZE, rate, is_timed: false, within_s })?;
                // The last message is due before the end of the trial, so no system may beat the offer.
                Ok((outcome.missing() == 0).then(|| (outcome.rate() / self.receivers as f64).min(rate as f64)))
            })?;
            self.add(HIGHEST, loss.0, Unit::Gain, highest);
        }
        Ok(())
    }

    fn add(&mut self, figure: &str, loss: &str, unit: Unit, value: f64) {
        self.results.table.add((&title(self.receivers, figure), loss), unit, self.lane.system.name(), value);
    }

    /// Sends one stream. The cluster forms without loss.
    fn send(&mut self, (words, loss): (&str, f64), burst: &Burst) -> Result<Outcome, Failure> {
        let (name, offered) = (self.lane.system.name(), number(burst.rate as usize));
        self.race.progress.show(format_args!("{}, {words}, {offered} a second", title(self.receivers, name)));
        if !self.lane.is_running() {
            self.network.set_loss(0.0)?;
            self.lane.warm_up()?;
        }
        self.network.set_loss(loss)?;
        let outcome = self.lane.send(burst)?;
        self.results.streams.push(json!({
            "system": name, "receivers": self.receivers, "loss": loss, "steady": burst.is_timed, "offered_per_s": burst.rate,
            "expected": outcome.expected, "delivered": outcome.delivered, "reported_lost": outcome.lost,
            "refused": outcome.refused, "unexpected": outcome.unexpected, "seconds": rounded(outcome.took.as_secs_f64()),
            "packets_dropped": self.network.lost()?,
        }));
        Ok(outcome)
    }
}

/// Returns the highest rate that a system has reached in a trial in which it delivered everything. `trial` offers a
/// rate, and returns the rate that was reached, or `None` if messages are missing.
fn highest_rate(first: u64, mut trial: impl FnMut(u64) -> Result<Option<f64>, Failure>) -> Result<f64, Failure> {
    let (mut offered, mut highest, mut failures) = (first, 0.0_f64, 0);
    let (mut passed, mut failed) = (None, None);
    for _ in 0..TRIALS_MAX {
        if let Some(reached) = trial(offered)? {
            (highest, passed) = (highest.max(reached), Some(offered));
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
    Ok(highest)
}

/// Returns the ages from the median to the 99.99th percentile.
fn curve(system: &str, (words, loss): (&str, f64), outcome: &Outcome) -> Series {
    let one_in = (0..=74).map(|step| 2.0 * 5_000_f64.powf(f64::from(step) / 74.0));
    let points = one_in.map(|one_in| (one_in, outcome.age_ns(1.0 - 1.0 / one_in) / 1e6)).collect();
    series(&format!("{system}, {words}"), points, if loss > 0.0 { Style::Line } else { Style::Dashed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_finds_the_capacity() {
        for capacity in [700, 30_000, 1_000_000] {
            let slows = highest_rate(10_000, |rate| Ok(Some(rate.min(capacity) as f64))).expect("no failure");
            assert_eq!(slows, capacity as f64);
            let loses = highest_rate(10_000, |rate| Ok((rate <= capacity).then_some(rate as f64))).expect("no failure");
            assert!(loses <= slows && loses > slows * 0.7, "{loses} of {capacity}");
        }
        assert_eq!(highest_rate(10_000, |_| Ok(None)).expect("no failure"), 0.0);
    }
}
