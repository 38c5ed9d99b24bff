//! Fills the section of `docs/spec/experiments.md` about rumor mongering, where nodes stop forwarding a rumor after a while.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;
use libm::exp;

use crate::sim::all::section::Section;
use crate::sim::common::engine_description;
use crate::sim::mongering::{Results, Row, RuleName, document, simulate, small};
use crate::sim::picture;

/// Runs the experiments on rumor mongering, and adds their results to the section.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("mongering --runs 80 -k 1,2,3", simulate, document)?;
    section.rows("rows", all.rows.iter().map(row));
    section.picture("mongering.svg", picture::residue(&all).svg());
    let pushes = |row: &&Row| row.name != RuleName::PullFeedbackCounter;
    let law = |row: &Row| row.report.residue.mean / exp(-row.report.traffic.mean);
    section.claim(
        "law",
        all.rows.iter().filter(pushes).filter(|row| row.k > 1).map(law).all(|ratio| (0.8..=1.2).contains(&ratio)),
    );
    let faster = last(&all, RuleName::PushBlindCounter, 3) / last(&all, RuleName::PushBlindCoin, 3);
    let pulled = |row: &&Row| row.name == RuleName::PullFeedbackCounter;
    let apart = |row: &Row| row.printed.map_or(0.0, |paper| (row.report.average.mean / paper.average - 1.0).abs());
    section.claim("pulled", all.rows.iter().filter(pulled).map(apart).all(|apart| apart <= 0.05));
    section.claim("met", all.rows.iter().filter(pushes).all(is_met));
    section.claim("faster", (0.5..=0.7).contains(&faster));
    Ok(())
}

/// Whether the residue (the share of nodes that never receive a rumor) and the traffic are near the paper's values.
/// They may differ by 8 %, plus the rounding error of the paper.
fn is_met(row: &Row) -> bool {
    let near = |ours: f64, printed: f64, rounded: f64| (ours - printed).abs() <= 0.08 * printed + rounded;
    let report = &row.report;
    row.printed.is_none_or(|paper| {
        near(report.residue.mean, paper.residue, paper.residue_rounded())
            && near(report.traffic.mean, paper.traffic, paper.traffic_rounded())
    })
}

fn row(row: &Row) -> Vec<String> {
    let (report, paper) = (&row.report, row.printed);
    let beside = |ours: String, paper: Option<String>| paper.map_or(ours.clone(), |paper| format!("{ours} ({paper})"));
    vec![
        row.name.label().to_owned(),
        engine_description(report.engine).to_owned(),
        row.k.to_string(),
        beside(small(report.residue.mean), paper.map(|paper| small(paper.residue))),
        beside(three_digits(report.traffic.mean), paper.map(|paper| paper.traffic.to_string())),
        beside(three_digits(report.average.mean), paper.map(|paper| paper.average.to_string())),
        beside(three_digits(report.last.mean), paper.map(|paper| paper.last.to_string())),
    ]
}

fn last(all: &Results, name: RuleName, k: u32) -> f64 {
    all.rows.iter().find(|row| row.name == name && row.k == k).map_or(f64::NAN, |row| row.report.last.mean)
}
