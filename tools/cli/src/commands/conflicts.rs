//! `bruit conflicts`: lists the shared keys that were written concurrently.

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, DIM, Paint, Table};

use super::keys;
use crate::words::shortened;
use bruit_agent::protocol::state::documents::{Key, Keys};
use bruit_agent::protocol::state::spelling::shown;
use bruit_agent::protocol::{Client, Control, Request, parse};

/// List the shared keys in conflict, with all concurrent values and their writers
///
/// The conflict of a key ends when a member that has received all of its values writes the key again. Exit code 4 if
/// any key is in conflict.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let line = client.ask_raw(&Request::Conflicts {})?;
    let doc: Keys = parse(&line)?;
    let paint = Paint::stdout();
    output::print(&match (args.json, doc.keys.is_empty()) {
        (true, _) => format!("{line}\n"),
        (false, true) => format!("{}\n", paint.paint(DIM, "no shared key is in conflict")),
        (false, false) => table(&doc.keys).render(paint),
    })?;
    keys::warn_unless_ready(doc.ready);
    if doc.keys.is_empty() {
        return Ok(());
    }
    Err(Failure::new(Code::NotMet, format_args!("{} in conflict", output::count(doc.keys.len() as u64, "shared key")))
        .advise("write each of them again with `bruit set` to settle its conflict"))
}

/// Returns a table with one row for each writer of these keys.
pub fn table(keys: &[Key]) -> Table {
    let mut table = Table::new(&["key", "writer", ">version", "value"]);
    for key in keys {
        for writer in &key.writers {
            let value = if writer.absent { "(unset)".to_owned() } else { shortened(&keys::said(&writer.said)) };
            table.row([
                shown(&key.key, key.key_hex.as_deref()).into(),
                writer.writer.clone().into(),
                format!("{}.{}", writer.life, writer.version).into(),
                value.into(),
            ]);
        }
    }
    table
}
