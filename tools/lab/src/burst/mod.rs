//! Sends a burst of numbered messages through one connection, and counts them at others. The clients do as little as
//! possible, and work with any system for which there is a [`Dialect`].

pub mod control;
mod schedule;

use std::io::{ErrorKind, Read, Write};
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
pub use schedule::{Burst, DIGITS, Heard, Tally};

use crate::interrupt;

/// The time limit for one read that all connections must have, so that their threads notice the end.
pub const READ_WITHIN: Duration = Duration::from_millis(100);
/// The room for unparsed bytes. No item may be longer.
const BUFFER: usize = 256 << 10;

/// The protocol between a client and its server.
pub trait Dialect: Sync {
    /// Appends a request to publish this payload, which consists of digits.
    fn publish(&self, payload: &[u8], out: &mut Vec<u8>);

    /// Removes the first item from the bytes that a server has sent. Returns `None` if it is not complete.
    fn take<'a>(&self, bytes: &mut &'a [u8]) -> Option<Item<'a>>;
}

/// One thing that a server sends.
#[derive(Debug)]
pub enum Item<'a> {
    /// A message: any bytes that end with its payload.
    Message(&'a [u8]),
    /// The report that so many messages will not arrive.
    Lost(u64),
    /// The refusal of a publication.
    Refused,
    /// Anything else.
    Other,
}

/// The counts of all subscribers together.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The messages that should have arrived, each once for each subscriber.
    pub expected: u64,
    /// The messages that have arrived, each once for each subscriber.
    pub delivered: u64,
    /// Further copies, and messages that were not sent.
    pub unexpected: u64,
    /// The messages that were reported as lost.
    pub lost: u64,
    /// The publications that were refused.
    pub refused: u64,
    /// The time from the first byte of the publisher to the last delivery.
    pub took: Duration,
    /// For each delivery of a timed burst, the nanoseconds since its message was due, in ascending order.
    ages_ns: Vec<u64>,
}

impl Outcome {
    /// Adds up the counts of all subscribers of a burst that has begun at `began_ns`.
    pub(crate) fn of(burst: &Burst, began_ns: u64, heard: &[Heard]) -> Self {
        let mut all = Self { expected: (burst.messages * heard.len()) as u64, ..Self::default() };
        for one in heard {
            all.delivered += one.delivered;
            all.unexpected += one.unexpected;
            all.lost += one.lost;
            all.took = all.took.max(Duration::from_nanos(one.last_ns.saturating_sub(began_ns)));
            all.ages_ns.extend(one.arrivals_ns.iter().map(|arrival| arrival.saturating_sub(began_ns)));
        }
        all.ages_ns.sort_unstable();
        all
    }

    /// Returns the number of deliveries that did not happen.
    #[must_use]
    pub const fn missing(&self) -> u64 {
        self.expected - self.delivered
    }

    /// Returns the deliveries in a second.
    #[must_use]
    pub fn rate(&self) -> f64 {
        self.delivered as f64 / self.took.as_secs_f64().max(1e-9)
    }

    /// Returns the age in nanoseconds that this share of the expected deliveries did not exceed. A missing one is
    /// infinitely old.
    #[must_use]
    pub fn age_ns(&self, share: f64) -> f64 {
        let rank = (self.expected as f64 * share).ceil() as usize;
        self.ages_ns.get(rank.saturating_sub(1)).map_or(f64::INFINITY, |age| *age as f64)
    }
}

impl Burst {
    /// Publishes the messages, and waits until each subscriber has them, or gives up.
    ///
    /// # Errors
    /// If a connection fails, or on Ctrl-C.
    pub fn run<S: Sync>(&self, dialect: &impl Dialect, publisher: &S, subscribers: &[S]) -> Result<Outcome, Failure>
    where
        for<'a> &'a S: Read + Write,
    {
        let (ready, is_over) = (Barrier::new(subscribers.len() + 1), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let listen = |incoming| scope.spawn(|| self.listen(dialect, incoming, &ready));
            let listening: Vec<_> = subscribers.iter().map(Incoming::new).map(listen).collect();
            let answers = scope.spawn(|| refusals(dialect, Incoming::new(publisher), &is_over));
            let mut requests = Vec::new();
            ready.wait();
            // Let the threads of the subscribers fall asleep.
            std::thread::sleep(Duration::from_millis(10));
            let began_ns = self.publish(|payloads| {
                interrupt::check()?;
                requests.clear();
                payloads.chunks(self.size).for_each(|payload| dialect.publish(payload, &mut requests));
                { publisher }.write_all(&requests).map_err(Failure::doing("publishing"))
            });
            let heard: Vec<_> = listening.into_iter().map(joined).collect();
            is_over.store(true, Ordering::Relaxed);
            let outcome = Outcome::of(self, began_ns?, &heard.into_iter().collect::<Result<Vec<_>, _>>()?);
            Ok(Outcome { refused: joined(answers)?, ..outcome })
        })
    }

    fn listen(
        &self,
        dialect: &impl Dialect,
        mut incoming: Incoming<impl Read>,
        ready: &Barrier,
    ) -> Result<Heard, Failure> {
        let mut tally = Tally::new(*self);
        ready.wait();
        // A server may close the connection of a subscriber that is too slow. Its other messages are then missing.
        while !tally.is_over() && !incoming.is_closed {
            incoming.read(dialect, |item| match item {
                Item::Message(bytes) => tally.count(bytes),
                Item::Lost(lost) => tally.heard.lost += lost,
                Item::Refused | Item::Other => {}
            })?;
        }
        Ok(tally.heard)
    }
}

/// Appends all parts of a request.
pub(crate) fn append(out: &mut Vec<u8>, parts: &[&[u8]]) {
    for part in parts {
        out.extend_from_slice(part);
    }
}

fn joined<T>(thread: ScopedJoinHandle<'_, Result<T, Failure>>) -> Result<T, Failure> {
    thread.join().unwrap_or_else(|_| Err(Failure::because("the thread of a client has ended")))
}

/// Reads the answers to the publisher until the burst is over. Returns the number of refusals.
fn refusals(dialect: &impl Dialect, mut incoming: Incoming<impl Read>, is_over: &AtomicBool) -> Result<u64, Failure> {
    let mut refused = 0;
    while !is_over.load(Ordering::Relaxed) && !incoming.is_closed {
        incoming.read(dialect, |item| refused += u64::from(matches!(item, Item::Refused)))?;
    }
    Ok(refused)
}

/// A connection, with the beginning of an item that has not arrived completely.
struct Incoming<R> {
    stream: R,
    buffer: Vec<u8>,
    len: usize,
    is_closed: bool,
}

impl<R: Read> Incoming<R> {
    fn new(stream: R) -> Self {
        Self { stream, buffer: vec![0; BUFFER], len: 0, is_closed: false }
    }

    /// Reads once, and passes on all complete items.
    fn read(&mut self, dialect: &impl Dialect, mut on_item: impl FnMut(Item<'_>)) -> Result<(), Failure> {
        interrupt::check()?;
        self.len += match self.stream.read(&mut self.buffer[self.len..]) {
            Ok(read) => {
                self.is_closed = read == 0;
                read
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return Ok(()),
            Err(error) => return Err(Failure::doing("reading from a server")(error)),
        };
        let mut rest = &self.buffer[..self.len];
        while let Some(item) = dialect.take(&mut rest) {
            on_item(item);
        }
        let taken = self.len - rest.len();
        self.buffer.copy_within(taken..self.len, 0);
        self.len -= taken;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_messages_are_infinitely_old() {
        let heard = |arrivals: &[u64]| Heard {
            delivered: arrivals.len() as u64,
            arrivals_ns: arrivals.to_vec(),
            ..Heard::default()
        };
        let outcome = Outcome::of(&Burst::at_once(2, DIGITS, 1), 100, &[heard(&[130, 110]), heard(&[120])]);
        assert_eq!([0.5, 0.75, 0.76].map(|share| outcome.age_ns(share)), [20.0, 30.0, f64::INFINITY]);
        assert_eq!(outcome.missing(), 1);
    }
}
