//! When the messages of a burst are due, and how a subscriber counts them.
//!
//! `bruit-client` and the program in `benches/zenoh` include this file, so that all systems are measured by the same code. It can
//! therefore use only the standard library. Times are nanoseconds of the wall clock, which all processes share.

use std::time::{Duration, Instant, SystemTime};

/// The number of decimal digits with which each payload ends.
pub const DIGITS: usize = 8;
/// The most messages that are passed to a system at once.
const BATCH: usize = 1_024;
/// Messages that are not timed are due in groups at this interval. Otherwise, waking up all subscribers would be the limit.
const TICK_MS: u64 = 10;
/// A subscriber gives up after it has received nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Numbered messages from one publisher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Burst {
    /// The number of messages.
    pub messages: usize,
    /// The length of each payload, at least [`DIGITS`] bytes.
    pub size: usize,
    /// The messages that are due in a second. With 0, all are due at once.
    pub rate: u64,
    /// Whether subscribers note the time of each arrival.
    pub is_timed: bool,
    /// The publisher and the subscribers give up after this many seconds.
    pub within_s: u64,
}

impl Burst {
    /// Returns a burst whose messages are all due at once.
    #[must_use]
    pub const fn at_once(messages: usize, size: usize, within_s: u64) -> Self {
        Self { messages, size, rate: 0, is_timed: false, within_s }
    }

    fn due(&self, number: usize) -> Duration {
        let ms = (number as u64 * 1_000).checked_div(self.rate).unwrap_or(0);
        Duration::from_millis(if self.is_timed { ms } else { ms - ms % TICK_MS })
    }

    /// Calls `send` with the payloads that are due, one behind the other. A slow call does not postpone the times at which
    /// later ones are due. Returns the time of the beginning.
    ///
    /// # Errors
    /// If `send` fails.
    pub fn publish<E>(&self, mut send: impl FnMut(&[u8]) -> Result<(), E>) -> Result<u64, E> {
        let (mut payload, mut batch, mut next) = (vec![b'0'; self.size], Vec::new(), 0);
        let (began_ns, began) = (now_ns(), Instant::now());
        while next < self.messages && began.elapsed().as_secs() < self.within_s {
            std::thread::sleep(self.due(next).saturating_sub(began.elapsed()));
            let (now, end) = (began.elapsed(), self.messages.min(next + BATCH));
            batch.clear();
            while next < end && self.due(next) <= now {
                batch.extend_from_slice(&payload);
                increment(&mut payload);
                next += 1;
            }
            send(&batch)?;
        }
        Ok(began_ns)
    }

    /// Returns the burst as a line for another process.
    #[must_use]
    pub fn line(&self) -> String {
        format!("{} {} {} {} {}", self.messages, self.size, self.rate, u8::from(self.is_timed), self.within_s)
    }

    /// Parses the result of [`Burst::line`].
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let [messages, size, rate, is_timed, within_s] = numbers(line)?.try_into().ok()?;
        Some(Self { messages: messages as usize, size: size as usize, rate, is_timed: is_timed == 1, within_s })
    }
}

/// The counts of one subscriber.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heard {
    /// The messages that have arrived.
    pub delivered: u64,
    /// Further copies, and messages that were not sent.
    pub unexpected: u64,
    /// The messages that were reported as lost.
    pub lost: u64,
    /// The time of the last arrival. If some are missing, it can be that of an arrival shortly before.
    pub last_ns: u64,
    /// For each timed message: its arrival, less the time between the beginning of the burst and when it was due.
    pub arrivals_ns: Vec<u64>,
}

impl Heard {
    /// Returns the counts as a line for another process.
    #[must_use]
    pub fn line(&self) -> String {
        let counts = [self.delivered, self.unexpected, self.lost, self.last_ns];
        counts.iter().chain(&self.arrivals_ns).map(u64::to_string).collect::<Vec<_>>().join(" ")
    }

    /// Parses the result of [`Heard::line`].
    #[must_use]
    pub fn parse(line: &str) -> Option<Self> {
        let numbers = numbers(line)?;
        let (&[delivered, unexpected, lost, last_ns], arrivals) = numbers.split_first_chunk()?;
        Some(Self { delivered, unexpected, lost, last_ns, arrivals_ns: arrivals.to_vec() })
    }
}

/// Counts the messages of a burst at one subscriber.
#[derive(Debug)]
pub struct Tally {
    /// The counts so far.
    pub heard: Heard,
    burst: Burst,
    has_arrived: Vec<bool>,
    began_ns: u64,
}

impl Tally {
    /// Begins to wait for a burst.
    #[must_use]
    pub fn new(burst: Burst) -> Self {
        let arrivals_ns = Vec::with_capacity(if burst.is_timed { burst.messages } else { 0 });
        let heard = Heard { arrivals_ns, ..Heard::default() };
        Self { heard, burst, has_arrived: vec![false; burst.messages], began_ns: now_ns() }
    }

    /// Counts a message: any bytes that end with its payload.
    pub fn count(&mut self, message: &[u8]) {
        let Some(number) = number(message).filter(|number| self.has_arrived.get(*number) == Some(&false)) else {
            self.heard.unexpected += 1;
            return;
        };
        self.has_arrived[number] = true;
        self.heard.delivered += 1;
        // At millions of messages a second, reading the clock for each would lower the rate.
        if self.burst.is_timed || self.heard.delivered % 64 == 1 || self.is_complete() {
            self.heard.last_ns = now_ns();
        }
        if self.burst.is_timed {
            self.heard.arrivals_ns.push(self.heard.last_ns - self.burst.due(number).as_nanos() as u64);
        }
    }

    fn is_complete(&self) -> bool {
        self.heard.delivered + self.heard.lost >= self.burst.messages as u64
    }

    /// Whether all messages are accounted for, or the subscriber gives up.
    #[must_use]
    pub fn is_over(&self) -> bool {
        let now = now_ns();
        let since = |ns: u64| Duration::from_nanos(now.saturating_sub(ns));
        self.is_complete()
            || since(self.began_ns).as_secs() >= self.burst.within_s
            || since(self.began_ns.max(self.heard.last_ns)) >= SILENCE_MAX
    }
}

fn now_ns() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_nanos() as u64)
}

fn numbers(line: &str) -> Option<Vec<u64>> {
    line.split(' ').map(|word| word.parse().ok()).collect()
}

fn number(message: &[u8]) -> Option<usize> {
    std::str::from_utf8(message.last_chunk::<DIGITS>()?).ok()?.parse().ok()
}

/// Adds one to a number in decimal digits.
fn increment(digits: &mut [u8]) {
    for digit in digits.iter_mut().rev() {
        if *digit < b'9' {
            *digit += 1;
            return;
        }
        *digit = b'0';
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_counts_once() {
        let burst = Burst::at_once(2_500, 10, 600);
        let mut tally = Tally::new(burst);
        let count = |batch: &[u8]| {
            assert!(!tally.is_over());
            batch.chunks(10).for_each(|payload| tally.count(payload));
            Ok::<(), ()>(())
        };
        burst.publish(count).expect("nothing fails");
        for wrong in ["00000007", "00002500", "7"] {
            tally.count(wrong.as_bytes());
        }
        assert_eq!((tally.heard.delivered, tally.heard.unexpected, tally.is_over()), (2_500, 3, true));
    }

    #[test]
    fn a_stalled_publisher_makes_later_messages_older() {
        let burst = Burst { rate: 1_000, is_timed: true, ..Burst::at_once(20, DIGITS, 600) };
        let mut tally = Tally::new(burst);
        let stall = |batch: &[u8]| {
            std::thread::sleep(Duration::from_millis(50));
            batch.chunks(DIGITS).for_each(|payload| tally.count(payload));
            Ok::<(), ()>(())
        };
        let began_ns = burst.publish(stall).expect("nothing fails");
        assert_eq!(tally.heard.arrivals_ns.len(), 20);
        assert!(tally.heard.arrivals_ns.iter().all(|arrival| arrival - began_ns >= 49_000_000));
        assert_eq!(Heard::parse(&tally.heard.line()), Some(tally.heard));
        assert_eq!(Burst::parse(&burst.line()), Some(burst));
    }
}
