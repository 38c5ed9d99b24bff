//! Runs nodes as separate processes of `bruit agent`.
//!
//! The log of an agent, which consists of JSON lines, shows how the agent sees the other members. One thread per agent
//! reads its log and notes when each line arrived. The present state of an agent is requested over its control socket.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use bruit::Profile;
use bruit::wire::State;
use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::{Cluster, LABEL, member, name};
use crate::folder::Folder;
use crate::views::{ViewChange, ViewReport};
use crate::{encryption, interrupt};

/// How long an agent may take to start or to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// A restarted agent gets the addresses of up to this many running agents, and joins the cluster through them.
const SEEDS: usize = 3;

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

    /// Returns a command that runs a program in this network namespace.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let Some(namespace) = &self.namespace else { return Command::new(program) };
        // `ip netns exec` replaces itself by the program, so the program has the process id of this command.
        let mut command = Command::new("ip");
        command.args(["netns", "exec", namespace]).arg(program);
        command
    }
}

/// A cluster of agents. Dropping this value kills the agents and removes their files.
#[derive(Debug)]
pub struct Agents {
    setup: Setup,
    locations: Vec<Location>,
    /// The number in the name of the first agent.
    first_name: usize,
    agents: Vec<Option<Agent>>,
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
            setup.settings.push(match encryption::key_file(folder.path())? {
                Some(file) => ("BRUIT_KEY_FILE", file.display().to_string()),
                None => ("BRUIT_UNSEALED", "true".to_owned()),
            });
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
        Ok(self.agent(member)?.child.id())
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
        let pid = i32::try_from(self.pid(member)?).map_err(Failure::doing("a process id"))?;
        kill(Pid::from_raw(pid), signal).map_err(Failure::doing(format_args!("{signal} to {}", name(member))))
    }

    /// Sends a request to an agent over its control socket and returns the answer.
    ///
    /// # Errors
    /// If the agent does not answer or refuses the request.
    pub fn request(&self, member: usize, request: &str) -> Result<Value, Failure> {
        self.agent(member)?.request(request).map_err(Failure::doing(format_args!("asking {} {request}", name(member))))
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
        let [stdout_path, stderr_path] = ["command.out", "command.err"].map(|name| self.folder.path().join(name));
        let file = |path: &PathBuf| File::create(path).map_err(Failure::doing(path.display()));
        let mut command = Command::new(&self.setup.binary);
        command.args(args).arg("--control").arg(&self.agent(member)?.control);
        command.stdin(Stdio::null()).stdout(file(&stdout_path)?).stderr(file(&stderr_path)?);
        let child = command.spawn().map_err(Failure::doing(doing()))?;
        // Dropping this value kills the process, however this function ends.
        let mut running = Agent { child, control: PathBuf::new(), addr: String::new() };
        let began = Instant::now();
        let status = loop {
            if let Some(status) = running.child.try_wait().map_err(Failure::doing(doing()))? {
                break status;
            }
            if began.elapsed() > within {
                return Err(Failure::because(format_args!("{} has not ended within {within:?}", doing())));
            }
            interrupt::sleep(Duration::from_millis(100), |_| passed(began.elapsed()))?;
        };
        let read = |path: &PathBuf| fs::read_to_string(path).unwrap_or_default();
        if !status.success() {
            return Err(Failure::because(format_args!("{}: {}", doing(), read(&stderr_path).trim())));
        }
        serde_json::from_str(&read(&stdout_path)).map_err(Failure::doing(doing()))
    }

    fn agent(&self, member: usize) -> Result<&Agent, Failure> {
        self.agents[member].as_ref().ok_or_else(|| Failure::because(format_args!("{} does not run", name(member))))
    }

    fn spawn(&self, member: usize, seeds: &[String]) -> Result<Agent, Failure> {
        let name = name(self.first_name + member);
        let control = self.folder.path().join(format!("{name}.sock"));
        let stderr_path = self.folder.path().join(format!("{name}.err"));
        let mut command = self.command(member, seeds);
        command.arg("--control").arg(&control).args(["--name", &name]);
        let errors = File::create(&stderr_path).map_err(Failure::doing(stderr_path.display()))?;
        let spawned = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors).spawn();
        let mut child = spawned.map_err(Failure::doing(self.setup.binary.display()))?;
        let out = child.stdout.take();
        // Create this value before anything can fail. Dropping it on an error then kills the process.
        let mut agent = Agent { child, control, addr: String::new() };
        let out = out.ok_or_else(|| Failure::because("an agent has no standard output"))?;
        let (first, started) = channel();
        let report = self.report.clone();
        let work = move || read(member, out, &first, &report);
        std::thread::Builder::new().name(name.clone()).spawn(work).map_err(Failure::doing("starting a thread"))?;
        let errors = || fs::read_to_string(&stderr_path).unwrap_or_default();
        agent.addr = started
            .recv_timeout(ANSWER_WITHIN)
            .map_err(|_| Failure::because(format_args!("{name} has not started: {}", errors().trim())))?;
        Ok(agent)
    }

    fn command(&self, member: usize, seeds: &[String]) -> Command {
        let Setup { binary, profile, kernel_evidence, settings } = &self.setup;
        let location = &self.locations[member];
        let mut command = location.command(binary);
        for (variable, _) in std::env::vars_os() {
            if variable.to_string_lossy().starts_with("BRUIT_") {
                command.env_remove(variable);
            }
        }
        command.env("BRUIT_PROTOCOL_KERNEL_EVIDENCE", kernel_evidence.to_string());
        command.envs(settings.iter().map(|(variable, value)| (variable, value)));
        command.args(["agent", "--in-memory", "--log-format", "json", "--cluster", LABEL, "--profile", profile.name()]);
        command.args(["--bind", &location.bind.to_string()]);
        for seed in seeds {
            command.args(["--join", seed]);
        }
        command
    }
}

/// A running agent. Dropping this value kills the agent.
#[derive(Debug)]
struct Agent {
    child: Child,
    control: PathBuf,
    /// The address at which other members reach the agent.
    addr: String,
}

impl Agent {
    fn request(&self, request: &str) -> Result<Value, std::io::Error> {
        let mut stream = UnixStream::connect(&self.control)?;
        stream.set_read_timeout(Some(ANSWER_WITHIN))?;
        stream.set_write_timeout(Some(ANSWER_WITHIN))?;
        stream.write_all(format!("{{\"cmd\":\"{request}\"}}\n").as_bytes())?;
        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        let answer: Value = serde_json::from_str(&line)?;
        answer.get("error").map_or(Ok(()), |why| Err(std::io::Error::other(why.to_string())))?;
        Ok(answer)
    }

    fn kill(&mut self) -> std::io::Result<()> {
        self.child.kill()?;
        self.child.wait().map(drop)
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // This fails only if the process has already ended.
        let _ = self.kill();
    }
}

/// Reads an agent's log until the agent ends. Sends the agent's address to `first` when the agent has started. Sends
/// each change in the agent's view of the members to `report`.
fn read(by: usize, out: ChildStdout, first: &Sender<String>, report: &Sender<ViewReport>) {
    for line in BufReader::new(out).lines() {
        let (at, Ok(line)) = (Instant::now(), line) else { return };
        let Ok(doc) = serde_json::from_str::<Value>(&line) else { continue };
        let of = || doc["name"].as_str().and_then(member);
        let is = |state| of().map(|of| ViewChange::State(of, state));
        let change = match doc["event"].as_str() {
            Some("started") => {
                // Ignore an error: the thread that waits for the start may have given up.
                let _ = first.send(doc["addr"].as_str().unwrap_or_default().to_owned());
                None
            }
            Some("up" | "refuted") => is(Some(State::Alive)),
            Some("suspected") => is(Some(State::Suspect)),
            Some("failed") => is(Some(State::Dead)),
            Some("left") => is(Some(State::Left)),
            Some("forgotten") => is(None),
            Some("resync" | "log_lost") => Some(ViewChange::ReportsLost),
            Some(_) | None => None,
        };
        // Ignore an error: it means that the measurement is over, and the agent is about to be killed.
        let _ = change.map(|change| report.send(ViewReport { at, by, change }));
    }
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

    fn probes(&mut self, member: usize) -> Result<u64, Failure> {
        let probes = self.request(member, "stat")?["counters"]["probes"].as_u64();
        probes.ok_or_else(|| Failure::because(format_args!("{} reports no counter `probes`", name(member))))
    }

    fn crash(&mut self, member: usize) -> Result<(), Failure> {
        let mut agent = self.agents[member]
            .take()
            .ok_or_else(|| Failure::because(format_args!("{} does not run", name(member))))?;
        agent.kill().map_err(Failure::doing(format_args!("killing {}", name(member))))
    }

    fn restart(&mut self, member: usize) -> Result<(), Failure> {
        let seeds: Vec<String> = self.agents.iter().flatten().map(|agent| agent.addr.clone()).take(SEEDS).collect();
        self.agents[member] = Some(self.spawn(member, &seeds)?);
        Ok(())
    }
}
