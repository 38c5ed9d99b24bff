//! One instance of an agent in a soak test: its process, a connection for requests, and the lines that it reports.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

/// How long an agent may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// A line that an agent has reported.
#[derive(Debug)]
pub struct Report {
    /// The number of the instance that reported the line. An instance is one run of an agent's process.
    pub instance: usize,
    /// The time at which the line was read.
    pub at: Instant,
    /// The line: an event from the log or from the subscription.
    pub line: Value,
}

/// The parameters for starting an agent.
#[derive(Debug)]
pub struct Launch<'a> {
    /// The path of the program.
    pub binary: &'a Path,
    /// The network namespace in which the agent runs, if it is not that of this process.
    pub namespace: Option<String>,
    /// The agent's name.
    pub name: &'a str,
    /// The folder for the agent's socket and its error output.
    pub folder: &'a Path,
    /// The agent's configuration file.
    pub config: &'a Path,
}

/// The memory of a process, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The allocated memory, whether used or not: the data of the process and the stacks of its threads.
    pub allocated: u64,
    /// The memory that is resident. An agent allocates at its start all that it will ever need, and each page becomes
    /// resident when it is first used.
    pub resident: u64,
}

/// A running agent. Dropping this value kills the agent.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// The path of the control socket.
    pub control: PathBuf,
    connection: BufReader<UnixStream>,
    /// The file with the agent's standard error.
    stderr_path: PathBuf,
    /// The address at which other members reach the agent.
    pub addr: String,
    /// The agent's boot id, a random number that changes at each start, as text.
    pub boot_id: String,
    /// The address at which the agent answers HTTP requests, if it does.
    pub http: Option<SocketAddr>,
}

impl Process {
    /// Starts an agent and subscribes to all rumors. One thread reads its log, and another one its subscription.
    ///
    /// # Errors
    /// If the agent does not start. The message includes the agent's error output.
    pub fn start(launch: &Launch<'_>, instance: usize, reports: &Sender<Report>) -> Result<Self, Failure> {
        let Launch { binary, namespace, name, folder, config } = launch;
        let control = folder.join(format!("{name}.sock"));
        let stderr_path = folder.join(format!("{name}.err"));
        let mut command = match namespace {
            // `ip` replaces itself by the agent, which so keeps the process id.
            Some(namespace) => {
                let mut ip = command("ip".as_ref());
                ip.args(["netns", "exec", namespace]).arg(binary);
                ip
            }
            None => command(binary),
        };
        command.args(["agent", "--log-format", "json", "--name", name]);
        command.arg("--control").arg(&control).arg("--config").arg(config);
        let errors = File::create(&stderr_path).map_err(Failure::doing(stderr_path.display()))?;
        let spawned = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors).spawn();
        let mut child = spawned.map_err(Failure::doing(binary.display()))?;
        let log = child.stdout.take().ok_or_else(|| Failure::because("an agent has no standard output"))?;
        forward(instance, "log", log, reports)?;
        let connection = match connect(&control, &mut child) {
            Ok(stream) => BufReader::new(stream),
            Err(error) => {
                // Ignore errors: the process may have ended by itself already.
                let _ = child.kill();
                let _ = child.wait();
                let errors = fs::read_to_string(&stderr_path).unwrap_or_default();
                return Err(Failure::because(format_args!("{name} has not started: {error} {}", errors.trim())));
            }
        };
        let mut process =
            Self { child, control, connection, stderr_path, addr: String::new(), boot_id: String::new(), http: None };
        let info = process.ask(&json!({ "cmd": "info" }))?;
        process.addr = info["addr"].as_str().unwrap_or_default().to_owned();
        process.boot_id = info["boot_id"].as_str().unwrap_or_default().to_owned();
        process.http = info["http"].as_str().and_then(|addr| addr.parse().ok());
        let mut subscription = connect(&process.control, &mut process.child).map_err(Failure::doing("subscribing"))?;
        subscription.set_read_timeout(None).map_err(Failure::doing("subscribing"))?;
        subscription.write_all(b"{\"cmd\":\"subscribe\"}\n").map_err(Failure::doing("subscribing"))?;
        forward(instance, "subscription", subscription, reports)?;
        Ok(process)
    }

    /// Sends a request and returns the answer. A refusal is also returned as an answer; it has the key `error`.
    ///
    /// # Errors
    /// If no answer comes.
    pub fn ask(&mut self, request: &Value) -> Result<Value, Failure> {
        let doing = || format!("asking {} {request}", self.control.display());
        let mut line = String::new();
        let asked = self.connection.get_mut().write_all(format!("{request}\n").as_bytes());
        if let Err(error) = asked.and_then(|()| self.connection.read_line(&mut line)) {
            return Err(Failure::because(format_args!("{}: {error}{}", doing(), self.last_errors())));
        }
        serde_json::from_str(&line).map_err(Failure::doing(doing()))
    }

    /// Asks the agent to leave the cluster and to end. Does not wait for that.
    ///
    /// # Errors
    /// If the agent has ended already.
    pub fn begin_to_leave(&mut self) -> Result<(), Failure> {
        let doing = Failure::doing(format!("asking {} to leave", self.control.display()));
        self.connection.get_mut().write_all(b"{\"cmd\":\"leave\"}\n").map_err(doing)
    }

    /// Whether the process has ended.
    pub fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// If the agent has ended, returns how it ended and the last lines of its error output.
    fn last_errors(&mut self) -> String {
        // The connection breaks shortly before the process ends, so wait for the end.
        std::thread::sleep(Duration::from_millis(500));
        let Ok(Some(status)) = self.child.try_wait() else { return String::new() };
        let errors = fs::read_to_string(&self.stderr_path).unwrap_or_default();
        let last: Vec<&str> = errors.lines().rev().take(20).collect();
        format!(
            "; it has ended with {status}, and its last errors are:\n{}",
            last.into_iter().rev().collect::<Vec<_>>().join("\n")
        )
    }

    /// Sends a signal to the agent.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        let pid = i32::try_from(self.child.id()).map_err(Failure::doing("a process id"))?;
        kill(Pid::from_raw(pid), signal).map_err(Failure::doing(format_args!("{signal} to {}", self.control.display())))
    }

    /// Returns the memory of the agent.
    ///
    /// # Errors
    /// If the kernel does not report it.
    pub fn memory(&self) -> Result<Memory, Failure> {
        let path = format!("/proc/{}/status", self.child.id());
        let status = fs::read_to_string(&path).map_err(Failure::doing(&path))?;
        let figure = |name: &str| {
            let of = |line: &str| line.strip_prefix(name)?.strip_prefix(':')?.split_whitespace().next()?.parse().ok();
            let kib: Option<u64> = status.lines().find_map(of);
            kib.map(|kib| kib * 1_024).ok_or_else(|| Failure::because(format_args!("{path} has no {name}")))
        };
        Ok(Memory { allocated: figure("VmData")?, resident: figure("VmRSS")? })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails only if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns a command for a program, without the variables of the environment that would configure an agent.
pub fn command(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().starts_with("BRUIT_") {
            command.env_remove(variable);
        }
    }
    command
}

/// Runs a command to its end, and returns its output.
///
/// # Errors
/// The error output of a command that has failed.
pub fn output(command: &mut Command) -> Result<String, String> {
    let done = command.stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if done.status.success() { Ok(text(&done.stdout)) } else { Err(text(&done.stderr)) }
}

/// Connects to an agent's control socket. Waits for up to [`ANSWER_WITHIN`] until the agent listens or ends.
fn connect(control: &Path, agent: &mut Child) -> std::io::Result<UnixStream> {
    let began = Instant::now();
    loop {
        match UnixStream::connect(control) {
            Ok(stream) => {
                stream.set_read_timeout(Some(ANSWER_WITHIN))?;
                return Ok(stream);
            }
            Err(error) if began.elapsed() > ANSWER_WITHIN || agent.try_wait()?.is_some() => return Err(error),
            Err(_) => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}

/// Starts a thread that reads lines until they end, and reports each one that is JSON. It reports the end of the
/// `stream` too, so that the journal tells a closed subscription from rumors that have not arrived.
fn forward(
    instance: usize,
    stream: &'static str,
    lines: impl Read + Send + 'static,
    reports: &Sender<Report>,
) -> Result<(), Failure> {
    let reports = reports.clone();
    let work = move || {
        for line in BufReader::new(lines).lines() {
            let (at, Ok(line)) = (Instant::now(), line) else { break };
            let Ok(line) = serde_json::from_str(&line) else { continue };
            if reports.send(Report { instance, at, line }).is_err() {
                return;
            }
        }
        // This fails only if the test has ended.
        let _ =
            reports.send(Report { instance, at: Instant::now(), line: json!({ "event": "closed", "stream": stream }) });
    };
    std::thread::Builder::new().spawn(work).map(drop).map_err(Failure::doing("starting a thread"))
}
