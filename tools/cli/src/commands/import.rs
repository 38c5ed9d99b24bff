//! `bruit import`: writes the shared keys of a file.

use std::collections::HashSet;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bruit_agent::protocol::state::asked::{Rule, Set, WaitHeld};
use bruit_agent::protocol::state::documents::{Held, Waited, Written};
use bruit_agent::protocol::state::spelling::spelled;
use bruit_agent::protocol::{self, Client, Control, Refused, Request};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{self, count};
use bruit_agent::terminal::progress::Line;
use serde::Serialize;

use crate::backup::plan::{self, Counts, Step};
use crate::backup::room::Size;
use crate::backup::{held, now_ms, read};
use crate::holding::{self, Holding};
use crate::time::millis;

/// The most requests that are sent without waiting for an answer.
const BATCH: usize = 256;
/// The words with which agents of all versions refuse a write to a full store.
const NO_ROOM: &str = "no room for another key";
/// The pause before such a write is sent again.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The warning if a store is too full for the mark of an import.
const NO_MARK: &str = "warning: the store has no room for the key that keeps old data folders out. If this import recovers \
                       a cluster, that cluster needs a new label (--cluster), or such a folder doubles the counters";

/// Write the shared keys of a file of JSON lines, such as one from `bruit export`
///
/// Each line is a key, such as {"key":"color","value":"red"} or {"key":"hits","rule":"counter","value":36} or
/// {"key":"who","elements":["a","b"]}. The whole file is checked before anything is written. Only differences are
/// written, so a second import writes nothing. Other keys stay as they are.
#[derive(Debug, clap::Args)]
#[command(mut_arg("timeout", |arg| arg.default_value("30s").help("How long to wait until the agent is ready, for room, and for the members")))]
pub struct Args {
    #[command(flatten)]
    control: Control,
    /// The file to read; `-` reads standard input [default: standard input, unless it is a terminal]
    file: Option<PathBuf>,
    /// Check the file and count the differences, but write nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    holding: Holding,
    /// Print one JSON document
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Report {
    schema: u32,
    dry_run: bool,
    keys: usize,
    #[serde(flatten)]
    counts: Counts,
    writes: usize,
    held: Option<Held>,
}

/// Checks the file, writes the differences, and prints their numbers.
pub fn run(args: &Args) -> Result<(), Failure> {
    if args.file.is_none() && std::io::stdin().is_terminal() {
        return Err(Failure::new(Code::Usage, "no file is given").advise("name a file, or `-` for standard input"));
    }
    let progress = Line::new("import");
    let limits = || {
        let info = held::ready(&mut Client::connect(&args.control)?, args.holding.timeout, &progress)?;
        Ok(Size::of_store(&info))
    };
    let file = read::file(args.file.as_deref().filter(|path| *path != Path::new("-")), &progress, limits)?;
    let mut client = Client::connect(&args.control)?;
    let info = held::ready(&mut client, args.holding.timeout, &progress)?;
    let names: HashSet<&[u8]> = file.entries.iter().map(|entry| &entry.key[..]).collect();
    let plan = plan::plan(&file, &held::read(&mut client, &progress, |name| names.contains(name))?, &info, now_ms())?;
    let mut held = None;
    if !args.dry_run {
        write(&mut client, &file.name, &plan.steps, *args.holding.timeout, &progress)?;
        if plan.counts.created > 0 && file.entries.iter().any(|entry| entry.content.rule() == Some(Rule::Counter)) {
            mark(&mut client)?;
        }
        if !args.holding.quick {
            client.patience(Some(args.holding.patience()))?;
            let until_kept = WaitHeld { timeout_ms: Some(args.holding.timeout_ms()), ..WaitHeld::default() };
            let kept: Waited = client.ask(&Request::WaitHeld(until_kept))?;
            holding::note_if_only_in_memory(kept.only_in_memory);
        }
        // Another agent would add the same differences again, if it got this file before it holds the additions.
        let for_counters =
            WaitHeld { wait: 1.0, timeout_ms: Some(millis(*args.holding.timeout)), ..WaitHeld::default() };
        let has_added = plan.steps.iter().any(Step::is_addition);
        if let Some(waits) = args.holding.waits().or(has_added.then_some(for_counters)) {
            progress.show_text(|| "waiting until the members hold the keys".to_owned());
            client.patience(Some(args.holding.patience()))?;
            let waited = client.ask::<Waited>(&Request::WaitHeld(waits)).map_err(|no| {
                no.advise(
                    "all keys were written, but not confirmed; a second import at this agent writes nothing twice",
                )
            });
            held = Some(waited?.held);
        }
    }
    drop(progress);
    let (dry_run, keys, writes) = (args.dry_run, file.entries.len() + file.expired, plan.steps.len());
    let report = Report { schema: 1, dry_run, keys, counts: plan.counts, writes, held };
    if args.json { output::print_json(&report) } else { output::print(&text(&report)) }?;
    args.holding.judge(report.held.as_ref(), "the import", "bruit views")
}

/// Marks the cluster as one with imported counters. That keeps out the old data folders, which have the additions that the
/// totals include. It comes last, so that it takes no room that the keys of the file need.
fn mark(client: &mut Client) -> Result<(), Failure> {
    let (key, value, rule) = (held::IMPORT_MARK.to_owned(), Some(String::new()), Some(Rule::Latest));
    let set = Set { key, value, rule, quick: true, imported: true, ..Set::default() };
    match client.ask::<Written>(&Request::Set(set)) {
        Err(no) if no.cause.contains(NO_ROOM) => {
            eprintln!("{NO_MARK}");
            Ok(())
        }
        answer => answer.map(drop),
    }
}

/// Makes the writes. If the store is full, tries again until no write has succeeded for the time `patience`: replaced
/// values take room until all members have the new ones.
fn write(
    client: &mut Client,
    file: &str,
    steps: &[Step<'_>],
    patience: Duration,
    progress: &Line,
) -> Result<(), Failure> {
    let mut done = 0;
    let stopped = |no: Failure, done| {
        let advice = no.advice.map(|advice| format!("{advice}\n  ")).unwrap_or_default();
        let state =
            format!("it stopped after {done} of {}; the same import makes only the rest", count(steps.len(), "write"));
        Failure::new(no.code, no.cause).advise(advice + &state)
    };
    for batch in steps.chunk_by(|a, b| a.turn() == b.turn()).flat_map(|turn| turn.chunks(BATCH)) {
        let (mut open, mut progressed_at): (Vec<&Step<'_>>, _) = (batch.iter().collect(), Instant::now());
        while !open.is_empty() {
            progress.show_text(|| format!("{done} of {} writes", steps.len()));
            let refusals = send(client, &open).map_err(|no| stopped(no, done))?;
            if refusals.len() < open.len() {
                (done, progressed_at) = (done + open.len() - refusals.len(), Instant::now());
            }
            open.clear();
            for (step, no) in refusals {
                if !no.error.contains(NO_ROOM) || progressed_at.elapsed() >= patience {
                    let cause =
                        format!("{file}, line {}: `{}`: {}", step.entry.line, spelled(&step.entry.key), no.error);
                    return Err(stopped(Failure { cause, ..no.into() }, done));
                }
                open.push(step);
            }
            if !open.is_empty() {
                std::thread::sleep(RETRY_AFTER);
            }
        }
    }
    Ok(())
}

/// Sends writes at once, and returns those that the agent has refused.
fn send<'a>(client: &mut Client, steps: &[&'a Step<'a>]) -> Result<Vec<(&'a Step<'a>, Refused)>, Failure> {
    let requests: String = steps.iter().map(|step| protocol::line(&Request::Set(step.request(now_ms())))).collect();
    let mut sender = client.sender()?;
    // The agent stops reading while its answers fill the socket, so they are read meanwhile.
    let answers = std::thread::scope(|scope| {
        // After a failure to send, an answer is missing, and that is reported.
        scope.spawn(move || sender.send(requests.as_bytes()));
        receive_lines(client, steps.len())
    })?;
    let answered = steps.iter().zip(answers.split(|byte| *byte == b'\n'));
    Ok(answered.filter_map(|(step, answer)| Some((*step, serde_json::from_slice(answer).ok()?))).collect())
}

/// Returns the next `count` lines of the agent.
fn receive_lines(client: &mut Client, count: usize) -> Result<Vec<u8>, Failure> {
    let (mut bytes, mut lines) = (Vec::new(), 0);
    while lines < count {
        let before = bytes.len();
        if !client.receive(&mut bytes, Some(protocol::ANSWER_WITHIN))? {
            return Err(client.silent());
        }
        lines += bytes[before..].iter().filter(|byte| **byte == b'\n').count();
    }
    Ok(bytes)
}

fn text(report: &Report) -> String {
    let Counts { created, changed, unchanged, expired } = report.counts;
    let expired = if expired > 0 { format!(", {expired} expired") } else { String::new() };
    let dry = if report.dry_run { "; this is a dry run, and nothing was written" } else { "" };
    let (keys, held) = (count(report.keys, "key"), holding::text(report.held.as_ref()));
    let caution = if report.held.as_ref().is_some_and(|held| !held.met) {
        "an import at a member that lacks these writes would add to the counters again\n"
    } else {
        ""
    };
    format!("{keys}: {created} created, {changed} changed, {unchanged} unchanged{expired}{dry}\n{held}{caution}")
}
