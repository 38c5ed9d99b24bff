//! Measures how soon an agent is ready in a cluster with many shared keys, with and without them in its data folder.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Table, bytes};
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::{JOIN_WITHIN, millis_of, runs};
use crate::agent::{AgentProcess, Launch};
use crate::cluster::binary;
use crate::figures::{Spread, millis, rounded};
use crate::folder::Folder;
use crate::machine::Machine;
use crate::report::Report;
use crate::{encryption, interrupt, process};

/// The pause between two looks whether an agent is ready, or has ended.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The setting `limits.state_bytes` of the agents.
const STATE_BYTES: u64 = 16 << 20;

/// The arguments of `bruit-lab restart`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of shared keys
    #[arg(long, default_value_t = 100_000, value_parser = RangedU64ValueParser::<u64>::new().range(1_000..=100_000))]
    keys: u64,
    /// The number of starts of each kind
    #[arg(long, default_value_t = 3, value_parser = runs())]
    runs: usize,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
}

/// The place at which an agent keeps its keys.
#[derive(Clone, Copy, Debug)]
enum Storage {
    Folder,
    Memory,
}

/// The settings that all agents share.
struct Setup {
    binary: PathBuf,
    folder: Folder,
    settings: Vec<(&'static str, String)>,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let (machine, progress, folder) = (Machine::describe(), Line::direct(), Folder::make("lab")?);
    let settings = vec![
        encryption::setting(folder.path())?,
        ("BRUIT_BIND", "127.0.0.1:0".to_owned()),
        ("BRUIT_LIMITS_STATE_KEYS", (args.keys + args.keys / 10).to_string()),
        ("BRUIT_LIMITS_STATE_BYTES", STATE_BYTES.to_string()),
    ];
    let mut setup = Setup { binary: binary::find(args.bin.as_deref())?, folder, settings };
    let first = setup.start("a", Storage::Folder, 0)?;
    setup.settings.push(("BRUIT_JOIN", first.addr.clone()));
    let second = setup.start("b", Storage::Folder, 0)?;
    progress.show(format_args!("importing {} keys", args.keys));
    let import_ms = millis_of(setup.import(&first, args.keys)?);
    terminate(second)?;

    let mut report = Report::new("restart", &format!("two agents with {} shared keys", args.keys), &machine);
    let mut table = Table::new(&["median", ">time", ">resident memory"]);
    table.text_row(["import, until both have all on disk".to_owned(), millis(import_ms), String::new()]);
    for (key, name, storage) in [("with_folder", "b", Storage::Folder), ("without_folder", "c", Storage::Memory)] {
        let (mut times, mut sizes, title) = (Vec::new(), Vec::new(), format!("start {}", key.replace('_', " a ")));
        for run in 1..=args.runs {
            progress.show(format_args!("{title}, {run} of {}", args.runs));
            let began = Instant::now();
            let agent = setup.start(name, storage, args.keys)?;
            times.push(millis_of(began.elapsed()));
            sizes.push(agent.memory()?.resident as f64);
            terminate(agent)?;
        }
        let [time, size] = [times, sizes].map(|runs| Spread::of(runs).expect("there is at least one run"));
        table.text_row([title, millis(time.median), bytes(size.median as u64)]);
        report.key(key, json!({ "ready_ms": time.json(), "resident_bytes": size.json() }));
    }
    report.table(&table);
    report.key("keys", args.keys);
    report.key("import_ms", rounded(import_ms));
    Ok(report)
}

impl Setup {
    /// Starts an agent, and waits until it is ready and holds so many keys.
    fn start(&self, name: &str, storage: Storage, keys: u64) -> Result<AgentProcess, Failure> {
        let launch = Launch { binary: &self.binary, namespace: None, name, folder: self.folder.path() };
        let (join, joined) = channel();
        let on_log = move |_, event: Option<Value>| {
            if event.is_some_and(|event| event["event"] == "joined") {
                // This fails only if the wait below is over.
                let _ = join.send(());
            }
        };
        let agent = AgentProcess::start(&launch, |command| self.configure(command, name, storage), on_log)?;
        joined.recv_timeout(JOIN_WITHIN).map_err(Failure::doing(format_args!("waiting until {name} joins")))?;
        wait_until(&format!("{name} is ready"), || {
            let info = process::output(&mut agent.client(&["info", "--json"])).map_err(Failure::because)?;
            let info: Value = serde_json::from_str(&info).map_err(Failure::doing("bruit info"))?;
            // An agent that has waited long for the keys reports that it is ready without them.
            Ok(info["ready"] == true && info["limits"]["state_keys"]["used"].as_u64() >= Some(keys))
        })?;
        Ok(agent)
    }

    fn configure<'a>(&self, command: &'a mut Command, name: &str, storage: Storage) -> &'a mut Command {
        command.envs(self.settings.iter().cloned());
        match storage {
            Storage::Folder => command.arg("--data-dir").arg(self.folder.path().join(name)),
            Storage::Memory => command.arg("--in-memory"),
        }
    }

    /// Imports so many keys through an agent. Returns the time until all members had stored them.
    fn import(&self, agent: &AgentProcess, keys: u64) -> Result<Duration, Failure> {
        let file = self.folder.path().join("keys.jsonl");
        let line = |nth| format!("{}\n", json!({ "key": format!("service/{nth}"), "value": "10.0.0.1:8080" }));
        fs::write(&file, (0..keys).map(line).collect::<String>()).map_err(Failure::doing(file.display()))?;
        let mut import = agent.client(&["import", "--wait", "100%", "--stored", "--timeout", "2m", "--json"]);
        let began = Instant::now();
        process::output(import.arg(&file)).map_err(Failure::doing("bruit import"))?;
        Ok(began.elapsed())
    }
}

/// Ends an agent as a service manager does.
fn terminate(mut agent: AgentProcess) -> Result<(), Failure> {
    agent.signal(Signal::SIGTERM)?;
    wait_until("an agent ends", || Ok(agent.has_ended()))
}

fn wait_until(what: &str, mut holds: impl FnMut() -> Result<bool, Failure>) -> Result<(), Failure> {
    let began = Instant::now();
    while !holds()? {
        if began.elapsed() > JOIN_WITHIN {
            return Err(Failure::because(format_args!("not within {} s: {what}", JOIN_WITHIN.as_secs())));
        }
        interrupt::sleep(LOOK_EVERY, |_| {})?;
    }
    Ok(())
}
