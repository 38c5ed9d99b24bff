//! Runs nodes as separate processes of `bruit agent`.
//!
//! The log of an agent, which consists of JSON lines, shows how the agent sees the other members. One thread per agent
//! reads its log and notes when each line arrived. The present state of an agent is requested over its control socket.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use bruit::Profile;
use bruit::wire::State;
use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::Signal;
use serde_json::Value;

use super::{Cluster, LABEL, member, name};
use crate::agent::{AgentProcess, Launch};
use crate::folder::Folder;
use crate::process::Process;
use crate::views::{ViewChange, ViewReport};
use crate::{encryption, interrupt};

/// The program and the parameters of all agents.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The path of the program.
    pub binary: PathBuf,
    /// The profile of the protocol's parameters.
    pub profile: Profile,
    /// Whether agents treat an ICMP message that a node's port is closed as evidence that the node has failed.
    pub kernel_evidence: bool,
    /// Further settings of the agents, as variables of their environment.
    pub settings: Vec<(&'static str, String)>,
}

/// The address and the network namespace of an agent.
#[derive(Clone, Debug)]
pub struct Location {
    /// The address to bind. Port 0 stands for any free port.
    pub bind: SocketAddr,
    /// The name of the agent's network namespace, or `None` for the one of this process.
    pub namespace: Option<String>,
}

impl Location {
    /// Returns the loopback address with any free port, in the network namespace of this process.
    #[must_use]
    pub fn loopback() -> Self {
        Self { bind: SocketAddr::from(([127, 0, 0, 1], 0)), namespace: None }
    }
}

/// A cluster of agents. Dropping this value kills the agents and removes their files.
#[derive(Debug)]
pub struct Agents {
    setup: Setup,
    locations: Vec<Location>,
    /// The number in the name of the first agent.
    first_name: usize,
    agents: Vec<Option<AgentProcess>>,
    reports: Receiver<ViewReport>,
    report: Sender<ViewReport>,
    folder: Folder,
}

impl Agents {
    /// Starts one agent for each entry in `locations`. The first agent founds a cluster, and the others join through
    /// it.
    ///
    /// # Errors
    /// If an agent does not start.
    pub fn start(setup: Setup, locations: Vec<Location>) -> Result<Self, Failure> {
        Self::start_named(setup, locations, 0)
    }

    /// Like [`Agents::start`], but the numbers in the names begin at `first_name`. Such agents can join a cluster of other
    /// nodes, but their reports about each other cannot be used.
    ///
    /// # Errors
    /// If an agent does not start.
    pub fn start_named(mut setup: Setup, locations: Vec<Location>, first_name: usize) -> Result<Self, Failure> {
        let folder = Folder::make("lab")?;
        if setup.settings.iter().all(|(variable, _)| *variable != "BRUIT_KEY_FILE") {
            setup.settings.push(encryption::setting(folder.path())?);
        }
        let (report, reports) = channel();
        let agents = locations.iter().map(|_| None).collect();
        let mut all = Self { setup, locations, first_name, agents, reports, report, folder };
        let mut seeds = Vec::new();
        for member in 0..all.locations.len() {
            let agent = all.spawn(member, &seeds)?;
            if member == 0 {
                seeds.push(agent.addr.clone());
            }
            all.agents[member] = Some(agent);
        }
        Ok(all)
    }

    /// Returns the process id of an agent.
    ///
    /// # Errors
    /// If the agent does not run.
    pub fn pid(&self, member: usize) -> Result<u32, Failure> {
        Ok(self.agent(member)?.pid())
    }

    /// Returns the address at which other members reach an agent.
    ///
    /// # Errors
    /// If the agent does not run.
    pub fn addr(&self, member: usize) -> Result<&str, Failure> {
        Ok(&self.agent(member)?.addr)
    }

    /// Returns the path of an agent's control socket.
    ///
    /// # Errors
    /// If the agent does not run.
    pub fn control(&self, member: usize) -> Result<&Path, Failure> {
        Ok(&self.agent(member)?.control)
    }

    /// Sends a signal to an agent, by its process id.
    ///
    /// # Errors
    /// If the agent does not run.
    pub fn signal(&self, member: usize, signal: Signal) -> Result<(), Failure> {
        self.agent(member)?.signal(signal)
    }

    /// Sends a request to an agent over its control socket and returns the answer.
    ///
    /// # Errors
    /// If the agent does not answer or refuses the request.
    pub fn request(&self, member: usize, request: &str) -> Result<Value, Failure> {
        self.agent(member)?.document(request)
    }

    /// Runs a client command of `bruit` on an agent, and returns the JSON document that it prints. Calls `passed` a few
    /// times a second with the time since the start of the command.
    ///
    /// # Errors
    /// If the command fails, takes longer than `within`, or the user ends this program.
    pub fn command_of(
        &self,
        member: usize,
        args: &[&str],
        within: Duration,
        mut passed: impl FnMut(Duration),
    ) -> Result<Value, Failure> {
        let doing = || format!("bruit {}", args.join(" "));
        let (print, printed) = channel();
        let mut client = Process::spawn(&mut self.agent(member)?.client(args), move |_, line| _ = print.send(line))?;
        let began = Instant::now();
        let status = loop {
            if let Some(status) = client.status() {
                break status;
            }
            if began.elapsed() > within {
                return Err(Failure::because(format_args!("{} has not ended within {within:?}", doing())));
            }
            interrupt::sleep(Duration::from_millis(100), |_| passed(began.elapsed()))?;
        };
        if !status.success() {
            return Err(Failure::because(format_args!("{}: {}", doing(), client.errors())));
        }
        serde_json::from_str(&printed.iter().flatten().collect::<String>()).map_err(Failure::doing(doing()))
    }

    fn agent(&self, member: usize) -> Result<&AgentProcess, Failure> {
        self.agents[member].as_ref().ok_or_else(|| Failure::because(format_args!("{} does not run", name(member))))
    }

    fn spawn(&self, member: usize, seeds: &[String]) -> Result<AgentProcess, Failure> {
        let launch = Launch {
            binary: &self.setup.binary,
            namespace: self.locations[member].namespace.as_deref(),
            name: &name(self.first_name + member),
            folder: self.folder.path(),
        };
        let report = self.report.clone();
        let on_log = move |at, event: Option<Value>| {
            if let Some(change) = event.as_ref().and_then(view_change) {
                // Ignore an error: it means that the measurement is over, and the agent is about to be killed.
                let _ = report.send(ViewReport { at, by: member, change });
            }
        };
        AgentProcess::start(&launch, |command| self.configure(command, member, seeds), on_log)
    }

    fn configure<'a>(&self, command: &'a mut Command, member: usize, seeds: &[String]) -> &'a mut Command {
        let Setup { profile, kernel_evidence, settings, .. } = &self.setup;
        command.env("BRUIT_PROTOCOL_KERNEL_EVIDENCE", kernel_evidence.to_string()).envs(settings.iter().cloned());
        command.args(["--in-memory", "--cluster", LABEL, "--profile", profile.name()]);
        command.args(["--bind", &self.locations[member].bind.to_string()]);
        command.args(seeds.iter().flat_map(|seed| ["--join", seed]))
    }
}

/// Returns how an event of an agent's log changes its view of the members.
fn view_change(event: &Value) -> Option<ViewChange> {
    let state = match event["event"].as_str()? {
        "up" | "refuted" => Some(State::Alive),
        "suspected" => Some(State::Suspect),
        "failed" => Some(State::Dead),
        "left" => Some(State::Left),
        "forgotten" => None,
        "resync" | "log_lost" => return Some(ViewChange::ReportsLost),
        _ => return None,
    };
    Some(ViewChange::State(member(event["name"].as_str()?)?, state))
}

fn state(name: &str) -> Option<State> {
    [State::Alive, State::Suspect, State::Dead, State::Left].into_iter().find(|state| state.name() == name)
}

impl Cluster for Agents {
    fn members(&self) -> usize {
        self.locations.len()
    }

    fn take_reports(&mut self, reports: &mut Vec<ViewReport>) {
        // Ignore the last reports of an agent that has been killed.
        reports.extend(self.reports.try_iter().filter(|report| self.agents[report.by].is_some()));
    }

    fn member_table(&mut self, member: usize) -> Result<Vec<(usize, State)>, Failure> {
        let answer = self.request(member, "members")?;
        let one = |m: &Value| Some((super::member(m["name"].as_str()?)?, state(m["state"].as_str()?)?));
        Ok(answer["members"].as_array().into_iter().flatten().filter_map(one).collect())
    }
}
