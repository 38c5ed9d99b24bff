//! A process of another system, with the lines that it prints.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;

use super::PATIENCE;
use crate::folder::Folder;
use crate::interrupt;

/// The file that takes the standard error of a process.
const ERRORS: &str = "errors";

/// A running program. Dropping this value kills it.
pub(crate) struct Process {
    child: Child,
    /// The lines of its standard output, each with the time of its arrival.
    pub lines: Receiver<(Instant, String)>,
    folder: Folder,
}

impl Process {
    /// Starts a program, and waits until it prints a line that contains `started`.
    pub(super) fn start(command: &mut Command, started: &str) -> Result<Self, Failure> {
        let process = Self::spawn(command)?;
        process.wait_for(started).map(|()| process)
    }

    pub(crate) fn spawn(command: &mut Command) -> Result<Self, Failure> {
        let folder = Folder::make("lab-peer")?;
        let errors = File::create(folder.path().join(ERRORS)).map_err(Failure::doing(folder.path().display()))?;
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).spawn();
        let mut child = spawned.map_err(Failure::doing(command.get_program().to_string_lossy()))?;
        let (out, (sender, lines)) = (child.stdout.take(), channel());
        let process = Self { child, lines, folder };
        let read = move || {
            let mut lines = out.into_iter().flat_map(|out| BufReader::new(out).lines()).map_while(Result::ok);
            lines.try_for_each(|line| sender.send((Instant::now(), line)))
        };
        std::thread::Builder::new().spawn(read).map_err(Failure::doing("starting a thread"))?;
        Ok(process)
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Writes a line to the standard input.
    pub(super) fn tell(&self, line: &str) -> Result<(), Failure> {
        let write = |mut stdin: &std::process::ChildStdin| stdin.write_all(format!("{line}\n").as_bytes());
        self.child.stdin.iter().try_for_each(write).map_err(|_| self.ended(""))
    }

    /// Skips all lines up to one that contains this text.
    pub(super) fn wait_for(&self, text: &str) -> Result<(), Failure> {
        self.find(PATIENCE, |line| line.contains(text).then_some(()))
    }

    /// Skips all lines up to one that `parse` accepts.
    pub(crate) fn find<T>(&self, within: Duration, parse: impl Fn(&str) -> Option<T>) -> Result<T, Failure> {
        let (began, mut last) = (Instant::now(), String::new());
        while began.elapsed() < within {
            interrupt::check()?;
            match self.lines.recv_timeout(Duration::from_millis(250)) {
                Ok((_, line)) => match parse(&line) {
                    Some(found) => return Ok(found),
                    None => last = line,
                },
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(self.ended(&last)),
            }
        }
        Err(Failure::because(format_args!("a process has not answered within {} s", within.as_secs())))
    }

    fn ended(&self, last_line: &str) -> Failure {
        let errors = fs::read_to_string(self.folder.path().join(ERRORS)).unwrap_or_default();
        let said = format!("{last_line} {errors}");
        Failure::because(format_args!(
            "a process has ended too early. Is it the right program? It said: {:?}",
            said.trim()
        ))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails only if the process has already ended.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
