//! The client of the control socket: finds an agent, sends requests, and reads the answers.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::request::{Refused, Request};
use super::sockets::{self, Stream, service};
use crate::terminal::failure::{Code, Failure};
use crate::terminal::{output, slip};

/// Which agent to talk to.
#[derive(Debug, clap::Args)]
pub struct Control {
    /// The agent's control socket. It can be left out if this user runs only one agent
    #[arg(long, value_name = "PATH", env = "BRUIT_CONTROL")]
    control: Option<PathBuf>,
}

impl Control {
    /// Selects the agent whose control socket is at `path`. Without a path, selects the one that `BRUIT_CONTROL` names,
    /// or else the only agent of this user.
    pub fn at(path: Option<PathBuf>) -> Self {
        Self { control: path.or_else(|| std::env::var_os("BRUIT_CONTROL").map(PathBuf::from)) }
    }

    /// Whether no agent listens on the socket yet.
    fn is_silent(&self) -> bool {
        match &self.control {
            Some(path) => sockets::connect(slip::cleaned_path(path), ANSWER_WITHIN)
                .is_err_and(|error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused)),
            None => sockets::find(&sockets::folders(), ANSWER_WITHIN).iter().all(|found| found.error.is_some()),
        }
    }
}

/// How long the agent may take to answer. It needs little time, since it answers from memory.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The most bytes that are read from the socket at once.
const READ_MAX: usize = 64 << 10;

/// An answer of more bytes than this is no refusal.
const REFUSAL_MAX: u64 = 256 << 10;

/// The result of waiting for a line from the agent.
#[derive(Debug)]
pub enum Next {
    /// One line.
    Line(String),
    /// No line came in the given time.
    Nothing,
    /// The agent has closed the connection.
    Closed,
}

/// A connection to an agent.
#[derive(Debug)]
pub struct Client {
    reader: BufReader<Stream>,
    /// The beginning of a line whose end had not arrived within the time limit.
    begun: Vec<u8>,
    path: PathBuf,
}

impl Client {
    /// Connects to the agent that `control` names, or else to the only agent of this user.
    ///
    /// # Errors
    /// [`Code::Unreachable`] if no agent listens there.
    pub fn connect(control: &Control) -> Result<Self, Failure> {
        Self::open(control.control.clone().map_or_else(|| only_socket(&sockets::folders()), Ok)?)
    }

    /// Connects to an agent that may still be starting. Waits for its socket until `end`.
    ///
    /// # Errors
    /// [`Code::Unreachable`] if no agent listens there by then.
    pub fn connect_until(control: &Control, end: Instant) -> Result<Self, Failure> {
        while control.is_silent() && Instant::now() < end {
            std::thread::sleep(Duration::from_millis(200));
        }
        Self::connect(control)
    }

    /// Connects to the agent that listens at `path`.
    ///
    /// # Errors
    /// [`Code::Unreachable`] if no agent listens there.
    pub fn open(path: PathBuf) -> Result<Self, Failure> {
        let path = slip::cleaned_path(&path).to_owned();
        slip::check_path(&path, Code::Unreachable)?;
        let stream = sockets::connect(&path, ANSWER_WITHIN).map_err(|error| unreachable(&path, &error))?;
        if let Some(user) = sockets::stranger(&stream).map_err(|error| unreachable(&path, &error))?
            && sockets::anybody_could_make(&path)
        {
            return Err(strange(&path, user));
        }
        stream.set_write_timeout(Some(ANSWER_WITHIN)).map_err(|error| unreachable(&path, &error))?;
        let client = Self { reader: BufReader::with_capacity(READ_MAX, stream), begun: Vec::new(), path };
        client.patience(Some(ANSWER_WITHIN))?;
        Ok(client)
    }

    /// Returns the id that the agent's process has in this container, if it is known.
    pub fn agent_pid(&self) -> Option<u32> {
        sockets::process_behind(self.reader.get_ref())
    }

    /// Sets how long to wait for each line from the agent. With `None`, there is no time limit.
    pub fn patience(&self, time: Option<Duration>) -> Result<(), Failure> {
        let stream = self.reader.get_ref();
        stream.set_read_timeout(time).map_err(|error| unreachable(&self.path, &error))
    }

    /// Sends a request and returns the answer as one unparsed line.
    ///
    /// # Errors
    /// The agent's refusal, or [`Code::Unreachable`].
    pub fn ask_raw(&mut self, request: &Request) -> Result<String, Failure> {
        self.send(request)?;
        self.line()
    }

    /// Sends a request, and returns a reader for its answer, which may be too long to keep in memory. The reader ends after
    /// the line feed, and fails if the agent does not send it.
    ///
    /// # Errors
    /// The agent's refusal, or [`Code::Unreachable`].
    pub fn ask_for_stream(&mut self, request: &Request) -> Result<impl Read + use<'_>, Failure> {
        self.send(request)?;
        let mut head = Vec::new();
        let mut answer = LongLine { client: self, has_ended: false };
        let read = answer.by_ref().take(REFUSAL_MAX).read_to_end(&mut head);
        read.map_err(|error| error.downcast().map_or_else(Failure::from, |Broken(failure)| failure))?;
        if answer.has_ended {
            Self::unless_refused(String::from_utf8_lossy(&head).into_owned())?;
        }
        Ok(std::io::Cursor::new(head).chain(answer))
    }

    fn send(&mut self, request: &impl Serialize) -> Result<(), Failure> {
        let line = output::json(request) + "\n";
        // If the agent refuses this client, it may have closed the connection already. Its reason still waits here.
        self.sender()?.send(line.as_bytes()).map_err(|error| self.read().err().unwrap_or(error))
    }

    /// Returns a second handle for sending requests without waiting for the answers. The answers come in the order of
    /// the requests.
    ///
    /// # Errors
    /// [`Code::Unreachable`] if the system gives no second file descriptor.
    pub fn sender(&self) -> Result<Sender, Failure> {
        let stream = self.reader.get_ref().try_clone().map_err(|error| unreachable(&self.path, &error))?;
        Ok(Sender { stream, path: self.path.clone() })
    }

    /// Sends a request and parses the answer.
    ///
    /// # Errors
    /// The agent's refusal, [`Code::Unreachable`] if the agent does not answer, or [`Code::Failed`] if its answer
    /// cannot be parsed.
    pub fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, Failure> {
        parse(&self.ask_raw(request)?)
    }

    /// Like [`Client::ask`], for a request that writes. If no answer comes, the failure says that the outcome is unknown.
    ///
    /// # Errors
    /// As [`Client::ask`].
    pub fn ask_to_write<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T, Failure> {
        self.send(request)?;
        let failure = match self.read_any() {
            Ok(Next::Line(line)) => return parse(&Self::unless_refused(line)?),
            Ok(Next::Closed) => self.closed(),
            Ok(Next::Nothing) => self.silent(),
            Err(failure) => failure,
        };
        Err(failure.advise("it is unknown whether the write was made; read the key before you repeat an addition"))
    }

    /// Returns the next line from the agent, within the time limit that [`Client::patience`] sets.
    ///
    /// # Errors
    /// The agent's refusal, or [`Code::Unreachable`] if no line comes in time or the agent has gone.
    fn line(&mut self) -> Result<String, Failure> {
        match self.read()? {
            Next::Line(line) => Ok(line),
            Next::Closed => Err(self.closed()),
            Next::Nothing => Err(silent(&self.path)),
        }
    }

    /// Returns the next line of a stream, if one comes within `time`.
    ///
    /// # Errors
    /// The agent's refusal, or [`Code::Unreachable`].
    pub fn next_within(&mut self, time: Option<Duration>) -> Result<Next, Failure> {
        self.patience(time)?;
        self.read()
    }

    fn read(&mut self) -> Result<Next, Failure> {
        match self.read_any()? {
            Next::Line(line) => Self::unless_refused(line).map(Next::Line),
            end @ (Next::Nothing | Next::Closed) => Ok(end),
        }
    }

    fn unless_refused(line: String) -> Result<String, Failure> {
        match serde_json::from_str::<Refused>(&line) {
            Ok(no) => Err(no.into()),
            Err(_) => Ok(line),
        }
    }

    /// Returns the next line if one comes within `time`. A refusal is returned as a line too, not as an error.
    pub fn answer_within(&mut self, time: Duration) -> Result<Next, Failure> {
        self.patience(Some(time))?;
        self.read_any()
    }

    fn read_any(&mut self) -> Result<Next, Failure> {
        match self.reader.read_until(b'\n', &mut self.begun) {
            Ok(0) => Ok(Next::Closed),
            Ok(_) => Ok(Next::Line(String::from_utf8_lossy(&std::mem::take(&mut self.begun)).trim_end().to_owned())),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => Ok(Next::Nothing),
            Err(error) => Err(unreachable(&self.path, &error)),
        }
    }

    /// Appends the bytes that have arrived, which may be many lines or frames and a part of one. Returns `false` if none
    /// come within `time`.
    ///
    /// # Errors
    /// [`Code::Unreachable`], also if the agent has closed the connection.
    pub fn receive(&mut self, bytes: &mut Vec<u8>, time: Option<Duration>) -> Result<bool, Failure> {
        self.patience(time)?;
        match self.reader.fill_buf() {
            Ok([]) => return Err(self.closed()),
            Ok(arrived) => bytes.extend_from_slice(arrived),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => return Ok(false),
            Err(error) => return Err(unreachable(&self.path, &error)),
        }
        self.reader.consume(self.reader.buffer().len());
        Ok(true)
    }

    /// Returns the failure for a connection that the agent has closed too early.
    pub fn closed(&self) -> Failure {
        Failure::new(Code::Unreachable, format_args!("the agent at {} has closed the connection", self.path.display()))
            .advise("the agent has probably ended; check that it runs")
    }

    /// Returns the failure for a request that the agent does not answer.
    pub fn silent(&self) -> Failure {
        silent(&self.path)
    }
}

/// Reads one line of the agent in pieces.
struct LongLine<'a> {
    client: &'a mut Client,
    has_ended: bool,
}

/// The reason why a line is incomplete.
#[derive(Debug)]
struct Broken(Failure);

impl std::fmt::Display for Broken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.cause)
    }
}

impl std::error::Error for Broken {}

impl Read for LongLine<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> std::io::Result<usize> {
        if self.has_ended {
            return Ok(0);
        }
        let client = &mut *self.client;
        let failure = match client.reader.fill_buf() {
            Ok([]) => client.closed(),
            Ok(arrived) => {
                let fitting = &arrived[..arrived.len().min(bytes.len())];
                let end = fitting.iter().position(|byte| *byte == b'\n');
                let len = end.map_or(fitting.len(), |at| at + 1);
                bytes[..len].copy_from_slice(&fitting[..len]);
                client.reader.consume(len);
                self.has_ended = end.is_some();
                return Ok(len);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => return Err(error),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => client.silent(),
            Err(error) => unreachable(&client.path, &error),
        };
        Err(std::io::Error::other(Broken(failure)))
    }
}

/// The sending half of a connection.
#[derive(Debug)]
pub struct Sender {
    stream: Stream,
    path: PathBuf,
}

impl Sender {
    /// Sends requests that were formatted with [`line()`], or frames.
    ///
    /// # Errors
    /// [`Code::Unreachable`] if the agent has gone or does not read.
    pub fn send(&mut self, requests: &[u8]) -> Result<(), Failure> {
        self.stream.write_all(requests).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => silent(&self.path),
            _ => unreachable(&self.path, &error),
        })
    }
}

/// Returns a request as it is sent: one line of JSON.
pub fn line(request: &Request) -> String {
    format!("{}\n", output::json(request))
}

/// Parses a document that the agent sent.
pub fn parse<'a, T: Deserialize<'a>>(line: &'a str) -> Result<T, Failure> {
    serde_json::from_str(line).map_err(|error| {
        Failure::new(Code::Failed, format_args!("cannot parse the agent's answer: {error}"))
            .advise("the agent and this command may have different versions; see `bruit info --json`")
    })
}

fn silent(path: &Path) -> Failure {
    Failure::new(Code::Unreachable, format_args!("the agent at {} does not answer", path.display()))
        .advise("it may be stopped or overloaded; check its process")
}

fn unreachable(path: &Path, error: &std::io::Error) -> Failure {
    let is_service = path == Path::new(service::SOCKET);
    let advice = match error.kind() {
        ErrorKind::NotFound | ErrorKind::ConnectionRefused if is_service => service::NOT_RUNNING,
        ErrorKind::PermissionDenied if is_service => service::ONLY_ROOT,
        ErrorKind::NotFound => {
            "no agent has this socket; start one with `bruit agent`, or name its socket with --control"
        }
        ErrorKind::ConnectionRefused => "the agent that created this socket has ended; start it again",
        ErrorKind::PermissionDenied => {
            "the socket belongs to another user; run the command as that user, for example with `sudo -u USER`"
        }
        _ => "check that the agent is running",
    };
    let path = crate::terminal::secrets::hidden(&path.display().to_string());
    Failure::new(Code::Unreachable, format_args!("cannot reach an agent at {path}: {error}")).advise(advice)
}

/// Returns the failure for a socket of another user in a folder where every user can create one. That user may be
/// trying to receive requests that are meant for an agent.
fn strange(path: &Path, user: u32) -> Failure {
    let cause = format!("{} is a socket of user {user}, in a folder where every user can create one", path.display());
    Failure::new(Code::Unreachable, cause).advise(format_args!(
        "run the command as that user, with `sudo -u '#{user}'`, or start the agent with --control in another folder"
    ))
}

/// Returns the control socket to use if the user named none. This is an error unless exactly one agent can be reached.
fn only_socket(folders: &[PathBuf]) -> Result<PathBuf, Failure> {
    let found = sockets::find(folders, ANSWER_WITHIN);
    let alive: Vec<&PathBuf> = found.iter().filter(|found| found.error.is_none()).map(|found| &found.path).collect();
    let foreign = found.iter().find(|found| found.error == Some(ErrorKind::PermissionDenied));
    match (&alive[..], foreign) {
        ([one], _) => Ok((*one).clone()),
        ([], Some(foreign)) => Err(unreachable(&foreign.path, &ErrorKind::PermissionDenied.into())),
        ([], None) => {
            let folders: Vec<String> = folders.iter().map(|folder| folder.display().to_string()).collect();
            let cause = format!("no agent has a control socket in {}", folders.join(" or "));
            let start = "start one with `bruit agent`, or name its socket with --control or BRUIT_CONTROL";
            Err(Failure::new(Code::Unreachable, cause).advise(service::advice().unwrap_or(start)))
        }
        ([_, ..], _) => {
            let list: Vec<String> = alive.iter().map(|p| format!("--control {}", p.display())).collect();
            Err(Failure::new(Code::Unreachable, format_args!("{} agents run here; choose one:", alive.len()))
                .advise(list.join("\n  ")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_exactly() {
        for text in ["1.25e32", "1.2500000000000001e32", "0.30000000000000004", "2.2250738585072011e-308"] {
            let exact: f64 = text.parse().expect("a number");
            assert_eq!(parse::<f64>(text).expect("a number").to_bits(), exact.to_bits(), "{text}");
        }
    }
}
