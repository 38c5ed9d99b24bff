//! Measures how a cluster behaves in a bad network. The hosts are network namespaces that lose datagrams. Then one host
//! is cut off and connected again.

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;

use super::{profile, seconds};
use crate::cluster::agents::{self, Agents};
use crate::cluster::binary;
use crate::cluster::loops::{self, Loops};
use crate::machine::Machine;
use crate::network::{HOSTS_MAX, Link, Network};
use crate::report::Report;
use crate::scenario::{Outcome, Plan, lose_cut_and_heal};
use crate::views::ViewErrors;
use crate::watch::Watch;

/// The arguments of `bruit-lab namespaces`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of hosts, each with one agent
    #[arg(long, default_value_t = 5, value_parser = RangedU64ValueParser::<usize>::new().range(3..=HOSTS_MAX as u64))]
    hosts: usize,
    /// The percentage of incoming datagrams that each host loses
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=90))]
    loss: u32,
    /// How long the hosts run under loss before the cut, in seconds
    #[arg(long, default_value_t = 60, value_parser = seconds())]
    seconds: u64,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// Use loops in this process, each in the namespace of a host, instead of agents
    #[arg(long)]
    loops: bool,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    if let Some(why) = Network::unavailable_because() {
        return Ok(Report::skipped("namespaces", &why));
    }
    let machine = Machine::describe();
    let progress = Line::direct();
    let binary = if args.loops { None } else { Some(binary::find(args.bin.as_deref())?) };
    // The network is declared before the nodes, so that it is dropped after them.
    let network = Network::make(args.hosts, &Link { loss: f64::from(args.loss) / 100.0, ..Link::default() })?;
    let config = Config::new(args.profile);
    let plan = Plan { lossy: Duration::from_secs(args.seconds), cut: args.hosts - 1 };
    let hosts = 0..args.hosts;
    let outcome = if let Some(binary) = binary {
        let setup = agents::Setup { binary, profile: args.profile, kernel_evidence: true, settings: Vec::new() };
        let locations = hosts
            .map(|host| agents::Location { bind: network.addr(host), namespace: Some(network.namespace(host)) })
            .collect();
        lose_cut_and_heal(&mut Watch::new(Agents::start(setup, locations)?), &network, &config, &plan, &progress)?
    } else {
        let locations = hosts
            .map(|host| loops::Location { bind: network.addr(host), namespace: Some(network.file(host)) })
            .collect();
        lose_cut_and_heal(&mut Watch::new(Loops::start(&config, locations)?), &network, &config, &plan, &progress)?
    };
    Ok(report(args, &machine, &outcome))
}

fn report(args: &Args, machine: &Machine, outcome: &Outcome) -> Report {
    let who = if args.loops { "loops of one process" } else { "agents" };
    let Args { hosts, loss, seconds, .. } = args;
    let title = format!(
        "{hosts} {who} in network namespaces, each loses {loss} % of what it receives, profile {}",
        args.profile.name()
    );
    let mut report = Report::new("namespaces", &title, machine);
    let mut table = Table::new(&["step", ">after", ""]);
    for step in &outcome.steps {
        table.text_row([step.name.to_owned(), super::or_never(step.took_ms), step.note.clone()]);
    }
    report.table(&table);
    let Outcome { steps, view_errors, carried_over, lost } = outcome;
    report.add_view_errors(view_errors);
    let ViewErrors { deaths, suspicions, disagreements, .. } = carried_over;
    report.line(&format!(
        "after the cut was healed, until refuted: declared dead {deaths} times, suspected {suspicions} times"
    ));
    report.require(*disagreements == 0, format_args!("{disagreements} pairs differ from the reported events"));
    report.key("wrong_after_healing", carried_over.json());
    report.line(&format!("datagrams lost on purpose: {lost}"));
    for step in steps {
        report.require(step.took_ms.is_some(), format_args!("the step `{}` did not succeed", step.name));
    }
    report.require(*loss == 0 || *lost > 0, "no datagram was lost, although loss was requested");
    report.key("hosts", *hosts);
    report.key("loss_percent", *loss);
    report.key("seconds", *seconds);
    report.key("profile", args.profile.name());
    report.key("agents", !args.loops);
    report.key("steps", steps.iter().map(crate::scenario::Step::json).collect::<serde_json::Value>());
    report.key("datagrams_lost", *lost);
    report
}
