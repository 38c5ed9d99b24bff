//! Finds the longest call of a library in a history, in processor time of the thread.
//!
//! Interrupts, and the caches that other programs empty, lengthen single calls even by that clock. So a history is played
//! several times, and each call counts with its shortest time.

use std::time::Duration;

use nix::time::ClockId;

const PLAYS: usize = 3;

/// The times of the calls of one play. The default value times nothing, since reading this clock is a system call.
#[derive(Default)]
pub struct Calls {
    times: Option<Vec<Duration>>,
    began: Duration,
}

impl Calls {
    /// Times one call.
    pub fn time<T>(&mut self, call: impl FnOnce() -> T) -> T {
        self.begin();
        let result = call();
        self.end();
        result
    }

    /// Begins a call.
    pub fn begin(&mut self) {
        if self.times.is_some() {
            self.began = processor_time();
        }
    }

    /// Ends the call that has begun last.
    pub fn end(&mut self) {
        if let Some(times) = &mut self.times {
            times.push(processor_time() - self.began);
        }
    }
}

/// Returns the longest call of a deterministic history, in microseconds.
pub fn longest(play: impl Fn(&mut Calls)) -> f64 {
    let timed = |_| {
        let mut calls = Calls { times: Some(Vec::new()), ..Calls::default() };
        play(&mut calls);
        calls.times.unwrap_or_default()
    };
    let shortest = |one: Vec<Duration>, other: Vec<Duration>| {
        assert_eq!(one.len(), other.len(), "each play has the same calls");
        one.into_iter().zip(other).map(|(one, other)| one.min(other)).collect()
    };
    let times = (0..PLAYS).map(timed).reduce(shortest);
    times.into_iter().flatten().max().expect("a history has calls").as_secs_f64() * 1e6
}

fn processor_time() -> Duration {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().expect("a thread has a clock").into()
}
