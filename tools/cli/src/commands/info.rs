//! `bruit info`: shows an agent's identity, health and limits.

use std::time::Duration;

use bruit_agent::protocol::Request;
use bruit_agent::protocol::view::Info;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Cell, DIM, DOUBTFUL, PLAIN, Paint, Table, bytes, count};

use crate::watch::{self, Show};

/// Show an agent's identity, health, limits and memory
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    show: Show,
}

/// Sends the request and prints the answer.
pub fn run(args: &Args) -> Result<(), Failure> {
    watch::show(&args.show, &Request::Info {}, table)
}

fn standing(doc: &Info) -> String {
    let voters = doc.voters.map(|voters| format!(" ({})", voters.seen()));
    let standing = format!("{}{}", doc.standing, voters.unwrap_or_default());
    match doc.stranded {
        Some(stranded) if stranded.counts_voters => format!("{standing}; stranded"),
        Some(stranded) => format!("stranded ({} up; no voters are declared)", stranded.seen()),
        None => standing,
    }
}

fn cluster(doc: &Info) -> String {
    let with_second = |label| format!("{}; also accepts {label}", doc.cluster);
    doc.accept_cluster.as_ref().map_or_else(|| doc.cluster.clone(), with_second)
}

fn phase(doc: &Info) -> String {
    let waits = doc.phase == "joined" && !doc.ready;
    if waits { "joined, but not ready yet".to_owned() } else { doc.phase.clone() }
}

fn fence(doc: &Info) -> String {
    match doc.fence {
        Some(fence) if fence.valid => format!("valid (for {} ms, unless renewed)", fence.remaining_ms),
        Some(_) => "not valid".to_owned(),
        None => "-".to_owned(),
    }
}

fn seal(doc: &Info) -> String {
    let Some(seal) = &doc.seal else { return "no (anybody on the network can take part)".to_owned() };
    let keys = format!("{}, keys {}", seal.suite, seal.keys.join(", "));
    match (seal.sends_unsealed, seal.accepts_unsealed) {
        (false, false) => keys,
        (false, true) => format!("{keys}; also accepts unsealed datagrams"),
        (true, false) => format!("{keys}; sends unsealed datagrams"),
        (true, true) => format!("{keys}; sends and accepts unsealed datagrams"),
    }
}

fn storage(doc: &Info) -> String {
    let Some(storage) = &doc.storage else { return "none (a restart of all agents loses every key)".to_owned() };
    format!("{} ({}), {}", storage.dir, bytes(storage.bytes), storage.when())
}

fn shared_keys(doc: &Info) -> String {
    let Some(folding) = &doc.folding else { return "-".to_owned() };
    let mut text = format!("{} since the start", count(folding.checkpoints, "checkpoint"));
    if let Some(member) = &folding.waits_for {
        text += &format!("; a fold waits for {member}");
    }
    text
}

fn table(doc: &Info, paint: Paint) -> String {
    let uptime = humantime::format_duration(Duration::from_secs(doc.uptime_s as u64)).to_string();
    let allocations = doc.allocations_after_start.map_or_else(|| "not counted".to_owned(), |n| n.to_string());
    let health = if doc.health == 0 { "0 (healthy)".to_owned() } else { format!("{} (slowed down)", doc.health) };
    let mut table = Table::new(&["", ""]);
    let facts = [
        ("name", doc.name.clone()),
        ("id", doc.id.clone()),
        ("boot id", doc.boot_id.clone()),
        ("cluster", cluster(doc)),
        ("address", format!("{} (socket at {})", doc.addr, doc.bind)),
        ("zone", if doc.zone.is_empty() { "-".to_owned() } else { doc.zone.clone() }),
        ("profile", doc.profile.clone()),
        ("phase", phase(doc)),
        ("members", doc.members.to_string()),
        ("standing", standing(doc)),
        ("fence", fence(doc)),
        ("sealed", seal(doc)),
        ("data folder", storage(doc)),
        ("shared keys", shared_keys(doc)),
        ("uptime", uptime),
        ("health", health),
        ("memory allocated", bytes(doc.memory_bytes)),
        ("allocations since start", allocations),
        ("fingerprints", format!("membership {}, state {}", doc.fingerprints.membership, doc.fingerprints.state)),
        (
            "input and output",
            format!(
                "{}, buffers {} in, {} out",
                doc.io,
                bytes(doc.socket.receive_buffer_bytes),
                bytes(doc.socket.send_buffer_bytes)
            ),
        ),
        ("event loops", doc.loops.to_string()),
        ("program", format!("bruit {}, process {}", doc.version, doc.pid)),
    ];
    for (name, value) in facts {
        table.row([Cell::new(DIM, name), value.into()]);
    }
    let mut limits = Table::new(&["limit", ">used", ">max"]);
    let clients = [
        ("control connections", &doc.clients.connections),
        ("control answer bytes", &doc.clients.answer_bytes),
        ("control line bytes", &doc.clients.line_bytes),
    ];
    for (name, usage) in doc.limits.0.iter().map(|(name, usage)| (name.as_str(), usage)).chain(clients) {
        // Highlight a limit if at least 80 % of it is used. The node itself warns at the same share (rule R28 in
        // CONTRIBUTING.md).
        let style = if u64::from(usage.used) * 10 >= u64::from(usage.max) * 8 { DOUBTFUL } else { PLAIN };
        limits.row([name.into(), Cell::new(style, usage.used.to_string()), usage.max.to_string().into()]);
    }
    format!("{}\n{}", table.render(paint), limits.render(paint))
}
