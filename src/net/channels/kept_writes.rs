//! Tells the threads that wait for it when their writes would survive a crash of the node.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use core::time::Duration;

use crate::net::wakeups::doorbell::{Doorbell, Source, sleep_until};

/// The last value of [`Node::kept_writes`](crate::Node::kept_writes).
#[derive(Debug, Default)]
pub(crate) struct KeptWrites {
    number: AtomicU64,
    doorbell: Doorbell,
}

impl KeptWrites {
    /// Publishes the number. Only the event loop calls this.
    pub(crate) fn publish(&self, number: u64) {
        if self.number.load(Relaxed) != number {
            self.number.store(number, Release);
            self.doorbell.notify_all();
        }
    }

    /// Waits until the number has reached `wanted`, but not longer than `timeout`. Returns whether it has.
    pub(crate) fn wait(&self, wanted: u64, timeout: Duration) -> bool {
        sleep_until([self], timeout, || (self.number.load(Acquire) >= wanted).then_some(())).is_some()
    }
}

impl Source for KeptWrites {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    /// Each change wakes all threads, so none has to pass a notification on.
    fn is_ready(&self) -> bool {
        false
    }
}
