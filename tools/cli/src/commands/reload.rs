//! `bruit reload`: makes an agent read its configuration again.

use std::time::Duration;

use bruit_agent::protocol::reloaded::Reloaded;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

/// How long the agent may take. systemd gives up after 90 s, without a cause.
const RELOADED_WITHIN: Duration = Duration::from_secs(60);

/// Make an agent read its configuration again, and wait until it is applied
///
/// Prints the settings that have changed, and those that need a restart. Exit code 5 if the agent refuses the
/// configuration or a part of it; the agent then keeps those settings as they were.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the result.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    client.patience(Some(RELOADED_WITHIN))?;
    let reloaded: Reloaded = client.ask(&Request::Reload {})?;
    if args.json { output::print_json(&reloaded) } else { output::print(&format!("{reloaded}\n")) }
}
