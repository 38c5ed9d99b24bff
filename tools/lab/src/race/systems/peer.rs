//! A process of another system, with the lines that it prints.

use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use bruit_agent::terminal::failure::Failure;

use super::PATIENCE;
use crate::interrupt;
use crate::process::Process;

/// A running program that is controlled by lines of text. Dropping this value kills it.
pub(crate) struct Peer {
    pub process: Process,
    /// The lines of its standard output, each with the time of its arrival.
    pub lines: Receiver<(Instant, String)>,
}

impl Peer {
    /// Starts a program, and waits until it prints a line that contains `started`.
    pub(super) fn start(command: &mut Command, started: &str) -> Result<Self, Failure> {
        let peer = Self::spawn(command)?;
        peer.wait_for(started).map(|()| peer)
    }

    pub(crate) fn spawn(command: &mut Command) -> Result<Self, Failure> {
        let (sender, lines) = channel();
        let process = Process::spawn(command.stdin(Stdio::piped()), move |at, line| {
            if let Some(line) = line {
                // This fails only if the process has been killed.
                let _ = sender.send((at, line));
            }
        })?;
        Ok(Self { process, lines })
    }

    /// Writes a line to the standard input.
    pub(super) fn tell(&self, line: &str) -> Result<(), Failure> {
        self.process.tell(line).map_err(|_| self.ended(""))
    }

    /// Skips all lines up to one that contains this text.
    pub(super) fn wait_for(&self, text: &str) -> Result<(), Failure> {
        self.find(PATIENCE, |line| line.contains(text).then_some(()))
    }

    /// Skips all lines up to one that `parse` accepts.
    pub(crate) fn find<T>(&self, within: Duration, parse: impl Fn(&str) -> Option<T>) -> Result<T, Failure> {
        self.find_timed(within, parse).map(|(_, found)| found)
    }

    /// Like [`Peer::find`], but also returns when the line has arrived.
    pub(super) fn find_timed<T>(
        &self,
        within: Duration,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<(Instant, T), Failure> {
        let (began, mut last) = (Instant::now(), String::new());
        while began.elapsed() < within {
            interrupt::check()?;
            match self.lines.recv_timeout(Duration::from_millis(250)) {
                Ok((at, line)) => match parse(&line) {
                    Some(found) => return Ok((at, found)),
                    None => last = line,
                },
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(self.ended(&last)),
            }
        }
        Err(Failure::because(format_args!("a process has not answered within {} s", within.as_secs())))
    }

    fn ended(&self, last_line: &str) -> Failure {
        let said = format!("{last_line} {}", self.process.errors());
        Failure::because(format_args!(
            "a process has ended too early. Is it the right program? It said: {:?}",
            said.trim()
        ))
    }
}
