//! A flag that is set once, and that any number of threads can wait for. Setting it never waits.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use core::time::Duration;

use super::doorbell::{Doorbell, Source, sleep_until};
use crate::net::lock_free::atomic::AtomicBool;

/// A flag that stays set.
#[derive(Debug, Default)]
pub(crate) struct Latch {
    has_begun: AtomicBool,
    is_done: AtomicBool,
    doorbell: Doorbell,
}

impl Latch {
    /// Calls `action` and sets the flag. A thread that sees an effect of the one also sees the other.
    pub(crate) fn set_with(&self, action: impl FnOnce()) {
        self.has_begun.store(true, Relaxed);
        action();
        self.is_done.store(true, Release);
        self.doorbell.notify();
    }

    /// Whether the flag is set. Waits if it is being set just now.
    pub(crate) fn is_set(&self) -> bool {
        self.is_ready() || self.has_begun.load(Relaxed) && self.sleep(Duration::MAX)
    }

    /// Waits until the flag is set, but not longer than `timeout`. Returns whether it is.
    pub(crate) fn wait(&self, timeout: Duration) -> bool {
        self.sleep(timeout) || self.is_set()
    }

    fn sleep(&self, timeout: Duration) -> bool {
        sleep_until([self], timeout, || self.is_ready().then_some(())).is_some()
    }
}

impl Source for Latch {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    fn is_ready(&self) -> bool {
        self.is_done.load(Acquire)
    }
}
