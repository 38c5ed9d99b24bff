//! Runs bruit beside other systems, on the same machine in the same minutes.
//!
//! ```text
//! membership, bursts, messages, embedded,   the parts of the race; each returns tables
//! rates, libraries
//! streams                                   the measurements that `messages` and `embedded` share
//! systems/                                  starts bruit, Serf, NATS and Zenoh, and acts as their clients
//! table                                     figures of several systems, and which one leads
//! pages, headlines                          the measured blocks of the documents, and the one in the README
//! ```

pub(crate) mod bursts;
pub(crate) mod embedded;
mod headlines;
pub(crate) mod libraries;
pub(crate) mod membership;
pub(crate) mod messages;
pub(crate) mod pages;
pub(crate) mod rates;
pub(crate) mod streams;
pub(crate) mod systems;
pub(crate) mod table;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;

use crate::interrupt;
use systems::{Program, System};

/// The length of each payload in bytes.
const SIZE: usize = 64;

/// The things that all parts share.
pub(crate) struct Race {
    /// The systems that are installed.
    pub programs: BTreeMap<System, Program>,
    /// How often a measurement is repeated.
    pub runs: usize,
    /// The length of a long measurement.
    pub seconds: u64,
    pub progress: Line,
    /// The measurements that have failed, and the counts of bruit that are not as promised.
    pub broken: Vec<String>,
}

impl Race {
    /// Returns those of these systems that are installed.
    fn installed(&self, systems: &[System]) -> Vec<(System, Program)> {
        systems.iter().filter_map(|system| Some((*system, self.programs.get(system)?.clone()))).collect()
    }

    fn medians(&self) -> String {
        if self.runs == 1 { "One run".to_owned() } else { format!("Medians of {} runs", self.runs) }
    }

    /// Returns a sentence that names the versions of the peers, or that they were not run.
    fn versions(&self, peers: &[System]) -> String {
        let one = |peer: &System| match self.programs.get(peer) {
            Some(program) => format!("{} reports `{}`.", peer.name(), program.version),
            None => format!("{} was not run.", peer.name()),
        };
        peers.iter().map(one).collect::<Vec<_>>().join(" ")
    }

    /// Waits, and shows the reason.
    fn pause(&self, time: Duration, what: impl Display) -> Result<(), Failure> {
        interrupt::sleep(time, |_| self.progress.show(format_args!("{what}")))
    }

    /// Notes a failure, so that the race can go on without this one measurement. Fails only on Ctrl-C.
    pub(crate) fn survive<T>(&mut self, what: impl Display, result: Result<T, Failure>) -> Result<Option<T>, Failure> {
        interrupt::check()?;
        Ok(result.map_err(|failure| self.broken.push(format!("{what}: {failure}"))).ok())
    }

    /// Notes if bruit has not delivered each message exactly once. The losses of other systems are only results.
    fn judge(&mut self, system: System, what: impl Display, outcome: &crate::burst::Outcome) {
        let (missing, unexpected) = (outcome.missing(), outcome.unexpected);
        if system.is_bruit() && missing + unexpected > 0 {
            self.broken.push(format!("{what}: {missing} deliveries are missing, and {unexpected} were not expected"));
        }
    }
}
