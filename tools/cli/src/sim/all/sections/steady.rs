//! Fills the section of `docs/spec/experiments.md` about a cluster in which nothing happens.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;

use super::{grouped, size};
use crate::sim::all::section::Section;
use crate::sim::picture;
use crate::sim::steady::{Args, Results, document, simulate};

/// Runs the experiments on a quiet cluster, and adds their results to the section. Processor time is not measured,
/// because it differs from machine to machine and from run to run.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let all = simulate(&section.command::<Args>("steady --sizes 10,32,100,316,1000,3162")?, &|| Duration::ZERO)?;
    all.iter().for_each(|size| section.keep(&document(size)));
    section.picture("steady.svg", picture::idle_bytes(&all).svg());
    let row = |Results { setup, report }: &Results| {
        vec![
            grouped(setup.base.nodes.into()),
            three_digits(report.datagrams_per_node_s.mean),
            size(report.bytes_per_node_s.mean),
        ]
    };
    section.rows("rows", all.iter().map(row));
    let sent = |size: &Results| size.report.bytes_per_node_s.mean;
    let most = all.iter().map(sent).fold(0.0, f64::max);
    section.claim("flat", all.iter().all(|size| sent(size) > most * 0.97 && size.report.suspicions == 0));
    Ok(())
}
