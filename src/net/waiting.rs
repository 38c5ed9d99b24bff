//! Lets a thread of the program wait for the queues of a node.
//!
//! The blocking calls of `crossbeam-channel` yield the core a few times before they sleep. If other threads want the
//! core, the reader then waits for their time slices of some milliseconds, and a new item cannot wake it, because it
//! does not sleep. So the functions here spin briefly, and then sleep in `select!`, which does not yield.

use core::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, TryRecvError, never, select};

/// The number of times that [`spin`] looks again. The pauses double, and take a few microseconds together.
const LOOKS: u32 = 7;

/// Calls `take` until it finds an item or the end of the queue, but only for a few microseconds. Under load, the next
/// item usually comes within this time, and the event loop need not wake the thread.
#[inline]
pub(super) fn spin<T>(mut take: impl FnMut() -> Result<T, TryRecvError>) -> Result<T, TryRecvError> {
    for look in 0..LOOKS {
        match take() {
            Err(TryRecvError::Empty) => (0..1 << look).for_each(|_| core::hint::spin_loop()),
            taken => return taken,
        }
    }
    take()
}

/// Takes the next item out of a queue. Waits up to `timeout` for it.
#[inline]
pub(super) fn take_within<T>(queue: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
    match if timeout == Duration::ZERO { queue.try_recv() } else { spin(|| queue.try_recv()) } {
        Ok(item) => Ok(item),
        Err(TryRecvError::Disconnected) => Err(RecvTimeoutError::Disconnected),
        Err(TryRecvError::Empty) if timeout == Duration::ZERO => Err(RecvTimeoutError::Timeout),
        Err(TryRecvError::Empty) => sleep_for(queue, timeout),
    }
}

fn sleep_for<T>(queue: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
    // With only one queue, the macro would call `recv_timeout`.
    select! {
        recv(queue) -> item => item.map_err(|_| RecvTimeoutError::Disconnected),
        recv(never::<()>()) -> _ => Err(RecvTimeoutError::Timeout),
        default(timeout) => Err(RecvTimeoutError::Timeout),
    }
}

#[cfg(all(test, target_os = "linux", not(miri)))]
mod tests {
    use core::cell::Cell;

    use super::*;
    use crate::net::Builder;

    const SHORT: Duration = Duration::from_millis(1);

    thread_local! {
        static YIELDS: Cell<u32> = const { Cell::new(0) };
    }

    /// Counts the calls of each thread, and sleeps for a moment in place of yielding.
    // SAFETY: this replaces the function of the C library in the test program, and has the same signature.
    #[expect(unsafe_code, reason = "no other way shows whether a thread yields")]
    #[unsafe(no_mangle)]
    extern "C" fn sched_yield() -> core::ffi::c_int {
        YIELDS.set(YIELDS.get().saturating_add(1));
        std::thread::sleep(Duration::from_nanos(1));
        0
    }

    fn yields_in<T>(work: impl FnOnce() -> T) -> u32 {
        let before = YIELDS.get();
        work();
        YIELDS.get() - before
    }

    #[test]
    fn a_waiting_reader_never_yields_its_core() {
        let (_sender, queue) = crossbeam_channel::bounded::<()>(1);
        assert!(yields_in(|| queue.recv_timeout(SHORT)) > 0, "yields are counted, and the crate still needs this file");
        let node =
            Builder::new("alone").expect("a name").bind(([127, 0, 0, 1], 0).into()).start().expect("a free port");
        assert!(node.wait_joined(Duration::from_secs(60)));
        assert!(node.incoming_within(Duration::from_millis(200)).count() > 0, "it has reported that it has joined");
        let yields = [
            yields_in(|| node.next(SHORT)),
            yields_in(|| node.next_event(SHORT)),
            yields_in(|| node.next_notice(SHORT)),
            yields_in(|| node.next_rumor(SHORT)),
            yields_in(|| node.next_change(SHORT)),
        ];
        assert_eq!(yields, [0; 5]);
    }

    #[test]
    fn an_item_a_timeout_and_the_end_are_told_apart() {
        for timeout in [Duration::ZERO, SHORT] {
            let (sender, queue) = crossbeam_channel::bounded(1);
            assert_eq!(take_within(&queue, timeout), Err(RecvTimeoutError::Timeout));
            sender.send(7).expect("there is room");
            drop(sender);
            assert_eq!(sleep_for(&queue, Duration::MAX), Ok(7));
            assert_eq!(sleep_for(&queue, Duration::MAX), Err(RecvTimeoutError::Disconnected));
            assert_eq!(take_within(&queue, timeout), Err(RecvTimeoutError::Disconnected));
        }
    }
}
