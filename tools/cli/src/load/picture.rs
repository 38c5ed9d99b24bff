//! Draws the results of load tests: the age of rumors by percentile, and ages and arrivals by rate.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};

use super::Outcome;

/// Draws the age of rumors by percentile. The ranges from 0 to 90 %, from 90 to 99 % and from 99 to 99.9 % have the
/// same width.
pub fn ages(outcome: &Outcome) -> Plot {
    let millis = |ages: Vec<(f64, f64)>| ages.into_iter().map(|(x, us)| (x, us / 1e3)).collect();
    let all = [("until read", &outcome.ages), ("as estimated by nodes", &outcome.agent_ages)]
        .into_iter()
        .filter(|(_, ages)| ages.count() > 0)
        .map(|(name, ages)| series(name, millis(ages.curve()), Style::Line))
        .collect();
    let r = &outcome.report;
    let title = match r.rate {
        Some(rate) => format!("{rate} rumors of {} B a second, {}", r.size, r.class),
        None => format!("rumors of {} B flat out, {}", r.size, r.class),
    };
    Plot { percentiles: true, log_y: true, ..plot(title, "percentile".to_owned(), "age, ms", all) }
}
