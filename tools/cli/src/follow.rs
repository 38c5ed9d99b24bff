//! Prints the lines of a subscription until a count or a timeout is reached, for `events`, `subscribe` and `watch`.

use std::time::{Duration, Instant};

use bruit_agent::protocol::{Client, Next, event};
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

/// Whether this is the last line of an agent that has left the cluster.
pub fn is_farewell(line: &str) -> bool {
    #[derive(serde::Deserialize)]
    struct Head<'a> {
        event: &'a str,
    }
    line.contains(event::ENDED) && serde_json::from_str(line).is_ok_and(|head: Head<'_>| head.event == event::ENDED)
}

/// The options `--count` and `--timeout` of a command, with the time at which the timeout ends.
pub struct Limits {
    count: Option<u64>,
    timeout: Option<humantime::Duration>,
    end: Option<Instant>,
}

impl Limits {
    /// Starts the timeout.
    pub fn start(count: Option<u64>, timeout: Option<humantime::Duration>) -> Self {
        Self { count, timeout, end: timeout.map(|time| Instant::now() + *time) }
    }

    /// Passes each line to `show`, which returns whether the line counts. Returns how many have counted.
    /// It is no failure that the agent leaves the cluster, unless the count has not been reached.
    pub fn follow(&self, client: &mut Client, show: impl Fn(&str) -> Result<bool, Failure>) -> Result<u64, Failure> {
        let mut seen = 0;
        while let Some(patience) = self.patience(seen) {
            match client.next_within(patience)? {
                Next::Line(line) if is_farewell(&line) => return self.on_farewell(client).map(|()| seen),
                Next::Line(line) => seen += u64::from(show(&line)?),
                Next::Closed => return Err(client.closed()),
                Next::Nothing => break,
            }
        }
        Ok(seen)
    }

    /// Returns how long to wait for more after `seen` items, or `None` if a limit is reached.
    pub fn patience(&self, seen: u64) -> Option<Option<Duration>> {
        let patience = self.end.map(|end| end.saturating_duration_since(Instant::now()));
        (!self.is_complete(seen) && patience != Some(Duration::ZERO)).then_some(patience)
    }

    /// Whether the count is reached.
    pub fn is_complete(&self, seen: u64) -> bool {
        self.count == Some(seen)
    }

    /// Fails if a count was given, for an agent that has left the cluster before it was reached.
    pub fn on_farewell(&self, client: &Client) -> Result<(), Failure> {
        if self.count.is_some() { Err(client.closed()) } else { Ok(()) }
    }

    /// Fails if the timeout has ended before the count was reached. `noun` names the counted items.
    pub fn require_count(&self, seen: u64, noun: &str) -> Result<(), Failure> {
        let (Some(count), Some(timeout)) = (self.count.filter(|count| *count != seen), self.timeout) else {
            return Ok(());
        };
        Err(Failure::new(
            Code::NotMet,
            format_args!("received {} and not {count} within {timeout}", output::count(seen, noun)),
        ))
    }
}
