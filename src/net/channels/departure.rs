//! The requests of handles to hand keys and rumors over and to leave the cluster, and their results.

use core::sync::atomic::Ordering::{Acquire, Relaxed, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};
use core::time::Duration;
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use crate::events::Event;
use crate::net::lock::Lock;
use crate::node::{Handover, Node};
use crate::types::Span;

/// The longest time for which a stopping node looks for a member that holds its keys (a *handover*).
const HANDOVER_MAX: Duration = Duration::from_secs(3_600);

/// The stages of handing the keys over to another member, as [`Departure`] stores them. 0 means never requested.
const REQUESTED: u8 = 1;
const RUNNING: u8 = 2;
const DONE: u8 = 3;
const FAILED: u8 = 4;

/// The command to leave the cluster and then to end, and its outcome.
#[derive(Debug, Default)]
pub(crate) struct Departure {
    is_requested: AtomicBool,
    /// The number of members that have acknowledged the departure.
    acks: AtomicU32,
    /// The stage of the last attempt to hand the keys over to another member.
    handover: AtomicU8,
    /// The time limit for handing the keys over, in nanoseconds.
    handover_within: AtomicU64,
    /// Whether the node leaves after the next handover.
    is_last_handover: AtomicBool,
    /// Whether that handover has failed, and whether the program has been told so.
    is_unconfirmed: AtomicBool,
    is_reported: AtomicBool,
    /// Whether answers of the program wait for the event loop.
    has_replies: AtomicBool,
    /// The number of rumors that were unsent when the node left or ended.
    unsent: AtomicU32,
    /// Only handles take this lock.
    callers: Mutex<Callers>,
}

/// The threads that wait for a handover. They share one, which lasts as long as the most patient of them asks.
#[derive(Debug, Default)]
struct Callers {
    count: usize,
    deadline: Option<Instant>,
    /// When the last one has returned, if that was without success.
    failed_at: Option<Instant>,
}

impl Departure {
    /// Tells the node to leave and then to end. The caller then has to wake the event loop.
    pub(crate) fn begin(&self) {
        self.is_requested.store(true, SeqCst);
    }

    /// Whether the node has to leave and then to end.
    pub(crate) fn is_requested(&self) -> bool {
        self.is_requested.load(Relaxed)
    }

    /// Returns the number of members that have acknowledged the departure.
    pub(crate) fn acks(&self) -> u32 {
        self.acks.load(Relaxed)
    }

    /// Returns the number of rumors that were unsent when the node left or ended.
    pub(crate) fn unsent(&self) -> u32 {
        self.unsent.load(SeqCst)
    }

    /// Stores the number of unsent rumors. Returns whether it has changed.
    pub(crate) fn note_unsent(&self, rumors: u32) -> bool {
        self.unsent.swap(rumors, SeqCst) != rumors
    }

    fn callers(&self) -> MutexGuard<'_, Callers> {
        self.callers.locked()
    }

    /// Tells the node to hand its keys over within this time. The caller then has to wake the event loop, and in the end
    /// to call [`Departure::stop_waiting`].
    pub(crate) fn request_handover(&self, timeout: Duration) {
        let (mut callers, now) = (self.callers(), Instant::now());
        let within = timeout
            .min(HANDOVER_MAX)
            .max(callers.deadline.map_or(Duration::ZERO, |at| at.saturating_duration_since(now)));
        *callers = Callers { count: callers.count + 1, deadline: Some(now + within), failed_at: None };
        self.handover_within.store(Span::from(within).as_nanos(), SeqCst);
        self.handover.store(REQUESTED, SeqCst);
    }

    /// Notes that the node leaves after the next handover. It takes no writes from the beginning of that one.
    pub(crate) fn expect_last_handover(&self) {
        self.is_last_handover.store(true, SeqCst);
    }

    pub(crate) fn is_last_handover(&self) -> bool {
        self.is_last_handover.load(SeqCst)
    }

    /// Notes that the node leaves although no member has confirmed its keys and rumors.
    pub(crate) fn note_unconfirmed(&self) {
        self.is_unconfirmed.store(true, SeqCst);
    }

    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.is_unconfirmed.load(SeqCst)
    }

    /// Notes that the program learns how the node has ended. Returns whether that is the first time.
    pub(crate) fn note_reported(&self) -> bool {
        !self.is_reported.swap(true, SeqCst)
    }

    /// Whether a handover was requested, and has not begun.
    pub(crate) fn wants_handover(&self) -> bool {
        self.handover.load(Acquire) == REQUESTED
    }

    /// Marks the requested handover as running, and returns its time limit.
    pub(crate) fn start_handover(&self) -> Span {
        self.handover.swap(RUNNING, SeqCst);
        Span::nanos(self.handover_within.load(SeqCst))
    }

    /// Returns whether the keys were handed over to another member, or `None` if the last attempt has not ended.
    pub(crate) fn handover_result(&self) -> Option<bool> {
        let stage = self.handover.load(SeqCst);
        matches!(stage, DONE | FAILED).then_some(stage == DONE)
    }

    /// Whether the last handover has failed less than this long ago.
    pub(crate) fn has_failed_within(&self, time: Duration) -> bool {
        self.callers().failed_at.is_some_and(|at| at.elapsed() < time)
    }

    /// Notes that a caller returns. After the last one, a handover without a result counts as failed.
    pub(crate) fn stop_waiting(&self, is_done: bool) {
        let mut callers = self.callers();
        (callers.count, callers.failed_at) = (callers.count - 1, (!is_done).then(Instant::now));
        if callers.count > 0 {
            return;
        }
        callers.deadline = None;
        for stage in [REQUESTED, RUNNING] {
            let _ = self.handover.compare_exchange(stage, FAILED, SeqCst, Relaxed);
        }
    }

    /// Notes whether answers of the program wait for the event loop. Returns whether the caller has to wake the event
    /// loop, because a handover may have waited for them.
    pub(crate) fn note_replies(&self, has_replies: bool) -> bool {
        self.has_replies.swap(has_replies, SeqCst) && !has_replies && self.handover.load(SeqCst) == RUNNING
    }

    /// Notes the result of a handover that has ended. It also waits for the answers that the program has given.
    pub(crate) fn note_handover(&self, node: &Node) {
        let result = match node.handover() {
            None | Some(Handover::Running) => return,
            Some(_) if self.has_replies.load(SeqCst) || node.is_sending_answers() => return,
            Some(Handover::Done) => DONE,
            Some(Handover::Failed) => FAILED,
        };
        // This fails if the result is stored already, or if a handle has asked for the next handover.
        let _ = self.handover.compare_exchange(RUNNING, result, SeqCst, Relaxed);
    }

    /// Notes how many members have acknowledged the departure, if the event says so.
    pub(crate) fn note(&self, event: &Event) {
        if let Event::LeaveDone { told } = event {
            self.acks.store(*told, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_impatient_caller_does_not_end_the_handover_of_another() {
        let departure = Departure::default();
        departure.request_handover(Duration::MAX);
        departure.request_handover(Duration::ZERO);
        departure.stop_waiting(false);
        assert_eq!(departure.handover_result(), None);
        assert!(departure.start_handover() > Span::secs(60));
        departure.stop_waiting(false);
        assert_eq!(departure.handover_result(), Some(false));
        departure.request_handover(Duration::ZERO);
        assert_eq!(departure.start_handover(), Span::ZERO);
    }
}
