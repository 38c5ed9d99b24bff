//! Fills the section of `docs/experiments.md` about a tradeoff: the sooner members declare a crashed member dead, the
//! more often they also declare a living one dead.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;
use bruit_sim::experiment::{detect as crash, false_death as lossy};

use super::{millis, size};
use crate::sim::all::section::Section;
use crate::sim::{detect, false_death, picture};

/// The probe intervals to try. Each gives one curve in the plot.
const INTERVALS: [&str; 3] = ["500ms", "1s", "2s"];
/// The values of `--pause-to-forgive` to try. Each gives one dot on each curve.
const PAUSES: [&str; 5] = ["250ms", "500ms", "1s", "2s", "4s"];
/// The probe interval and `--pause-to-forgive` of the `lan` profile.
const OURS: (&str, &str) = ("1s", "1s");
/// The share of lost datagrams in the runs that count how often a living member is declared dead. With a much lower
/// share, this would hardly ever happen.
const LOSS: &str = "0.4";

/// One combination of probe interval and `--pause-to-forgive`, and the results with it.
pub struct Choice {
    pub interval: &'static str,
    pub pause: &'static str,
    /// How often a living member was declared dead, as the mean of all runs.
    pub false_deaths: f64,
    /// The bytes that a node sends per second, in the runs that count how often a living member is declared dead.
    pub bytes_per_node_s: f64,
    /// The median time until all members know of a crash if no datagram is lost.
    pub known_ms: f64,
}

impl Choice {
    fn is_ours(&self) -> bool {
        (self.interval, self.pause) == OURS
    }
}

/// Runs the experiments for each probe interval and each `--pause-to-forgive`, and adds their results to the section.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let mut choices = Vec::new();
    for interval in INTERVALS {
        for pause in PAUSES {
            choices.push(choice(section, interval, pause)?);
        }
    }
    let curves = INTERVALS.map(|interval| {
        let dots = choices.iter().filter(|choice| choice.interval == interval).map(point).collect();
        (format!("probe interval {interval}"), dots)
    });
    let ours = choices.iter().filter(|choice| choice.is_ours()).map(point).collect();
    section.picture("tradeoff.svg", picture::tradeoff(&curves, ours).svg());
    section.rows("rows", choices.iter().map(row));
    let [crashes, lossy] = commands("TIME", "TIME");
    section.set("commands", format!("`bruit sim {crashes}` and `bruit sim {lossy}` for each row"));
    let slower = choices.chunks(PAUSES.len()).all(|curve| curve.is_sorted_by(|a, b| a.known_ms < b.known_ms));
    let false_deaths = |choice: &Choice| choice.false_deaths;
    // For each probe interval, compare how often living members are declared dead with the shortest and with the
    // longest `--pause-to-forgive`. The counts for the values in between may be out of order by chance.
    let has_no_more_false_deaths =
        choices.chunks(PAUSES.len()).all(|c| c.first().map(false_deaths) >= c.last().map(false_deaths));
    section.claim("slower", slower);
    section.claim("righter", has_no_more_false_deaths);
    Ok(())
}

/// Returns two commands: one measures the time until all members know of a crash, and the other one counts how often a
/// living member is declared dead.
fn commands(interval: &str, pause: &str) -> [String; 2] {
    let flags = format!("--nodes 100 --probe-interval {interval} --pause-to-forgive {pause}");
    [format!("detect {flags} --runs 100"), format!("false-death {flags} --loss {LOSS}")]
}

/// Returns the position in the plot for one combination of probe interval and `--pause-to-forgive`.
fn point(choice: &Choice) -> (f64, f64) {
    (choice.known_ms / 1e3, choice.false_deaths)
}

fn choice(section: &mut Section, interval: &'static str, pause: &'static str) -> Result<Choice, Failure> {
    let [crashes, lossy] = commands(interval, pause);
    let crashes = section.run(&crashes, detect::simulate, detect::document)?;
    let lossy = section.run(&lossy, false_death::simulate, false_death::document)?;
    let figure = |of: fn(&lossy::Row) -> f64| lossy.report.rows.first().map_or(f64::NAN, of);
    let report: &crash::Report = &crashes.report;
    Ok(Choice {
        interval,
        pause,
        false_deaths: figure(|row| row.verdicts.mean),
        bytes_per_node_s: figure(|row| row.bytes_per_node_s.mean),
        known_ms: report.all_detected_ms.some().map_or(f64::NAN, |d| d.p50),
    })
}

fn row(choice: &Choice) -> Vec<String> {
    let ours = if choice.is_ours() { " (`lan`)" } else { "" };
    vec![
        format!("{}{ours}", choice.interval),
        choice.pause.to_owned(),
        millis(choice.known_ms),
        three_digits(choice.false_deaths),
        size(choice.bytes_per_node_s),
    ]
}
