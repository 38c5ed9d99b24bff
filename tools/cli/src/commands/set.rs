//! `bruit set`: writes a key.

use std::num::{IntErrorKind, ParseIntError};

use bruit_agent::config::RumorClass;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::{output, shell};

use crate::holding::{self, Holding};
use crate::input;
use crate::keys::key;
use crate::time::Time;
use crate::time::millis;
use bruit_agent::protocol::state::asked::{self, Rule};
use bruit_agent::protocol::state::documents::{Said, Written};
use bruit_agent::protocol::state::spelling::{Spelled, shown};
use bruit_agent::protocol::{Client, Control, Request};

/// Write a shared key, or with --mine an attribute of this agent
///
/// All members can write a shared key, and it remains when its writers leave. Its merge rule determines the result of
/// concurrent writes. Only its owner can write an attribute, and the attribute is removed when its owner leaves or
/// dies, unless it is durable.
///
/// The command succeeds when the write would survive a crash of the agent: it is on its disk, or at another member. Exit
/// code 4 if that, or what --wait asks for, does not happen in time. The write is made even then.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The key, 1 to 64 bytes. \xNN stands for a byte, in hexadecimal digits, and \\ for a backslash
    #[arg(value_parser = key)]
    key: Spelled,
    /// The new value; `-` reads standard input unchanged
    #[arg(allow_negative_numbers = true, required_unless_present_any = ["add", "insert", "remove"])]
    value: Option<String>,
    /// Add this whole number to a counter; it can be negative
    #[arg(long, value_name = "N", allow_negative_numbers = true, conflicts_with_all = ["value", "mine"])]
    #[arg(value_parser = whole_number)]
    add: Option<i64>,
    /// Insert this element into a set
    #[arg(long, value_name = "V", conflicts_with_all = ["value", "add", "mine"])]
    insert: Option<String>,
    /// Remove this element from a set
    #[arg(long, value_name = "V", conflicts_with_all = ["value", "add", "insert", "mine"])]
    remove: Option<String>,
    /// Write an attribute of this agent
    #[arg(long)]
    mine: bool,
    /// Keep the attribute after the agent has gone, until it is unset. Only data folders keep it if all agents restart
    #[arg(long, requires = "mine")]
    durable: bool,
    /// Keep running, and let the attribute end with this command, even if it is killed. If several commands bind one
    /// attribute, it ends with the last of them
    #[arg(long, requires = "mine", conflicts_with = "durable")]
    bound: bool,
    /// The time after which the value expires at all members. With --add, the amounts of this agent that have a time to
    /// live end together, this long after the last one [default: never]
    #[arg(long, value_name = "TIME")]
    ttl: Option<Time>,
    /// The class: urgent changes are forwarded at first receipt, normal ones are sent in gossip rounds, and bulk ones
    /// only use room that other messages leave in datagrams
    #[arg(long, value_enum, default_value_t = RumorClass::Urgent)]
    class: RumorClass,
    /// The merge rule for concurrent writes [default: the present rule of the key, or `conflict` for a new key]
    #[arg(long, value_enum, conflicts_with = "mine")]
    rule: Option<Rule>,
    #[command(flatten)]
    holding: Holding,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

/// Parses the value of `--add`.
fn whole_number(text: &str) -> Result<i64, String> {
    text.parse().map_err(|error: ParseIntError| {
        if matches!(error.kind(), IntErrorKind::PosOverflow | IntErrorKind::NegOverflow) {
            format!("give a whole number from {} to {}", i64::MIN, i64::MAX)
        } else {
            "counters are whole numbers; give one such as 2 or -1, and count fractions in a smaller unit".to_owned()
        }
    })
}

/// Sends the request and prints the result.
pub fn run(args: Args) -> Result<(), Failure> {
    let value = args.value.map(|value| input::given(value, "value")).transpose()?;
    let Said { value, value_hex } = value.map_or_else(Said::default, Said::of);
    let (key, key_hex) = args.key.fields();
    let waits = args.holding.waits();
    let request = asked::Set {
        key,
        key_hex,
        value,
        value_hex,
        add: args.add,
        insert: args.insert,
        remove: args.remove,
        mine: args.mine,
        durable: args.durable,
        bound: args.bound,
        ttl_ms: args.ttl.map(|ttl| millis(*ttl).max(1)),
        class: Some(args.class),
        rule: args.rule,
        wait: waits.map(|waits| waits.wait),
        stored: waits.is_some_and(|waits| waits.stored),
        quick: args.holding.quick,
        timeout_ms: Some(args.holding.timeout_ms()),
        ..asked::Set::default()
    };
    let mut client = Client::connect(&args.control)?;
    client.patience(Some(args.holding.patience()))?;
    let written: Written = client.ask_to_write(&Request::Set(request))?;
    if args.ttl.is_some_and(|ttl| ttl.is_zero()) {
        eprintln!("warning: with a time to live of 0, the value expires at once; leave out --ttl to keep it");
    }
    if args.mine && !args.durable && waits.is_some_and(|waits| waits.stored) {
        eprintln!("warning: no data folder keeps this attribute; add --durable if it is to survive a restart");
    }
    holding::note_if_only_in_memory(written.only_in_memory);
    if args.json {
        output::print_json(&written)?;
    } else {
        let Written { owner, life: generation, version, held, .. } = &written;
        output::print(&format!("version {generation}.{version} of {owner}\n{}", holding::text(held.as_ref())))?;
    }
    let of = if written.shared { String::new() } else { format!(" {}", shell::option("--of", &written.owner)) };
    let see = format!("bruit trace {}{of}", shell::key(&shown(&written.key, written.key_hex.as_deref())));
    args.holding.judge(written.held.as_ref(), "the write", &see)?;
    if args.bound { hold(&mut client) } else { Ok(()) }
}

/// Keeps the connection open. The agent sends nothing, so this returns only when the agent and the attribute are gone.
fn hold(client: &mut Client) -> Result<(), Failure> {
    client.next_within(None)?;
    Err(client.closed().advise("the attribute has ended with the agent; set it again when the agent is back"))
}
