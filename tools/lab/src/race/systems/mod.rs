//! The systems of the race: where their programs are, and what the parts of the race can do with their clusters.

mod agents;
mod embedded;
mod flooded;
mod hosts;
mod nats;
mod peer;
mod serf;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use agents::{Bruit, Options};
use bruit_agent::terminal::failure::Failure;
use embedded::Embedded;
pub(crate) use flooded::Flooded;
pub(crate) use hosts::Hosts;
pub(crate) use peer::Peer;
pub(crate) use serf::Serf;

use super::SIZE;
use crate::burst::{Burst, Outcome};
use crate::interrupt;
use crate::tool;
use crate::views::ViewReport;

/// How long a cluster may take to form, or a program to answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
/// A question or a single message that has not reached all after this time is given up.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// A program that takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum System {
    /// The agent.
    Bruit,
    /// The program `bruit-client`, which embeds the library.
    Embedded,
    Serf,
    Nats,
    Zenoh,
    /// The program `floor`, which shows the least that a stream can cost.
    Floor,
    /// The program in `benches/peers`.
    Libraries,
}

/// The file of a system, and the version that it reports.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub path: PathBuf,
    pub version: String,
}

impl System {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Bruit | Self::Embedded => "bruit",
            Self::Serf => "Serf",
            Self::Nats => "NATS",
            Self::Zenoh => "Zenoh",
            Self::Floor => super::table::REFERENCE,
            Self::Libraries => "foca and chitchat",
        }
    }

    pub(crate) const fn is_bruit(self) -> bool {
        matches!(self, Self::Bruit | Self::Embedded)
    }

    /// Returns the name of the file, its flag in `bruit-lab race`, and how to get it.
    const fn source(self) -> [&'static str; 3] {
        match self {
            Self::Bruit => ["bruit", "--bin", "build it with `cargo build --release -p bruit-cli`"],
            Self::Embedded => ["bruit-client", "--client", "build it with `cargo build --release -p bruit-lab`"],
            Self::Floor => ["floor", "--floor", "build it with `cargo build --release -p bruit-lab`"],
            Self::Serf => ["serf", "--serf", "install Debian's package `serf`"],
            Self::Nats => ["nats-server", "--nats", "install Debian's package `nats-server`"],
            Self::Zenoh => [
                "zenoh-client",
                "--zenoh",
                "build it with `cargo build --release --manifest-path benches/zenoh/Cargo.toml --target-dir target`",
            ],
            Self::Libraries => {
                ["peers", "--libraries", "build it with `cargo build --release -p bruit-benches --features peers`"]
            }
        }
    }

    /// Returns why a system that [`System::find`] has not found is not run, and the remedy.
    pub(crate) fn absence(self) -> String {
        let [file, flag, remedy] = self.source();
        format!("there is no program `{file}`; {remedy}, or give {flag}")
    }

    /// Looks for the program of this system: at `given`, or else beside this program, and for Debian's packages in the
    /// folders of `PATH`.
    pub(crate) fn find(self, given: Option<&Path>) -> Result<Option<Program>, Failure> {
        let [file, flag, remedy] = self.source();
        let path = match (given, self) {
            (Some(path), _) => std::path::absolute(path).ok(),
            (None, Self::Serf | Self::Nats) => std::env::var_os("PATH").and_then(|all| {
                std::env::split_paths(&all).map(|folder| folder.join(file)).find(|path| path.is_file())
            }),
            (None, Self::Bruit | Self::Embedded | Self::Zenoh | Self::Floor | Self::Libraries) => {
                std::env::current_exe().ok().map(|own| own.with_file_name(file)).filter(|path| path.is_file())
            }
        };
        let Some(path) = path else { return Ok(None) };
        let printed = tool::run(&path.to_string_lossy(), &["--version"], "");
        let printed = printed.map_err(|failure| failure.advise(format_args!("{remedy}, or correct {flag}")))?;
        Ok(Some(Program { path, version: printed.lines().next().unwrap_or_default().to_owned() }))
    }
}

/// A cluster that carries messages from its first host to all others.
pub(crate) trait Carrier {
    /// Sends a burst, with a client on each host.
    fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure>;
}

/// A cluster of agents that watch each other.
pub(crate) trait Members: Carrier {
    /// Returns the process id of an agent.
    fn pid(&self, member: usize) -> Result<u32, Failure>;

    /// Appends the changes that the agents have logged since the last call.
    fn take_reports(&mut self, reports: &mut Vec<ViewReport>);

    /// Lets a client of the first agent ask a question, which a client of each other one answers. Returns the time
    /// until it has all answers, or `None` if some are missing.
    fn ask(&mut self) -> Result<Option<Duration>, Failure>;
}

/// Calls `ask`, while a thread for each of the other clients calls `answer`.
fn answered<S: Sync>(
    clients: &[S],
    answer: fn(&S) -> io::Result<()>,
    ask: impl FnOnce() -> io::Result<Option<Duration>>,
) -> Result<Option<Duration>, Failure> {
    std::thread::scope(|scope| {
        for client in clients {
            // The asker notices if a client fails, because its answer is missing.
            scope.spawn(move || answer(client));
        }
        // Let the threads fall asleep.
        std::thread::sleep(Duration::from_millis(10));
        ask().map_err(Failure::doing("asking a question"))
    })
}

/// One system on some hosts. Its cluster is started when it is needed, and replaced after a burst that has not arrived
/// completely, so that the backlog does not disturb the next one.
pub(crate) struct Lane<'a> {
    pub system: System,
    program: Program,
    options: Options,
    /// Whether a library encrypts.
    is_encrypted: bool,
    hosts: Hosts<'a>,
    cluster: Option<Box<dyn Carrier + 'a>>,
}

impl<'a> Lane<'a> {
    /// The options apply only to agents. A library does not encrypt.
    pub(crate) const fn new(system: System, program: Program, options: Options, hosts: Hosts<'a>) -> Self {
        Self { system, program, options, is_encrypted: false, hosts, cluster: None }
    }

    /// Ends the cluster if its programs embed a library with other settings.
    pub(crate) fn set_up_library(&mut self, is_encrypted: bool) {
        if matches!(self.system, System::Embedded | System::Zenoh) && is_encrypted != self.is_encrypted {
            (self.is_encrypted, self.cluster) = (is_encrypted, None);
        }
    }

    /// Ends the cluster. The next burst gets a new one.
    pub(crate) fn stop(&mut self) {
        self.cluster = None;
    }

    pub(crate) const fn is_running(&self) -> bool {
        self.cluster.is_some()
    }

    /// Starts the cluster unless it runs, and sends it a few messages that are not measured.
    pub(crate) fn warm_up(&mut self) -> Result<&mut (dyn Carrier + 'a), Failure> {
        if let Some(cluster) = self.cluster.take() {
            return Ok(self.cluster.insert(cluster).as_mut());
        }
        let (path, hosts) = (&self.program.path, self.hosts);
        let mut cluster: Box<dyn Carrier> = match self.system {
            System::Bruit => Box::new(Bruit::start(path, hosts, self.options)?.joined()?),
            System::Nats => Box::new(nats::Nats::start(path, hosts)?),
            System::Embedded | System::Zenoh => Box::new(Embedded::start(self.system, path, hosts, self.is_encrypted)?),
            System::Serf | System::Floor | System::Libraries => {
                return Err(Failure::because("this system takes no bursts"));
            }
        };
        interrupt::sleep(Duration::from_secs(1), |_| {})?;
        cluster.send(&Burst { rate: 200, ..Burst::at_once(100, SIZE, PATIENCE.as_secs()) })?;
        Ok(self.cluster.insert(cluster).as_mut())
    }

    pub(crate) fn send(&mut self, burst: &Burst) -> Result<Outcome, Failure> {
        let outcome = self.warm_up()?.send(burst);
        if !outcome.as_ref().is_ok_and(|outcome| outcome.missing() == 0) {
            self.cluster = None;
        }
        outcome
    }
}
