//! Starts the processes of a measurement, and ends them.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Instant;

use bruit_agent::terminal::failure::Failure;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::folder::Folder;

/// The file that takes the standard error of a process.
const ERRORS: &str = "errors";
/// The most lines of that file that a failure shows.
const ERRORS_SHOWN: usize = 20;

/// Returns a command that runs a program in a network namespace, or else in that of this process. The program has no
/// input, and none of the user's variables that would configure an agent.
pub fn command(namespace: Option<&str>, program: &Path) -> Command {
    let mut command = Command::new(program);
    if let Some(namespace) = namespace {
        // `ip netns exec` replaces itself by the program, which so keeps the process id.
        command = Command::new("ip");
        command.args(["netns", "exec", namespace]).arg(program);
    }
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().starts_with("BRUIT_") {
            command.env_remove(variable);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Runs a command to its end, and returns its output.
///
/// # Errors
/// The error output of a command that has failed.
pub fn output(command: &mut Command) -> Result<String, String> {
    let done = command.output().map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if done.status.success() { Ok(text(&done.stdout)) } else { Err(text(&done.stderr)) }
}

/// Starts a thread that passes each line of a stream to `on_line`, with the time of its arrival. At the end of the
/// stream, it passes `None`.
pub fn follow(
    stream: impl Read + Send + 'static,
    mut on_line: impl FnMut(Instant, Option<String>) + Send + 'static,
) -> Result<(), Failure> {
    let read = move || {
        for line in BufReader::new(stream).lines().map_while(Result::ok) {
            on_line(Instant::now(), Some(line));
        }
        on_line(Instant::now(), None);
    };
    std::thread::Builder::new().spawn(read).map(drop).map_err(Failure::doing("starting a thread"))
}

/// A running program. Dropping this value kills it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    folder: Folder,
}

impl Process {
    /// Starts a program, and [follows](follow) its standard output.
    pub fn spawn(
        command: &mut Command,
        on_line: impl FnMut(Instant, Option<String>) + Send + 'static,
    ) -> Result<Self, Failure> {
        let folder = Folder::make("lab")?;
        let errors = File::create(folder.path().join(ERRORS)).map_err(Failure::doing(folder.path().display()))?;
        let spawned = command.stdout(Stdio::piped()).stderr(errors).spawn();
        let child = spawned.map_err(Failure::doing(command.get_program().to_string_lossy()))?;
        let mut process = Self { child, folder };
        follow(process.child.stdout.take().expect("it is a pipe"), on_line)?;
        Ok(process)
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) -> Result<(), Failure> {
        let pid = i32::try_from(self.pid()).map_err(Failure::doing("a process id"))?;
        kill(Pid::from_raw(pid), signal).map_err(Failure::doing(format_args!("{signal} to process {pid}")))
    }

    /// Writes a line to the standard input, if that is a pipe.
    pub fn tell(&self, line: &str) -> io::Result<()> {
        self.child.stdin.as_ref().map_or(Ok(()), |mut stdin| stdin.write_all(format!("{line}\n").as_bytes()))
    }

    /// Returns how the process has ended, or `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the process is a child of this one")
    }

    /// Returns the last lines of the standard error.
    pub fn errors(&self) -> String {
        let errors = fs::read_to_string(self.folder.path().join(ERRORS)).unwrap_or_default();
        let lines: Vec<&str> = errors.trim().lines().collect();
        lines[lines.len().saturating_sub(ERRORS_SHOWN)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails only if the process has already ended.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
