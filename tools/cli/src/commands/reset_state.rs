//! `bruit reset-state`: makes every member rebuild its copy of the replicated state.

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, bytes, micros};

use crate::time::Time;
use crate::time::millis;
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::Reset;
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Control, Request};

/// Make every member rebuild its copy of the replicated state
///
/// Every member deletes the keys of other owners, and every owner sends its own keys again. Use this if the members do
/// not come to agree by themselves. Shared keys and durable attributes are kept.
/// The command requires --yes. Exit code 4 if the members do not all agree again in time.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Confirm the reset
    #[arg(long)]
    yes: bool,
    /// How long to wait until all members agree again
    #[arg(long, value_name = "TIME", default_value = "30s")]
    timeout: Time,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request if the user has confirmed it with `--yes`.
pub fn run(args: &Args) -> Result<(), Failure> {
    if !args.yes {
        let cause = "every member will delete the keys of other owners, and every owner will send its own keys \
                     again:\n  attributes are missing until they have arrived again";
        return Err(Failure::new(Code::Usage, cause).advise("give --yes to confirm"));
    }
    let mut client = Client::connect(&args.control)?;
    client.patience(Some(ANSWER_WITHIN + *args.timeout))?;
    let request = Request::ResetState(asked::Reset { timeout_ms: Some(millis(*args.timeout)) });
    let reset: Reset = client.ask(&request)?;
    if args.json {
        output::print_json(&reset)?;
    }
    if !reset.in_step {
        let cause = format!(
            "the members do not agree again after {}: {} of {} have started the reset",
            args.timeout, reset.held, reset.of
        );
        return Err(
            Failure::new(Code::NotMet, cause).advise("the reset continues; `bruit views` shows which members differ")
        );
    }
    if args.json {
        return Ok(());
    }
    let (took, sent, received) =
        (micros((reset.took_ms * 1e3) as u64), bytes(reset.bytes_sent), bytes(reset.bytes_received));
    output::print(&format!(
        "all {} members agree again after {took}; this agent has sent {sent} and received {received} meanwhile\n",
        reset.of
    ))
}
