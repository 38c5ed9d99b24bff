//! `bruit get`: prints the value of a key.

use std::io::{IsTerminal, Write};

use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{Contained, Got, Said};
use bruit_agent::protocol::state::spelling::Spelled;
use bruit_agent::protocol::{Client, Control, Request, hex};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, DOUBTFUL, Paint};

use super::{conflicts, keys};
use crate::keys::key;

/// Print the value of a shared key, or of an attribute of a member
///
/// Exit code 1 if the key does not exist. If a key is in conflict, all its values are printed with their writers.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The key. \xNN stands for a byte, in hexadecimal digits, and \\ for a backslash
    #[arg(value_parser = key)]
    key: Spelled,
    /// Print an attribute of this agent
    #[arg(long)]
    mine: bool,
    /// Print an attribute of this member, given by its name or id
    #[arg(long, value_name = "NODE", conflicts_with = "mine")]
    of: Option<String>,
    /// Print only the bytes of the value, unchanged. Of a key in conflict, print the value that programs read
    #[arg(long, conflicts_with = "json")]
    raw: bool,
    /// Print nothing, and end with exit code 4 unless the key is a set with this element
    #[arg(long, value_name = "V", conflicts_with_all = ["mine", "of", "raw"])]
    contains: Option<String>,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the result.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let (key, key_hex) = args.key.fields();
    if args.contains.is_some() {
        let asked = asked::Contains { key, key_hex, element: args.contains.clone(), element_hex: None };
        let answer: Contained = client.ask(&Request::Contains(asked))?;
        if args.json {
            output::print_json(&answer)?;
        }
        return answer.contains.ok_or_else(|| Failure::new(Code::NotMet, "the set has no such element"));
    }
    let named = asked::Named { key, key_hex, mine: args.mine, of: args.of.clone(), timeout_ms: None };
    let line = client.ask_raw(&Request::Get(named))?;
    if args.json {
        return output::print(&format!("{line}\n"));
    }
    let Got { key, .. } = bruit_agent::protocol::parse(&line)?;
    if key.conflict && args.raw {
        eprintln!("warning: the key is in conflict; this is the value that was written last");
        let writers = key.writers.into_iter().filter(|writer| !writer.absent);
        let (_, last) = writers.map(|writer| (writer.written_at_ms, bytes_of(writer.said))).max().unwrap_or_default();
        return print_bytes(&last);
    }
    if key.conflict {
        let paint = Paint::stdout();
        let head = format!("in conflict: the key has {} values until it is written again", key.writers.len());
        let table = conflicts::table(std::slice::from_ref(&key)).render(paint);
        return output::print(&format!("{}\n{table}", paint.paint(DOUBTFUL, &head)));
    }
    if let Some(elements) = &key.elements {
        return output::print(&elements.iter().map(|said| format!("{}\n", keys::said(said))).collect::<String>());
    }
    if args.raw {
        return print_bytes(&bytes_of(key.said));
    }
    // A pipe gets the text unchanged. For a terminal, control characters are escaped so that it does not interpret
    // them.
    let text = match key.said.value {
        Some(text) if !std::io::stdout().is_terminal() => text,
        _ => keys::said(&key.said),
    };
    output::print(&format!("{text}\n"))
}

fn bytes_of(said: Said) -> Vec<u8> {
    said.value_hex.as_deref().and_then(hex::from_hex).unwrap_or_else(|| said.value.unwrap_or_default().into_bytes())
}

fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes)?;
    Ok(out.flush()?)
}
