//! Polls the queues of a node without blocking.

use std::task::Poll;
use std::time::Duration;

use bruit::net::{Handle, Incoming};

/// Takes an item out of the queues. `Ready(None)` means that the node has ended, and `Pending` that the queues are
/// empty.
pub(crate) fn poll_queues(handle: &Handle) -> Poll<Option<Incoming>> {
    let incoming = handle.try_next();
    if incoming.is_some() {
        return Poll::Ready(incoming);
    }
    if !handle.wait_stopped(Duration::ZERO) {
        return Poll::Pending;
    }
    // The node may have queued something just before its end, so check once more. After its end, it queues nothing.
    Poll::Ready(handle.try_next())
}
