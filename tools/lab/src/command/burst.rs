//! Measures the path from control socket to control socket: one client publishes a burst at its agent, and a client at
//! each other agent reads it.

use std::path::PathBuf;
use std::time::Duration;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Table, nanos};
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use serde_json::json;

use super::{join_all, profile, runs};
use crate::burst::control::{Control, NO_BUDGETS};
use crate::burst::{Burst, DIGITS, Outcome};
use crate::cluster::agents::{Agents, Location, Setup};
use crate::cluster::{Cluster, binary};
use crate::encryption;
use crate::figures::{Spread, rounded};
use crate::folder::Folder;
use crate::machine::Machine;
use crate::report::Report;
use crate::usage::{self, Usage};
use crate::watch::Watch;

/// The pause before each burst, in which the agents finish their earlier work.
const PAUSE: Duration = Duration::from_secs(2);

/// The arguments of `bruit-lab burst`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of agents. The first one has the publisher, and each other one a subscriber
    #[arg(long, default_value_t = 16, value_parser = RangedU64ValueParser::<usize>::new().range(2..=100))]
    nodes: usize,
    /// The number of rumors in a burst
    #[arg(long, default_value_t = 20_000, value_parser = RangedU64ValueParser::<usize>::new().range(1..=1_000_000))]
    messages: usize,
    /// The length of each payload in bytes
    #[arg(long, default_value_t = 64, value_parser = RangedU64ValueParser::<usize>::new().range(DIGITS as u64..=1_024))]
    size: usize,
    /// The number of bursts in each framing
    #[arg(long, default_value_t = 5, value_parser = runs())]
    runs: usize,
    /// Lift the agents' limits on the datagrams and bytes that they send in a second
    #[arg(long)]
    no_budgets: bool,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
}

/// One burst, with the processor time of all agents and of all clients.
struct Run {
    outcome: Outcome,
    agents: Duration,
    clients: Duration,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let (machine, progress, folder) = (Machine::describe(), Line::direct(), Folder::make("lab-keys")?);
    let key_file = encryption::write(&encryption::draw()?, folder.path())?;
    let mut settings = vec![("BRUIT_KEY_FILE", key_file.display().to_string())];
    if args.no_budgets {
        settings.extend(NO_BUDGETS.map(|(variable, value)| (variable, value.to_owned())));
    }
    let setup =
        Setup { binary: binary::find(args.bin.as_deref())?, profile: args.profile, kernel_evidence: true, settings };
    let mut watch = Watch::new(Agents::start(setup, vec![Location::loopback(); args.nodes])?);
    join_all(&mut watch, Duration::ZERO, &progress)?;
    let mut framings = [("json", Vec::new()), ("compact", Vec::new())];
    for run in 1..=args.runs {
        for (framing, runs) in &mut framings {
            watch.during(PAUSE, |_, _| progress.show(format_args!("burst {run} of {}, {framing}", args.runs)))?;
            let control = Control { topic: &format!("{framing}-{run}"), is_compact: *framing == "compact" };
            runs.push(measure(&watch.cluster, &control, &Burst::at_once(args.messages, args.size, u64::MAX))?);
        }
    }
    Ok(report(args, &machine, &framings))
}

fn measure(agents: &Agents, control: &Control<'_>, burst: &Burst) -> Result<Run, Failure> {
    let (publisher, subscribers) = control.clients(agents)?;
    let pids = (0..agents.members()).map(|member| agents.pid(member)).collect::<Result<Vec<_>, _>>()?;
    let of_agents = || pids.iter().map(|pid| usage::of_process(*pid)).sum::<Duration>();
    let (agents_before, clients_before) = (of_agents(), Usage::now()?);
    let outcome = burst.run(control, &publisher, &subscribers)?;
    let clients = Usage::now()?.since(&clients_before);
    Ok(Run { outcome, agents: of_agents().saturating_sub(agents_before), clients: clients.user + clients.system })
}

fn report(args: &Args, machine: &Machine, framings: &[(&str, Vec<Run>)]) -> Report {
    let title = format!(
        "{} encrypted agents, bursts of {} urgent rumors of {} B, profile {}{}",
        args.nodes,
        args.messages,
        args.size,
        args.profile.name(),
        if args.no_budgets { " without its budgets" } else { "" }
    );
    let mut report = Report::new("burst", &title, machine);
    let mut table =
        Table::new(&["framing", ">arrived", ">deliveries a second", ">slowest", ">fastest", ">agents", ">clients"]);
    let expected = (args.runs * args.messages * (args.nodes - 1)) as u64;
    for (framing, runs) in framings {
        let sum = |count: fn(&Outcome) -> u64| runs.iter().map(|run| count(&run.outcome)).sum::<u64>();
        let [delivered, lost, refused, unexpected] =
            [sum(|one| one.delivered), sum(|one| one.lost), sum(|one| one.refused), sum(|one| one.unexpected)];
        let Some(rates) = Spread::of(runs.iter().map(|run| run.outcome.rate())) else { continue };
        let each = |time: fn(&Run) -> Duration| {
            runs.iter().map(time).sum::<Duration>().as_secs_f64() * 1e9 / delivered.max(1) as f64
        };
        let (share, agents, clients) =
            (delivered as f64 / expected as f64, each(|run| run.agents), each(|run| run.clients));
        let cells = [rates.median, rates.min, rates.max].map(|rate| format!("{rate:.0}"));
        let named = [(*framing).to_owned(), format!("{:.2} %", share * 100.0)];
        table.text_row(named.into_iter().chain(cells).chain([agents, clients].map(nanos)));
        report.key(
            framing,
            json!({
                "delivered": delivered, "delivered_share": share, "lost": lost, "refused": refused,
                "deliveries_per_s": rates.json(),
                "agents_ns_per_delivery": rounded(agents), "clients_ns_per_delivery": rounded(clients),
            }),
        );
        report.require(
            delivered == expected,
            format_args!(
                "{framing}: {delivered} of {expected} arrived, {lost} were reported as lost, {refused} refused"
            ),
        );
        report.require(unexpected == 0, format_args!("{framing}: {unexpected} arrived twice, or were never sent"));
    }
    report.table(&table);
    report.line("the rate is the median of the bursts; the last two columns are processor time for each delivery");
    report.key("encrypted", true);
    report.key("nodes", args.nodes);
    report.key("messages", args.messages);
    report.key("size", args.size);
    report.key("budgets", !args.no_budgets);
    report
}
