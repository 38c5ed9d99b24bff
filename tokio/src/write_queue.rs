//! Awaits the writes of a node.
//!
//! The event loop runs no code of the runtime, so it cannot wake a task. It usually answers within microseconds, and the task
//! polls for that. A write that has to wait longer goes to one thread that all clones of the node share. It takes none of the
//! runtime's threads for blocking work, which are few, and which files and DNS need too.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use bruit::internals::net::PendingWrite;
use bruit::net::CommandError;
use tokio::sync::oneshot;

/// A task polls this long for the result of a write. A sleeping event loop needs about half of it to wake up.
const POLLED_FOR: Duration = Duration::from_micros(100);

type Write = Box<dyn FnOnce() + Send>;

/// The end of the queue that one clone of a node has.
pub(crate) struct WriteQueue {
    /// The thread begins with the first write, and ends after the last clone.
    thread: Arc<LazyLock<Sender<Write>>>,
    /// Each write of this clone on the thread holds a reference until it has ended.
    unfinished: Arc<()>,
    /// The same for each write that a task polls.
    polled: Arc<()>,
}

fn start_thread() -> Sender<Write> {
    let (sender, writes) = channel::<Write>();
    let run = move || writes.into_iter().for_each(|write| write());
    thread::Builder::new().name("bruit-writes".to_owned()).spawn(run).expect("the system has a thread to give");
    sender
}

impl WriteQueue {
    pub(crate) fn new() -> Self {
        Self { thread: Arc::new(LazyLock::new(start_thread)), unfinished: Arc::default(), polled: Arc::default() }
    }

    /// Returns the end for another clone.
    pub(crate) fn share(&self) -> Self {
        Self { thread: Arc::clone(&self.thread), unfinished: Arc::default(), polled: Arc::default() }
    }

    /// Whether the thread has no write of this clone, so that a call can go to the node directly.
    pub(crate) fn is_idle(&self) -> bool {
        Arc::strong_count(&self.unfinished) == 1
    }

    /// Whether a task polls for a write of this clone.
    pub(crate) fn has_polled(&self) -> bool {
        Arc::strong_count(&self.polled) > 1
    }

    /// Waits for the result of a write that has begun.
    pub(crate) async fn finish(&self, write: PendingWrite) -> Result<(), CommandError> {
        let (began, mut polled) =
            (Instant::now(), Polled { write: Some(write), queue: self, _count: Arc::clone(&self.polled) });
        loop {
            tokio::task::yield_now().await;
            let write = polled.write.as_mut().expect("it is taken only at the end");
            if let Some(result) = write.try_end() {
                polled.write = None;
                return result;
            }
            if let Some(write) = polled.write.take_if(|_| began.elapsed() >= POLLED_FOR) {
                return self.run(|| write.wait()).await;
            }
        }
    }

    /// Runs `write` when all earlier ones have ended. After the first poll, it needs this future no more.
    pub(crate) async fn run<T: Send + 'static>(&self, write: impl FnOnce() -> T + Send + 'static) -> T {
        let outcome = self.send(write).await;
        outcome.expect("the queue keeps a write until it has run").unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn send<T: Send + 'static>(
        &self,
        write: impl FnOnce() -> T + Send + 'static,
    ) -> oneshot::Receiver<thread::Result<T>> {
        let ((sender, outcome), unfinished) = (oneshot::channel(), Arc::clone(&self.unfinished));
        let write = move || {
            let result = catch_unwind(AssertUnwindSafe(write));
            drop(unfinished);
            drop(sender.send(result));
        };
        self.thread.send(Box::new(write)).expect("the thread outlives the queue");
        outcome
    }
}

/// A write that a task polls. If its future is dropped, the thread waits for it, so that no publication overtakes it.
struct Polled<'a> {
    write: Option<PendingWrite>,
    queue: &'a WriteQueue,
    _count: Arc<()>,
}

impl Drop for Polled<'_> {
    fn drop(&mut self) {
        if let Some(write) = self.write.take() {
            drop(self.queue.send(|| write.wait()));
        }
    }
}
