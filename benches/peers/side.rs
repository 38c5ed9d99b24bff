//! The interface through which all libraries run the same benchmarks.

use std::time::{Duration, Instant};

use crate::calls::Calls;
use crate::support::allocations::{Tally, counted};

/// The number of pings in [`Side::storm`].
pub const STORM_PINGS: usize = 100;

/// A node of one library, in a cluster whose other members exist only as the datagrams that they send.
pub trait Engine {
    /// A batch of datagrams that were written beforehand.
    type Batch;

    /// Receives a batch.
    fn hear(&mut self, batch: &Self::Batch);

    /// Receives a batch, and sends the answers after each datagram. Counts them in `sent`.
    fn serve(&mut self, batch: &Self::Batch, sent: &mut Sent);

    /// Does the work that the engine has left for later, such as sending. It is not measured.
    fn tidy(&mut self);

    /// Returns the number of datagrams in a batch and their length.
    fn extent(batch: &Self::Batch) -> Sent;
}

/// An engine that receives updates about its members and gossips them.
pub trait Side: Engine {
    /// Makes an engine that knows `members` members, itself included, and has nothing to send.
    fn quiet(members: usize) -> Self;

    /// Writes one ping from each of `count` random members.
    fn pings(&mut self, count: usize) -> Self::Batch;

    /// Writes `count` datagrams, each full of updates about random members. The engine knows all these updates already.
    fn redundant(&mut self, count: usize) -> Self::Batch;

    /// Writes `count` datagrams, each full of updates about random members. All these updates are new to the engine.
    fn news(&mut self, count: usize) -> Self::Batch;

    /// Receives a new update about every other member. The engine queues each update, to send it [`sends`] times.
    fn load(&mut self);

    /// Does the same as [`Side::load`], and then answers [`STORM_PINGS`] pings within a second. Times each call.
    fn storm(&mut self, calls: &mut Calls);

    /// Returns the number of updates in one datagram of [`Side::redundant`] and [`Side::news`].
    fn updates_in(&self) -> usize;

    /// Returns the number of updates in an ack of `bytes` bytes.
    fn updates_told(bytes: usize) -> usize;

    /// Returns the memory that one more member costs in a cluster of `members`, in bytes. With `tell` the node has
    /// updates about all members to send, otherwise none.
    fn bytes_per_member(members: usize, tell: bool) -> f64;
}

/// Returns the number of times that an update is sent in a cluster of this size. It is the same for both libraries.
pub fn sends(members: usize) -> usize {
    let exact = (members as f64 * 1_000.0).ln() / 0.9;
    exact.ceil() as usize
}

/// The number and the length of datagrams.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sent {
    /// The number of datagrams.
    pub datagrams: u64,
    /// The length of all datagrams together, in bytes.
    pub bytes: u64,
    /// The length of the longest datagram.
    pub longest: u64,
}

impl Sent {
    /// Adds a datagram of `len` bytes.
    pub fn count(&mut self, len: usize) {
        *self = self.and(Self { datagrams: 1, bytes: len as u64, longest: len as u64 });
    }

    /// Returns the total of both: the sum of the datagrams and bytes, and the longer of the two maximum lengths.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            datagrams: self.datagrams + other.datagrams,
            bytes: self.bytes + other.bytes,
            longest: self.longest.max(other.longest),
        }
    }
}

/// The total cost of a task.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The time that the task took.
    pub spent: Duration,
    /// The memory allocated and freed.
    pub tally: Tally,
    /// The datagrams sent.
    pub sent: Sent,
}

impl Cost {
    /// Returns the sum of this cost and another.
    pub fn and(self, other: Self) -> Self {
        Self { spent: self.spent + other.spent, tally: self.tally.and(other.tally), sent: self.sent.and(other.sent) }
    }
}

/// Runs `work` and returns what it costs.
pub fn measured(work: impl FnOnce(&mut Sent)) -> Cost {
    let mut sent = Sent::default();
    let start = Instant::now();
    let (tally, ()) = counted(|| work(&mut sent));
    Cost { spent: start.elapsed(), tally, sent }
}

/// Makes an engine receive a batch, and measures that.
pub fn hear<E: Engine>(engine: &mut E, batch: &E::Batch) -> Cost {
    let cost = measured(|_| engine.hear(batch));
    engine.tidy();
    cost
}

/// Makes an engine receive a batch and answer it, and measures both.
pub fn serve<E: Engine>(engine: &mut E, batch: &E::Batch) -> Cost {
    let cost = measured(|sent| engine.serve(batch, sent));
    engine.tidy();
    cost
}
