//! Replaces the `Handle` and the event loop around the real [`Signal`]. The items in the queue are numbers from 1 on.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::time::Duration;

use loom::sync::atomic::AtomicU64;

use crate::net::wakeups::doorbell::Latch;
use crate::net::wakeups::readiness::{Readiness, Signal};

pub(crate) type Incoming = u64;

/// A node with one reader.
#[derive(Default)]
pub(crate) struct Handle {
    signal: Arc<Signal>,
    queued: AtomicU64,
    taken: std::sync::atomic::AtomicU64,
    stopped: Latch,
}

impl Handle {
    pub(crate) fn readiness(&self) -> io::Result<Readiness> {
        Readiness::new(&self.signal)
    }

    pub(crate) fn try_next(&self) -> Option<Incoming> {
        let take =
            || (self.taken.load(Relaxed) < self.queued.load(Acquire)).then(|| self.taken.fetch_add(1, Relaxed) + 1);
        self.signal.take_or_lower(take, || self.wait_stopped(Duration::ZERO))
    }

    pub(crate) fn wait_stopped(&self, _: Duration) -> bool {
        self.stopped.is_set()
    }

    /// Queues an item, as a round of the event loop does.
    pub(crate) fn queue(&self, item: Incoming) {
        self.queued.store(item, Release);
        self.signal.raise();
    }

    /// Ends the node, as `Shared::set_stopped` does.
    pub(crate) fn set_stopped(&self) {
        self.stopped.set_with(|| self.signal.raise());
    }
}
