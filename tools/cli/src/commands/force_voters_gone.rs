//! `bruit force-voters-gone`: goes on after the majority of the voters is lost.

use bruit_agent::protocol::view::ForcedSeats;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

/// Vouch that the lost majority of the voters is gone for good, and go on without it
///
/// The voters that this agent sees get all seats. You vouch that the other voters are off, and that none of them starts
/// again where it cannot reach these. If they still run behind a partition, BOTH SIDES HOLD FENCES until it ends.
///
/// Run it once, at one agent. It is refused while that agent sees a majority of the voters.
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
    let forced: ForcedSeats = Client::connect(&args.control)?.ask(&Request::ForceVotersGone {})?;
    if args.json {
        return output::print_json(&forced);
    }
    let voters = output::count(forced.seats as usize, "voter");
    output::print(&format!("the cluster goes on with {voters}; further ones get their seats when they join\n"))
}
