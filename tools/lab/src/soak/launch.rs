//! Starts one instance of an agent in a soak test, and passes on its log and its rumors.

use std::path::Path;
use std::sync::mpsc::Sender;
use std::time::Instant;

use bruit_agent::terminal::failure::Failure;
use serde_json::{Value, json};

use crate::agent::{AgentProcess, Launch};
use crate::process;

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

/// Starts an agent with this configuration file, and subscribes to all rumors.
///
/// # Errors
/// If the agent does not start.
pub fn start(
    launch: &Launch<'_>,
    config: &Path,
    instance: usize,
    reports: &Sender<Report>,
) -> Result<AgentProcess, Failure> {
    let on_log = reporter(instance, "log", reports);
    let mut agent = AgentProcess::start(launch, |command| command.arg("--config").arg(config), on_log)?;
    // Wait until the agent takes requests.
    agent.ask(&json!({ "cmd": "info" }))?;
    let subscription = agent.subscribe().map_err(Failure::doing("subscribing"))?;
    let report = reporter(instance, "subscription", reports);
    process::follow(subscription, move |at, line| {
        report(at, line.map(|line| serde_json::from_str(&line).unwrap_or_default()));
    })?;
    Ok(agent)
}

/// Returns a function that reports the lines of a stream. It reports the end too, so that the journal tells a closed
/// subscription from rumors that have not arrived.
fn reporter(
    instance: usize,
    stream: &'static str,
    reports: &Sender<Report>,
) -> impl Fn(Instant, Option<Value>) + use<> {
    let reports = reports.clone();
    move |at, line| {
        let line = line.unwrap_or_else(|| json!({ "event": "closed", "stream": stream }));
        // This fails only if the test has ended.
        let _ = reports.send(Report { instance, at, line });
    }
}
