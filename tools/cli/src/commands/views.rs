//! `bruit views`: compares the data of all members, and shows which members differ from the others.

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, BAD, Cell, DIM, DOUBTFUL, GOOD, Paint, Table};

use crate::time::Time;
use crate::time::millis;
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{View, Views};
use bruit_agent::protocol::{ANSWER_WITHIN, Client, Control, Request, parse};

/// Compare the data of all members by their fingerprints of membership, rumors and state
///
/// Each fingerprint is compared with the most common one. Fingerprints differ for a moment while something changes.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The number of answers to wait for [default: the answers of all members]
    #[arg(long, value_name = "K")]
    peers: Option<usize>,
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
    let asked = asked::Views { peers: args.peers, timeout_ms: Some(millis(*args.timeout)) };
    let line = client.ask_raw(&Request::Views(asked))?;
    if args.json {
        return output::print(&format!("{line}\n"));
    }
    output::print(&table(&parse(&line)?, Paint::stdout()))
}

fn table(doc: &Views, paint: Paint) -> String {
    let mut table = Table::new(&["member", "zone", "membership", "rumors", "state", ""]);
    for view in &doc.members {
        table.row(row(view));
    }
    let differ = doc.members.iter().filter(|view| !view.differs.is_empty()).count();
    let foot = match differ {
        0 => "all members that answered agree".to_owned(),
        1 => "1 differs from the majority".to_owned(),
        n => format!("{n} differ from the majority"),
    };
    let foot = format!("{} of {} answered {}: {foot}", doc.answered, doc.of, doc.own);
    format!("{}{}\n", table.render(paint), paint.paint(DIM, &foot))
}

fn row(view: &View) -> Vec<Cell> {
    let mut row = vec![view.name.clone().into(), view.zone.clone().into()];
    let Some(held) = &view.fingerprints else {
        let dashes = ["-"; 3].map(Cell::from);
        row.extend(dashes);
        row.push(Cell::new(DOUBTFUL, "has not answered"));
        return row;
    };
    for (what, fingerprint) in [("membership", &held.membership), ("rumors", &held.rumors), ("state", &held.state)] {
        let style = if view.differs.iter().any(|other| other == what) { BAD } else { DIM };
        row.push(Cell::new(style, fingerprint.clone()));
    }
    row.push(match &view.differs[..] {
        [] => Cell::new(GOOD, "agrees"),
        differs => Cell::new(BAD, format!("differs in {}", differs.join(", "))),
    });
    row
}
