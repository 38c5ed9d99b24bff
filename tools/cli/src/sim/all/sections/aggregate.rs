//! Fills the section of `docs/spec/experiments.md` about averaging by gossip.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;

use crate::sim::aggregate::{MethodName, Results, Row, document, error_at_end, right_after, simulate};
use crate::sim::all::section::Section;
use crate::sim::common::engine_description;
use crate::sim::heading::percent;
use crate::sim::picture;

/// Runs the experiments on averaging by gossip, and adds their results to the section.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("aggregate", simulate, document)?;
    let small = section.run("aggregate -n 100 --method node --losses 0,0.3", simulate, document)?;
    let crashed = "aggregate --crashed 0.1 --rounds 400 --losses 0,0.2 --runs 3";
    let crashed = section.run(crashed, simulate, document)?;
    section.rows("rows", all.rows.iter().map(|row| line(&all, row)));
    section.rows("small", small.rows.iter().map(|row| line(&small, row)));
    section.rows("crashed", crashed.rows.iter().map(|row| line(&crashed, row)));
    section.picture("aggregate.svg", picture::averaging(&all).svg());
    let of = |results: &Results, name: MethodName, holds: fn(&Row) -> bool| {
        results.rows.iter().filter(|row| row.name == name).all(holds)
    };
    section.claim(
        "in_time",
        of(&all, MethodName::Node, |row| row.report.never == 0 && row.report.right_after.max <= 22.0),
    );
    section.claim("crashes", of(&crashed, MethodName::Node, |row| row.report.never == 0));
    let loses = |row: &Row| row.loss_permille < 200 || row.report.never > 0;
    section.claim("loses", of(&all, MethodName::PushPull, loses) && of(&all, MethodName::PushSum, loses));
    section.claim("taken_along", of(&crashed, MethodName::PushPull, |row| row.report.never > 0));
    Ok(())
}

fn line(results: &Results, row: &Row) -> Vec<String> {
    let (mean, most) = (right_after(&row.report, |d| d.mean), right_after(&row.report, |d| d.max));
    vec![
        row.name.label().to_owned(),
        engine_description(row.report.engine).to_owned(),
        results.setup.base.nodes.to_string(),
        percent(row.loss_permille),
        format!("{mean}, {most}"),
        error_at_end(&row.report),
        three_digits(row.report.datagrams.mean),
    ]
}
