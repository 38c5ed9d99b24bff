//! Lets tests wait for nodes that run on their own threads, with a time limit.

use std::time::{Duration, Instant};

/// The maximum duration of each wait. Even on an overloaded machine, no test needs that long.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Waits until the condition is true. Panics with the text `what` if this takes longer than [`PATIENCE`].
#[track_caller]
pub fn until(what: &str, mut come_true: impl FnMut() -> bool) {
    let began = Instant::now();
    while !come_true() {
        assert!(began.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
