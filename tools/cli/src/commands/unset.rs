//! `bruit unset`: removes the value of a key.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

use crate::holding::{self, Holding};
use crate::keys::key;
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::Unset;
use bruit_agent::protocol::state::spelling::Spelled;
use bruit_agent::protocol::{Client, Control, Request};

/// Remove the value of a shared key, or with --mine of an attribute of this agent
///
/// Exit code 1 if there is no value. With --wait, exit code 4 if too few members hold the removal in time.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The key. \xNN stands for a byte, in hexadecimal digits, and \\ for a backslash
    #[arg(value_parser = key)]
    key: Spelled,
    /// Remove an attribute of this agent
    #[arg(long)]
    mine: bool,
    #[command(flatten)]
    holding: Holding,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the result.
pub fn run(args: Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let (key, key_hex) = args.key.fields();
    let waits = args.holding.waits();
    let (wait, timeout_ms) = (waits.map(|waits| waits.wait), Some(args.holding.timeout_ms()));
    client.patience(Some(args.holding.patience()))?;
    let stored = waits.is_some_and(|waits| waits.stored);
    let request =
        asked::Unset { key, key_hex, mine: args.mine, of: None, wait, stored, quick: args.holding.quick, timeout_ms };
    let unset: Unset = client.ask_to_write(&Request::Unset(request))?;
    holding::note_if_only_in_memory(unset.only_in_memory);
    if args.json {
        output::print_json(&unset)?;
    } else {
        output::print(&holding::text(unset.held.as_ref()))?;
    }
    args.holding.judge(unset.held.as_ref(), "the removal", "bruit views")
}
