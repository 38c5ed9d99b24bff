//! `bruit stat`: shows what an agent has counted and measured.

use bruit_agent::protocol::Request;
use bruit_agent::protocol::view::Stat;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, Table};

use crate::figures::{distributions, drops};
use crate::time::Time;
use crate::time::millis;
use crate::watch::{self, Show};

/// Show an agent's counters and measurements
///
/// The tables leave out counters that are 0; --json includes them.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    show: Show,
    /// Show only about this much of the recent past, up to 1m, in steps of 10s. Times are then rounded up to the end of
    /// their range [default: all since the start]
    #[arg(long, value_name = "TIME")]
    last: Option<Time>,
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    watch::show(&args.show, &Request::Stat { last_ms: args.last.map(|last| millis(*last)) }, table)
}

fn table(doc: &Stat, paint: Paint) -> String {
    let mut out = doc.over_s.map(|seconds| format!("the last {seconds:.0} s\n\n")).unwrap_or_default();
    out.push_str(&distributions(&doc.histograms).render(paint));
    out.push_str("The ages are estimates, which lack the time in queues of the network.\n");
    let seconds = doc.over_s.unwrap_or(doc.uptime_s).max(1e-3);
    let tables =
        [("counted by the node", &doc.counters, "gossip rounds"), ("counted by its loop", &doc.io, "loop rounds")];
    for (title, counted, rounds) in tables {
        let mut counters = Table::new(&[title, ">total", ">per second"]);
        for (name, n) in counted.0.iter().filter(|(_, n)| *n > 0) {
            counters.row([
                if name == "rounds" { rounds.into() } else { name.replace('_', " ").into() },
                n.to_string().into(),
                format!("{:.2}", *n as f64 / seconds).into(),
            ]);
        }
        out.push('\n');
        out.push_str(&counters.render(paint));
    }
    let mut sections = Table::new(&["section", ">received", ">sent"]);
    for (kind, received) in &doc.received.0 {
        let sent = doc.sent.get(kind).copied().unwrap_or_default();
        if received + sent > 0 {
            sections.row([kind.replace('_', " ").into(), received.to_string().into(), sent.to_string().into()]);
        }
    }
    out.push('\n');
    out.push_str(&sections.render(paint));
    out.push('\n');
    out.push_str(&drops(&doc.drops, paint));
    out
}
