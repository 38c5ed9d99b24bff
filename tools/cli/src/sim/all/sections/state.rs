//! Fills the section of `docs/experiments.md` about replicated state.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::three_digits;

use super::{grouped, millis, size};
use crate::sim::all::section::Section;
use crate::sim::heading::percent;
use crate::sim::picture;
use crate::sim::state::{Args, Results, Row, document, simulate};

/// The length of one entry of the replicated state in bytes: a key, its value and their header.
const ENTRY: f64 = bruit_sim::experiment::state::ENTRY as f64;

/// The least and the most bytes per member that two nodes of memberlist exchange whenever they synchronize. Each of
/// them sends its whole member table.
const FULL_SWAP: [f64; 2] = [2.0 * 73.0, 2.0 * 207.0];
/// A node of Cassandra sends a digest of its state whenever it synchronizes with another one. The digest has this many
/// bytes for each member that owns a part of the state.
const FLAT_DIGEST: f64 = 15.0;

/// Runs the experiments on replicated state, and adds their results to the section. Processor time is not measured,
/// because it differs from machine to machine and from run to run.
pub fn fill(section: &mut Section) -> Result<(), Failure> {
    let run = |section: &mut Section, line: &str| -> Result<Results, Failure> {
        let results = simulate(&section.command::<Args>(line)?, &|| Duration::ZERO)?;
        section.keep(&document(&results));
        Ok(results)
    };
    let rest: Vec<Results> = [0, 10, 100, 1_000, 10_000]
        .into_iter()
        .map(|owners| run(section, &format!("state in-step --owners {owners}")))
        .collect::<Result<_, _>>()?;
    let few = run(section, "state repair --runs 100")?;
    let many = run(section, "state repair --owners 10000 --runs 100")?;
    let news = run(section, "state news --runs 40")?;
    let unrest = run(section, "state unrest")?;
    let newcomer = run(section, "state newcomer --runs 40 --losses 0,0.2,0.3")?;
    in_step(section, &rest);
    repair(section, [&few, &many]);
    section.rows("news", news.rows.iter().map(news_row));
    let planned = |row: &Row| {
        let (took, plan) = (row.of("intervals"), row.of("planned_push_pull"));
        let rare = row.loss_permille > 0 || took.p99 <= plan.max + 1.0;
        plan.count == 0 || took.mean <= plan.min + 1.0 && rare
    };
    section.claim("planned", news.rows.iter().all(planned));
    section.rows("unrest", unrest.rows.iter().map(unrest_row));
    section.claim("agree", unrest.rows.iter().all(|row| row.of("agree_percent").min >= 95.0));
    section.rows("newcomer", newcomer.rows.iter().map(newcomer_row));
    let soon = |row: &Row| row.of("all_ms").max <= if row.loss_permille == 0 { 1_000.0 } else { 5_000.0 };
    section.claim("complete", newcomer.rows.iter().all(soon));
    let lossless = |row: &&Row| row.loss_permille == 0;
    section.claim("lean", newcomer.rows.iter().filter(lossless).all(|row| row.of("times_state").max <= 1.3));
    Ok(())
}

fn in_step(section: &mut Section, rest: &[Results]) {
    let rows = || rest.iter().flat_map(|results| results.rows.iter().map(move |row| (results, row)));
    section
        .rows("rest", rows().filter(|(_, row)| row.loss_permille == 0).map(|(results, row)| in_step_row(results, row)));
    section.claim("silent", rows().all(|(_, row)| row.of("about_state").max == 0.0));
    let figures =
        |row: &Row| ["datagrams_per_node_s", "bytes_per_node_s", "calls_per_node_s"].map(|of| row.of(of).mean);
    let lossless: Vec<_> = rows().filter(|(_, row)| row.loss_permille == 0).map(|(_, row)| figures(row)).collect();
    section.claim("even", lossless.windows(2).all(|pair| pair[0][..2] == pair[1][..2]));
    section.claim("steps", lossless.iter().all(|[.., calls]| *calls < 1.1 * lossless[0][2]));
}

fn repair(section: &mut Section, both: [&Results; 2]) {
    section.rows("rows", both.into_iter().flat_map(|results| results.rows.iter().map(|row| repair_row(results, row))));
    section.picture("state.svg", picture::repair(&both).svg());
    let all = |lossy: bool, keeps: &dyn Fn(&Row) -> bool| {
        let few = |row: &&Row| row.differ <= 10 && (row.loss_permille > 0) == lossy;
        both.into_iter().flat_map(|results| &results.rows).filter(few).all(keeps)
    };
    let allowed = |row: &Row| 3.0 * ENTRY * f64::from(row.differ) + 2_500.0;
    section.claim("cheap", all(false, &|row| row.of("bytes").max <= allowed(row)));
    section.claim("soon", all(false, &|row| row.of("round_trips").max <= 2.0));
    section.claim("lossy", all(true, &|row| row.of("bytes").mean <= allowed(row) * 4.0 / 3.0));
    section.rows("beside", both.into_iter().map(comparison_row));
}

/// Returns the table row that compares the bytes for repairing one difference between two nodes with those that other
/// systems send.
fn comparison_row(results: &Results) -> Vec<String> {
    let owners = f64::from(results.owners);
    let one = results.rows.iter().find(|row| row.differ == 1 && row.loss_permille == 0);
    let ours = one.map_or(f64::NAN, |row| row.of("bytes").mean);
    let [least, most] = FULL_SWAP.map(|each| size(each * owners));
    vec![grouped(results.owners.into()), size(ours), format!("{least} to {most}"), size(FLAT_DIGEST * owners)]
}

fn in_step_row(results: &Results, row: &Row) -> Vec<String> {
    let keys = u64::from(results.owners) * u64::from(bruit_sim::experiment::state::KEYS);
    let per = |name: &str| three_digits(row.of(name).mean);
    vec![
        grouped(results.owners.into()),
        grouped(keys),
        grouped(row.of("about_state").max as u64),
        per("datagrams_per_node_s"),
        per("bytes_per_node_s"),
        per("calls_per_node_s"),
    ]
}

fn unrest_row(row: &Row) -> Vec<String> {
    vec![
        percent(row.loss_permille),
        format!("{} %", three_digits(row.of("agree_percent").mean)),
        three_digits(row.of("repairs_per_node_min").mean),
    ]
}

fn repair_row(results: &Results, row: &Row) -> Vec<String> {
    let (sent, trips) = (row.of("bytes"), row.of("round_trips"));
    vec![
        grouped(results.owners.into()),
        percent(row.loss_permille),
        grouped(row.differ.into()),
        size(ENTRY * f64::from(row.differ)),
        format!("{}, {}", size(sent.mean), size(sent.max)),
        [trips.mean, trips.p50, trips.p99].map(three_digits).join(", "),
        three_digits(row.of("comparisons").mean),
    ]
}

fn news_row(row: &Row) -> Vec<String> {
    let (all, intervals, plan) = (row.of("all_ms"), row.of("intervals"), row.of("planned_push_pull"));
    let pair = |mean: f64, p99: f64| format!("{}, {}", three_digits(mean), three_digits(p99));
    let planned = if plan.count == 0 { "-".to_owned() } else { pair(plan.min, plan.max) };
    vec![
        row.case.clone(),
        percent(row.loss_permille),
        millis(row.of("most_ms").mean),
        format!("{}, {}", millis(all.mean), millis(all.max)),
        pair(intervals.mean, intervals.p99),
        planned,
    ]
}

fn newcomer_row(row: &Row) -> Vec<String> {
    let (joined, all, sent) = (row.of("joined_ms"), row.of("all_ms"), row.of("bytes"));
    let pair = |d: bruit_sim::experiment::Distribution| format!("{}, {}", millis(d.mean), millis(d.max));
    vec![percent(row.loss_permille), pair(joined), pair(all), size(sent.mean), three_digits(row.of("times_state").mean)]
}
