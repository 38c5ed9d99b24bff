//! `bruit trace`: shows which members hold a key's last write.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, BAD, Cell, DIM, DOUBTFUL, GOOD, Paint, Table};

use crate::keys::key;
use crate::time::Time;
use crate::time::millis;
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{Trace, Traced};
use bruit_agent::protocol::state::spelling::Spelled;
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Control, Request, parse};

/// Show which members hold the last write of a key
///
/// Asks all members that are up. If a shared key has several concurrent writes, the command asks about each of them.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The key. \xNN stands for a byte, in hexadecimal digits, and \\ for a backslash
    #[arg(value_parser = key)]
    key: Spelled,
    /// Trace an attribute of this agent
    #[arg(long)]
    mine: bool,
    /// Trace an attribute of this member, given by its name or id
    #[arg(long, value_name = "NODE", conflicts_with = "mine")]
    of: Option<String>,
    /// How long to wait for answers
    #[arg(long, value_name = "TIME", default_value = "2s")]
    timeout: Time,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    client.patience(Some(ANSWER_WITHIN + *args.timeout))?;
    let timeout_ms = Some(millis(*args.timeout));
    let (key, key_hex) = args.key.fields();
    let named = asked::Named { key, key_hex, mine: args.mine, of: args.of.clone(), timeout_ms };
    let line = client.ask_raw(&Request::Trace(named))?;
    if args.json {
        return output::print(&format!("{line}\n"));
    }
    let doc: Trace = parse(&line)?;
    let paint = Paint::stdout();
    let texts: Vec<String> = doc.writes.iter().map(|write| text(write, paint)).collect();
    output::print(&texts.join("\n"))
}

fn text(write: &Traced, paint: Paint) -> String {
    let mut table = Table::new(&["member", "zone", ""]);
    for member in &write.members {
        let verdict = match (member.holds, member.complete) {
            (Some(true), _) => Cell::new(GOOD, "holds it"),
            (Some(false), Some(0)) => Cell::new(BAD, "lacks it, holds no write of that generation"),
            (Some(false), complete) => Cell::new(
                BAD,
                format!("lacks it, holds all writes up to {}.{}", write.life, complete.unwrap_or_default()),
            ),
            (None, _) => Cell::new(DOUBTFUL, "has not answered"),
        };
        table.row([member.name.clone().into(), member.zone.clone().into(), verdict]);
    }
    let Traced { owner, life: generation, version, held, of, datagrams, .. } = write;
    let head = format!("version {generation}.{version} of {owner}: held by {held} of {of}");
    let foot = paint.paint(DIM, &format!("asked with {}", output::count(*datagrams, "datagram")));
    format!("{head}\n{}{foot}\n", table.render(paint))
}
