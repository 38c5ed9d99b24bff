//! Starts one process of `bruit agent`, follows its log, and sends it requests.

use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::process::{self, Process};
use crate::usage::Memory;

/// How long an agent may take to start or to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// An agent that fails closes its connections at most this long before it ends.
const ENDS_WITHIN: Duration = Duration::from_millis(500);

/// The program and the identity of an agent.
#[derive(Debug)]
pub struct Launch<'a> {
    /// The path of the program.
    pub binary: &'a Path,
    /// The network namespace in which the agent runs, if it is not that of this process.
    pub namespace: Option<&'a str>,
    /// The agent's name.
    pub name: &'a str,
    /// The folder for the agent's control socket.
    pub folder: &'a Path,
}

/// A running agent. Dropping this value kills it.
#[derive(Debug)]
pub struct AgentProcess {
    process: Process,
    binary: PathBuf,
    /// The path of the control socket.
    pub control: PathBuf,
    /// The address at which other members reach the agent.
    pub addr: String,
    /// The agent's boot id, a random number that changes at each start, as text.
    pub boot_id: String,
    /// The address at which the agent answers HTTP requests, if it does.
    pub http: Option<SocketAddr>,
    /// The connection of [`AgentProcess::ask`], once it is open.
    connection: Option<BufReader<UnixStream>>,
}

impl AgentProcess {
    /// Starts an agent, and waits until it logs that its node runs. `configure` adds the settings to the command. `on_log`
    /// gets each event of the log with the time of its arrival, and `None` at the end.
    ///
    /// # Errors
    /// If the agent does not start. The message includes the agent's error output.
    pub fn start(
        &Launch { binary, namespace, name, folder }: &Launch<'_>,
        configure: impl FnOnce(&mut Command) -> &mut Command,
        mut on_log: impl FnMut(Instant, Option<Value>) + Send + 'static,
    ) -> Result<Self, Failure> {
        let (control, mut command) = (folder.join(format!("{name}.sock")), process::command(namespace, binary));
        command.args(["agent", "--log-format", "json", "--name", name, "--control"]).arg(&control);
        let (start, started) = channel();
        let on_line = move |at, line: Option<String>| {
            let event = line.map(|line| serde_json::from_str::<Value>(&line).unwrap_or_default());
            if let Some(event) = event.as_ref().filter(|event| event["event"] == "started") {
                // Ignore an error: the thread that waits for the start may have given up.
                let _ = start.send(event.clone());
            }
            on_log(at, event);
        };
        let process = Process::spawn(configure(&mut command), on_line)?;
        let Ok(started) = started.recv_timeout(ANSWER_WITHIN) else {
            return Err(Failure::because(format_args!("{name} has not started: {}", process.errors())));
        };
        let [addr, boot_id, http] = ["addr", "boot_id", "http"].map(|key| started[key].as_str().unwrap_or_default());
        let (addr, boot_id, http) = (addr.to_owned(), boot_id.to_owned(), http.parse().ok());
        Ok(Self { process, binary: binary.to_owned(), control, addr, boot_id, http, connection: None })
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Sends a signal to the agent.
    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        self.process.signal(signal)
    }

    /// Whether the process has ended.
    pub fn has_ended(&mut self) -> bool {
        self.process.status().is_some()
    }

    /// Returns the memory of the process.
    pub fn memory(&self) -> Result<Memory, Failure> {
        Memory::of(self.pid())
    }

    /// Returns a command that runs `bruit` as a client of this agent.
    pub fn client(&self, args: &[&str]) -> Command {
        let mut command = process::command(None, &self.binary);
        command.args(args).arg("--control").arg(&self.control);
        command
    }

    /// Returns a document such as `info`. It uses a connection of its own, so that no thread remains in the agent.
    ///
    /// # Errors
    /// If the agent does not answer or refuses the request.
    pub fn document(&self, name: &str) -> Result<Value, Failure> {
        let doing = || format!("asking {} for {name}", self.control.display());
        let answer = connect(&self.control).and_then(|mut it| exchange(&mut it, &json!({ "cmd": name })));
        let answer = answer.map_err(Failure::doing(doing()))?;
        match answer.get("error") {
            Some(why) => Err(Failure::doing(doing())(why)),
            None => Ok(answer),
        }
    }

    /// Sends a request over a connection that stays open. A refusal is also returned as an answer; it has the key `error`.
    ///
    /// # Errors
    /// If no answer comes. If the agent has ended, the message says how.
    pub fn ask(&mut self, request: &Value) -> Result<Value, Failure> {
        self.ask_at_once(request, 1).map(|mut answers| answers.remove(0))
    }

    /// Like [`Self::ask`], but sends the request several times in one write.
    ///
    /// # Errors
    /// If an answer does not come.
    pub fn ask_at_once(&mut self, request: &Value, times: usize) -> Result<Vec<Value>, Failure> {
        let burst = |connection: &mut BufReader<UnixStream>| {
            connection.get_mut().write_all(format!("{request}\n").repeat(times).as_bytes())?;
            (0..times).map(|_| receive(connection)).collect()
        };
        self.connection().and_then(burst).map_err(|error| {
            let mut cause = format!("asking {} {request}: {error}", self.control.display());
            std::thread::sleep(ENDS_WITHIN);
            if let Some(status) = self.process.status() {
                cause += &format!("; it has ended with {status}, and its last errors are:\n{}", self.process.errors());
            }
            Failure::because(cause)
        })
    }

    /// Asks the agent to leave the cluster and to end. Does not wait for that.
    ///
    /// # Errors
    /// If the agent has ended already.
    pub fn begin_to_leave(&mut self) -> Result<(), Failure> {
        let sent = self.connection().and_then(|connection| send(connection, &json!({ "cmd": "leave" })));
        sent.map_err(Failure::doing(format_args!("asking {} to leave", self.control.display())))
    }

    /// Subscribes to all rumors, and returns the connection on which they arrive.
    ///
    /// # Errors
    /// If the agent has ended.
    pub fn subscribe(&self) -> io::Result<UnixStream> {
        let mut connection = connect(&self.control)?;
        send(&mut connection, &json!({ "cmd": "subscribe" }))?;
        let stream = connection.into_inner();
        stream.set_read_timeout(None).map(|()| stream)
    }

    fn connection(&mut self) -> io::Result<&mut BufReader<UnixStream>> {
        let connection = self.connection.take().map_or_else(|| connect(&self.control), Ok)?;
        Ok(self.connection.insert(connection))
    }
}

fn connect(control: &Path) -> io::Result<BufReader<UnixStream>> {
    let stream = UnixStream::connect(control)?;
    stream.set_read_timeout(Some(ANSWER_WITHIN))?;
    stream.set_write_timeout(Some(ANSWER_WITHIN))?;
    Ok(BufReader::new(stream))
}

fn send(connection: &mut BufReader<UnixStream>, request: &Value) -> io::Result<()> {
    connection.get_mut().write_all(format!("{request}\n").as_bytes())
}

fn exchange(connection: &mut BufReader<UnixStream>, request: &Value) -> io::Result<Value> {
    send(connection, request)?;
    receive(connection)
}

fn receive(connection: &mut BufReader<UnixStream>) -> io::Result<Value> {
    let mut line = String::new();
    connection.read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}
