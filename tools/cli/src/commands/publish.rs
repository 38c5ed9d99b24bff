//! `bruit publish`: publishes a rumor to all subscribers of a topic.

use bruit_agent::protocol::view::Published;
use bruit_agent::protocol::{Client, Control, Publish, Request, hex};
use bruit_config::RumorClass;
use bruit_terminal::failure::Failure;
use bruit_terminal::output;

use crate::input;

/// Publish a rumor to all members that have subscribed to its topic
///
/// Prints the rumor's id. It consists of the origin, half of the origin's boot id, and the sequence number.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The topic
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topic: String,
    /// The payload; `-` reads standard input unchanged [default: empty]
    #[arg(default_value = "", hide_default_value = true)]
    payload: String,
    /// The class: urgent rumors are forwarded at first receipt, normal ones are sent in gossip rounds, and bulk ones
    /// only use room that other messages leave in datagrams
    #[arg(long, value_enum, default_value_t = RumorClass::Normal)]
    class: RumorClass,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the result.
pub fn run(args: Args) -> Result<(), Failure> {
    let payload = input::given(args.payload, "rumor")?;
    let (payload, payload_hex) = hex::payload_fields(payload);
    let mut client = Client::connect(&args.control)?;
    let request = Request::Publish(Publish { topic: args.topic, class: args.class, payload, payload_hex });
    let published: Published = client.ask(&request)?;
    if args.json {
        return output::print_json(&published);
    }
    output::print(&format!("{}\n", published.id))
}
