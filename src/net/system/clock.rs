//! The clocks of the host: the monotonic one of the event loops, and the wall clock, which dates lasting writes and
//! snapshots.

use core::time::Duration;
use std::sync::OnceLock;

use super::since_boot;
use crate::types::Instant;

/// The clock that all event loops of this process share. It starts when the process makes its first event loop. Nodes
/// that align their timers to this clock wake up at the same moments, even on different loops.
///
/// The clock goes on while the machine is suspended. So when the machine wakes up, keys of the replicated state have
/// expired if their time to live ended during the suspension. But the selector (epoll) does not count the suspension in
/// its time-outs. So the event loop may sleep for the rest of its last time-out before it notices how late it is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The time from the boot of the machine until this clock began.
    began: Duration,
}

impl Clock {
    pub(crate) fn of_process() -> Self {
        static START: OnceLock<Duration> = OnceLock::new();
        Self { began: *START.get_or_init(since_boot) }
    }

    pub(crate) fn now(self) -> Instant {
        Instant::ZERO + since_boot().saturating_sub(self.began).into()
    }

    /// Returns the time from the boot of the machine until `at`.
    pub(crate) fn since_boot(self, at: Instant) -> Duration {
        self.began.saturating_add(Duration::from_nanos(at.as_nanos()))
    }
}

/// Returns the time in milliseconds since 1970.
pub(crate) fn wall_ms() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |wall| wall.as_millis() as u64)
}
