//! Publishes the rumors of a load test on a schedule. A late rumor does not postpone the later ones.

use std::time::{Duration, Instant};

use bruit::net::CommandError;
use bruit::{Refusal, RumorId};
use serde::{Deserialize, Serialize};

/// The longest pause that a publisher can make up for, however short the load test is. A busy machine may not run the
/// publisher for a moment.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Rumors at even intervals. All times count from the start of the load test.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    /// The number of rumors.
    pub rumors: u64,
    /// The rumors in a second, at least 1.
    pub rate: u32,
}

impl Schedule {
    /// Returns the scheduled time of the `n`th rumor, counted from 0.
    #[inline]
    fn due(self, n: u64) -> Duration {
        Duration::try_from_secs_f64(n as f64 / f64::from(self.rate)).unwrap_or(Duration::MAX)
    }

    /// Returns the time at which all remaining rumors are given up.
    fn deadline(self) -> Duration {
        self.due(self.rumors).saturating_mul(2).saturating_add(PAUSE_MAX)
    }
}

/// A rumor whose time has come.
#[derive(Clone, Copy, Debug)]
pub struct Due {
    /// Its number, counted from 0.
    pub number: u64,
    /// Its scheduled time.
    pub at: Duration,
}

/// The progress of a publisher in a load test. An agent that publishes sends it to its client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The schema version: 1.
    pub schema: u32,
    /// Whether the publisher has finished, so that no further report of its progress follows.
    pub over: bool,
    /// How many rumors were published.
    pub published: u64,
    /// How many rumors the node refused.
    pub refused: u64,
    /// The reason for the first refusal.
    pub refused_because: Option<String>,
    /// How many rumors were given up, because publishing took more than twice as long as scheduled.
    pub given_up: u64,
    /// The longest delay in microseconds from the scheduled time of a rumor to its publication.
    pub latest_us: u64,
    /// The sequence number of the last rumor that was published.
    pub last: u64,
}

impl Published {
    /// Returns how many rumors are published or refused.
    pub const fn offered(&self) -> u64 {
        self.published + self.refused
    }

    /// Returns the sum of the counts of two publishers. It has the last sequence number of this one.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            over: self.over && other.over,
            published: self.published + other.published,
            refused: self.refused + other.refused,
            refused_because: self.refused_because.or(other.refused_because),
            given_up: self.given_up + other.given_up,
            latest_us: self.latest_us.max(other.latest_us),
            ..self
        }
    }

    /// Counts a rumor that the node has refused. Keeps the first reason.
    pub fn refuse(&mut self, why: impl ToString) {
        self.refused += 1;
        self.refused_because.get_or_insert_with(|| why.to_string());
    }
}

/// Leads a publisher through a schedule. The next rumor is the first one that `done` does not count yet.
#[derive(Debug)]
pub struct Pacer {
    schedule: Schedule,
    start: Instant,
    /// The counts so far.
    pub done: Published,
}

impl Pacer {
    /// Begins a schedule whose first rumor is due at `start`.
    pub fn new(schedule: Schedule, start: Instant) -> Self {
        Self { schedule, start, done: Published { schema: 1, ..Published::default() } }
    }

    /// Whether every rumor is published, refused or given up.
    const fn is_over(&self) -> bool {
        self.done.offered() + self.done.given_up >= self.schedule.rumors
    }

    /// Follows the schedule for so long, and calls `publish` for each rumor when it is due. While the node's queue is
    /// full, the rumor stays due.
    ///
    /// # Errors
    /// If the node has ended, or will refuse all rumors.
    pub fn publish_for(
        &mut self,
        time: Duration,
        mut publish: impl FnMut(Due) -> Result<RumorId, CommandError>,
    ) -> Result<(), CommandError> {
        let (end, deadline) = (self.start.elapsed() + time, self.schedule.deadline());
        while !self.is_over() {
            let (number, now) = (self.done.offered(), self.start.elapsed());
            let at = self.schedule.due(number);
            if now >= end {
                break;
            } else if now > deadline {
                self.done.given_up = self.schedule.rumors - number;
            } else if now < at {
                std::thread::sleep(at.min(end) - now);
            } else {
                let delay = now - at;
                self.done.latest_us = self.done.latest_us.max(u64::try_from(delay.as_micros()).unwrap_or(u64::MAX));
                self.count(publish(Due { number, at }))?;
            }
        }
        self.done.over = self.is_over();
        Ok(())
    }

    /// Like [`Pacer::publish_for`], but ignores the schedule. Each rumor is due when the node has taken the one before,
    /// until `end` after the start.
    ///
    /// # Errors
    /// As [`Pacer::publish_for`].
    pub fn flood_for(
        &mut self,
        time: Duration,
        end: Duration,
        mut publish: impl FnMut(Due) -> Result<RumorId, CommandError>,
    ) -> Result<(), CommandError> {
        let mut at = self.start.elapsed();
        let pause = end.min(at + time);
        while at < pause {
            match publish(Due { number: self.done.offered(), at }) {
                // Backpressure sets the pace.
                Err(CommandError::Refused(Refusal::RumorsWait { .. })) => std::thread::yield_now(),
                result => self.count(result)?,
            }
            at = self.start.elapsed();
        }
        self.done.over = at >= end;
        Ok(())
    }

    fn count(&mut self, result: Result<RumorId, CommandError>) -> Result<(), CommandError> {
        match result {
            Ok(id) => (self.done.published, self.done.last) = (self.done.published + 1, id.sequence),
            Err(CommandError::QueueFull) => {}
            Err(error @ CommandError::Stopped) => return Err(error),
            Err(error @ CommandError::Refused(Refusal::RumorsWait { .. })) => self.done.refuse(error),
            // The load is not the reason, so the node would refuse all later rumors too.
            Err(error) if self.done.published == 0 => return Err(error),
            Err(error) => self.done.refuse(error),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bruit::Class;

    use super::*;

    #[test]
    fn only_backpressure_may_refuse_the_first_rumor() {
        let backpressure = CommandError::Refused(Refusal::RumorsWait { class: Class::Urgent, retained: 1 });
        let hopeless = CommandError::Refused(Refusal::NotJoined);
        let mut pacer = Pacer::new(Schedule { rumors: 3, rate: 1_000 }, Instant::now());
        let (mut errors, mut numbers) = ([backpressure, CommandError::QueueFull, hopeless].into_iter(), Vec::new());
        let result = pacer.publish_for(Duration::from_secs(60), |due| {
            numbers.push(due.number);
            Err(errors.next().expect("the third error ends the load"))
        });
        assert_eq!((result, numbers, pacer.done.refused), (Err(hopeless), vec![0, 1, 1], 1));
    }

    #[test]
    fn endless_schedules_have_no_deadline() {
        assert_eq!(Schedule { rumors: u64::MAX, rate: 1 }.deadline(), Duration::MAX);
    }
}
