//! Fills the sections of `docs/spec/experiments.md` about crashes, and about living members that are declared dead.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;

use super::{grouped, millis};
use crate::sim::all::section::Section;
use crate::sim::{detect, loss, picture};

/// The commands that measure how soon a crash is noticed, one for each cluster size. Only the last one gets a plot.
const CRASHES: [&str; 3] = ["detect --nodes 10", "detect --nodes 100", "detect --nodes 1000 --runs 60"];

/// Runs the experiments on how soon a crash is noticed.
pub fn detect(section: &mut Section) -> Result<(), Failure> {
    let (mut rows, mut reports) = (Vec::new(), Vec::new());
    for command in CRASHES {
        let all = section.run(command, detect::simulate, detect::document)?;
        section.picture("detect.svg", picture::detection(&all).svg());
        let report = all.report;
        rows.push(vec![
            grouped(all.setup.base.nodes.into()),
            three_digits(report.first_pinged_periods.mean),
            millis(report.first_pinged_ms.mean),
            millis(report.first_detected_ms.mean),
            millis(report.all_detected_ms.p50),
            millis(report.theory.all_detected_ms.0),
            millis(report.all_detected_ms.p99),
        ]);
        reports.push(report);
    }
    section.rows("rows", rows);
    section.claim("nobody", reports.iter().all(|report| (report.false_suspicions, report.missed) == (0, 0)));
    section.claim("later", reports.is_sorted_by(|a, b| a.first_detected_ms.mean < b.first_detected_ms.mean));
    Ok(())
}

/// Runs the experiment of the SWIM paper in which datagrams are lost.
pub fn loss(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("loss", loss::simulate, loss::document)?;
    section.picture("loss.svg", picture::group(&all).svg());
    let row = |row: &bruit_sim::experiment::loss::RowReport| {
        let paper = row.row.printed().map_or_else(String::new, |left| left.to_string());
        vec![
            description(row.row).to_owned(),
            format!("{:.1}", row.stable.mean),
            format!("{:.0}", row.stable.min),
            paper,
        ]
    };
    section.rows("rows", all.report.rows.iter().map(row));
    let left: Vec<_> = all.report.rows.iter().map(|row| row.stable.mean).collect();
    section.claim("order", left.is_sorted() && left[2] > 3.0 * left[1]);
    Ok(())
}

/// Describes one of the compared protocols.
const fn description(row: bruit_sim::experiment::loss::Row) -> &'static str {
    use bruit_sim::experiment::loss::Row;
    match row {
        Row::Basic => "a failed probe is a verdict, told to all at once",
        Row::Infection => "a failed probe is a verdict, which spreads as an infection does",
        Row::Suspicion => "suspicion for nine periods, and infection",
        Row::Bruit => "bruit as it is",
    }
}
