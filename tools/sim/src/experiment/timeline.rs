//! Records a value at regular intervals during an experiment, and summarizes it over several runs.

use bruit::{Instant, Span};

use super::millis;

/// The recorded value at one moment, summarized over all runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Moment {
    /// Milliseconds since the beginning of the timeline.
    pub ms: f64,
    /// The mean over the runs.
    pub mean: f64,
    /// The smallest value of any run.
    pub min: f64,
    /// The largest value of any run.
    pub max: f64,
}

/// The recorded values of one run.
#[derive(Clone, Debug)]
pub(super) struct Timeline {
    begin: Instant,
    /// The interval between two values.
    every: Span,
    values: Vec<f64>,
}

impl Timeline {
    /// Creates an empty timeline. The first value is due at `begin`, and the next ones at intervals of `every`.
    pub fn new(begin: Instant, every: Span) -> Self {
        Self { begin, every, values: Vec::new() }
    }

    /// Records the result of `value` if the next value is due. Call this at least once per interval, because each call
    /// records at most one value.
    pub fn record_if_due(&mut self, now: Instant, value: impl FnOnce() -> f64) {
        if now.since(self.begin) >= self.every * self.values.len() as u32 {
            self.values.push(value());
        }
    }

    /// Records the last value of the run, whether it is due or not.
    pub fn end(&mut self, value: f64) {
        self.values.push(value);
    }

    /// Summarizes several runs. If a run ended earlier than others, its last value is used for the rest of the time.
    pub fn over(timelines: &[&Self]) -> Vec<Moment> {
        let longest = timelines.iter().map(|timeline| timeline.values.len()).max().unwrap_or(0);
        let moment = |nth: usize| {
            let values = || timelines.iter().filter_map(|run| run.values.get(nth).or(run.values.last()).copied());
            Moment {
                ms: timelines.first().map_or(0.0, |timeline| millis(timeline.every) * nth as f64),
                mean: values().sum::<f64>() / values().count() as f64,
                min: values().fold(f64::INFINITY, f64::min),
                max: values().fold(f64::NEG_INFINITY, f64::max),
            }
        };
        (0..longest).map(moment).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_runs_keep_their_last_value() {
        let begin = Instant::ZERO + Span::secs(1);
        let timeline = |last: u32| {
            let mut timeline = Timeline::new(begin, Span::millis(10));
            (0..=last).for_each(|ms| timeline.record_if_due(begin + Span::millis(u64::from(ms)), || f64::from(ms)));
            timeline
        };
        let (short, long) = (timeline(10), timeline(25));
        let moment = |ms, mean, min, max| Moment { ms, mean, min, max };
        assert_eq!(
            Timeline::over(&[&short, &long]),
            [moment(0.0, 0.0, 0.0, 0.0), moment(10.0, 10.0, 10.0, 10.0), moment(20.0, 15.0, 10.0, 20.0)]
        );
        assert!(Timeline::over(&[]).is_empty());
    }
}
