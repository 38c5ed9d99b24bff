//! Fills the section of `docs/spec/experiments.md` about clusters in several zones.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;
use bruit_sim::experiment::Distribution;

use super::size;
use crate::sim::all::section::Section;
use crate::sim::rows::time;
use crate::sim::zones::{document, simulate};

/// Runs the experiments with zones, without and with loss between them.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut reports = Vec::new();
    for (loss, line) in [("none", "zones"), ("1 %", "zones --zone-loss 0.01")] {
        let all = section.run(line, simulate, document)?;
        let report = all.report;
        let times = |d: Distribution| format!("{}, {}", time(d, |d| d.p50), time(d, |d| d.p99));
        let copies = format!("{}, {}", three_digits(report.copies.mean), three_digits(report.copies.max));
        rows.push(vec![loss.to_owned(), times(report.inside_ms), times(report.across_ms), copies]);
        reports.push(report);
    }
    section.rows("rows", rows);
    let quiet = &reports[0];
    section.set("between", size(quiet.quiet_bytes_between_s));
    section.set("inside", size(quiet.quiet_bytes_inside_per_node_s));
    section.claim("two", quiet.copies.min == 2.0 && quiet.copies.max == 2.0);
    section.claim("second", reports.iter().all(|report| report.across_ms.p99 < 1_000.0 && report.late == 0));
    Ok(())
}
