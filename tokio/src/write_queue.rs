//! Runs blocking writes one after the other, on the runtime's threads for blocking work.
//!
//! These threads are few, and files and DNS need them too. So a write waits for its turn in a queue, and never on a
//! thread: the first thread that finds the queue unserved runs all writes in it.

use std::collections::VecDeque;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

type Write = Box<dyn FnOnce() + Send>;

/// The writes that wait for their turn.
#[derive(Clone, Default)]
pub(crate) struct WriteQueue(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    waiting: VecDeque<Write>,
    /// Whether a thread is running the writes. Only that thread sets it, since a runtime that ends drops the work that
    /// it has not begun.
    is_served: bool,
}

impl WriteQueue {
    /// Runs `write` when all earlier ones have ended. After the first poll, it needs this future no more.
    pub(crate) async fn run<T: Send + 'static>(&self, write: impl FnOnce() -> T + Send + 'static) -> T {
        let (sender, outcome) = oneshot::channel();
        self.lock().waiting.push_back(Box::new(move || drop(sender.send(catch_unwind(AssertUnwindSafe(write))))));
        let queue = self.clone();
        spawn_blocking(move || queue.serve());
        outcome.await.expect("the queue keeps a write until it has run").unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Runs writes until none waits. Returns at once if another thread does so.
    fn serve(&self) {
        if mem::replace(&mut self.lock().is_served, true) {
            return;
        }
        while let Some(write) = self.take_next() {
            write();
        }
    }

    /// Takes the next write, or ends the service under the same lock, so that no write is left behind.
    fn take_next(&self) -> Option<Write> {
        let mut state = self.lock();
        let write = state.waiting.pop_front();
        state.is_served = write.is_some();
        write
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
