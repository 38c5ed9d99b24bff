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
//! [reread](crate::net::Handle::reread) delivers retained rumors again. It pauses while more than half of the queue is
//! in use, so it displaces no new rumor.

mod queue;
mod reader;
mod record;
mod reread;
#[cfg(test)]
mod tests;
mod writer;

use std::sync::Arc;

use self::queue::Queue;
use crate::net::lock_free::ring::Ring;
use crate::net::wakeups::doorbell::Doorbell;

pub(crate) use self::reader::Reader;
pub(crate) use self::record::Marker;
pub(crate) use self::reread::Reread;
pub(crate) use self::writer::Deliveries;

/// Makes a queue for `capacity` deliveries, with payloads of at most `len_max` bytes.
pub(crate) fn queue(capacity: usize, len_max: usize) -> (Deliveries, Reader) {
    let queue = Arc::new(Queue::new(capacity, len_max));
    let doorbell = Arc::new(Doorbell::default());
    (Deliveries::new(Arc::clone(&queue), Arc::clone(&doorbell)), Reader::new([queue].into(), doorbell))
}

/// Returns one reader for the queues of several event loops. Call this before they run.
pub(crate) fn reader_of_all<'a>(writers: impl Iterator<Item = &'a mut Deliveries>) -> Reader {
    let doorbell = Arc::new(Doorbell::default());
    Reader::new(writers.map(|writer| writer.add_reader(Arc::clone(&doorbell))).collect(), doorbell)
}

/// Returns the number of bytes that [`queue()`] allocates for the deliveries.
pub(crate) const fn memory_bytes(capacity: usize, len_max: usize) -> usize {
    Ring::memory_bytes(capacity, len_max)
}
