//! Finds the rounds that take too much processor time, and the job that has taken most of it.
//!
//! The clock would also count the time for which the host runs other threads, which is no fault of a job. But reading
//! the processor time is a system call. So it is read at most once in a millisecond, after the round has sent its
//! datagrams, and after a job that has taken that long by the clock.

use core::time::Duration;

use crate::events::Notice;
use crate::types::{Instant, Span};

/// A round is long if it takes more than this. With fast suspicion, it then delays a ping.
const LONG: Span = Span::millis(10);
/// The time between two readings of the processor time. It is also the most by which a round is overestimated.
const READ_EVERY: Span = Span::millis(1);
/// Long rounds are reported when they add up to this, so that a single one of little harm is only counted.
const REPORTED_FROM: Span = Span::millis(100);
/// The pause after the first notice. It doubles with each further one.
const FIRST_PAUSE: Span = Span::secs(10);
const PAUSE_MAX: Span = Span::secs(600);

/// A part of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    Receiving,
    Timers,
    Calls,
    Publishing,
    Snapshot,
    Sending,
    Views,
    Statistics,
}

impl Job {
    const fn name(self) -> &'static str {
        match self {
            Self::Receiving => "receiving",
            Self::Timers => "timers",
            Self::Calls => "calls",
            Self::Publishing => "publishing",
            Self::Snapshot => "snapshot",
            Self::Sending => "sending",
            Self::Views => "views",
            Self::Statistics => "statistics",
        }
    }
}

/// Measures the jobs of one round. Only a job that has had something to do ends a lap.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Laps {
    /// The end of the last lap.
    pub ended: Instant,
    longest: (Span, Job),
    processor_time: ProcessorTime,
}

impl Laps {
    pub(crate) const fn new(began: Instant, processor_time: ProcessorTime) -> Self {
        Self { ended: began, longest: (Span::ZERO, Job::Receiving), processor_time }
    }

    /// Notes that a job has ended.
    pub(crate) fn end(&mut self, now: Instant, job: Job) {
        let mut took = now.since(core::mem::replace(&mut self.ended, now));
        if took > READ_EVERY
            && let Some(used) = self.processor_time.refresh(now)
        {
            took = took.min(used);
        }
        if took > self.longest.0 {
            self.longest = (took, job);
        }
    }

    /// Returns the job of the longest lap.
    pub(crate) const fn longest(&self) -> Job {
        self.longest.1
    }
}

/// The processor time of an event loop's thread.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessorTime {
    read: fn() -> Duration,
    /// The last reading, and when it was made.
    last: Option<(Instant, Duration)>,
}

impl ProcessorTime {
    pub(crate) const fn new(read: fn() -> Duration) -> Self {
        Self { read, last: None }
    }

    /// Reads the processor time unless the last reading is recent. Returns the processor time since that reading.
    pub(crate) fn refresh(&mut self, now: Instant) -> Option<Span> {
        if self.last.is_some_and(|(at, _)| now.since(at) < READ_EVERY) {
            return None;
        }
        let used = (self.read)();
        self.last.replace((now, used)).map(|(_, before)| used.saturating_sub(before).into())
    }

    /// Notes the end of a round. Returns its processor time if it was long.
    pub(crate) fn end_round(&mut self, began: Instant, now: Instant) -> Option<Span> {
        Some(self.refresh(now)?.min(now.since(began))).filter(|took| *took > LONG)
    }
}

/// The long rounds of a node that were not reported yet.
#[derive(Debug)]
pub(crate) struct LongRounds {
    count: u32,
    sum: Span,
    longest: (Span, Job),
    not_before: Instant,
    pause: Span,
}

impl LongRounds {
    pub(crate) const NONE: Self = Self {
        count: 0,
        sum: Span::ZERO,
        longest: (Span::ZERO, Job::Receiving),
        not_before: Instant::ZERO,
        pause: FIRST_PAUSE,
    };

    /// Notes a long round. Returns a notice if one is due.
    pub(crate) fn note(&mut self, now: Instant, took: Span, job: Job) -> Option<Notice> {
        (self.count, self.sum) = (self.count.saturating_add(1), self.sum + took);
        if took > self.longest.0 {
            self.longest = (took, job);
        }
        if self.sum < REPORTED_FROM || now < self.not_before {
            return None;
        }
        let next = Self { not_before: now + self.pause, pause: PAUSE_MAX.min(self.pause * 2), ..Self::NONE };
        let Self { count, longest: (longest, job), .. } = core::mem::replace(self, next);
        Some(Notice::LongRounds { count, longest, job: job.name() })
    }
}

#[cfg(test)]
mod tests {
    use core::cell::Cell;

    use super::*;

    thread_local! {
        static USED_MS: Cell<u64> = const { Cell::new(0) };
        static READINGS: Cell<u32> = const { Cell::new(0) };
    }

    fn read() -> Duration {
        READINGS.set(READINGS.get() + 1);
        Duration::from_millis(USED_MS.get())
    }

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn a_round_is_long_by_processor_time_and_by_the_clock() {
        let cases = [
            (10, 10, None, "it is at the threshold"),
            (11, 11, Some(11), "it is above it"),
            (500, 2, None, "the host has run other threads"),
            (500, 20, Some(20), "only the processor time counts"),
            (2, 500, None, "the thread has worked outside of the round"),
        ];
        for (clock, used, expected, reason) in cases {
            let mut time = ProcessorTime::new(read);
            USED_MS.set(7_000);
            assert_eq!(time.refresh(at(0)), None);
            USED_MS.set(7_000 + used);
            let took = time.end_round(at(1_000), at(1_000 + clock));
            assert_eq!(took, expected.map(Span::millis), "{reason}");
        }
    }

    #[test]
    fn short_rounds_read_the_processor_time_once_in_a_millisecond() {
        let mut time = ProcessorTime::new(read);
        for nth in 0..1_000 {
            let began = Instant::ZERO + Span::micros(10 * nth);
            assert_eq!(time.end_round(began, began + Span::micros(10)), None);
        }
        assert_eq!(READINGS.get(), 10);
    }

    #[test]
    fn a_job_that_has_waited_for_a_core_is_not_the_longest() {
        let mut time = ProcessorTime::new(read);
        time.refresh(at(0));
        let mut laps = Laps::new(at(0), time);
        for (ended, used, job) in [(20, 20, Job::Receiving), (500, 21, Job::Views)] {
            USED_MS.set(used);
            laps.end(at(ended), job);
        }
        assert_eq!(laps.longest(), Job::Receiving);
    }

    #[test]
    fn notices_name_the_longest_round_at_growing_intervals() {
        let mut rounds = LongRounds::NONE;
        assert_eq!(rounds.note(at(0), Span::millis(60), Job::Views), None, "they add up to too little");
        let first = Notice::LongRounds { count: 2, longest: Span::millis(60), job: "views" };
        assert_eq!(rounds.note(at(0), Span::millis(40), Job::Timers), Some(first));
        let reported = (1..=70).filter(|second| rounds.note(at(1_000 * second), REPORTED_FROM, Job::Calls).is_some());
        assert!(reported.eq([10, 30, 70]));
    }
}
