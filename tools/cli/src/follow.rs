//! Prints the lines of a subscription until a count or a timeout is reached, for `events`, `subscribe` and `watch`.

use std::time::{Duration, Instant};

use bruit_agent::protocol::{Client, Next, event};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output;

use crate::time::Time;

/// The lines that have waited for a slow reader end with a pause of this length, or after [`BACKLOG_WITHIN`].
const BACKLOG_PAUSE: Duration = Duration::from_millis(100);
const BACKLOG_WITHIN: Duration = Duration::from_secs(1);

/// Reads the lines that wait, because the timeout has ended while the command was printing.
fn read_backlog(client: &mut Client) -> Vec<Result<Next, Failure>> {
    let (began, mut lines) = (Instant::now(), Vec::new());
    while matches!(lines.last(), None | Some(Ok(Next::Line(_)))) && began.elapsed() < BACKLOG_WITHIN {
        lines.push(client.next_within(Some(BACKLOG_PAUSE)));
    }
    lines
}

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
    timeout: Option<Time>,
    end: Option<Instant>,
}

impl Limits {
    /// Starts the timeout.
    pub fn start(count: Option<u64>, timeout: Option<Time>) -> Self {
        Self { count, timeout, end: timeout.map(|time| Instant::now() + *time) }
    }

    /// Passes each line to `show`, which returns whether the line counts. Returns how many have counted.
    /// It is no failure that the agent leaves the cluster, unless the count has not been reached.
    pub fn follow(&self, client: &mut Client, show: impl Fn(&str) -> Result<bool, Failure>) -> Result<u64, Failure> {
        let (mut seen, mut backlog) = (0, None);
        while !self.is_complete(seen) {
            let next = match self.patience(seen) {
                Some(patience) => client.next_within(patience),
                None => {
                    backlog.get_or_insert_with(|| read_backlog(client).into_iter()).next().unwrap_or(Ok(Next::Nothing))
                }
            };
            match next? {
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
