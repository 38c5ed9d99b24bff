//! Wakes tasks through the pipe of the node, which the runtime watches. Only Unix has this.
//!
//! Only the handle reads from the pipe, since it must check the queues again afterwards. A task that finds the queues
//! empty clears the readiness that tokio has cached. Tokio keeps it if an event has come since the task was woken, so
//! no wake-up is lost. `models/loom` checks this with loom.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::task::Poll;

use bruit::net::{Handle, Incoming};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::poll::poll_queues;

/// The pipe through which the node signals that an item waits in one of its queues.
#[derive(Debug)]
pub(crate) struct Pipe(AsyncFd<OwnedFd>);

// A panic cannot leave a registered descriptor half changed. Tokio says so for its sockets, but not for `AsyncFd`.
impl std::panic::UnwindSafe for Pipe {}
impl std::panic::RefUnwindSafe for Pipe {}

impl Pipe {
    #[allow(deprecated, reason = "it is sound for an owned descriptor, and older versions of tokio have no other way")]
    pub(crate) fn new(handle: &Handle) -> io::Result<Self> {
        AsyncFd::with_interest(handle.readiness()?.as_fd().try_clone_to_owned()?, Interest::READABLE).map(Self)
    }

    /// Waits for the next item. Any number of tasks may do so at the same time. Returns `None` if the node has ended, or
    /// the runtime that watches the pipe.
    pub(crate) async fn next(&self, handle: &Handle) -> Option<Incoming> {
        loop {
            let mut signal = self.0.readable().await.ok()?;
            match poll_queues(handle) {
                Poll::Ready(incoming) => return incoming,
                Poll::Pending => signal.clear_ready(),
            }
        }
    }
}
