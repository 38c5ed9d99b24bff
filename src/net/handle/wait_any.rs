//! Lets a thread sleep until something waits for the program, without taking it out of its queue.
//!
//! This works on all systems, also on those without the file descriptor of `readiness.rs`. The thread sleeps on the
//! queues themselves.

use core::fmt;
use core::time::Duration;

use super::Handle;
use crate::events::{Event, Notice};
use crate::net::channels::deliveries::Reader;
use crate::net::values::keys::Change;
use crate::net::wakeups::doorbell::{Source, sleep_until};
use crate::net::wakeups::latch::Latch;
use crate::net::wakeups::mailbox::Receiver;

/// Blocks a thread until a node has something for the program. [`Handle::waiter`] returns it.
///
/// A waiter takes nothing out of the queues, and does not keep the node from ending. So a helper thread can use it to
/// wake an async runtime or the loop of a user interface, which then calls [`Handle::try_next`].
#[doc(hidden)]
pub struct Waiter {
    events: Receiver<Event>,
    notices: Receiver<Notice>,
    changes: Receiver<Change>,
    deliveries: Reader,
    closed: Latch,
}

impl Handle {
    /// Returns a [`Waiter`], with which a thread can sleep until [`Handle::try_next`] has something to return. On Unix,
    /// `Handle::readiness` does the same without a thread.
    #[doc(hidden)]
    #[must_use]
    pub fn waiter(&self) -> Waiter {
        let inner = &*self.0;
        Waiter {
            events: inner.events.clone(),
            notices: inner.notices.clone(),
            changes: inner.changes.clone(),
            deliveries: inner.rumors().clone(),
            closed: Latch::default(),
        }
    }
}

impl Waiter {
    /// Waits until something waits for the program, the node ends, or the waiter is [closed](Waiter::close). Returns
    /// at once if that is the case already. Returns `false` if the time `timeout` passes first.
    ///
    /// [`Handle::try_next`] may find nothing afterwards, for example because another thread was faster.
    pub fn wait(&self, timeout: Duration) -> bool {
        let sources: [&dyn Source; 5] = [&*self.events, &*self.notices, &*self.changes, &self.deliveries, &self.closed];
        sleep_until(sources, timeout, || sources.iter().any(|source| source.is_ready()).then_some(())).is_some()
    }

    /// Makes all present and future calls of [`Waiter::wait`] return at once, so that their threads can end. The node
    /// and its other waiters are not affected.
    pub fn close(&self) {
        self.closed.set_with(|| ());
    }
}

impl fmt::Debug for Waiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waiter").field("closed", &self.closed.is_set()).finish_non_exhaustive()
    }
}
