//! The one way in which `net` takes a lock, so that tests can count the locks of a call.

use std::sync::{Mutex, MutexGuard, PoisonError};

#[cfg(feature = "sim-hooks")]
thread_local! {
    static TAKEN: core::cell::Cell<u64> = const { core::cell::Cell::new(0) };
}

/// Returns the number of locks that this thread has taken in `net`.
#[cfg(feature = "sim-hooks")]
#[must_use]
pub fn locks_taken() -> u64 {
    TAKEN.get()
}

/// Locks a mutex. A panic of another holder does not matter, since each leaves the value consistent.
pub(crate) trait Lock<T: ?Sized> {
    fn locked(&self) -> MutexGuard<'_, T>;
}

impl<T: ?Sized> Lock<T> for Mutex<T> {
    #[inline]
    fn locked(&self) -> MutexGuard<'_, T> {
        #[cfg(feature = "sim-hooks")]
        TAKEN.set(TAKEN.get() + 1);
        self.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
