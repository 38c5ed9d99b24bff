//! Finds the highest rate that a cluster can handle. At such a rate, the share of lost rumors and the p99 age stay
//! within their bounds. The load test is run at one rate after the other, as [`Search`] chooses them, until the highest
//! such rate is known. Then it is run at much higher rates, to show where the number of arriving rumors stops growing.
//!
//! In this process, each step starts new nodes, so that an overloaded step does not affect the next one. In a running
//! cluster, a step waits until the publisher has room for rumors again.

mod picture;

use std::cell::OnceCell;
use std::time::Duration;

use bruit_agent::nodes::search::Search;
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, BAD, BOLD, GOOD, Paint, micros, three_digits};
use bruit_agent::terminal::plot;
use serde::Serialize;

use super::report::Report;
use super::{Load, Show, Target};

/// The lowest rate that the search may try is the first rate divided by this number.
const FALL_MAX: u32 = 64;
/// After the search has found the highest rate that the cluster can handle, this rate is doubled at most this many
/// times.
const BEYOND_MAX: u32 = 5;
/// The number of arriving rumors has levelled off if it grows by less than this factor when the rate is doubled.
const LEVEL: f64 = 1.1;

/// The conditions that a load test must meet, and the highest rate of rumors to try.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The largest share of deliveries that may be missing.
    pub max_loss: f64,
    /// The highest allowed 99th percentile of the rumors' age.
    pub max_p99: Duration,
    /// The highest rate to try.
    pub most: u32,
}

/// The condition that a load test has not met.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Broke {
    /// Too many rumors did not arrive.
    Loss,
    /// The 99th percentile of the rumors' age was too high.
    P99,
}

/// A load test at one of the rates that the search tried.
#[derive(Debug, Serialize)]
pub struct Step {
    /// The results of the load test.
    #[serde(flatten)]
    pub report: Report,
    /// The share of the scheduled deliveries that did not arrive.
    pub loss: f64,
    /// The condition that was not met at this rate, or null if all conditions were met.
    pub broke: Option<Broke>,
}

/// The answer to `bruit load --find-max --json`.
#[derive(Debug, Serialize)]
pub struct Found {
    /// The schema version: 1.
    pub schema: u32,
    /// The largest share of deliveries that may be missing.
    pub max_loss: f64,
    /// The highest allowed 99th percentile of the rumors' age.
    pub max_p99_us: u64,
    /// The load tests that the search ran, in their order.
    pub steps: Vec<Step>,
    /// The highest rate at which all conditions were met, or null if there is none.
    pub max: Option<u32>,
    /// The load tests at twice the rate `max`, at four times that rate, and so on. The list ends when doubling the rate
    /// brings hardly more rumors to the readers, at the highest rate that the search may try, or after five entries.
    pub beyond: Vec<Step>,
}

/// Searches for the highest rate at which all conditions in `bounds` are met, starting at the rate of `load`. Prints
/// the result.
///
/// # Errors
/// [`Code::NotMet`] if the conditions were met at no rate, or an agent has dropped out.
pub fn play(load: &Load, target: &Target, bounds: &Bounds, show: &Show) -> Result<(), Failure> {
    let found = search(load, target, bounds, show)?;
    if show.json {
        output::print_json(&found)?;
    } else {
        output::print(&found.summary(Paint::stdout()))?;
    }
    plot::save_svg(show.svg.as_deref(), || plot::stacked(&picture::rates(&found)))?;
    let lowest = found.steps.iter().map(|step| step.rate()).min().unwrap_or_default();
    found.max.map(drop).ok_or_else(|| {
        let cause = format!("no rate held, from {} rumors per second down to {lowest}", load.rate);
        Failure::new(Code::NotMet, cause).advise("raise --max-p99 or --max-loss, or start with a lower --rate")
    })
}

fn search(load: &Load, target: &Target, bounds: &Bounds, show: &Show) -> Result<Found, Failure> {
    let least = load.rate.div_ceil(FALL_MAX).max(load.duration.as_secs_f64().recip().ceil() as u32);

    let mut steps = Vec::new();
    let paint = Paint::stdout();
    if !show.json {
        output::print(&format!("{}\n", paint.paint(BOLD, &titles())))?;
    }
    let first_agents = OnceCell::new();
    let try_at = |rate: u32| -> Result<Step, Failure> {
        let measure = || target.measure(&Load { rate, ..*load }, &format!("load at {rate}/s"));
        let mut step = bounds.judge(measure()?.report);
        // An agent that the last step has overloaded may need a moment to come back.
        if step.check_agents(&first_agents).is_err() {
            step = bounds.judge(measure()?.report);
            step.check_agents(&first_agents)?;
        }
        if !show.json {
            output::print(&step.row(paint))?;
        }
        Ok(step)
    };
    let max = within(least, bounds.most).run(load.rate, |rate| {
        let step = try_at(rate)?;
        let held = step.broke.is_none().then_some(rate);
        steps.push(step);
        Ok::<_, Failure>(held)
    })?;
    let beyond = go_beyond(&steps, max, bounds.most, try_at)?;
    let max_p99_us = u64::try_from(bounds.max_p99.as_micros()).unwrap_or(u64::MAX);
    Ok(Found { schema: 1, max_loss: bounds.max_loss, max_p99_us, steps, max, beyond })
}

/// Fails if one of the `first` agents is not among the `present` ones. A rate would then hold for a smaller cluster only.
fn require_all(first: &[String], present: &[String]) -> Result<(), Failure> {
    let Some(name) = first.iter().find(|name| !present.contains(name)) else { return Ok(()) };
    Err(Failure::new(Code::NotMet, format_args!("`{name}` has stopped taking part in the search"))
        .advise("see `bruit members`, and search again when the cluster is steady"))
}

/// Returns a search that tries a failed rate a second time, and finds the highest rate to within 5 %.
const fn within(least: u32, most: u32) -> Search {
    Search { least, most, trials: 2, ratio: 1.05 }
}

/// Runs the load test at twice the rate `max`, at four times that rate, and so on. Stops when the number of arriving
/// rumors hardly grows any more, at the rate `most`, or after [`BEYOND_MAX`] steps. `max` is the highest rate at which
/// all conditions were met.
fn go_beyond(
    steps: &[Step],
    max: Option<u32>,
    most: u32,
    try_at: impl Fn(u32) -> Result<Step, Failure>,
) -> Result<Vec<Step>, Failure> {
    let arrived = |step: &Step| step.report.arrived_per_s.unwrap_or_default();
    let Some(held) = steps.iter().rev().find(|step| Some(step.rate()) == max) else { return Ok(Vec::new()) };
    let (mut rate, mut before, mut beyond) = (held.rate(), arrived(held), Vec::new());
    for _ in 0..BEYOND_MAX {
        if rate == most {
            break;
        }
        rate = rate.saturating_mul(2).min(most);
        let step = try_at(rate)?;
        let now = arrived(&step);
        beyond.push(step);
        if now < before * LEVEL {
            break;
        }
        before = now;
    }
    Ok(beyond)
}

impl Bounds {
    fn judge(&self, report: Report) -> Step {
        let loss = report.loss();
        let late = report.age_us.as_ref().is_some_and(|age| Duration::from_micros(age.p99) > self.max_p99);
        let broke = if loss > self.max_loss { Some(Broke::Loss) } else { late.then_some(Broke::P99) };
        Step { report, loss, broke }
    }
}

/// Returns the titles of the columns. Their widths are fixed, because the rows are printed one by one.
fn titles() -> String {
    let columns = ["rumors/s", "arrived/s", "p50", "p99", "max", "CPU each", "lost"];
    columns.map(|title| format!("{title:>9}")).join(" ")
}

impl Step {
    /// Returns the rate of this load test. It is always known, because a search publishes on a schedule.
    pub fn rate(&self) -> u32 {
        self.report.rate.unwrap_or_default()
    }

    /// Fails if the rate has held without one of the agents of the first step, which it notes in `first`.
    fn check_agents(&self, first: &OnceCell<Vec<String>>) -> Result<(), Failure> {
        let Some(agents) = &self.report.agents else { return Ok(()) };
        let first = first.get_or_init(|| agents.clone());
        if self.broke.is_none() { require_all(first, agents) } else { Ok(()) }
    }

    fn row(&self, paint: Paint) -> String {
        let r = &self.report;
        let age = |of: fn(&bruit_agent::protocol::view::Distribution) -> u64| r.age_us.as_ref().map_or(0, of);
        let columns = [
            self.rate().to_string(),
            three_digits(r.arrived_per_s.unwrap_or_default()),
            micros(age(|age| age.p50)),
            micros(age(|age| age.p99)),
            micros(age(|age| age.max)),
            format!("{} µs", three_digits(r.cpu_us_per_delivery.unwrap_or_default())),
            format!("{:.2} %", self.loss * 100.0),
        ];
        let verdict = match self.broke {
            None => paint.paint(GOOD, "held"),
            Some(Broke::Loss) => paint.paint(BAD, "loss"),
            Some(Broke::P99) => paint.paint(BAD, "p99"),
        };
        format!("{}  {verdict}\n", columns.map(|cell| format!("{cell:>9}")).join(" "))
    }
}

impl Found {
    /// Returns the summary that is printed below the results of all rates.
    fn summary(&self, paint: Paint) -> String {
        let Some(max) = self.max else { return String::new() };
        let (loss, p99) = (self.max_loss * 100.0, micros(self.max_p99_us));
        let arrived = |step: &Step| step.report.arrived_per_s.unwrap_or_default();
        let most = self.beyond.iter().max_by(|a, b| arrived(a).total_cmp(&arrived(b)));
        let most = most.map_or_else(String::new, |step| {
            let (most, rate) = (three_digits(arrived(step)), step.rate());
            format!("at higher rates, at most {most} of {rate} rumors a second arrived at each reader\n")
        });
        let max = paint.paint(BOLD, &format!("{max} rumors a second held"));
        format!("\n{max}: at most {loss} % lost, and at most {p99} old at p99\n{most}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a search in a cluster that can handle every rate up to `bears`. Returns all rates that were tried, and the
    /// result.
    fn found(first: u32, bears: u32) -> (Vec<u32>, Option<u32>) {
        let mut tried = Vec::new();
        let max = within(10, 1_000_000).run(first, |rate| {
            tried.push(rate);
            assert!(tried.len() < 100, "{tried:?}");
            Ok::<_, ()>((rate <= bears).then_some(rate))
        });
        (tried, max.expect("no trial has an error"))
    }

    #[test]
    fn search_doubles_then_bisects() {
        let (tried, max) = found(1_000, 5_000);
        assert_eq!(tried[..6], [1_000, 2_000, 4_000, 8_000, 8_000, 5_657]);
        assert!(max.is_some_and(|max| (4_762..=5_000).contains(&max)), "{max:?}: {tried:?}");
    }

    #[test]
    fn search_respects_both_bounds() {
        let cases = [
            // Each case has the highest rate that the cluster can handle, the expected result, and what the case shows.
            (400, Some(386..=400), "the rate is halved twice, then raised"),
            (9, None, "no rate below the lowest is tried"),
            (10, Some(10..=10), "the lowest rate may be the result"),
            (u32::MAX, Some(1_000_000..=1_000_000), "no rate above the highest is tried"),
        ];
        for (bears, range, because) in cases {
            let (tried, max) = found(1_000, bears);
            assert_eq!(max.is_some(), range.is_some(), "{because}: {tried:?}");
            assert!(range.is_none_or(|range| max.is_some_and(|max| range.contains(&max))), "{because}: {max:?}");
        }
    }

    #[test]
    fn one_failure_is_forgiven() {
        // Every rate fails once, and then passes.
        let mut tried = Vec::new();
        let max = within(1, 400).run(100, |rate| {
            let is_second = tried.contains(&rate);
            tried.push(rate);
            Ok::<_, ()>(is_second.then_some(rate))
        });
        assert_eq!((tried, max), (vec![100, 100, 200, 200, 400, 400], Ok(Some(400))));
    }

    #[test]
    fn a_rate_holds_only_with_all_agents() {
        let [a, b, c] = ["a", "b", "c"].map(String::from);
        let first = [a.clone(), b];
        assert!(
            require_all(&first, &[&first[..], std::slice::from_ref(&c)].concat()).is_ok(),
            "a newcomer does no harm"
        );
        assert!(require_all(&first, &[a, c]).is_err_and(|no| no.cause.starts_with("`b` has stopped")));
    }
}
