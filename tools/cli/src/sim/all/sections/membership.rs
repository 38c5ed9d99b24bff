//! Fills the sections of `docs/experiments.md` about clusters in which many members join, leave or return.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;
use bruit_agent::terminal::plot;
use bruit_sim::experiment::Distribution;
use bruit_sim::experiment::churn::Row;

use super::{mean_and_most, millis, size};
use crate::sim::all::section::Section;
use crate::sim::rows::time;
use crate::sim::{churn, join_storm, mass_restart, partition, picture};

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

/// Runs the experiment in which all but a few nodes restart.
pub fn mass_restart(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("mass-restart --runs 1", mass_restart::simulate, mass_restart::document)?;
    section.picture("mass-restart.svg", picture::mass_restart(&all).svg());
    section.set("all_back", millis(all.report.all_back_ms.mean));
    section.set("bytes", size(all.report.bytes_per_node.mean));
    section.claim("nobody", all.report.false_deaths == 0 && all.report.unfinished == 0);
    Ok(())
}

/// Parameters that save traffic. A node sends each update to two peers in each of `ln N` gossip rounds, where N is the
/// number of members. Anti-entropy brings the update to the members that the rounds miss.
const SPARING: &str = "--set fanout=2 --set one_miss_in=1 --set expected_loss_permille=0";
/// The most bytes per second that a node of memberlist sends in a cluster of 10,000 nodes, according to the constants
/// in its code.
const MEMBERLIST_SENDS: f64 = 21_000.0;

/// Runs the experiments in which nodes join and leave at a given rate.
pub fn churn(section: &mut Section) -> Result<(), Failure> {
    let all = section.run("churn --rate 4.5,10,22.5,50 --watch 10s", churn::simulate, churn::document)?;
    section.picture("churn.svg", plot::stacked(&picture::churn(&all)));
    let spared = section.run(&format!("churn --rate 22.5 --watch 10s {SPARING}"), churn::simulate, churn::document)?;
    let (rows, spared) = (&all.report.rows, &spared.report.rows);
    let named = |row: &Row| {
        let rate = row.rate.to_string();
        if row.rate == 4.5 { format!("{rate} (memberlist's ceiling at 10,000 nodes)") } else { rate }
    };
    section.rows("rows", rows.iter().map(|row| cells(named(row), row)));
    section.rows("spared", spared.iter().map(|row| cells(format!("{}, sparingly", row.rate), row)));
    let all_well = |row: &Row| (row.unknown, row.skipped, row.false_deaths, row.lags) == (0, 0, 0, false);
    section.claim("nobody", rows.iter().chain(spared).all(all_well));
    section.claim("no_more", spared.iter().all(|row| row.bytes_per_node_s <= MEMBERLIST_SENDS));
    Ok(())
}

fn cells(named: String, row: &Row) -> Vec<String> {
    let pair = |d: Distribution| format!("{}, {}", time(d, |d| d.p50), time(d, |d| d.p99));
    vec![named, pair(row.join_known_ms), pair(row.leave_known_ms), size(row.bytes_per_node_s)]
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
