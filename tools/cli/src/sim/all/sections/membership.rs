//! Fills the sections of `docs/spec/experiments.md` about clusters in which many members join or return.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;

use super::{mean_and_most, millis, size};
use crate::sim::all::section::Section;
use crate::sim::{join_storm, partition, picture};

/// Runs the experiment in which all nodes join at once.
pub fn join_storm(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("join-storm --runs 3", join_storm::simulate, join_storm::document)?;
    section.picture("join-storm.svg", picture::join_storm(&all).svg());
    let report = all.report;
    section.set("all_know_all", mean_and_most(report.all_know_all_ms));
    section.set("bytes", size(report.bytes_per_node.mean));
    section.set("late_knows_all", mean_and_most(report.late_knows_all_ms));
    let [half, known] = [report.late_known_by_half_ms, report.late_known_by_all_ms].map(|d| millis(d.mean));
    section.set("late_known", format!("{half}, {known}"));
    section.claim("nobody", report.suspicions == 0 && report.unfinished == 0);
    Ok(())
}

/// Runs the experiment in which a cluster is cut in two and healed.
pub fn partition(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("partition --held 24h --runs 1", partition::simulate, partition::document)?;
    section.picture("partition.svg", picture::partition(&all).svg());
    let report = all.report;
    section.set("apart", millis(report.apart_ms.mean));
    section.set("one_view", millis(report.one_view_ms.mean));
    section.set("bytes", size(report.bytes_per_node.mean));
    section.set("nodes", all.setup.base.nodes.to_string());
    let minutes = three_digits(all.setup.base.config.down_retention.as_secs_f64() / 60.0);
    section.set("forgets", minutes.trim_end_matches('0').trim_end_matches('.').to_owned());
    section.claim("nobody", report.false_deaths == 0 && report.unfinished == 0);
    Ok(())
}
