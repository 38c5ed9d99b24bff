//! `bruit tags`: lists and changes the tags of an agent.

use bruit_agent::config::key_value;
use bruit_agent::protocol::view::Tags;
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output;

/// List the tags of an agent, or change them while it runs
///
/// All changes of one call take effect together, and the other members then report that the agent is up again. After a
/// restart, the agent has the tags of its configuration.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Add a tag, or change its value; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = tag)]
    set: Vec<(String, String)>,
    /// Remove a tag; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the tags that the agent has now.
pub fn run(args: Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let request = Request::Tags { set: args.set.into_iter().collect(), unset: args.unset };
    let tags: Tags = client.ask(&request)?;
    if args.json {
        return output::print_json(&tags);
    }
    output::print(&tags.tags.iter().map(|(key, value)| format!("{key}={value}\n")).collect::<String>())
}

/// Parses the value of a flag that names one tag. Warns if it looks like a list of tags.
pub fn tag(text: &str) -> Result<(String, String), String> {
    let (key, value) = key_value(text)?;
    if let Some(warning) = bruit_agent::config::joined_tags(&key, &value) {
        eprintln!("warning: {}", bruit_agent::terminal::secrets::hidden(&warning));
    }
    Ok((key, value))
}
