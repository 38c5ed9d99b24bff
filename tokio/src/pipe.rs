//! Wakes tasks through the pipe of the node, which the runtime watches. Only Unix has this.
//!
//! Only the handle reads from the pipe, since it must check the queues again afterwards. A task that finds the queues
//! empty clears the readiness that tokio has cached. Tokio keeps it if an event has come since the task began to look, so
//! no wake-up is lost. `tests/loom` checks this with loom.

use std::io;
use std::os::fd::AsFd;
use std::task::Poll;

use bruit::net::{Handle, Incoming};
use tokio::net::unix::pipe::Receiver;

use crate::poll::poll_queues;

/// The pipe through which the node signals that an item waits in one of its queues.
#[derive(Debug)]
pub(crate) struct Pipe(Receiver);

// A panic cannot leave a registered descriptor half changed. Tokio says so for its sockets, but not for its pipes.
impl std::panic::UnwindSafe for Pipe {}
impl std::panic::RefUnwindSafe for Pipe {}

impl Pipe {
    pub(crate) fn new(handle: &Handle) -> io::Result<Self> {
        Receiver::from_owned_fd(handle.readiness()?.as_fd().try_clone_to_owned()?).map(Self)
    }

    /// Waits for the next item. Any number of tasks may do so at the same time. Returns `None` if the node has ended, or
    /// the runtime that watches the pipe.
    pub(crate) async fn next(&self, handle: &Handle) -> Option<Incoming> {
        loop {
            self.0.readable().await.ok()?;
            let taken = self.0.try_io(|| match poll_queues(handle) {
                Poll::Ready(incoming) => Ok(incoming),
                Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
            });
            if let Ok(incoming) = taken {
                return incoming;
            }
        }
    }
}
