//! `bruit leave`: makes an agent leave the cluster and end.

use bruit_agent::protocol::view::Left;
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Control, Next, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;

use crate::time::Time;

/// Make an agent leave the cluster and end
///
/// The agent first hands its keys and rumors over, for at most half of the time limit, and says if that has failed.
/// Exit code 4 if no member has confirmed them, or if the time limit or a signal cut the departure short. The agent ends
/// even then. The last member of a cluster only stores its keys, so keep its data folder.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The time limit [default: the agent's leave_timeout]
    #[arg(long, value_name = "TIME")]
    timeout: Option<Time>,
    /// Announce the departure this long before it. Meanwhile the agent still takes part in the cluster, and other
    /// agents show it as `leaving` [default: the agent's leave_delay]
    #[arg(long, value_name = "TIME")]
    delay: Option<Time>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and waits until the agent has left.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    // Only the agent knows its default times, so check first that it answers at all. A refusal is an answer too.
    let _ = client.sender()?.send(b"{\"cmd\":\"info\"}\n");
    if !matches!(client.answer_within(ANSWER_WITHIN)?, Next::Line(_)) {
        return Err(client.silent());
    }
    client.patience(args.timeout.zip(args.delay).map(|(timeout, delay)| *timeout + *delay + ANSWER_WITHIN))?;
    let ms = |time: Time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let left: Left = client.ask(&Request::Leave { timeout_ms: args.timeout.map(ms), delay_ms: args.delay.map(ms) })?;
    if args.json { output::print_json(&left) } else { output::print(&text(&left)) }?;
    if left.kept {
        return Ok(());
    }
    Err(Failure::new(Code::NotMet, "the agent has ended, but its last writes and rumors may have reached nobody")
        .advise("if it has a data folder, start it on that folder when it can reach the others; its log has the cause"))
}

fn text(left: &Left) -> String {
    let mut text = format!("left in {} ms; {} acknowledged", left.took_ms, output::count(left.told, "member"));
    if left.unsent > 0 {
        text += &format!("; up to {} not sent in time", output::count(left.unsent, "rumor"));
    }
    if left.unconfirmed {
        text += "; no member has confirmed that it holds all keys and rumors";
    }
    text + "\n"
}
