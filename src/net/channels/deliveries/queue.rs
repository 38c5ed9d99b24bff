//! The memory between the writer of deliveries and their readers.

use crate::net::lock_free::atomic::{AtomicBool, AtomicU64};
use crate::net::lock_free::ring::Ring;

/// The memory through which one event loop passes deliveries to its readers.
#[derive(Debug)]
pub(super) struct Queue {
    pub ring: Ring,
    /// Whether the event loop has ended.
    pub is_closed: AtomicBool,
    /// The number of lost deliveries for whose marker there was no room when the event loop ended.
    pub lost_at_end: AtomicU64,
    /// Whether the event loop has paused delivering retained rumors, because too many deliveries wait. When the reader
    /// has read enough of them, it has to wake the event loop.
    pub is_reread_paused: AtomicBool,
}

impl Queue {
    /// Makes room for `capacity` deliveries, with payloads of at most `len_max` bytes.
    pub(super) fn new(capacity: usize, len_max: usize) -> Self {
        Self {
            ring: Ring::new(capacity, len_max),
            is_closed: AtomicBool::new(false),
            lost_at_end: AtomicU64::new(0),
            is_reread_paused: AtomicBool::new(false),
        }
    }

    /// Whether at most half of the queue is in use. Only then does the event loop go on delivering old rumors again.
    pub(super) fn is_half_empty(&self) -> bool {
        self.ring.len() <= self.ring.capacity() / 2
    }
}
