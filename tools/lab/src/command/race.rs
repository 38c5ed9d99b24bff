//! Runs bruit beside what a user could choose instead, and writes the tables that compare them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use serde_json::{Map, Value};

use super::runs;
use crate::machine::Machine;
use crate::network::Network;
use crate::race::pages::Pages;
use crate::race::systems::System;
use crate::race::table::Table;
use crate::race::{Race, bursts, embedded, libraries, membership, messages, rates};
use crate::report::Report;

/// The defaults of `--runs` and `--seconds`. The streams have lower ones, since there are more than a hundred of them.
const RUNS: usize = 5;
const SECONDS: u64 = 10;
const STREAM_RUNS: usize = 3;
const STREAM_SECONDS: u64 = 4;
const FLOOD_SECONDS: u64 = 1;

/// The arguments of `bruit-lab race`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The parts to run, separated by commas
    #[arg(
        long,
        value_name = "PARTS",
        value_delimiter = ',',
        default_value = "membership,burst,libraries,messages,embedded,rates"
    )]
    only: Vec<Part>,
    /// Write the tables and the plot into README.md and docs/ of the checkout in this folder
    #[arg(long, value_name = "FOLDER")]
    write: Option<PathBuf>,
    /// The number of nodes for membership and for the burst
    #[arg(long, default_value_t = 16, value_parser = RangedU64ValueParser::<usize>::new().range(4..=64))]
    nodes: usize,
    /// The number of messages in the burst
    #[arg(long, default_value_t = 20_000, value_parser = RangedU64ValueParser::<usize>::new().range(1..=1_000_000))]
    messages: usize,
    /// The numbers of receivers of the streams, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "1,8,32")]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(1..=64))]
    receivers: Vec<usize>,
    /// The rows of the rates, separated by commas. 4x3:64 has 4 publishers, each with 3 receivers, and 64 bytes
    #[arg(long, value_delimiter = ',', default_value = rates::CASES)]
    cases: Vec<rates::Case>,
    /// The number of runs of each measurement [default: 5, and 3 for messages, embedded and rates]
    #[arg(long, value_parser = runs())]
    runs: Option<usize>,
    /// The length of a steady stream. The other measurements are longer or shorter in proportion [default: 10, 4 for messages and embedded, and 1 for rates]
    #[arg(long, value_parser = RangedU64ValueParser::<u64>::new().range(1..=60))]
    seconds: Option<u64>,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
    /// The program `bruit-client`, which embeds bruit [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    client: Option<PathBuf>,
    /// The program `serf` [default: the one in PATH]
    #[arg(long, value_name = "PATH")]
    serf: Option<PathBuf>,
    /// The program `nats-server` [default: the one in PATH]
    #[arg(long, value_name = "PATH")]
    nats: Option<PathBuf>,
    /// The program `zenoh-client` of benches/zenoh [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    zenoh: Option<PathBuf>,
    /// The program `floor` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    floor: Option<PathBuf>,
    /// The program `peers` of benches/peers [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    libraries: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Beside Serf: joining, failures, a message, a question, and the cost of a quiet agent
    Membership,
    /// Beside NATS and Zenoh: one burst on loopback
    Burst,
    /// Beside NATS and Zenoh: ages and rates, with and without loss (needs root)
    Messages,
    /// Beside foca and chitchat: single calls of the libraries
    Libraries,
    /// Beside Zenoh, both as libraries: ages and rates, with and without encryption (needs root)
    Embedded,
    /// Beside Zenoh and the floor: the highest rates, by size, publishers and receivers (needs root)
    Rates,
}

impl Part {
    const fn systems(self) -> &'static [System] {
        match self {
            Self::Membership => &[System::Bruit, System::Serf],
            Self::Burst | Self::Messages => messages::SYSTEMS,
            Self::Libraries => &[System::Libraries],
            Self::Embedded => embedded::SYSTEMS,
            Self::Rates => rates::SYSTEMS,
        }
    }

    /// Returns the names of its tables in the documents.
    const fn blocks(self) -> &'static [&'static str] {
        match self {
            Self::Membership => &[membership::BLOCK],
            Self::Burst => &[bursts::BLOCK],
            Self::Messages => &[messages::BLOCK],
            Self::Libraries => &["foca", "chitchat"],
            Self::Embedded => &[embedded::BLOCK],
            Self::Rates => &[rates::BLOCK],
        }
    }
}

/// Collects the results, and writes each into the documents as soon as it is there.
struct Results {
    report: Report,
    machine: Machine,
    pages: Option<Pages>,
    tables: Map<String, Value>,
    /// The systems and parts that were not run, each with the reason.
    not_run: BTreeMap<&'static str, String>,
}

impl Results {
    fn add(&mut self, table: &Table) -> Result<(), Failure> {
        self.report.table(&table.text());
        self.report.line(&format!("{}\n", table.note));
        self.tables.insert(table.name.to_owned(), table.json());
        self.pages.iter().try_for_each(|pages| pages.write_table(table, &self.machine.text()))
    }

    fn finish(mut self, race: &Race) -> Report {
        self.report.line("a figure between stars leads: it was the best in each run, and by a margin");
        self.not_run.iter().for_each(|(what, why)| self.report.line(&format!("not run: {what}: {why}")));
        race.broken.iter().for_each(|what| self.report.require(false, what));
        let versions = race.programs.iter().map(|(system, program)| (system.name(), program.version.as_str()));
        self.report.key("versions", versions.collect::<Value>());
        self.report.key("not_run", self.not_run.into_iter().collect::<Value>());
        self.report.key("tables", self.tables);
        self.report
    }
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let blocks: Vec<_> = args.only.iter().flat_map(|part| part.blocks()).copied().collect();
    let (machine, pages) =
        (Machine::describe(), args.write.as_deref().map(|root| Pages::open(root, &blocks)).transpose()?);
    let report = Report::new("race", "bruit beside other systems", &machine);
    let mut results = Results { report, machine, pages, tables: Map::new(), not_run: BTreeMap::new() };
    let (runs, seconds) = (args.runs.unwrap_or(RUNS), args.seconds.unwrap_or(SECONDS));
    let mut race = Race { programs: BTreeMap::new(), runs, seconds, progress: Line::direct(), broken: Vec::new() };
    find_programs(args, &mut race, &mut results)?;
    if args.only.contains(&Part::Membership) {
        results.add(&membership::run(&mut race, args.nodes)?)?;
    }
    if args.only.contains(&Part::Burst) {
        results.add(&bursts::run(&mut race, args.nodes, args.messages)?)?;
    }
    if let Some(program) = race.programs.get(&System::Libraries) {
        let tables = libraries::run(&race, program);
        race.survive("libraries", tables)?.iter().flatten().try_for_each(|table| results.add(table))?;
    }
    run_streams(args, &mut race, &mut results)?;
    Ok(results.finish(&race))
}

/// Finds the programs that the chosen parts need.
fn find_programs(args: &Args, race: &mut Race, results: &mut Results) -> Result<(), Failure> {
    let given = [
        (System::Bruit, &args.bin),
        (System::Embedded, &args.client),
        (System::Serf, &args.serf),
        (System::Nats, &args.nats),
        (System::Zenoh, &args.zenoh),
        (System::Floor, &args.floor),
        (System::Libraries, &args.libraries),
    ];
    for (system, path) in given {
        if !args.only.iter().any(|part| part.systems().contains(&system)) {
            continue;
        }
        if let Some(program) = system.find(path.as_deref())? {
            race.programs.insert(system, program);
        } else if system.is_bruit() {
            return Err(Failure::because(system.absence()));
        } else {
            results.not_run.insert(system.name(), system.absence());
        }
    }
    Ok(())
}

/// Runs the parts in network namespaces.
fn run_streams(args: &Args, race: &mut Race, results: &mut Results) -> Result<(), Failure> {
    let parts = [(Part::Messages, messages::BLOCK), (Part::Embedded, embedded::BLOCK), (Part::Rates, rates::BLOCK)];
    let chosen: Vec<_> = parts.into_iter().filter(|(part, _)| args.only.contains(part)).collect();
    if chosen.is_empty() {
        return Ok(());
    }
    if let Some(why) = Network::unavailable_because() {
        results.not_run.extend(chosen.into_iter().map(|(_, name)| (name, why.clone())));
        return Ok(());
    }
    (race.runs, race.seconds) = (args.runs.unwrap_or(STREAM_RUNS), args.seconds.unwrap_or(STREAM_SECONDS));
    let mut receivers = args.receivers.clone();
    receivers.sort_unstable();
    receivers.dedup();
    if args.only.contains(&Part::Messages) {
        let (measured, plot) = messages::run(race, &receivers)?;
        results.add(&measured.table)?;
        results.report.key("streams", measured.streams);
        results.pages.iter().try_for_each(|pages| pages.write_plot(&plot))?;
    }
    if args.only.contains(&Part::Embedded) {
        let measured = embedded::run(race, &receivers)?;
        results.add(&measured.table)?;
        results.report.key("embedded_streams", measured.streams);
    }
    if args.only.contains(&Part::Rates) {
        race.seconds = args.seconds.unwrap_or(FLOOD_SECONDS);
        results.add(&rates::run(race, &args.cases)?)?;
    }
    Ok(())
}
