//! Streams through agents, beside NATS and Zenoh, with and without loss.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::count;
use bruit_agent::terminal::plot::{Plot, Series, Style, plot, series};

use super::Race;
use super::streams::{Condition, Course, Results, steady_rate};
use super::systems::System;
use super::table::number;
use crate::burst::Outcome;
use crate::figures::Spread;

pub(crate) const BLOCK: &str = "messages";
pub(crate) const SYSTEMS: &[System] = &[System::Bruit, System::Nats, System::Zenoh];
pub(super) const CLEAN: Condition = Condition { name: "no loss", ..Condition::PLAIN };
pub(super) const LOSSY: Condition = Condition { name: "1 % loss", loss: 0.01, ..Condition::PLAIN };
pub(super) const SHORT_RTO: Condition =
    Condition { name: "1 % loss, rto_min 5ms", rto_min: Some(Duration::from_millis(5)), ..LOSSY };
const COURSE: Course = Course { block: BLOCK, systems: SYSTEMS, conditions: &[CLEAN, LOSSY, SHORT_RTO] };

/// Measures all systems with each of these numbers of receivers, of which there must be at least one. Also returns the
/// ages of the steady streams with the middle number.
pub(crate) fn run(race: &mut Race, receivers: &[usize]) -> Result<(Results, Plot), Failure> {
    let results = COURSE.run(race, receivers)?;
    let plotted = receivers[receivers.len() / 2];
    let mut curves = Vec::new();
    for system in SYSTEMS {
        for condition in COURSE.conditions {
            let runs = results.steady.get(&(*system, plotted, condition.name));
            curves.extend(runs.map(|runs| curve(system.name(), condition, runs)));
        }
    }
    let heading = format!("{} messages a second to {}", number(steady_rate(plotted)), count(plotted, "receiver"));
    let ages =
        plot(heading, "share of the deliveries".to_owned(), "milliseconds until a client has the message", curves);
    Ok((results, Plot { percentiles: true, log_y: true, ..ages }))
}

/// Returns the ages from the median to the 99.99th percentile. Each is the median of the runs, as in the table.
fn curve(system: &str, condition: &Condition, runs: &[Outcome]) -> Series {
    let one_in = (0..=74).map(|step| 2.0 * 5_000_f64.powf(f64::from(step) / 74.0));
    let point = |one_in: f64| {
        let ages = Spread::of(runs.iter().map(|run| run.age_ns(1.0 - 1.0 / one_in)))?;
        Some((one_in, ages.median / 1e6))
    };
    let style = if condition.loss > 0.0 { Style::Line } else { Style::Dashed };
    series(&format!("{system}, {}", condition.name), one_in.filter_map(point).collect(), style)
}
