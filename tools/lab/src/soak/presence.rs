//! Records when one instance of an agent was active: from the start of its process to its end, without its pauses. All
//! times count from the start of the soak test.

use std::time::Duration;

/// The times at which one instance of an agent was active.
#[derive(Clone, Debug, Default)]
pub struct Presence {
    started: Duration,
    /// The pauses with their begin and end, in order. Only the last one may have no end yet.
    pauses: Vec<(Duration, Option<Duration>)>,
    ended: Option<Duration>,
}

impl Presence {
    /// Creates the record of an agent that starts now.
    #[must_use]
    pub fn new(now: Duration) -> Self {
        Self { started: now, ..Self::default() }
    }

    /// Records that the process is paused.
    pub fn pause(&mut self, now: Duration) {
        self.pauses.push((now, None));
    }

    /// Records that the process continues.
    pub fn resume(&mut self, now: Duration) {
        if let Some((_, end @ None)) = self.pauses.last_mut() {
            *end = Some(now);
        }
    }

    /// Records that the process has ended.
    pub fn end(&mut self, now: Duration) {
        self.ended.get_or_insert(now);
    }

    /// Whether the process has ended.
    #[must_use]
    pub const fn has_ended(&self) -> bool {
        self.ended.is_some()
    }

    /// Returns when the process started.
    #[must_use]
    pub const fn started(&self) -> Duration {
        self.started
    }

    /// Returns the moments at which the process started or continued.
    fn beginnings(&self) -> impl Iterator<Item = Duration> + '_ {
        self.pauses.iter().filter_map(|(_, end)| *end).chain([self.started])
    }

    /// Returns how long the process ran between two moments.
    #[must_use]
    pub fn running_time(&self, from: Duration, to: Duration) -> Duration {
        let (from, to) = (from.max(self.started), self.ended.map_or(to, |ended| ended.min(to)));
        let paused =
            |(begin, end): &(Duration, Option<Duration>)| end.unwrap_or(to).min(to).saturating_sub((*begin).max(from));
        to.saturating_sub(from).saturating_sub(self.pauses.iter().map(paused).sum())
    }

    /// Whether the process ran without interruption between two moments.
    #[must_use]
    pub fn ran_throughout(&self, from: Duration, to: Duration) -> bool {
        self.started <= from && self.running_time(from, to) == to.saturating_sub(from)
    }
}

/// Whether all of these ran at the same time, for `length` without interruption, between two moments.
#[must_use]
pub fn ran_together(all: &[&Presence], from: Duration, to: Duration, length: Duration) -> bool {
    let beginnings = all.iter().flat_map(|presence| presence.beginnings()).chain([from]);
    let mut fitting = beginnings.filter(|begin| from <= *begin && *begin + length <= to);
    fitting.any(|begin| all.iter().all(|presence| presence.ran_throughout(begin, begin + length)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn running_time_excludes_pauses() {
        let mut presence = Presence::new(s(10));
        presence.pause(s(20));
        assert_eq!(presence.running_time(s(0), s(30)), s(10));
        presence.resume(s(25));
        presence.end(s(40));
        assert_eq!(presence.running_time(s(0), s(100)), s(25));
        assert_eq!(presence.running_time(s(22), s(30)), s(5));
        assert!(presence.ran_throughout(s(25), s(40)) && presence.ran_throughout(s(10), s(20)));
        assert!(!presence.ran_throughout(s(9), s(12)), "it had not started");
        assert!(!presence.ran_throughout(s(18), s(21)), "it was paused");
        assert!(!presence.ran_throughout(s(39), s(41)), "it had ended");
    }
}
