//! The library beside foca and chitchat. The program in `benches/peers` measures; this file repeats it, and names its rows.

use std::process::Command;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use serde_json::Value;

use super::Race;
use super::systems::{PATIENCE, Peer, Program, System};
use super::table::{Table, Unit, number};

const PING: &str = "a ping in, its ack out";
const PING_BYTES: &str = "length of a ping and its ack";
const UPDATES: &str = "updates in a full ack";
const NEW_RUMOR: &str = "a new rumor in";
const WHOLE_RUMOR: &str = "a new rumor in, and all sending";
const LONGEST_OF_STORM: &str = "the longest call, while all members change";
const EQUAL_TIME: &str = "equal: time";
const EQUAL_BYTES: &str = "equal: sent";
const LONGEST_OF_REPAIR: &str = "1 % different: the longest call";
const REPAIR_TIME: &str = "1 % different: time";
const REPAIR_BYTES: &str = "1 % different: sent";
const REPAIR_DATAGRAMS: &str = "1 % different: datagrams";

/// The title of each row, and the task and unit by which the program names it.
const FOCA: [[&str; 3]; 21] = [
    [PING, "ping in, ack out", "ns"],
    [PING_BYTES, "ping and ack", "bytes"],
    ["a known update in", "a known update in", "ns"],
    ["a new update in, all others waiting", "a new update in", "ns"],
    ["allocations for a new update", "a new update in", "allocations"],
    ["a ping in, a full ack out, all others waiting", "ping in, full ack out", "ns"],
    ["the same for each update sent", "the same, per update out", "ns"],
    [UPDATES, "updates in a full ack", "updates"],
    [LONGEST_OF_STORM, "the longest call", "us"],
    ["memory of a member, in the bare state machine", "a member, nothing to tell", "bytes"],
    ["the same while an update about it waits", "a member, all to be told", "bytes"],
    ["a known rumor in", "a known rumor in", "ns"],
    [NEW_RUMOR, "a new rumor in", "ns"],
    ["allocations for a new rumor", "a new rumor in", "allocations"],
    ["a new rumor in, and forwarded", "in and passed on", "ns"],
    ["copies forwarded", "the same, copies sent", "copies"],
    ["time for each copy", "the same, per copy out", "ns"],
    [WHOLE_RUMOR, "in, passed on, told out", "ns"],
    ["the same if a datagram has one origin", "told out, of one publisher", "ns"],
    ["sent for a rumor in all", "the same, sent", "bytes"],
    ["rumors in a full datagram", "rumors in a full datagram", "rumors"],
];
const CHITCHAT: [[&str; 3]; 10] = [
    [EQUAL_TIME, "in step", "us"],
    [EQUAL_BYTES, "in step", "bytes"],
    ["equal: datagrams", "in step", "datagrams"],
    ["equal: allocations", "in step", "allocations"],
    [REPAIR_TIME, "1 % different", "us"],
    [LONGEST_OF_REPAIR, "the longest call", "us"],
    [REPAIR_BYTES, "1 % different", "bytes"],
    [REPAIR_DATAGRAMS, "1 % different", "datagrams"],
    ["1 % different: the longest datagram", "1 % different", "longest, bytes"],
    ["1 % different: allocations", "1 % different", "allocations"],
];

/// Returns a table for each of the two libraries.
pub(crate) fn run(race: &Race, program: &Program) -> Result<Vec<Table>, Failure> {
    let repetitions = (race.seconds + 1).to_string();
    let document = |nth| {
        race.pause(Duration::from_millis(100), format_args!("libraries, run {nth} of {}", race.runs))?;
        let peer = Peer::spawn(Command::new(&program.path).args(["--json", "--repetitions", &repetitions]))?;
        peer.find(PATIENCE * 5, |line| serde_json::from_str(line).ok())
    };
    let documents = (1..=race.runs).map(document).collect::<Result<Vec<Value>, _>>()?;
    let note = format!("{}, with {}.", race.medians(), program.version);
    Ok(vec![table("foca", &FOCA, &documents, &note)?, table("chitchat", &CHITCHAT, &documents, &note)?])
}

fn table(peer: &'static str, rows: &[[&str; 3]], documents: &[Value], note: &str) -> Result<Table, Failure> {
    let systems = [System::Bruit.name(), peer];
    let mut table = Table::new(peer, String::new(), &systems, note.to_owned());
    let sizes = documents.iter().flat_map(|document| list(&document["tables"])).filter(|size| size["peer"] == peer);
    for size in sizes {
        let group = format!("{} members", number(size["members"].as_u64().unwrap_or_default() as usize));
        for [title, task, unit] in rows {
            let row =
                list(&size["rows"]).find(|row| row["task"] == *task && row["unit"] == *unit).unwrap_or(&Value::Null);
            let (kind, factor) = match *unit {
                "ns" => (Unit::Nanoseconds, 1.0),
                "us" => (Unit::Nanoseconds, 1e3),
                "bytes" | "longest, bytes" => (Unit::Bytes, 1.0),
                _ if row["less_is_better"] == false => (Unit::Gain, 1.0),
                _ => (Unit::Count, 1.0),
            };
            for system in systems {
                let missing =
                    || Failure::because(format_args!("the program reports no `{task}` in {unit} for {system}"));
                table.add((title, &group), kind, system, row[system].as_f64().ok_or_else(missing)? * factor);
            }
        }
    }
    Ok(table)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
