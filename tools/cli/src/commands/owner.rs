//! `bruit owner`: names the members that own a key.

use bruit_agent::config::key_value;
use bruit_agent::protocol::owners::{Owner, Owners};
use bruit_agent::protocol::state::spelling::{Spelled, shown};
use bruit_agent::protocol::{Client, Control, Request};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, DIM, Paint, Table};

use crate::pairs::by_key;

/// Show which members own a key, the first owner first
///
/// All agents with the same view name the same owners, in different zones while there are any. Members that are leaving
/// or unreachable own nothing. Views differ while a change spreads, so two members can own a key for a moment.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Any text; it need not be a replicated key. \xNN stands for a byte, in hexadecimal digits, and \\ for a backslash
    key: Spelled,
    /// The number of owners; there are fewer if fewer members match
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// Choose among the members with this tag; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = super::tags::tag)]
    tag: Vec<(String, String)>,
    /// Choose among the members with this attribute; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    attribute: Vec<(String, String)>,
    /// Leave out the members that this agent suspects
    #[arg(long)]
    skip_suspects: bool,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the owners.
pub fn run(args: Args) -> Result<(), Failure> {
    let (key, key_hex) = args.key.fields();
    let asked = Owner {
        key: key_hex.is_none().then_some(key),
        key_hex,
        count: Some(args.count),
        tags: by_key("--tag", args.tag)?,
        attributes: by_key("--attribute", args.attribute)?,
        skip_suspects: args.skip_suspects,
    };
    let found: Owners = Client::connect(&args.control)?.ask(&Request::Owner(asked))?;
    if args.json { output::print_json(&found) } else { output::print(&text(&found, Paint::stdout())) }
}

fn text(found: &Owners, paint: Paint) -> String {
    let (key, view) = (shown(&found.key, found.key_hex.as_deref()), &found.view);
    if found.owners.is_empty() {
        return format!(
            "{key} has no owner in the view {view}: no usable member matches. Members that are joining or leaving own nothing\n"
        );
    }
    let mut table = Table::new(&["name", "address", "zone"]);
    for owner in &found.owners {
        table.text_row([&owner.name, &owner.addr, &owner.zone]);
    }
    let foot = format!("{} of {key} in the view {view}", output::count(found.owners.len(), "owner"));
    format!("{}{}\n", table.render(paint), paint.paint(DIM, &foot))
}
