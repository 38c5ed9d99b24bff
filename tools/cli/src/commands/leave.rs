//! `bruit leave`: makes an agent leave the cluster and end.

use bruit_agent::protocol::view::Left;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_terminal::failure::Failure;
use bruit_terminal::output;

/// Make an agent leave the cluster and end
///
/// The agent first sends the rumors that it has accepted, for at most half of the time limit, and says how many are left.
/// Exit code 4 if the agent ended before enough members had acknowledged its departure.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The time limit [default: the agent's leave_timeout]
    #[arg(long, value_name = "TIME")]
    timeout: Option<humantime::Duration>,
    /// Announce the departure this long before it. Meanwhile the agent still takes part in the cluster, and other
    /// agents show it as `leaving` [default: the agent's leave_delay]
    #[arg(long, value_name = "TIME")]
    delay: Option<humantime::Duration>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and waits until the agent has left.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    // Wait for the answer without a time limit. The agent limits the time itself, and only the agent knows its default
    // limit.
    client.patience(None)?;
    let ms = |time: humantime::Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let left: Left = client.ask(&Request::Leave { timeout_ms: args.timeout.map(ms), delay_ms: args.delay.map(ms) })?;
    if args.json {
        return output::print_json(&left);
    }
    let mut text = format!("left in {} ms; {} acknowledged", left.took_ms, output::count(left.told, "member"));
    if left.unsent > 0 {
        text += &format!("; up to {} not sent in time", output::count(left.unsent, "rumor"));
    }
    output::print(&format!("{text}\n"))
}
