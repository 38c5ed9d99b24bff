//! Sends a burst of numbered messages through one connection, and counts them at others. The clients do as little as
//! possible, and work with any system for which there is a [`Dialect`].

pub mod control;

use std::io::{ErrorKind, Read, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use bruit_terminal::failure::Failure;

use crate::interrupt;

/// The number of decimal digits with which each payload ends.
pub const DIGITS: usize = 8;
/// The time limit for one read that all connections must have, so that their threads notice the end.
pub const READ_WITHIN: Duration = Duration::from_millis(100);
/// A subscriber gives up after it has received nothing for this long.
const SILENCE_MAX: Duration = Duration::from_secs(30);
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

/// The size of a burst.
#[derive(Clone, Copy, Debug)]
pub struct Burst {
    /// The number of messages.
    pub messages: usize,
    /// The length of each payload, at least [`DIGITS`] bytes.
    pub size: usize,
}

/// The counts of all subscribers together.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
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
}

impl Burst {
    /// Publishes all messages at once, and waits until each subscriber has them, or has been silent for long.
    ///
    /// # Errors
    /// If a connection fails, or on Ctrl-C.
    pub fn run<S: Sync>(&self, dialect: &impl Dialect, publisher: &S, subscribers: &[S]) -> Result<Outcome, Failure>
    where
        for<'a> &'a S: Read + Write,
    {
        let mut requests = Vec::new();
        for number in 0..self.messages {
            dialect.publish(format!("{number:0size$}", size = self.size).as_bytes(), &mut requests);
        }
        let (began, is_over) = (OnceLock::new(), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let listen = |incoming| scope.spawn(|| self.listen(dialect, incoming, &began));
            let listening: Vec<_> = subscribers.iter().map(Incoming::new).map(listen).collect();
            let answers = scope.spawn(|| refusals(dialect, Incoming::new(publisher), &is_over));
            began.get_or_init(Instant::now);
            let sent = { publisher }.write_all(&requests).map_err(Failure::doing("publishing"));
            let heard: Vec<_> = listening.into_iter().map(joined).collect();
            is_over.store(true, Ordering::Relaxed);
            let mut all = Outcome { refused: sent.and(joined(answers))?, ..Outcome::default() };
            for one in heard {
                let one = one?;
                all.delivered += one.delivered;
                all.unexpected += one.unexpected;
                all.lost += one.lost;
                all.took = all.took.max(one.took);
            }
            Ok(all)
        })
    }

    fn listen(
        &self,
        dialect: &impl Dialect,
        mut incoming: Incoming<impl Read>,
        began: &OnceLock<Instant>,
    ) -> Result<Outcome, Failure> {
        let (mut heard, mut has_arrived, mut last) = (Outcome::default(), vec![false; self.messages], Instant::now());
        while heard.delivered + heard.lost < self.messages as u64 && last.elapsed() < SILENCE_MAX {
            let before = heard.delivered;
            incoming.read(dialect, |item| match item {
                Item::Message(bytes) => match number(bytes).and_then(|number| has_arrived.get_mut(number)) {
                    Some(has_arrived @ false) => (*has_arrived, heard.delivered) = (true, heard.delivered + 1),
                    Some(true) | None => heard.unexpected += 1,
                },
                Item::Lost(lost) => heard.lost += lost,
                Item::Refused | Item::Other => {}
            })?;
            if heard.delivered > before {
                last = Instant::now();
            }
        }
        if let (Some(began), 1..) = (began.get(), heard.delivered) {
            heard.took = last - *began;
        }
        Ok(heard)
    }
}

fn joined<T>(thread: ScopedJoinHandle<'_, Result<T, Failure>>) -> Result<T, Failure> {
    thread.join().unwrap_or_else(|_| Err(Failure::because("the thread of a client has ended")))
}

/// Reads the answers to the publisher until the burst is over. Returns the number of refusals.
fn refusals(dialect: &impl Dialect, mut incoming: Incoming<impl Read>, is_over: &AtomicBool) -> Result<u64, Failure> {
    let mut refused = 0;
    while !is_over.load(Ordering::Relaxed) {
        incoming.read(dialect, |item| refused += u64::from(matches!(item, Item::Refused)))?;
    }
    Ok(refused)
}

fn number(message: &[u8]) -> Option<usize> {
    std::str::from_utf8(message.last_chunk::<DIGITS>()?).ok()?.parse().ok()
}

/// A connection, with the beginning of an item that has not arrived completely.
struct Incoming<R> {
    stream: R,
    buffer: Vec<u8>,
    len: usize,
}

impl<R: Read> Incoming<R> {
    fn new(stream: R) -> Self {
        Self { stream, buffer: vec![0; BUFFER], len: 0 }
    }

    /// Reads once, and passes on all complete items.
    fn read(&mut self, dialect: &impl Dialect, mut on_item: impl FnMut(Item<'_>)) -> Result<(), Failure> {
        interrupt::check()?;
        self.len += match self.stream.read(&mut self.buffer[self.len..]) {
            Ok(0) => return Err(Failure::because("a server has closed its connection")),
            Ok(read) => read,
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
