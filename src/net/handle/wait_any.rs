//! Lets a thread sleep until something waits for the program, without taking it out of its queue.
//!
//! This works on all systems, also on those without the file descriptor of `readiness.rs`. The thread sleeps on the
//! queues themselves.

use core::fmt;
use core::time::Duration;
use std::time::Instant;

use crossbeam_channel::{Receiver, Select, Sender};

use super::Handle;
use crate::events::{Event, Notice};
use crate::net::channels::deliveries::Reader;
use crate::net::values::keys::Change;

/// Blocks a thread until a node has something for the program. [`Handle::waiter`] returns it.
///
/// A waiter takes nothing out of the queues, and does not keep the node from ending. So a helper thread can use it to
/// wake an async runtime or the loop of a user interface, which then calls [`Handle::try_next`].
pub struct Waiter {
    events: Receiver<Event>,
    notices: Receiver<Notice>,
    changes: Receiver<Change>,
    deliveries: Reader,
    /// A queue that has an item once the waiter is closed. Nobody takes the item out.
    closed: (Sender<()>, Receiver<()>),
}

impl Handle {
    /// Returns a [`Waiter`], with which a thread can sleep until [`Handle::try_next`] has something to return. On Unix,
    /// `Handle::readiness` does the same without a thread.
    #[must_use]
    pub fn waiter(&self) -> Waiter {
        let inner = &*self.0;
        Waiter {
            events: inner.events.clone(),
            notices: inner.notices.clone(),
            changes: inner.changes.clone(),
            deliveries: inner.rumors().clone(),
            closed: crossbeam_channel::bounded(1),
        }
    }
}

impl Waiter {
    /// Waits until something waits for the program, the node ends, or the waiter is [closed](Waiter::close). Returns
    /// at once if that is the case already. Returns `false` if the time `timeout` passes first.
    ///
    /// [`Handle::try_next`] may find nothing afterwards, for example because another thread was faster.
    pub fn wait(&self, timeout: Duration) -> bool {
        let mut queues = Select::new();
        queues.recv(&self.events);
        queues.recv(&self.notices);
        queues.recv(&self.changes);
        queues.recv(&self.closed.1);
        let doorbell = queues.recv(self.deliveries.doorbell());
        let began = Instant::now();
        // The wake-up channel may still hold a token for deliveries that have been read.
        while !self.deliveries.is_ready_else_clear_doorbell() {
            let ready = queues.ready_timeout(timeout.saturating_sub(began.elapsed()));
            if ready != Ok(doorbell) {
                return ready.is_ok();
            }
        }
        true
    }

    /// Makes all present and future calls of [`Waiter::wait`] return at once, so that their threads can end. The node
    /// and its other waiters are not affected.
    pub fn close(&self) {
        // This fails only if the waiter is closed already.
        let _ = self.closed.0.try_send(());
    }
}

impl fmt::Debug for Waiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiter").field("closed", &self.closed.1.is_full()).finish_non_exhaustive()
    }
}
