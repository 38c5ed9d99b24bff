//! Lets the tests with a thousand nodes or more take turns.
//!
//! Each of them needs gigabytes of memory. If they ran at the same time, the system could kill the test program.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Waits until no other test in this program has a large cluster. Hold the guard until the cluster is dropped.
///
/// Debug builds run these tests with fewer nodes, and do not wait.
#[must_use]
pub fn wait_for_turn() -> Option<MutexGuard<'static, ()>> {
    static TURN: Mutex<()> = Mutex::new(());
    // The failure of one test must not fail the others.
    (!cfg!(debug_assertions)).then(|| TURN.lock().unwrap_or_else(PoisonError::into_inner))
}
