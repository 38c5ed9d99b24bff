//! Wakes tasks from a helper thread. This works on all systems.
//!
//! A task that finds the queues empty asks the thread to watch them. The thread sleeps until one of them has an item,
//! and then wakes the tasks. It returns at once if an item has come in the meantime, so no item is missed. The thread
//! never takes an item, so none is lost when a future or the node is dropped. Only this thread runs code of the
//! runtime; the event loop does not.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, SyncSender};
use std::task::Poll;
use std::thread;
use std::time::Duration;

use bruit::internals::net::Waiter;
use bruit::net::{Handle, Incoming};
use tokio::sync::Notify;

use crate::poll::poll_queues;

/// A thread that wakes the readers of a node. It ends soon after this value is dropped.
#[derive(Debug)]
pub(crate) struct Helper {
    shared: Arc<Shared>,
    /// Each item asks the thread to wake the readers once.
    requests: SyncSender<()>,
}

/// The memory that the thread shares with the readers.
#[derive(Debug)]
struct Shared {
    waiter: Waiter,
    /// The tasks that wait in [`Helper::next`]. A future that is dropped removes itself.
    futures: Notify,
}

impl Shared {
    /// Sleeps until the node has an item or ends, and then wakes all readers.
    fn wake_readers(&self) {
        self.waiter.wait(Duration::MAX);
        self.futures.notify_waiters();
    }
}

impl Helper {
    pub(crate) fn new(handle: &Handle) -> io::Result<Self> {
        let shared = Arc::new(Shared { waiter: handle.waiter(), futures: Notify::new() });
        let (requests, received) = mpsc::sync_channel(1);
        let for_thread = Arc::clone(&shared);
        thread::Builder::new().name("bruit-tokio".to_owned()).spawn(move || {
            while received.recv().is_ok() {
                for_thread.wake_readers();
            }
        })?;
        Ok(Self { shared, requests })
    }

    /// Waits for the next item. Any number of tasks may do so at the same time.
    pub(crate) async fn next(&self, handle: &Handle) -> Option<Incoming> {
        loop {
            if let Poll::Ready(incoming) = poll_queues(handle) {
                return incoming;
            }
            // This future counts wake-ups from its creation on, so it must exist before the request.
            let woken = self.shared.futures.notified();
            self.request();
            woken.await;
        }
    }

    fn request(&self) {
        // This fails if a request waits already. The thread has not begun with that one, so it serves this reader too.
        let _ = self.requests.try_send(());
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        // Other handles may keep the node running, and then nothing else would end the sleep of the thread.
        self.shared.waiter.close();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use bruit::net::Builder;

    use super::*;

    #[test]
    fn the_thread_ends_although_the_node_runs() {
        let patience = Duration::from_secs(120);
        let handle = Builder::new("a")
            .expect("a name")
            .unsealed()
            .bind(([127, 0, 0, 1], 0).into())
            .start()
            .expect("a free port");
        assert!(handle.wait_joined(patience));
        while handle.try_next().is_some() {}
        let helper = Helper::new(&handle).expect("a thread");
        helper.request();
        let (shared, began) = (Arc::downgrade(&helper.shared), Instant::now());
        drop(helper);
        while shared.strong_count() > 0 {
            assert!(began.elapsed() < patience, "the thread still sleeps");
            thread::sleep(Duration::from_millis(1));
        }
    }
}
