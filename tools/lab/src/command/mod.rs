//! The measurements of `bruit-lab`, such as the race against other systems. Each has its own file here.

mod hosts;
mod race;
mod receive;
mod restart;
pub mod scrape;
mod soak;
pub mod strangers;
mod suspect;
pub mod swarm;

use std::time::Duration;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;

use crate::cluster::Cluster;
use crate::report::Report;
use crate::watch::Watch;
use crate::{encryption, figures};

/// How long a cluster may take until all members see all others. After that the measurement gives up.
const JOIN_WITHIN: Duration = Duration::from_secs(120);

/// The measurements.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run agents with fast suspicion: their processor time and false suspicions, and time until all suspect a stopped one
    Suspect(suspect::Args),
    /// Run a load test among hosts in network namespaces (needs root), with loss and delay: ages, losses and bytes
    Hosts(hosts::Args),
    /// Run bruit beside Serf, NATS, Zenoh, foca and chitchat, and write the tables that compare them
    Race(race::Args),
    /// Send one node many rumors: the processor time that it takes to receive them, with one event loop and with
    /// several
    Receive(receive::Args),
    /// Restart an agent in a cluster with many keys, with and without a data folder: time until it is ready, and memory
    Restart(restart::Args),
    /// Run agents under random use and random faults for a long time, and check rumors, deaths, agreement and memory
    Soak(soak::Args),
    /// Fetch the metrics of an agent in a large cluster: time for each scrape, and allocations of its event loop
    Scrape(scrape::Args),
    /// Send an agent datagrams from strangers without the key: what it makes of them, and what each of them costs
    Strangers(strangers::Args),
}

impl Command {
    /// Runs the measurement, and ends everything that it has started.
    ///
    /// # Errors
    /// If the measurement is not possible or is interrupted.
    pub fn run(self) -> Result<Report, Failure> {
        match self {
            Self::Receive(_) if encryption::is_on() => {
                Err(Failure::because("`receive` writes its datagrams itself, and cannot encrypt them")
                    .advise("leave out --encrypt, or measure with `bruit load --flat-out`"))
            }
            Self::Soak(_) if !encryption::is_on() => {
                Err(Failure::because("`soak` always encrypts").advise("leave out --unsealed"))
            }
            Self::Suspect(args) => suspect::run(&args),
            Self::Hosts(args) => hosts::run(&args),
            Self::Race(args) => race::run(&args),
            Self::Receive(args) => receive::run(&args),
            Self::Restart(args) => restart::run(&args),
            Self::Soak(args) => soak::run(&args),
            Self::Scrape(args) => scrape::run(&args),
            Self::Strangers(args) => strangers::run(&args),
        }
    }
}

/// Parses the name of a profile.
fn profile(text: &str) -> Result<Profile, String> {
    Profile::from_name(text).ok_or_else(|| "one of lan, wan, local is expected".to_owned())
}

/// Returns a parser for a number of nodes that one machine can run.
fn nodes() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(2..=1_000)
}

/// Returns a parser for a number of event loops.
fn loops() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=1_000)
}

/// Returns a parser for a number of runs.
fn runs() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=1_000)
}

/// Returns a parser for a number of seconds, at most one hour.
fn seconds() -> RangedU64ValueParser<u64> {
    RangedU64ValueParser::new().range(1..=3_600)
}

/// Waits until all members see all others. Then waits for `settle` more, so that the traffic of the joins has ended.
fn join_all<C: Cluster>(watch: &mut Watch<C>, settle: Duration, progress: &Line) -> Result<(), Failure> {
    let joined = watch.until(JOIN_WITHIN, |views| {
        let (alive, all) = views.pairs_alive();
        progress.show(format_args!("joining: {alive} of {all} pairs see each other"));
        alive == all
    })?;
    if joined.is_none() {
        let (alive, all) = watch.views.pairs_alive();
        return Err(Failure::because(format_args!(
            "only {alive} of {all} pairs see each other alive {} s after the start",
            JOIN_WITHIN.as_secs()
        )));
    }
    watch.during(settle, |_, _| progress.show(format_args!("settling")))
}

/// Returns how long a cluster needs until every suspected member is cleared or declared dead, and all updates have been
/// sent.
fn settling(probe_interval: Duration) -> Duration {
    probe_interval * 2 + Duration::from_secs(2)
}

fn millis_of(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Formats a time for people, or `never` if there is none.
fn or_never(ms: Option<f64>) -> String {
    ms.map_or_else(|| "never".to_owned(), figures::millis)
}
