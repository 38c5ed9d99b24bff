//! `bruit keys`: lists all keys that an agent holds.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::sync::mpsc::channel;

use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, BAD, Cell, DIM, DOUBTFUL, PLAIN, Paint, Table, micros};

use crate::words::shortened;
use bruit_agent::protocol::listing::read_keys;
use bruit_agent::protocol::rumor::printable;
use bruit_agent::protocol::state::asked;
use bruit_agent::protocol::state::documents::{Key, Said};
use bruit_agent::protocol::state::spelling::{Spelled, shown};
use bruit_agent::protocol::{Client, Control, Request};

/// A longer table is printed in parts of this many rows. Its columns may become wider from one part to the next.
const ROWS_AT_ONCE: usize = 5_000;

/// List the keys that an agent holds: attributes of all members, and shared keys
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// List only keys with this prefix. \xNN stands for a byte, in hexadecimal digits, and \\ for a backslash
    #[arg(default_value = "", hide_default_value = true)]
    prefix: Spelled,
    /// List only attributes of this member, given by its name or id
    #[arg(long, value_name = "NODE")]
    of: Option<String>,
    /// List only shared keys
    #[arg(long, conflicts_with = "of")]
    shared: bool,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Sends the request and prints the answer.
pub fn run(args: Args) -> Result<(), Failure> {
    let mut client = Client::connect(&args.control)?;
    let (prefix, prefix_hex) = args.prefix.fields();
    let asked = asked::Keys { prefix, prefix_hex, of: args.of, shared: args.shared };
    let answer = client.ask_for_stream(&Request::Keys(asked))?;
    // The agent does not wait long for its client. So the text waits here if the output is slow, as a pager is.
    let (parts, waiting) = channel::<Vec<u8>>();
    let printer = std::thread::Builder::new().spawn(move || {
        let mut out = std::io::stdout().lock();
        waiting.into_iter().try_for_each(|part| out.write_all(&part)).and_then(|()| out.flush())
    })?;
    let print = move |part: &[u8]| parts.send(part.to_vec()).map_err(|_| Failure::because("the output is closed"));
    let read = if args.json { copy(answer, print) } else { print_table(answer, Paint::stdout(), print) };
    printer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    read
}

fn copy(mut answer: impl Read, print: impl Fn(&[u8]) -> Result<(), Failure>) -> Result<(), Failure> {
    let mut piece = [0; 16 << 10];
    loop {
        match answer.read(&mut piece).map_err(|error| Failure::new(Code::Unreachable, error))? {
            0 => return Ok(()),
            len => print(&piece[..len])?,
        }
    }
}

fn print_table(answer: impl Read, paint: Paint, print: impl Fn(&[u8]) -> Result<(), Failure>) -> Result<(), Failure> {
    let mut table = Table::new(&["key", "value", "owner", "kind", ">version", ">age", ">left"]);
    let (mut keys, mut shared) = (0, 0);
    let (own, is_ready) = read_keys(answer, |_, key| {
        table.row(row(&key));
        (keys, shared) = (keys + 1, shared + usize::from(key.shared));
        if keys % ROWS_AT_ONCE == 0 { print(table.take_part(paint).as_bytes()) } else { Ok(()) }
    })?;
    warn_unless_ready(is_ready);
    let foot = format!("{}, {shared} of them shared, as {own} holds them", output::count(keys, "key"));
    print(format!("{}{}\n", table.render(paint), paint.paint(DIM, &foot)).as_bytes())
}

/// Says that a listing may be incomplete.
pub fn warn_unless_ready(is_ready: bool) {
    if !is_ready {
        eprintln!(
            "warning: the agent is not ready, so keys of its cluster may be absent or old; `bruit doctor` says why"
        );
    }
}

fn row(key: &Key) -> Vec<Cell> {
    let down = key.owner_state.as_deref().is_none_or(|state| state == "dead" || state == "left");
    let owner = match &key.owner {
        Some(owner) => Cell::new(if down { DOUBTFUL } else { PLAIN }, owner.clone()),
        None => {
            let writers: BTreeSet<_> = key.writers.iter().map(|writer| (&writer.writer_id, writer.life)).collect();
            output::count(writers.len(), "writer").into()
        }
    };
    let version = match (key.life, key.version) {
        (Some(generation), Some(version)) => format!("{generation}.{version}"),
        _ => "-".to_owned(),
    };
    let left = left_ms(key).map(|left| micros(left.saturating_mul(1_000)));
    vec![
        shown(&key.key, key.key_hex.as_deref()).into(),
        Cell::new(if key.conflict { BAD } else { PLAIN }, shortened(&value(key))),
        owner,
        kind(key).into(),
        version.into(),
        key.age_ms.map_or_else(|| "-".to_owned(), |age| micros(age.saturating_mul(1_000))).into(),
        left.unwrap_or_else(|| "-".to_owned()).into(),
    ]
}

/// Returns the time until a key expires. A counter does so with its last amount.
fn left_ms(key: &Key) -> Option<u64> {
    let left = key.ttl_ms?.saturating_sub(key.age_ms.unwrap_or(0));
    let mut amounts = key.writers.iter().filter(|writer| !writer.absent && key.rule.as_deref() == Some("counter"));
    amounts.try_fold(left, |left, amount| Some(left.max(amount.left_ms?)))
}

fn kind(key: &Key) -> String {
    match &key.rule {
        // Most keys have the merge rule `conflict`, which keeps all concurrent values. Do not show the name of this
        // rule, because it would look as if the key were in conflict now.
        Some(rule) if rule == "conflict" => "shared".to_owned(),
        Some(rule) => format!("shared, {rule}"),
        None if key.durable => "durable".to_owned(),
        None => "ephemeral".to_owned(),
    }
}

/// Returns the value of a key on one line.
pub fn value(key: &Key) -> String {
    match &key.elements {
        _ if key.conflict => format!("CONFLICT of {} values", key.writers.len()),
        Some(elements) => format!("{{{}}}", elements.iter().map(said).collect::<Vec<_>>().join(", ")),
        None => said(&key.said),
    }
}

/// Returns bytes on one line. Control characters are escaped, so that the terminal does not interpret them.
pub fn said(said: &Said) -> String {
    match (&said.value, &said.value_hex) {
        (Some(text), _) => printable(text),
        (None, Some(hex)) => format!("0x{hex}"),
        (None, None) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_merge_rules_are_shown() {
        let of = |rule: &str| {
            let key = serde_json::json!({"key": "k", "shared": true, "conflict": false, "durable": false, "rule": rule, "writers": []});
            kind(&serde_json::from_value(key).expect("a key"))
        };
        assert_eq!([of("conflict"), of("counter")], ["shared", "shared, counter"]);
    }

    #[test]
    fn values_are_escaped() {
        assert_eq!(said(&Said::of(b"a\n\x1b".to_vec())), "a\\n\\u{1b}");
        assert_eq!((said(&Said::of(vec![0xff])), said(&Said::default())), ("0xff".to_owned(), String::new()));
    }
}
