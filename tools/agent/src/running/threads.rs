//! Starts the agent's threads, and locks the data that they share.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{Builder, JoinHandle};

use bruit_terminal::failure::{Code, Failure};

/// Starts a thread of the agent. Its stack is small because no thread here needs more.
pub fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    Builder::new().name(name.to_owned()).stack_size(256 << 10).spawn(work)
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
