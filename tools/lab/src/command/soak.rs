//! Tests whether a cluster of agents stays correct over a long time. The agents get random requests and suffer random
//! faults. Then the test compares the rumors that were published with those that each agent received.

use std::path::PathBuf;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use clap::ValueEnum;
use clap::builder::RangedU64ValueParser;
use serde_json::{Value, json};

use crate::cluster::binary;
use crate::figures::Spread;
use crate::machine::Machine;
use crate::report::Report;
use crate::soak::features::{self, Feature, Features, Layout};
use crate::soak::{Outcome, Plan, run as soak};
use crate::usage::Memory;

/// The shortest run, in seconds, in which the memory of the first agent is judged. In a shorter run, the tables of the
/// agent are still filling.
const MEMORY_FROM: u64 = 600;

/// The arguments of `bruit-lab soak`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of agents
    #[arg(long, default_value_t = 12, value_parser = RangedU64ValueParser::<usize>::new().range(3..=100))]
    nodes: usize,
    /// How long the agents are used and disturbed, in seconds
    #[arg(long, default_value_t = 1_500, value_parser = RangedU64ValueParser::<u64>::new().range(1..=86_400))]
    seconds: u64,
    /// Rumors per second, of all agents together
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    rumors: u32,
    /// The average time between two faults, in seconds
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=3_600))]
    fault_every: u32,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
    /// The seed for all random choices
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Let shared keys come and go, with a job each second and a crash each minute; no write may be refused
    #[arg(long, conflicts_with_all = ["all", "mix", "with", "zones", "fault_every"])]
    churn: bool,
    /// Turn all features and faults on
    #[arg(long, conflicts_with_all = ["mix", "with"])]
    all: bool,
    /// Let the seed choose the features and faults, and the zones
    #[arg(long)]
    mix: bool,
    /// Turn these features and faults on; separated by commas
    #[arg(long, value_name = "FEATURES", value_delimiter = ',')]
    with: Vec<Feature>,
    /// Leave these out of --all or --mix
    #[arg(long, value_name = "FEATURES", value_delimiter = ',', hide_possible_values = true)]
    without: Vec<Feature>,
    /// How the agents are divided into zones [default: mixed if zones are on]
    #[arg(long, value_name = "LAYOUT")]
    zones: Option<Layout>,
    /// Write the faults and the logs of all agents into this file
    #[arg(long, value_name = "FILE")]
    journal: Option<PathBuf>,
}

impl Args {
    fn features(&self) -> Features {
        let on = if self.all { Feature::value_variants() } else { &self.with };
        let features =
            if self.mix { Features::drawn(self.seed, on, self.zones) } else { Features::new(on, self.zones) };
        features.without(&self.without)
    }
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let plan = Plan {
        binary: binary::find(args.bin.as_deref())?,
        agents: args.nodes,
        time: Duration::from_secs(args.seconds),
        rumors: args.rumors,
        fault_every: args.fault_every,
        seed: args.seed,
        features: args.features(),
        has_churn: args.churn,
        journal: args.journal.clone(),
    };
    let outcome = soak(&plan, &Line::direct())?;
    Ok(report(args, &machine, &outcome))
}

fn report(args: &Args, machine: &Machine, outcome: &Outcome) -> Report {
    let Args { nodes, seconds, seed, .. } = args;
    let title = format!("{nodes} agents under random use and faults for {seconds} s, seed {seed}");
    let mut report = Report::new("soak", &title, machine);
    let features = args.features();
    // The value of a counter can be wrong after a partition, and a restarted agent begins with new memory.
    let judges_counter = ![Feature::Cuts, Feature::LostSite, Feature::Retentions].iter().any(|it| features.has(*it));
    let judges_memory = *seconds >= MEMORY_FROM && !features.has(Feature::Rolling);
    let [allocated, resident] =
        [|m: &Memory| m.allocated, |m: &Memory| m.resident].map(|of| halves(&outcome.memory, of));
    let findings = Findings { args, outcome, features, judges_counter, judges_memory, allocated, resident };
    report.table(&findings.table());
    findings.add_details(&mut report);
    findings.add_conditions(&mut report);
    findings.add_keys(&mut report);
    report
}

/// The outcome of a soak test, with the figures that are derived from it.
struct Findings<'a> {
    args: &'a Args,
    outcome: &'a Outcome,
    features: Features,
    judges_counter: bool,
    judges_memory: bool,
    /// The bytes that the first agent has allocated: half way, and at the end.
    allocated: (u64, u64),
    /// Its resident memory at the same moments.
    resident: (u64, u64),
}

impl Findings<'_> {
    fn table(&self) -> Table {
        let Self { outcome, ref features, judges_counter, judges_memory, allocated, resident, .. } = *self;
        let Outcome { rumors, false_deaths, fence_overlaps, agreed_after, counter, counted, .. } = outcome;
        let mut table = Table::new(&["what", ">figure", ">required"]);
        let mut row = |what: &str, figure: String, promised: &str| table.text_row([what, &figure, promised]);
        row("rumors published", rumors.published.to_string(), "");
        row("deliveries", rumors.received.to_string(), "");
        row("repeated deliveries", rumors.repeated.to_string(), "0");
        row("missing deliveries", rumors.missing.to_string(), "0");
        row(
            "of these: publisher ended, subscriber away for the retention",
            rumors.missing_after_retention.to_string(),
            "",
        );
        row("reports of a loss that did not happen", rumors.false_losses.to_string(), "0");
        row("other reports of a loss", rumors.losses.to_string(), "");
        row("living members declared dead", false_deaths.len().to_string(), "0");
        if features.has(Feature::Fences) {
            row("valid fences seen during cuts", outcome.fences_seen.to_string(), "");
            row("valid fences on different sides", fence_overlaps.len().to_string(), "0");
        }
        row("shared keys that all must have kept", outcome.kept_keys.to_string(), "");
        row(
            "all agree after",
            agreed_after.map_or("never".to_owned(), |time| format!("{:.1} s", time.as_secs_f64())),
            "",
        );
        let range = format!("{} to {}{}", counter.0, counter.1, if judges_counter { "" } else { ", not judged" });
        row("counter at each agent", spread(counted), &range);
        row("memory allocated by the first, half way", megabytes(allocated.0), "");
        row(
            "memory allocated by the first, at the end",
            megabytes(allocated.1),
            if judges_memory { "the same" } else { "" },
        );
        row("resident memory of the first, half way", megabytes(resident.0), "");
        row("resident memory of the first, at the end", megabytes(resident.1), "");
        table
    }

    /// Adds the lines below the table: the features, the faults, examples of errors, and refused requests.
    fn add_details(&self, report: &mut Report) {
        let Self { outcome, features, .. } = self;
        let Outcome { rumors, false_deaths, fence_overlaps, differences, .. } = outcome;
        let (names, zones) = (features.names(), features::name(&features.layout));
        let on = if self.args.churn {
            "churn".to_owned()
        } else if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        };
        report.line(&format!("features: {on}; zones: {zones}"));
        let acts: Vec<String> = outcome.acts.iter().map(|(act, times)| format!("{act} {times}")).collect();
        report.line(&format!("done: {}", acts.join(", ")));
        for example in rumors
            .examples
            .iter()
            .chain(false_deaths.iter().take(12))
            .chain(fence_overlaps.iter().take(12))
            .chain(differences)
        {
            report.line(example);
        }
        let mut refusals: Vec<(&String, &u64)> = outcome.refusals.iter().collect();
        refusals.sort_unstable();
        for (refusal, times) in &refusals {
            report.line(&format!("refused {times} times: {refusal}"));
        }
    }

    fn add_conditions(&self, report: &mut Report) {
        let Self { outcome, judges_counter, judges_memory, allocated, .. } = *self;
        let Outcome { rumors, false_deaths, fence_overlaps, agreed_after, counter, counted, .. } = outcome;
        report.require(rumors.repeated == 0, format_args!("{} rumors were delivered again", rumors.repeated));
        report.require(rumors.missing == 0, format_args!("{} rumors did not arrive", rumors.missing));
        report.require(rumors.false_losses == 0, format_args!("{} losses were reported wrongly", rumors.false_losses));
        report.require(rumors.unread == 0, format_args!("{} lines were not read in time", rumors.unread));
        report
            .require(false_deaths.is_empty(), format_args!("{} living members were declared dead", false_deaths.len()));
        report.require(fence_overlaps.is_empty(), "fences were valid on different sides of a cut");
        report.require(agreed_after.is_some(), "the agents do not agree");
        let refused: u64 = outcome.refusals.values().sum();
        report.require(!self.args.churn || refused == 0, format_args!("{refused} requests were refused"));
        let counts = !judges_counter || counted.iter().all(|value| (counter.0..=counter.1).contains(value));
        report.require(counts, format_args!("the counter has {}, not {} to {}", spread(counted), counter.0, counter.1));
        report.require(
            !judges_memory || allocated.1 * 100 <= allocated.0 * 101,
            format_args!("memory grew from {} to {}", megabytes(allocated.0), megabytes(allocated.1)),
        );
    }

    fn add_keys(&self, report: &mut Report) {
        let Self { args, outcome, features, allocated, resident, .. } = self;
        let Outcome { rumors, false_deaths, fence_overlaps, agreed_after, differences, counter, counted, .. } = outcome;
        report.key("nodes", args.nodes);
        report.key("seconds", args.seconds);
        report.key("seed", args.seed);
        report.key(
        "rumors",
        json!({
            "published": rumors.published, "untold": rumors.unsent, "received": rumors.received, "repeated": rumors.repeated,
            "missing": rumors.missing, "false_losses": rumors.false_losses, "unread": rumors.unread,
            "missing_after_retention": rumors.missing_after_retention, "losses": rumors.losses,
        }),
    );
        report.key("features", features.names());
        report.key("zones", features::name(&features.layout));
        report.key("fences", json!({ "seen": outcome.fences_seen, "overlaps": fence_overlaps }));
        report.key("kept_keys", outcome.kept_keys);
        report.key("differences", differences.clone());
        report.key("false_deaths", false_deaths.clone());
        report.key("agreed_after_ms", agreed_after.map(super::millis_of));
        report.key("counter", json!({ "least": counter.0, "most": counter.1, "counted": counted }));
        report.key("allocated_bytes", json!({ "half_way": allocated.0, "end": allocated.1 }));
        report.key("resident_bytes", json!({ "half_way": resident.0, "end": resident.1 }));
        report.key("acts", outcome.acts.iter().map(|(act, times)| (*act, *times)).collect::<Value>());
        report.key(
            "refusals",
            outcome.refusals.iter().map(|(refusal, times)| (refusal.as_str(), *times)).collect::<Value>(),
        );
    }
}

/// Returns two medians of a figure: one over the samples from the middle tenth of the run, and one over those from the
/// last tenth.
fn halves(samples: &[Memory], figure: fn(&Memory) -> u64) -> (u64, u64) {
    let median =
        |part: &[Memory]| Spread::of(part.iter().map(|it| figure(it) as f64)).map_or(0, |all| all.median as u64);
    let n = samples.len();
    (median(&samples[n * 9 / 20..n * 11 / 20]), median(&samples[n * 9 / 10..]))
}

fn megabytes(bytes: u64) -> String {
    format!("{:.2} MB", bytes as f64 / 1e6)
}

/// Returns the least and the greatest value, or just one value if all are equal.
fn spread(values: &[i64]) -> String {
    match (values.iter().min(), values.iter().max()) {
        (Some(min), Some(max)) if min == max => min.to_string(),
        (Some(min), Some(max)) => format!("{min} to {max}"),
        _ => "nothing".to_owned(),
    }
}
