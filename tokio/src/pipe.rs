//! Wakes tasks through the pipe of the node, which the runtime watches. Only Unix has this.

use std::io;
use std::os::fd::AsFd;
use std::task::{Context, Poll, ready};

use bruit::net::{Handle, Incoming};
use tokio::net::unix::pipe::Receiver;

use crate::look;

/// The pipe through which the node signals that an item waits in one of its queues.
#[derive(Debug)]
pub(crate) struct Pipe(Receiver);

impl Pipe {
    pub(crate) fn new(handle: &Handle) -> io::Result<Self> {
        Receiver::from_owned_fd(handle.readiness()?.as_fd().try_clone_to_owned()?).map(Self)
    }

    /// Waits for the next item. Any number of tasks may do so at the same time.
    pub(crate) async fn next(&self, handle: &Handle) -> Option<Incoming> {
        loop {
            // This fails only if the runtime ends, and then nobody awaits this future any more.
            self.0.readable().await.ok()?;
            match look(handle) {
                Poll::Ready(incoming) => return incoming,
                Poll::Pending => self.rest(),
            }
        }
    }

    /// Polls for the next item. Wakes only the task that has called this last.
    pub(crate) fn poll_next(&self, handle: &Handle, cx: &mut Context<'_>) -> Poll<Option<Incoming>> {
        loop {
            if ready!(self.0.poll_read_ready(cx)).is_err() {
                return Poll::Ready(None); // the runtime ends
            }
            match look(handle) {
                Poll::Ready(incoming) => return Poll::Ready(incoming),
                Poll::Pending => self.rest(),
            }
        }
    }

    /// Makes the runtime wait for the next signal. Call this only when the queues are empty, because all tasks that
    /// read from this node then wait.
    fn rest(&self) {
        // Read from the empty pipe, so that the runtime sees that it has to wait. If the node has just signalled again,
        // this read takes the signal. The runtime then still considers the pipe readable, so the caller looks at the
        // queues again.
        let _ = self.0.try_read(&mut [0]);
    }
}
