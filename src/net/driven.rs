//! Lets a thread that has [drivers](super::Driver) run them whenever it waits in a call of a handle.
//!
//! No other thread runs these nodes, so the call would otherwise wait for itself. All waits of handles go through this file.
//! So each call is written once, and means the same on every thread.

use core::cell::{Cell, RefCell};
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;
use std::sync::Weak;
use std::thread;

use smallvec::SmallVec;

/// The longest time for which a waiting thread does not look at the sockets of its drivers.
const LOOK_EVERY: Duration = Duration::from_micros(200);

/// An event loop that the program runs.
pub(crate) trait Driven {
    /// Runs the rounds that are due, unless the loop has moved to another thread. With `looks`, first asks the socket what
    /// has arrived. Returns whether any round was due.
    fn run_due(&self, looks: bool) -> bool;
}

thread_local! {
    /// The number of this thread, or 0 if it has never had a driver.
    static NUMBER: Cell<u64> = const { Cell::new(0) };
    static DRIVERS: RefCell<SmallVec<Weak<dyn Driven>, 8>> = const { RefCell::new(SmallVec::new()) };
}

/// Returns the number of this thread among those that have had drivers, or 0.
pub(crate) fn this_thread() -> u64 {
    NUMBER.get()
}

/// Makes this thread run a driver while it waits. Returns the number of the thread.
pub(crate) fn adopt(driver: Weak<dyn Driven>) -> u64 {
    static THREADS: AtomicU64 = AtomicU64::new(0);
    if this_thread() == 0 {
        NUMBER.set(THREADS.fetch_add(1, Relaxed) + 1);
    }
    DRIVERS.with_borrow_mut(|drivers| {
        drivers.retain(|other| other.strong_count() > 0 && !other.ptr_eq(&driver));
        drivers.push(driver);
    });
    this_thread()
}

/// Runs the drivers of this thread. Returns whether any round was due, or `None` if the thread has no driver.
pub(crate) fn run_due(looks: bool) -> Option<bool> {
    if this_thread() == 0 {
        return None;
    }
    let run = |drivers: &RefCell<SmallVec<Weak<dyn Driven>, 8>>| {
        drivers.borrow().iter().filter_map(Weak::upgrade).map(|driver| driver.run_due(looks)).reduce(|a, b| a | b)
    };
    // The list is gone while the thread ends.
    DRIVERS.try_with(run).ok().flatten()
}

/// Like [`thread::park_timeout`], which may return early too.
pub(crate) fn park_timeout(timeout: Duration) {
    match run_due(true) {
        None => thread::park_timeout(timeout),
        Some(false) => thread::park_timeout(timeout.min(LOOK_EVERY)),
        Some(true) => {}
    }
}

/// Like [`thread::sleep`].
pub(crate) fn sleep(time: Duration) {
    let began = std::time::Instant::now();
    while let Some(left) = time.checked_sub(began.elapsed()).filter(|left| !left.is_zero()) {
        park_timeout(left);
    }
}
