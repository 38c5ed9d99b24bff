//! Carries rumors from the event loops to the program. Rumors have queues of their own, so that a flood of them
//! displaces no membership event.
//!
//! ```text
//!   first event loop -- Deliveries --> Queue --+--> Reader of this queue    (a `RumorReader`)
//!                                              +--> Reader of all queues    (the `Handle`)
//!   rumor loop -------- Deliveries --> Queue --+--> Reader of this queue
//! ```
//! Each event loop has its own queue. If they shared one, its cache lines would move between their cores for each rumor,
//! and two event loops would deliver no more than one.
//!
//! A reader that is too slow loses the newest rumors, and finds a marker in their place. A
//! [reread](super::Handle::reread) delivers retained rumors again. It pauses while more than half of the queue is in
//! use, so it displaces no new rumor.

mod delivery;
mod doorbell;
mod reader;
mod record;
mod ring;
mod rumor_reader;
#[cfg(test)]
mod tests;
mod writer;

use core::sync::atomic::AtomicBool;
use std::sync::Arc;

pub use self::delivery::{Delivery, Rumor};
use self::doorbell::Doorbell;
pub(super) use self::reader::Reader;
pub(super) use self::record::Marker;
use self::ring::Ring;
pub use self::rumor_reader::RumorReader;
pub(super) use self::writer::Deliveries;

/// The memory through which one event loop passes deliveries to its readers.
#[derive(Debug)]
struct Queue {
    ring: Ring,
    /// Whether the event loop has ended.
    is_closed: AtomicBool,
    /// Whether the event loop has paused a reread, because too many deliveries wait. When the reader has
    /// read enough of them, it has to wake the event loop.
    held_up: AtomicBool,
}

impl Queue {
    /// Whether at most half of the queue is in use. Only then does the event loop go on with a reread.
    fn is_half_empty(&self) -> bool {
        self.ring.len() <= self.ring.capacity() / 2
    }
}

/// Makes a queue for `capacity` deliveries, with payloads of at most `len_max` bytes.
pub(super) fn queue(capacity: usize, len_max: usize) -> (Deliveries, Reader) {
    let ring = Ring::new(capacity, len_max);
    let queue = Arc::new(Queue { ring, is_closed: AtomicBool::new(false), held_up: AtomicBool::new(false) });
    let doorbell = Doorbell::new();
    (Deliveries::new(Arc::clone(&queue), doorbell.clone()), Reader::new([queue].into(), doorbell))
}

/// Returns one reader for the queues of several event loops. Call this before they run.
pub(super) fn reader_of_all<'a>(writers: impl Iterator<Item = &'a mut Deliveries>) -> Reader {
    let doorbell = Doorbell::new();
    Reader::new(writers.map(|writer| writer.add_reader(doorbell.clone())).collect(), doorbell)
}

/// Returns the number of bytes that [`queue`] allocates for the deliveries.
pub(super) const fn memory_bytes(capacity: usize, len_max: usize) -> usize {
    Ring::memory_bytes(capacity, len_max)
}
