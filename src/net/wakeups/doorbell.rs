//! Wakes the threads that sleep until an event loop has something for them. The loop never waits here.
//!
//! A thread that sleeps has a *seat* at the doorbell of each source that it waits for. A notification unparks only one
//! thread, so it costs the loop at most one system call. Each thread that leaves its seat wakes the next one if the
//! source is still ready.

use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use core::time::Duration;
use std::sync::RwLock;
use std::time::Instant;

use crate::net::lock_free::atomic::{AtomicBool, AtomicU64, OnceLock, Thread, current, fence, park_timeout};

/// The number of seats that are allocated together.
const SEATS: usize = 4;

/// The seats of the threads that sleep until one source is ready.
#[derive(Debug, Default)]
pub(crate) struct Doorbell {
    /// A bit for each seat that a thread has.
    taken: AtomicU64,
    /// A bit for each seat whose thread sleeps or is about to, and has not been woken yet.
    asleep: AtomicU64,
    /// The thread that has or last had each seat. These locks are only tried, so nobody waits for one.
    threads: [RwLock<Option<Thread>>; SEATS],
    /// Further seats. The first thread that needs one allocates them.
    more: OnceLock<Box<Self>>,
}

/// Something that a thread can wait for.
pub(crate) trait Source {
    /// Returns the doorbell that is notified after the source has become ready.
    fn doorbell(&self) -> &Doorbell;

    /// Whether a thread that waits for this source has a reason to wake up.
    fn is_ready(&self) -> bool;
}

/// A doorbell by itself is the source for threads that pass no notification on: there is only one, or all are woken.
impl Source for Doorbell {
    fn doorbell(&self) -> &Doorbell {
        self
    }

    fn is_ready(&self) -> bool {
        false
    }
}

impl Doorbell {
    /// Wakes one thread, if any sleeps. Call this after the source has become ready.
    pub(crate) fn notify(&self) {
        self.sleepers().any(|(seats, seat)| seats.wake(seat));
    }

    /// Wakes all threads. One that also waits for other sources may sleep on.
    pub(crate) fn notify_all(&self) {
        for (seats, seat) in self.sleepers() {
            seats.wake(seat);
        }
    }

    fn sleepers(&self) -> impl Iterator<Item = (&Self, usize)> {
        // The source is changed before `asleep` is read, and a sleeper sets its bit before it looks at the source. This
        // fence and the one in `sleep_until` put these accesses into one order. So this call sees the bit, or the
        // sleeper sees the change.
        fence(SeqCst);
        core::iter::successors(Some(self), |seats| seats.more.get().map(|more| &**more)).flat_map(|seats| {
            let asleep = seats.asleep.load(Relaxed);
            (0..SEATS).filter(move |seat| asleep & 1 << seat != 0).map(move |seat| (seats, seat))
        })
    }

    /// Wakes the thread in a seat. Returns `false` if it no longer sleeps.
    fn wake(&self, seat: usize) -> bool {
        if self.asleep.fetch_and(!(1 << seat), Acquire) & 1 << seat == 0 {
            return false;
        }
        // If the lock is taken, the sleeper has just left, and has woken the next one.
        if let Ok(Some(thread)) = self.threads[seat].try_read().as_deref() {
            thread.unpark();
        }
        true
    }

    /// Gives the calling thread a free seat. Returns the seats that it is one of, and its bit.
    fn take_seat(&self) -> (&Self, u64) {
        let mut seats = self;
        loop {
            for (thread, bit) in seats.threads.iter().zip((0..).map(|seat| 1 << seat)) {
                if seats.taken.fetch_or(bit, Acquire) & bit != 0 {
                    continue;
                }
                // The event loop may still be unparking the last thread in this seat.
                if let Ok(mut thread) = thread.try_write() {
                    *thread = Some(current());
                    return (seats, bit);
                }
                seats.taken.fetch_and(!bit, Release);
            }
            seats = seats.more.get_or_init(Box::default);
        }
    }
}

/// The seat of the calling thread at the doorbell of a source.
struct Seat<'a> {
    source: &'a dyn Source,
    seats: &'a Doorbell,
    bit: u64,
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.seats.asleep.fetch_and(!self.bit, Relaxed);
        self.seats.taken.fetch_and(!self.bit, Release);
        // This thread may have got a notification that it has not used, or one for several items.
        fence(SeqCst);
        if self.source.is_ready() {
            self.source.doorbell().notify();
        }
    }
}

/// Calls `look` until it returns something or the time `timeout` is over. Sleeps in between until one of the sources
/// is notified, and never yields. `look` must not return `None` while a source has an item.
pub(crate) fn sleep_until<T, const N: usize>(
    sources: [&dyn Source; N],
    timeout: Duration,
    mut look: impl FnMut() -> Option<T>,
) -> Option<T> {
    if timeout == Duration::ZERO {
        return look();
    }
    let began = Instant::now();
    let seats = sources.map(|source| {
        let (seats, bit) = source.doorbell().take_seat();
        Seat { source, seats, bit }
    });
    loop {
        for seat in &seats {
            seat.seats.asleep.fetch_or(seat.bit, Release);
        }
        fence(SeqCst);
        let left = timeout.saturating_sub(began.elapsed());
        let found = look();
        if found.is_some() || left == Duration::ZERO {
            return found;
        }
        park_timeout(left);
    }
}

#[cfg(test)]
impl Doorbell {
    /// Takes a seat as a thread that sleeps. Returns a function that says whether it has been woken.
    pub(crate) fn pretend_to_sleep(&self) -> impl Fn() -> bool + '_ {
        let (seats, bit) = self.take_seat();
        seats.asleep.fetch_or(bit, Release);
        move || seats.asleep.load(Relaxed) & bit == 0
    }
}

/// A flag that is set once, and that any number of threads can wait for. Setting it never waits.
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

    /// Whether the flag is set, or is being set just now.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun.load(Relaxed)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_notification_wakes_one_sleeper() {
        let doorbell = Doorbell::default();
        let sleepers: Vec<_> = (0..2 * SEATS + 1).map(|_| doorbell.pretend_to_sleep()).collect();
        for woken in 0..=sleepers.len() {
            assert_eq!(sleepers.iter().filter(|is_woken| is_woken()).count(), woken);
            doorbell.notify();
        }
    }

    #[test]
    fn nobody_waits_for_a_thread_in_the_middle_of_a_seat() {
        let doorbell = Doorbell::default();
        let slow_notifier = doorbell.threads[0].read();
        assert_eq!(doorbell.take_seat().1, 0b10, "a sleeper takes the next seat");
        drop(slow_notifier);
        let is_woken = doorbell.pretend_to_sleep();
        let _slow_sleeper = doorbell.threads[0].write();
        doorbell.notify();
        assert!(is_woken());
    }
}
