//! `bruit doctor`: checks an agent, its cluster and its host for what usually goes wrong.

mod agent;
mod clocks;
mod host;
mod links;
mod neighbours;
mod network;
mod scheduler;
mod settings;
mod zones;

use std::time::Duration;

use bruit_agent::protocol::examination::Examination;
use bruit_agent::protocol::status::{Severity, Status};
use bruit_agent::protocol::view::Info;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, BAD, DIM, DOUBTFUL, GOOD, Paint, count};
use bruit_agent::terminal::screen::printable;
use serde::Serialize;

use crate::time::Time;

/// How long the agent may take for all steps of an examination.
const EXAMINED_WITHIN: Duration = Duration::from_secs(180);

/// Check an agent, its cluster and its host for what usually goes wrong
///
/// Each line names a check, with its result and what to do. Exit code 4 if something does not work now. The agent asks
/// the other members for their settings and clocks, sends them a long value, and lets them test the links between
/// them. This takes some seconds if datagrams are lost.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
    /// Send nothing to the other members: do not compare settings or clocks, and do not test links or long datagrams
    #[arg(long)]
    local: bool,
    /// How long each step waits for the other members, at most 6s [default: 2s, or six gossip intervals if that is more]
    #[arg(long, value_name = "TIME", conflicts_with = "local")]
    timeout: Option<Time>,
}

/// The result of one check.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Check {
    check: &'static str,
    severity: Severity,
    text: String,
    advice: String,
    /// Whether the check has left out members. That is no fault, so the severity does not show it.
    #[serde(skip)]
    is_untested: bool,
}

#[derive(Serialize)]
struct Report {
    schema: u32,
    severity: Severity,
    checks: Vec<Check>,
    examination: Option<Examination>,
}

impl Check {
    fn ok(check: &'static str, text: impl Into<String>) -> Self {
        Self { check, severity: Severity::Ok, text: text.into(), advice: String::new(), is_untested: false }
    }

    fn warning(check: &'static str, text: String, advice: impl Into<String>) -> Self {
        Self { check, severity: Severity::Warning, text, advice: advice.into(), is_untested: false }
    }

    fn untested(check: &'static str, text: String, advice: impl Into<String>) -> Self {
        Self { advice: advice.into(), is_untested: true, ..Self::ok(check, text) }
    }

    /// Says why a check that needs the members was not made. This is a warning if the agent has tried to ask them.
    fn skipped(check: &'static str, what: &str, found: &Examination) -> Self {
        let text = format!("{what}: {}", found.skipped.as_deref().unwrap_or_default());
        if found.failed {
            Self::warning(check, text, "Run `bruit doctor` again")
        } else {
            Self::untested(check, text, "")
        }
    }

    fn critical(check: &'static str, text: String, advice: impl Into<String>) -> Self {
        Self { severity: Severity::Critical, ..Self::warning(check, text, advice) }
    }
}

/// Runs all checks and prints the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let status: Status = client.ask(&Request::Status {})?;
    let mut checks = agent::checks(&status);
    let mut examination = None;
    if agent::has_node(&status) {
        let info: Info = client.ask(&Request::Info {})?;
        match examine(&mut client, args) {
            Ok(found) => {
                checks.extend(network::checks(&found));
                checks.extend(links::checks(&found));
                checks.extend(settings::checks(&found));
                checks.extend(clocks::checks(&found));
                examination = Some(found);
            }
            Err(no) => {
                let text = format!("settings, clocks, links and long datagrams were not checked: {}", no.cause);
                checks.push(Check::warning("settings", text, no.advice.unwrap_or_default()));
            }
        }
        checks.extend(host::checks(&info, client.agent_pid()));
        checks.extend(neighbours::checks(&status));
        checks.extend(scheduler::checks(&info, client.agent_pid()));
        checks.extend(zones::check(&status));
    }
    let severity = checks.iter().map(|check| check.severity).max().unwrap_or(Severity::Ok);
    let failed = checks.iter().filter(|check| check.severity == Severity::Critical).count();
    output::print(&if args.json {
        format!("{}\n", output::json(&Report { schema: 1, severity, checks, examination }))
    } else {
        checks.iter().map(|check| line(check, Paint::stdout())).collect()
    })?;
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::new(Code::NotMet, format_args!("{} failed", count(failed as u64, "check"))))
}

fn examine(client: &mut Client, args: &Args) -> Result<Examination, Failure> {
    let timeout_ms = args.timeout.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    client.patience(Some(EXAMINED_WITHIN))?;
    client.ask(&Request::Examine { local: args.local, timeout_ms })
}

fn line(check: &Check, paint: Paint) -> String {
    let (style, result) = match check.severity {
        Severity::Ok if check.is_untested => (DIM, "untested"),
        Severity::Ok => (GOOD, "ok"),
        Severity::Warning => (DOUBTFUL, "warning"),
        Severity::Critical => (BAD, "critical"),
    };
    let mut line =
        format!("{} {:<9} {}\n", paint.paint(style, &format!("{result:<8}")), check.check, printable(&check.text));
    if !check.advice.is_empty() {
        line += &format!("{:<19}{}\n", "", paint.paint(DIM, &printable(&check.advice)));
    }
    line
}
