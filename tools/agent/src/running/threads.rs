//! Starts the agent's threads, and locks the data that they share.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};
use std::thread::{Builder, JoinHandle, Thread};

use crate::terminal::failure::{Code, Failure};

/// Prepares a thread of the agent. Its stack is small because no thread here needs more.
pub fn builder(name: &str) -> Builder {
    Builder::new().name(name.to_owned()).stack_size(256 << 10)
}

/// Starts a thread of the agent.
pub fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    builder(name).spawn(work)
}

/// Returns a waker that unparks this thread.
pub fn waker() -> Waker {
    struct Unpark(Thread);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    Waker::from(Arc::new(Unpark(std::thread::current())))
}

/// Returns the failure for a thread that could not be started.
pub fn no_thread(error: io::Error) -> Failure {
    Failure::new(Code::Failed, format_args!("cannot start a thread: {error}"))
        .advise("check the limit on processes (`ulimit -u`)")
}

/// Locks `mutex`, even if a thread has panicked while it held the lock. At worst, the data then lacks one change, which
/// is no reason to end further threads.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
