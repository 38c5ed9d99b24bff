//! Runs the blocking writes of all clones of a node one after the other, on one thread.
//!
//! The runtime's threads for blocking work are few, and files and DNS need them too. So a write takes none of them.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, LazyLock};
use std::thread;

use tokio::sync::oneshot;

type Write = Box<dyn FnOnce() + Send>;

/// The end of the queue that one clone of a node has.
pub(crate) struct WriteQueue {
    /// The thread begins with the first write, and ends after the last clone.
    thread: Arc<LazyLock<Sender<Write>>>,
    /// Each write of this clone holds a reference until it has ended.
    unfinished: Arc<()>,
}

fn start_thread() -> Sender<Write> {
    let (sender, writes) = channel::<Write>();
    let run = move || writes.into_iter().for_each(|write| write());
    thread::Builder::new().name("bruit-writes".to_owned()).spawn(run).expect("the system has a thread to give");
    sender
}

impl WriteQueue {
    pub(crate) fn new() -> Self {
        Self { thread: Arc::new(LazyLock::new(start_thread)), unfinished: Arc::default() }
    }

    /// Returns the end for another clone.
    pub(crate) fn share(&self) -> Self {
        Self { thread: Arc::clone(&self.thread), unfinished: Arc::default() }
    }

    /// Whether all writes of this clone have ended, so that a call can go to the node directly.
    pub(crate) fn is_idle(&self) -> bool {
        Arc::strong_count(&self.unfinished) == 1
    }

    /// Runs `write` when all earlier ones have ended. After the first poll, it needs this future no more.
    pub(crate) async fn run<T: Send + 'static>(&self, write: impl FnOnce() -> T + Send + 'static) -> T {
        let ((sender, outcome), unfinished) = (oneshot::channel(), Arc::clone(&self.unfinished));
        let write = move || {
            let result = catch_unwind(AssertUnwindSafe(write));
            drop(unfinished);
            drop(sender.send(result));
        };
        self.thread.send(Box::new(write)).expect("the thread outlives the queue");
        outcome.await.expect("the queue keeps a write until it has run").unwrap_or_else(|panic| resume_unwind(panic))
    }
}
