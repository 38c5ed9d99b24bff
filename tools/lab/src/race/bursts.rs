//! A burst on loopback, through agents of bruit, servers of NATS and peers of Zenoh, which take turns.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

use super::systems::{Hosts, Lane, Options, PATIENCE, System};
use super::table::{Table, Unit, number};
use super::{Race, SIZE};
use crate::burst::Burst;

pub(crate) const BLOCK: &str = "burst";
const FRAMES: &str = "deliveries a second";
const LINES: &str = "the same if bruit's clients use lines of JSON";
const TUNED: &str = "tuned: with frames, and bruit's budgets lifted";
const MISSING: &str = "not delivered";

/// The rows, each with its settings of bruit. The other systems have the same figure in all of them.
const ROWS: [(&str, Options); 3] =
    [(FRAMES, Options::FRAMES), (LINES, Options::DEFAULT), (TUNED, Options { has_budgets: false, ..Options::FRAMES })];
/// The pause before each burst, in which the system before it finishes its work.
const PAUSE: Duration = Duration::from_millis(500);

/// Sends bursts of so many messages through clusters of so many nodes.
pub(crate) fn run(race: &mut Race, nodes: usize, messages: usize) -> Result<Table, Failure> {
    let systems = [System::Bruit, System::Nats, System::Zenoh];
    let corner = format!("{nodes} nodes, a burst of {} messages", number(messages));
    let note = format!("{}. {}", race.medians(), race.versions(&systems[1..]));
    let mut table = Table::new(BLOCK, corner, &systems.map(System::name), note);
    let hosts = Hosts { count: nodes, network: None };
    let mut lanes = Vec::new();
    for (system, program) in race.installed(&systems) {
        for rows in ROWS.chunks(if system == System::Bruit { 1 } else { ROWS.len() }) {
            lanes.push((Lane::new(system, program.clone(), rows[0].1, hosts), rows));
        }
    }
    let burst = Burst::at_once(messages, SIZE, PATIENCE.as_secs());
    for nth in 1..=race.runs {
        let mut missing = std::collections::BTreeMap::new();
        for (lane, rows) in &mut lanes {
            let name = lane.system.name();
            race.pause(PAUSE, format_args!("burst {nth} of {}: {name}", race.runs))?;
            let Some(outcome) = race.survive(format_args!("burst, {name}"), lane.send(&burst))? else { continue };
            race.judge(lane.system, "burst, bruit", &outcome);
            rows.iter().for_each(|(title, _)| table.add((title, ""), Unit::Gain, name, outcome.rate()));
            *missing.entry(name).or_insert(0) += outcome.missing();
        }
        missing.into_iter().for_each(|(name, count)| table.add((MISSING, ""), Unit::Count, name, count as f64));
    }
    Ok(table)
}
