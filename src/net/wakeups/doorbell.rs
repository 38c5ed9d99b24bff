//! Wakes the threads that sleep until a queue has a delivery.
//!
//! The doorbell is a channel with room for one token, so a thread can sleep on it and on other channels at once. The
//! event loop puts the token in after it has written deliveries. The token wakes only one thread. So each thread that
//! takes it must look at the queues afterwards, and put it back if something is left for other threads.

use core::sync::atomic::Ordering::SeqCst;

use crossbeam_channel::{Receiver, Sender};

use crate::net::lock_free::atomic::fence;

/// A channel with room for one token, which wakes a sleeping reader. Clones refer to the same channel.
#[derive(Clone, Debug)]
pub(crate) struct Doorbell {
    sender: Sender<()>,
    receiver: Receiver<()>,
}

impl Doorbell {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = crossbeam_channel::bounded(1);
        Self { sender, receiver }
    }

    /// Wakes a thread that sleeps, or the next one that tries to. While no reader sleeps, the token stays in the channel,
    /// and this call writes nothing.
    pub(crate) fn notify(&self) {
        // The event loop writes a delivery before it looks for the token. A reader takes the token before it looks for
        // deliveries. This fence and the one below put these accesses into one order. So the event loop sees that the
        // token is gone, or the reader finds the delivery.
        fence(SeqCst);
        if self.receiver.is_empty() {
            // This fails only if another thread has just put the token in.
            let _ = self.sender.try_send(());
        }
    }

    /// Returns the channel on which a thread sleeps. A thread that takes the token must call [`Doorbell::notify_again_if`].
    pub(crate) const fn receiver(&self) -> &Receiver<()> {
        &self.receiver
    }

    /// Puts the token back if `is_ready` says that there is something to read. Returns that answer.
    pub(crate) fn notify_again_if(&self, is_ready: impl FnOnce() -> bool) -> bool {
        fence(SeqCst);
        let is_ready = is_ready();
        if is_ready {
            self.notify();
        }
        is_ready
    }
}
