//! Wakes up an event loop, and tells it which of its nodes have something to do. Each node has a bit of its own, and
//! all nodes share one waker. The system call that wakes the loop is only made while the loop sleeps.

use core::sync::atomic::Ordering::{AcqRel, Relaxed, SeqCst};
use std::io;
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};

use mio::{Registry, Token, Waker};

use crate::net::lock_free::atomic::{AtomicBool, AtomicU64};

/// The highest number of nodes that one event loop drives.
pub(crate) const NODES_MAX: usize = 1_024;

const WORDS: usize = NODES_MAX / 64;

const _: () = assert!(NODES_MAX.is_multiple_of(64), "each node has a bit");

/// The waker of an event loop, with one bit for each node. A handle that wakes the loop sets the bit of its node.
#[derive(Debug)]
pub(crate) struct LoopWaker {
    alarm: Alarm,
    /// One bit for each node, set from a wake-up until the event loop has seen it.
    pending: [AtomicU64; WORDS],
    /// Whether the event loop sleeps, or is about to sleep, and no handle has woken it yet.
    asleep: AtomicBool,
}

/// The way to wake an event loop that sleeps.
#[derive(Debug)]
enum Alarm {
    /// Wakes the selector (epoll). A selector takes only one waker, so all nodes share it.
    Selector(Waker),
    /// Unparks the thread of an event loop without a selector. The thread is known before it first sleeps.
    Thread(OnceLock<Thread>),
}

impl LoopWaker {
    pub(crate) fn new(registry: &Registry, token: Token) -> io::Result<Self> {
        Ok(Self::with_alarm(Alarm::Selector(Waker::new(registry, token)?)))
    }

    /// Makes the waker of an event loop that sleeps by parking its thread.
    pub(crate) fn of_parked_thread() -> Self {
        Self::with_alarm(Alarm::Thread(OnceLock::new()))
    }

    fn with_alarm(alarm: Alarm) -> Self {
        Self { alarm, pending: Default::default(), asleep: AtomicBool::new(false) }
    }

    /// Notes that the event loop is about to sleep, so that the next handle wakes it. Returns `false` if a wake-up is
    /// pending: then the loop must not sleep.
    pub(crate) fn may_sleep(&self) -> bool {
        if let Alarm::Thread(sleeper) = &self.alarm {
            sleeper.get_or_init(thread::current);
        }
        // A handle sets its bit before it reads `asleep`, and the loop sets `asleep` before it reads the bits. All four
        // accesses are `SeqCst`, so they have a total order. So the handle sees that the loop may sleep, or the loop
        // sees the bit.
        self.asleep.store(true, SeqCst);
        self.pending.iter().all(|word| word.load(SeqCst) == 0)
    }

    /// Notes that the event loop is awake. Handles need not wake it now, because it checks the bits before it
    /// sleeps again.
    pub(crate) fn set_awake(&self) {
        self.asleep.store(false, Relaxed);
    }

    /// Calls `visit` with the slot of each node for which a handle has woken the event loop, and clears the bits of
    /// these nodes. Everything that a handle queued before it called [`WakeHandle::wake`] is visible to the loop then.
    pub(crate) fn take_pending(&self, mut visit: impl FnMut(u32)) {
        for (word, at) in self.pending.iter().zip(0_u32..) {
            if word.load(Relaxed) == 0 {
                continue;
            }
            let mut bits = word.swap(0, AcqRel);
            while bits != 0 {
                visit(64 * at + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
    }
}

/// Lets the handles of one node wake the event loop, through the [`LoopWaker`].
#[derive(Clone, Debug)]
pub(crate) struct WakeHandle {
    waker: Arc<LoopWaker>,
    slot: u32,
}

impl WakeHandle {
    pub(crate) const fn new(waker: Arc<LoopWaker>, slot: u32) -> Self {
        assert!((slot as usize) < NODES_MAX, "each node of a loop has a bit");
        Self { waker, slot }
    }

    /// Makes the event loop run a round of this node, and wakes the loop if it sleeps.
    pub(crate) fn wake(&self) {
        self.waker.pending[self.slot as usize / 64].fetch_or(1 << (self.slot % 64), SeqCst);
        if self.waker.asleep.swap(false, SeqCst) {
            match &self.waker.alarm {
                // This fails only when the event loop is gone, and then there is nothing to wake.
                Alarm::Selector(waker) => drop(waker.wake()),
                Alarm::Thread(sleeper) => {
                    if let Some(sleeper) = sleeper.get() {
                        sleeper.unpark();
                    }
                }
            }
        }
    }
}

/// Coalesces the wake-ups for one queue to an event loop: only the first producer since the loop began to drain the
/// queue has to wake it.
#[derive(Debug, Default)]
pub(crate) struct WakeFlag(AtomicBool);

impl WakeFlag {
    /// Sets the flag, after an item was queued. Returns whether the caller must wake the event loop.
    pub(crate) fn set(&self) -> bool {
        !self.0.swap(true, SeqCst)
    }

    /// Clears the flag. The event loop calls this before it drains the queue, even if that is empty: it may have taken
    /// an item before its producer set the flag, and a flag that stayed set would suppress all later wake-ups.
    pub(crate) fn clear(&self) {
        if self.0.load(Relaxed) {
            self.0.swap(false, AcqRel);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_waking_slot_is_named_once() {
        let mut poll = mio::Poll::new().expect("a selector");
        let waker = Arc::new(LoopWaker::new(poll.registry(), Token(7)).expect("a waker"));
        let mut events = mio::Events::with_capacity(2);
        for round in 0..2 {
            assert!(waker.may_sleep());
            for slot in [1_023, 0, 64, 0] {
                WakeHandle::new(Arc::clone(&waker), slot).wake();
            }
            let mut named = Vec::new();
            waker.take_pending(|slot| named.push(slot));
            assert_eq!(named, [0, 64, 1_023], "round {round}");
            waker.take_pending(|slot| panic!("{slot} has been named"));
            poll.poll(&mut events, None).expect("it was rung");
            assert_eq!(events.iter().map(|event| event.token()).collect::<Vec<_>>(), [Token(7)]);
        }
    }

    #[test]
    fn only_a_sleeping_loop_is_woken_by_a_system_call() {
        let mut poll = mio::Poll::new().expect("a selector");
        let waker = Arc::new(LoopWaker::new(poll.registry(), Token(7)).expect("a waker"));
        let handle = WakeHandle::new(Arc::clone(&waker), 3);
        let mut events = mio::Events::with_capacity(2);
        let mut is_woken = || {
            poll.poll(&mut events, Some(core::time::Duration::ZERO)).expect("the selector works");
            !events.is_empty()
        };
        handle.wake();
        assert!(!is_woken(), "a loop that is awake looks for the bit");
        assert!(!waker.may_sleep(), "a call waits");
        waker.set_awake();
        waker.take_pending(|slot| assert_eq!(slot, 3));
        assert!(waker.may_sleep());
        handle.wake();
        assert!(is_woken());
        handle.wake();
        assert!(!is_woken(), "it has been woken already");
    }

    #[test]
    fn no_call_is_missed_by_a_loop_that_falls_asleep() {
        const CALLS: u64 = if cfg!(miri) { 20 } else { 5_000 };
        let mut poll = mio::Poll::new().expect("a selector");
        let waker = Arc::new(LoopWaker::new(poll.registry(), Token(7)).expect("a waker"));
        let handle = WakeHandle::new(Arc::clone(&waker), 0);
        let (called, answered) = (AtomicU64::new(0), AtomicU64::new(0));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for call in 1..=CALLS {
                    called.store(call, Relaxed);
                    handle.wake();
                    while answered.load(Relaxed) < call {
                        std::thread::yield_now();
                    }
                }
            });
            let mut events = mio::Events::with_capacity(2);
            while answered.load(Relaxed) < CALLS {
                if waker.may_sleep() {
                    // A missed call would make the loop sleep for the whole minute.
                    poll.poll(&mut events, Some(core::time::Duration::from_secs(60))).expect("the selector works");
                    assert!(!events.is_empty(), "call {} was missed", called.load(Relaxed));
                }
                waker.set_awake();
                waker.take_pending(|_| answered.store(called.load(Relaxed), Relaxed));
            }
        });
    }
}
