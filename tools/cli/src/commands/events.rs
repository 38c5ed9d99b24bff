//! `bruit events`: prints the events of an agent as they happen, as one JSON object per line.

use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

use crate::follow::Limits;
use crate::time::Time;

/// Print what happens at an agent, one JSON object per line
///
/// The first line is `subscribed`. All later events are printed. If they are not read in time, some are lost, and a
/// line `resync` says how many.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// End after this many events
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    /// End after this time
    #[arg(long, value_name = "TIME")]
    r#for: Option<Time>,
    /// Accepted because other commands have this flag; events are always JSON lines
    #[arg(long)]
    json: bool,
}

/// Subscribes to the events and prints them, until the agent ends or one of the given limits is reached.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let limits = Limits::start(args.count, args.r#for);
    output::print(&format!("{}\n", client.ask_raw(&Request::Events {})?))?;
    limits.follow(&mut client, |line| output::print(&format!("{line}\n")).map(|()| true)).map(drop)
}
