//! Says how far the views of a node have come, and holds back what must not overtake them.
//!
//! Views are built later than the keys arrive. But "set the key, then publish `reload`" needs the key to be there first. So the
//! event loop requests a view before it queues an item for the program, and the *item* waits for that view. No reader of keys does.

use core::sync::atomic::Ordering::SeqCst;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;

use crate::net::wakeups::doorbell::{Doorbell, sleep_until};

/// The progress of the views, in the numbers of the requests for them.
#[derive(Debug, Default)]
pub(crate) struct ViewGate {
    shown: AtomicU64,
    before_arrivals: AtomicU64,
    /// Whether the program reads views. Until then nothing waits for them.
    is_read: AtomicBool,
    doorbell: Doorbell,
}

impl ViewGate {
    /// Returns the last request that the views have answered.
    pub(crate) fn shown(&self) -> u64 {
        self.shown.load(SeqCst)
    }

    /// Notes that the views have answered a request, and wakes the threads that wait. Returns whether queued items have
    /// waited for that, whose readers the event loop must wake.
    pub(crate) fn show(&self, request: u64) -> bool {
        let before = self.shown.swap(request, SeqCst);
        self.doorbell.notify_all();
        before < request && self.before_arrivals() > before && self.is_read()
    }

    /// Waits until the views have answered a request, but not longer than `timeout`. Returns whether they have.
    pub(crate) fn wait(&self, request: u64, timeout: Duration) -> bool {
        let look = || (self.shown() >= request).then_some(());
        look().or_else(|| sleep_until([&self.doorbell], timeout, look)).is_some()
    }

    /// Returns the request whose view shows all changes of keys from before the last rumor, question or answer.
    pub(crate) fn before_arrivals(&self) -> u64 {
        self.before_arrivals.load(SeqCst)
    }

    /// Makes the next items wait for this request.
    pub(crate) fn precede_arrivals(&self, request: u64) {
        self.before_arrivals.store(request, SeqCst);
    }

    /// Whether an item that was queued after this request may go to the program.
    pub(crate) fn lets_pass(&self, request: u64) -> bool {
        self.shown() >= request || !self.is_read()
    }

    pub(crate) fn is_read(&self) -> bool {
        self.is_read.load(SeqCst)
    }

    pub(crate) fn note_read(&self) {
        self.is_read.store(true, SeqCst);
    }
}
