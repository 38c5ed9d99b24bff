//! Prints the lines of a subscription until a count or a timeout is reached, for `events`, `subscribe` and `watch`.

use std::time::{Duration, Instant};

use bruit_agent::protocol::{Client, Next};
use bruit_terminal::failure::{Code, Failure};
use bruit_terminal::output;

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
    pub fn follow(&self, client: &mut Client, show: impl Fn(&str) -> Result<bool, Failure>) -> Result<u64, Failure> {
        let mut seen = 0;
        while self.count != Some(seen) {
            let patience = self.end.map(|end| end.saturating_duration_since(Instant::now()));
            if patience == Some(Duration::ZERO) {
                break;
            }
            match client.next_within(patience)? {
                Next::Line(line) => seen += u64::from(show(&line)?),
                Next::Closed => return Err(client.closed()),
                Next::Nothing => break,
            }
        }
        Ok(seen)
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
