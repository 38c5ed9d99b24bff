//! The highest rates of bruit and Zenoh as libraries, beside the floor: for several sizes of messages, and numbers of
//! publishers and receivers.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;

use super::Race;
use super::systems::{Flooded, Hosts, System};
use super::table::{REFERENCE, Table, Unit, number};
use crate::network::{Link, Network};

pub(crate) const BLOCK: &str = "rates";
pub(crate) const SYSTEMS: &[System] = &[System::Embedded, System::Zenoh, System::Floor];
/// The default of `--cases`.
pub(crate) const CASES: &str = "1x1:64,1x8:64,1x32:64,4x3:64,8x7:64,1x1:256,1x1:1000,1x8:1000";

/// The title of each column, its system, and whether that gets keys. The floor has its own.
const COLUMNS: [(&str, System, bool); 4] = [
    ("bruit", System::Embedded, true),
    ("Zenoh", System::Zenoh, false),
    ("Zenoh with TLS", System::Zenoh, true),
    (REFERENCE, System::Floor, false),
];
/// The time in which a new cluster settles, and then the length of a flood that is not measured.
const WARM_UP: Duration = Duration::from_millis(500);
/// The pause before each flood, in which the system before it finishes its work.
const PAUSE: Duration = Duration::from_millis(300);

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    publishers: usize,
    /// The number of processes that get each message.
    receivers: usize,
    size: usize,
}

impl std::str::FromStr for Case {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (shape, size) = text.split_once(':')?;
            let (publishers, receivers) = shape.split_once('x')?;
            Some(Self {
                publishers: publishers.parse().ok()?,
                receivers: receivers.parse().ok()?,
                size: size.parse().ok()?,
            })
        };
        let is_possible = |case: &Self| {
            (1..=64).contains(&case.receivers)
                && (1..=case.receivers + 1).contains(&case.publishers)
                && (16..=1_024).contains(&case.size)
        };
        parse().filter(is_possible).ok_or(
            "PUBLISHERSxRECEIVERS:BYTES is expected, as in 4x3:64, with 1 to 64 receivers, at most one publisher more, and 16 \
             to 1024 bytes",
        )
    }
}

impl Case {
    fn title(self) -> String {
        let (size, hosts) = (number(self.size), self.receivers + 1);
        match self.publishers {
            1 => format!("{size} bytes to {}", self.receivers),
            all if all == hosts => format!("{size} bytes, all of {hosts} publish"),
            some => format!("{size} bytes, {some} of {hosts} publish"),
        }
    }
}

/// Measures each case. The systems take turns, each with one cluster for all runs.
pub(crate) fn run(race: &mut Race, cases: &[Case]) -> Result<Table, Failure> {
    let note = format!("{}, with floods of {} s. {}", race.medians(), race.seconds, race.versions(&[System::Zenoh]));
    let mut table = Table::new(BLOCK, "messages a second".to_owned(), &COLUMNS.map(|(name, ..)| name), note);
    for &case in cases {
        let title = case.title();
        let network = Network::make(case.receivers + 1, &Link::default())?;
        network.avoid_arp()?;
        network.allow_offloads()?;
        let clusters = start(race, case, Hosts { count: case.receivers + 1, network: Some(&network) })?;
        for run in 1..=race.runs {
            for (name, system, cluster) in &clusters {
                let what = format!("{BLOCK}, {title}: {name}, run {run}");
                race.pause(PAUSE, &what)?;
                let flooded = cluster.flood(case.size, Duration::from_secs(race.seconds));
                let Some(flood) = race.survive(&what, flooded)? else { continue };
                table.add((&title, ""), Unit::Gain, name, flood.rate);
                let (missing, out_of_order) = (flood.missing, flood.out_of_order);
                if *system != System::Zenoh && missing + out_of_order > 0 {
                    race.broken
                        .push(format!("{what}: {missing} deliveries are missing, and {out_of_order} out of order"));
                }
            }
        }
    }
    Ok(table)
}

/// Starts the cluster of each column that is installed and can play the case.
fn start(race: &mut Race, case: Case, hosts: Hosts<'_>) -> Result<Vec<(&'static str, System, Flooded)>, Failure> {
    let mut clusters = Vec::new();
    for (name, system, is_encrypted) in COLUMNS {
        let can_play = system != System::Floor || case.publishers == 1;
        let Some(program) = race.programs.get(&system).filter(|_| can_play) else { continue };
        let what = format!("{BLOCK}, {}: starting {name}", case.title());
        race.progress.show(format_args!("{what}"));
        let started = Flooded::start(system, &program.path, hosts, case.publishers, is_encrypted).and_then(|cluster| {
            race.pause(WARM_UP, &what)?;
            cluster.flood(case.size, WARM_UP).map(|_| cluster)
        });
        clusters.extend(race.survive(&what, started)?.map(|cluster| (name, system, cluster)));
    }
    Ok(clusters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_possible_cases_are_accepted() {
        let title = |text: &str| text.parse().map(Case::title).ok();
        assert!(CASES.split(',').all(|case| title(case).is_some()));
        assert_eq!(title("4x3:1000").as_deref(), Some("1,000 bytes, all of 4 publish"));
        for wrong in ["5x3:64", "0x3:64", "1x0:64", "1x65:64", "1x1:15", "1x1:1025", "1x1", ""] {
            assert_eq!(title(wrong), None, "{wrong}");
        }
    }
}
