//! `bruit subscribe`: prints the rumors that an agent receives, as they arrive.

use std::io::IsTerminal;

use bruit_agent::protocol::{Client, Control, Request, RumorOrder, parse, rumor};
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{self, DIM, Paint};
use serde_json::Value;

use crate::follow::Limits;

/// Print the rumors of one topic, or of all topics, as they arrive at an agent
///
/// Prints one line per rumor. With --json, each line is an object. The first one confirms the subscription, and all
/// rumors that are published afterwards are printed or reported as lost. A rumor is lost if no member has it any more,
/// or if the output is not read in time.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The topic [default: all topics]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topic: Option<String>,
    /// The order of the rumors
    #[arg(long, value_enum, default_value_t = RumorOrder::Arrival)]
    order: RumorOrder,
    /// End after this many rumors
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// End after this time, with exit code 4 if fewer than --count rumors have arrived
    #[arg(long, value_name = "TIME")]
    timeout: Option<humantime::Duration>,
    /// Print JSON lines
    #[arg(long)]
    json: bool,
}

/// Subscribes to the rumors and prints them, until the agent ends or one of the given limits is reached.
pub fn run(args: &Args) -> Result<(), Failure> {
    let limits = Limits::start(args.count, args.timeout);
    let mut client = Client::connect(&args.control)?;
    let subscribed = client.ask_raw(&Request::Subscribe { topic: args.topic.clone(), order: args.order })?;
    if args.json {
        output::print(&format!("{subscribed}\n"))?;
    } else if std::io::stderr().is_terminal() {
        let what = args.topic.as_ref().map_or_else(|| "all topics".to_owned(), |topic| format!("`{topic}`"));
        eprintln!("{}", Paint::stderr().paint(DIM, &format!("listening for rumors on {what}")));
    }
    let seen = limits.follow(&mut client, |line| show(line, args.json))?;
    limits.require_count(seen, "rumor").map_err(|no| no.advise("`bruit stat` counts the rumors of all topics"))
}

/// Prints a line that the agent has sent. Returns whether the line contains a rumor.
fn show(line: &str, json: bool) -> Result<bool, Failure> {
    let doc: Value = parse(line)?;
    let text = if json { line.to_owned() } else { rumor::line(&doc, Paint::stdout()) };
    output::print(&format!("{text}\n"))?;
    Ok(doc["event"] == "rumor")
}
