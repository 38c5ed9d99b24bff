//! `bruit watch`: prints the present values of keys, and then every change.

use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::Key;
use bruit_agent::protocol::state::spelling::{Spelled, shown};
use bruit_agent::protocol::{Client, Control, Request, parse};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, BAD, DIM, DOUBTFUL, Paint};
use serde_json::Value;

use super::keys;
use crate::follow::Limits;
use crate::time::Time;

/// Print keys, and every change from now on
///
/// Prints one line per key or change. With --json, each line is an object, and the first one confirms that all later
/// changes are reported. If the output is read slowly, values that have been replaced meanwhile are skipped. If it is
/// read too slowly even for that, the command prints how many changes were lost, and then all keys again. At an
/// agent that is not ready, the keys follow when it is.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// Watch only keys with this prefix [default: all keys]. \xNN stands for a byte, in hexadecimal digits, and \\ for
    /// a backslash
    #[arg(default_value = "", hide_default_value = true)]
    prefix: Spelled,
    /// End after this many changes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// End after this time, with exit code 4 if fewer than --count changes have arrived. Lines that have waited for a slow
    /// reader are then fetched for up to a second, and printed
    #[arg(long, value_name = "TIME")]
    timeout: Option<Time>,
    /// Print JSON lines
    #[arg(long)]
    json: bool,
}

/// Watches the keys and prints the changes, until the agent ends or one of the given limits is reached.
pub fn run(args: &Args) -> Result<(), Failure> {
    let limits = Limits::start(args.count, args.timeout);
    let mut client = Client::connect(&args.control)?;
    let (prefix, prefix_hex) = args.prefix.fields();
    let subscribed = client.ask_raw(&Request::Watch(asked::Watch { prefix, prefix_hex }))?;
    if args.json {
        output::print(&format!("{subscribed}\n"))?;
    }
    if parse::<Value>(&subscribed)?["ready"] == false {
        eprintln!("warning: the agent is not ready, so its keys follow when it is; `bruit doctor` says why");
    }
    let seen = limits.follow(&mut client, |line| show(line, args.json))?;
    limits.require_count(seen, "change").map_err(|no| no.advise("`bruit keys` lists all keys"))
}

/// Prints a line that the agent has sent. Returns whether the line reports a change.
fn show(line: &str, json: bool) -> Result<bool, Failure> {
    let doc: Value = parse(line)?;
    let text = if json { line.to_owned() } else { sentence(line, &doc, Paint::stdout())? };
    output::print(&format!("{text}\n"))?;
    Ok(matches!(doc["event"].as_str(), Some("changed" | "removed")))
}

fn sentence(line: &str, doc: &Value, paint: Paint) -> Result<String, Failure> {
    Ok(match doc["event"].as_str().unwrap_or_default() {
        "state" | "changed" | "removed" => key(&parse(line)?, doc["event"] == "removed", paint),
        "current" => {
            let keys = output::count(doc["keys"].as_u64().unwrap_or_default(), "key");
            paint.paint(DIM, &format!("{keys} in total; only changes follow"))
        }
        "owner_gone" => {
            let owner = doc["owner"].as_str().unwrap_or_default();
            paint.paint(DOUBTFUL, &format!("{owner} is gone, and its ephemeral attributes with it"))
        }
        "resync" => {
            let lost = &doc["lost"];
            paint.paint(
                DOUBTFUL,
                &format!("{lost} changes were lost because they were not read in time; all keys follow again:"),
            )
        }
        _ => line.to_owned(),
    })
}

fn key(key: &Key, removed: bool, paint: Paint) -> String {
    let owner = match (&key.owner, key.shared) {
        (_, true) => "shared",
        (Some(owner), false) => owner,
        (None, false) => "?",
    };
    let name = shown(&key.key, key.key_hex.as_deref());
    let what = match removed {
        true => paint.paint(DIM, "was removed"),
        false if key.conflict => paint.paint(BAD, &format!("= {}", keys::value(key))),
        false => format!("= {}", keys::value(key)),
    };
    format!("{}  {name} {what}", paint.paint(DIM, owner))
}
