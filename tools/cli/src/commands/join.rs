//! `bruit join`: gives a running agent more addresses to join through.

use bruit_agent::protocol::view::Asked;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

/// Give a running agent more addresses to join through
///
/// Returns when the agent has accepted the addresses. Use `bruit wait` to wait for the members.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Members, or nodes that are joining too, as HOST or HOST:PORT. The port is 4100 if none is given
    #[arg(required = true, value_name = "HOST:PORT", value_delimiter = ',')]
    addrs: Vec<String>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the result.
pub fn run(args: Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let asked: Asked = client.ask(&Request::Join { addrs: args.addrs })?;
    if args.json {
        return output::print_json(&asked);
    }
    let mut said = String::new();
    if !asked.asked.is_empty() {
        said += &format!("joining through {}\n", asked.asked.join(", "));
    }
    if !asked.waiting.is_empty() {
        let names = asked.waiting.join(", ");
        said +=
            &format!("the resolver has not answered for {names} yet; the agent will join through them when it has\n");
    }
    output::print(&said)
}
