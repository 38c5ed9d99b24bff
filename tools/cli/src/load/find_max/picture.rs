//! Draws the steps of a search for the highest rate.

use bruit_agent::terminal::plot::{Plot, Style, plot, series};

use super::{Found, Step};

const RATE: &str = "scheduled rumors per second";

/// Draws three plots by the rate of publication: the age of rumors, the share that arrived, and how many arrived a
/// second.
pub fn rates(found: &Found) -> [Plot; 3] {
    let steps = decisive(found);
    let curve = |of: &dyn Fn(&Step) -> Option<f64>| -> Vec<(f64, f64)> {
        steps.iter().filter_map(|step| Some((f64::from(step.rate()), of(step)?))).collect()
    };
    let millis = |us: u64| us as f64 / 1e3;
    let p99 = curve(&|step| step.report.age_us.as_ref().map(|age| millis(age.p99)));
    let p50 = curve(&|step| step.report.age_us.as_ref().map(|age| millis(age.p50)));
    let allowed = curve(&|_| Some(millis(found.max_p99_us)));
    let share = curve(&|step| Some((1.0 - step.loss) * 100.0));
    let allowed_share = curve(&|_| Some((1.0 - found.max_loss) * 100.0));
    let (arrived, wanted) = (curve(&|step| step.report.arrived_per_s), curve(&|step| Some(f64::from(step.rate()))));
    let title = match found.max {
        Some(max) => format!("{max} rumors a second held"),
        None => "no rate held".to_owned(),
    };
    let draw = |title: &str, y, all| Plot { log_x: true, ..plot(title.to_owned(), RATE.to_owned(), y, all) };
    let dots = |name, points| series(name, points, Style::Dots);
    let dashed = |name, points| series(name, points, Style::Dashed);
    [
        Plot {
            log_y: true,
            ..draw(&title, "age, ms", vec![dots("p99", p99), dots("p50", p50), dashed("allowed at p99", allowed)])
        },
        draw("", "delivered, % of the schedule", vec![dots("delivered", share), dashed("allowed", allowed_share)]),
        Plot {
            log_y: true,
            ..draw("", "arrived at each reader, a second", vec![dots("arrived", arrived), dashed("scheduled", wanted)])
        },
    ]
}

/// Returns one load test for each rate, sorted by rate. If a rate was tried several times, returns the last attempt,
/// because it decided whether the cluster can handle the rate.
fn decisive(found: &Found) -> Vec<&Step> {
    let mut steps: Vec<&Step> = found.steps.iter().chain(&found.beyond).collect();
    // Put later attempts first among equal rates, because `dedup_by_key` keeps the first.
    steps.reverse();
    steps.sort_by_key(|step| step.rate());
    steps.dedup_by_key(|step| step.rate());
    steps
}
