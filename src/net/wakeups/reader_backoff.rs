//! Lets a thread of the program wait for the queues of a node.
//!
//! A reader spins briefly, yields its core a few times, and then sleeps. A yield helps if the event loop waits for the
//! same core. But if the core is busy, the reader waits for the time slices of other threads, and a new item cannot wake
//! it, because it does not sleep. So if slow yields delay items often, the thread does not yield for a while.
//!
//! A thread always yields in `Handle::next_rumor` if the event loop spins.

use core::cell::Cell;
use core::time::Duration;
use std::time::Instant;

use crossbeam_utils::Backoff;

use super::mailbox::{Mailbox, NoItem};

/// The number of times that [`spin`] spins. Each spin is twice as long as the last, and all take a few microseconds.
const SPINS: u32 = 7;
/// The number of times that [`spin`] yields afterwards.
const YIELDS: u32 = 4;
/// The longest time for which a caller spins, unless its core is busy.
const ANSWER_SPUN_FOR: Duration = Duration::from_micros(100);
/// A yield that takes longer than this counts as slow: a sign that other threads keep the core busy.
const SLOW: Duration = Duration::from_micros(500);
/// A single slow yield can be chance. But if the next one follows within this many yields, the core is busy.
const NEAR: u32 = 16;
/// On a busy core, a thread pauses its yielding for this many times as long as the slow yield took. So slow yields delay
/// only a few items in a thousand.
const PAUSE_FACTOR: u32 = 300;
/// The longest time for which a thread stops yielding. A limit is needed because a yield also seems slow if the whole
/// process was stopped.
const PAUSE_MAX: Duration = Duration::from_secs(2);

thread_local! {
    /// The time before which this thread does not yield.
    static NO_YIELD_BEFORE: Cell<Option<Instant>> = const { Cell::new(None) };
    /// The number of quick yields of this thread since the last slow one. A yield counts only if an item came meanwhile.
    static QUICK_YIELDS: Cell<u32> = const { Cell::new(NEAR) };
}

/// Calls `take` until it finds an item or the end of the queue, but only a few times. Under load, the next item usually
/// comes meanwhile, and the event loop need not wake the thread.
pub(crate) fn spin<T>(mut take: impl FnMut() -> Result<T, NoItem>) -> Result<T, NoItem> {
    let mut taken = spin_without_yields(&mut take);
    for _ in 0..YIELDS {
        if !matches!(taken, Err(NoItem::Empty)) {
            break;
        }
        let Some(took) = try_yield() else { break };
        taken = take();
        // A slow yield does no harm if no item has come meanwhile.
        if let Some(pause) = taken.is_ok().then(|| pause_after(took)).flatten() {
            NO_YIELD_BEFORE.set(Instant::now().checked_add(pause));
        }
    }
    taken
}

/// Repeats [`spin`] for an answer that is sure to come, for about the time that a sleeping event loop needs to wake up. A
/// caller that slept would come back too late for the loop, which would then sleep between all calls of a series.
pub(crate) fn spin_for_answer<T>(mut take: impl FnMut() -> Result<T, NoItem>) -> Result<T, NoItem> {
    let began = Instant::now();
    loop {
        let taken = spin(&mut take);
        if !matches!(taken, Err(NoItem::Empty)) {
            return taken;
        }
        let now = Instant::now();
        if now - began >= ANSWER_SPUN_FOR || NO_YIELD_BEFORE.get().is_some_and(|time| now < time) {
            return taken;
        }
    }
}

/// Like [`spin`], but yields even if yields are slow. An event loop that spins on the same core yields too, so the two
/// threads take turns.
pub(crate) fn spin_and_always_yield<T>(mut take: impl FnMut() -> Result<T, NoItem>) -> Result<T, NoItem> {
    let mut taken = spin_without_yields(&mut take);
    for _ in 0..YIELDS {
        if !matches!(taken, Err(NoItem::Empty)) {
            break;
        }
        std::thread::yield_now();
        taken = take();
    }
    taken
}

fn spin_without_yields<T>(take: &mut impl FnMut() -> Result<T, NoItem>) -> Result<T, NoItem> {
    let backoff = Backoff::new();
    for _ in 0..SPINS {
        match take() {
            Err(NoItem::Empty) => backoff.spin(),
            taken => return taken,
        }
    }
    take()
}

/// Yields the core, and returns how long that took. Returns `None` at once while the thread avoids yielding.
fn try_yield() -> Option<Duration> {
    let began = Instant::now();
    NO_YIELD_BEFORE.get().is_none_or(|time| began >= time).then(|| {
        std::thread::yield_now();
        began.elapsed()
    })
}

/// Counts a yield that took this long. Returns for how long the thread does not yield now.
fn pause_after(took: Duration) -> Option<Duration> {
    if took <= SLOW {
        QUICK_YIELDS.set(QUICK_YIELDS.get().saturating_add(1));
        return None;
    }
    (QUICK_YIELDS.replace(0) < NEAR).then(|| took.saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX))
}

/// Takes the next item out of a queue. Waits up to `timeout` for it.
pub(crate) fn take_within<T>(queue: &Mailbox<T>, timeout: Duration) -> Result<T, NoItem> {
    match if timeout == Duration::ZERO { queue.try_take() } else { spin(|| queue.try_take()) } {
        Err(NoItem::Empty) if timeout > Duration::ZERO => queue.sleep_for(timeout),
        taken => taken,
    }
}

/// Calls `check` with exponential backoff, until it returns something or the time `timeout` is over.
pub(crate) fn poll_until<T>(timeout: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let (began, mut pause) = (Instant::now(), Duration::from_micros(20));
    loop {
        let left = timeout.saturating_sub(began.elapsed());
        let found = check();
        if found.is_some() || left == Duration::ZERO {
            return found;
        }
        crate::net::driven::sleep(pause.min(left));
        pause = (pause * 2).min(Duration::from_millis(5));
    }
}

#[cfg(all(test, target_os = "linux", not(miri)))]
mod tests {
    use super::*;
    use crate::net::wakeups::mailbox::from_loop;
    use crate::net::{Builder, Options};

    const SHORT: Duration = Duration::from_millis(1);

    thread_local! {
        static YIELDED: Cell<u32> = const { Cell::new(0) };
        static YIELD_TAKES: Cell<Duration> = const { Cell::new(Duration::from_nanos(1)) };
    }

    /// Counts the calls of each thread, and sleeps for a moment in place of yielding.
    // SAFETY: this replaces the function of the C library in the test program, and has the same signature.
    #[expect(unsafe_code, reason = "no other way shows whether a thread yields")]
    #[unsafe(no_mangle)]
    extern "C" fn sched_yield() -> core::ffi::c_int {
        YIELDED.set(YIELDED.get().saturating_add(1));
        std::thread::sleep(YIELD_TAKES.get());
        0
    }

    fn yields_in<T>(work: impl FnOnce() -> T) -> u32 {
        let before = YIELDED.get();
        work();
        YIELDED.get() - before
    }

    #[test]
    fn only_slow_yields_in_quick_succession_cause_a_pause() {
        let after = |micros| pause_after(Duration::from_micros(micros));
        let pauses = [1_000, 500, 1_000, 60_000_000].map(after);
        assert_eq!(pauses, [None, None, Some(Duration::from_millis(300)), Some(PAUSE_MAX)]);
        assert!((0..NEAR).all(|_| after(10).is_none()));
        assert_eq!(after(1_000), None);
    }

    #[test]
    fn a_slow_yield_begins_a_pause_only_if_it_delays_an_item() {
        QUICK_YIELDS.set(0);
        YIELD_TAKES.set(SHORT);
        assert_eq!(yields_in(|| spin(|| Err::<(), _>(NoItem::Empty))), YIELDS, "no item was delayed");
        let (began, before) = (Instant::now(), YIELDED.get());
        assert_eq!(spin(|| (YIELDED.get() > before).then_some(7).ok_or(NoItem::Empty)), Ok(7));
        assert!(NO_YIELD_BEFORE.get() >= Some(began + SHORT * PAUSE_FACTOR));
        NO_YIELD_BEFORE.set(Some(began));
        assert!(yields_in(|| spin(|| Err::<(), _>(NoItem::Empty))) > 0, "this pause is over");
    }

    #[test]
    fn no_reader_yields_during_a_pause() {
        NO_YIELD_BEFORE.set(Some(Instant::now() + Duration::from_secs(3600)));
        assert!(yields_in(std::thread::yield_now) > 0, "yields are counted");
        let node = Builder::new("alone")
            .expect("a name")
            .unsealed()
            .bind(([127, 0, 0, 1], 0).into())
            .start()
            .expect("a free port");
        assert!(node.wait_joined(Duration::from_secs(60)));
        assert!(node.incoming_within(Duration::from_millis(200)).count() > 0, "it has reported that it has joined");
        let yields = [
            yields_in(|| node.next(SHORT)),
            yields_in(|| node.next_event(SHORT)),
            yields_in(|| node.next_notice(SHORT)),
            yields_in(|| node.next_rumor(SHORT)),
            yields_in(|| node.next_change(SHORT)),
            yields_in(|| node.waiter().wait(SHORT)),
            yields_in(|| node.publish(crate::Topic::new("t"), crate::Class::Urgent, b"x")),
        ];
        assert_eq!(yields, [0; 7]);
    }

    #[test]
    fn a_reader_of_rumors_always_yields_to_a_loop_that_spins() {
        NO_YIELD_BEFORE.set(Some(Instant::now() + Duration::from_secs(3600)));
        let options = Options { spin: Duration::from_micros(50), ..Options::default() };
        let builder = Builder::new("alone").expect("a name").unsealed().options(options);
        let node = builder.bind(([127, 0, 0, 1], 0).into()).start().expect("a free port");
        assert!(yields_in(|| node.next_rumor(SHORT)) > 0);
    }

    #[test]
    fn an_item_a_timeout_and_the_end_are_told_apart() {
        for timeout in [Duration::ZERO, SHORT] {
            let (sender, queue) = from_loop(1);
            assert_eq!(take_within(&queue, timeout), Err(NoItem::Empty));
            assert!(sender.put(7));
            drop(sender);
            assert_eq!(queue.sleep_for(Duration::MAX), Ok(7));
            assert_eq!(queue.sleep_for(Duration::MAX), Err(NoItem::Ended));
            assert_eq!(take_within(&queue, timeout), Err(NoItem::Ended));
        }
    }
}
