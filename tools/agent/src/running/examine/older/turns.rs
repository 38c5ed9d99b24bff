//! The queue of questions that wait for this agent's turn to reply.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bruit::NodeId;

use super::exchange::Question;
use crate::running::threads::locked;

/// The most askers whose questions wait for the agent's turn at the same time. The agent ignores further askers.
const WAITING_MAX: usize = 4;

/// The longest time that the agent waits for its turn, whatever the question says.
pub const WAIT_MAX: Duration = Duration::from_secs(10);

/// The questions that wait for a reply, and the time of the last reply. Both limit the work that askers can cause.
#[derive(Debug, Default)]
pub struct Replying {
    waiting: Mutex<Waiting>,
    /// Wakes the thread that waits for the agent's turns when the questions have changed.
    changed: Condvar,
    pub replied_at: Mutex<Option<Instant>>,
}

/// The questions that wait for the agent's turn.
#[derive(Debug, Default)]
struct Waiting {
    /// The latest question of each asker, with the time of the agent's turn.
    questions: BTreeMap<NodeId, (Instant, Question)>,
    /// Whether a thread waits for these turns. It ends when no question is left.
    has_thread: bool,
}

impl Replying {
    /// Lets a question wait until `due`. It replaces an earlier question of the same asker, so that one asker cannot
    /// lock out others. If no thread waits for the turns, calls `start_thread`, which returns whether it succeeded.
    pub fn enqueue(&self, asker: NodeId, question: Question, due: Instant, start_thread: impl FnOnce() -> bool) {
        let mut waiting = self.waiting();
        if waiting.questions.len() >= WAITING_MAX && !waiting.questions.contains_key(&asker) {
            return;
        }
        waiting.has_thread = waiting.has_thread || start_thread();
        if waiting.has_thread {
            waiting.questions.insert(asker, (due, question));
            self.changed.notify_one();
        }
    }

    /// Drops the waiting question of an asker, if there is one.
    pub fn forget(&self, asker: NodeId) {
        self.waiting().questions.remove(&asker);
        self.changed.notify_one();
    }

    /// Waits for the next turn, and returns its question. Returns `None` if no question is left: the thread must end.
    pub fn next_turn(&self) -> Option<Question> {
        let mut waiting = self.waiting();
        while let Some((&asker, &(due, question))) = waiting.questions.iter().min_by_key(|(_, (due, _))| *due) {
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                waiting.questions.remove(&asker);
                return Some(question);
            }
            waiting = self.changed.wait_timeout(waiting, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        waiting.has_thread = false;
        None
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        locked(&self.waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets a question wait whose turn is at `due`. Returns whether a thread was started for it.
    fn ask_at(replying: &Replying, asker: u64, nonce: u64, due: Instant) -> bool {
        let question = Question { nonce, settings: 0, sample_max: 0, turn_ms: 300, for_older: false };
        let mut has_started = false;
        replying.enqueue(NodeId::from_u64(asker), question, due, || {
            has_started = true;
            true
        });
        has_started
    }

    /// Lets a question wait whose turn has come already.
    fn ask(replying: &Replying, asker: u64, nonce: u64) -> bool {
        ask_at(replying, asker, nonce, Instant::now())
    }

    /// Takes all turns, as the thread does. Returns the nonces of their questions.
    fn turns(replying: &Replying) -> Vec<u64> {
        std::iter::from_fn(|| replying.next_turn()).map(|question| question.nonce).collect()
    }

    #[test]
    fn one_asker_cannot_lock_out_others() {
        let replying = Replying::default();
        for nonce in 100..=110 {
            ask(&replying, 1, nonce);
        }
        for asker in 2..=4 {
            ask(&replying, asker, asker);
        }
        assert_eq!(turns(&replying), [110, 2, 3, 4]);
    }

    #[test]
    fn full_slots_refuse_only_new_askers() {
        let replying = Replying::default();
        for asker in 1..=5 {
            ask(&replying, asker, asker);
        }
        ask(&replying, 4, 40);
        assert_eq!(turns(&replying), [1, 2, 3, 40]);
    }

    #[test]
    fn a_forgotten_question_frees_its_slot() {
        let replying = Replying::default();
        for asker in 1..=4 {
            ask(&replying, asker, asker);
        }
        replying.forget(NodeId::from_u64(2));
        ask(&replying, 5, 5);
        assert_eq!(turns(&replying), [1, 3, 4, 5]);
    }

    #[test]
    fn a_late_turn_does_not_hold_up_an_early_one() {
        let replying = Replying::default();
        ask_at(&replying, 1, 1, Instant::now() + WAIT_MAX);
        ask(&replying, 2, 2);
        assert_eq!(replying.next_turn().map(|question| question.nonce), Some(2));
        ask(&replying, 1, 10);
        assert_eq!(turns(&replying), [10]);
    }

    #[test]
    fn one_thread_serves_all_askers() {
        let replying = Replying::default();
        assert_eq!([1, 1, 2].map(|asker| ask(&replying, asker, asker)), [true, false, false]);
        assert_eq!(turns(&replying), [1, 2]);
        assert!(ask(&replying, 1, 1), "the first thread has ended");
    }

    #[test]
    fn no_question_waits_without_a_thread() {
        let replying = Replying::default();
        let question = Question { nonce: 1, settings: 0, sample_max: 0, turn_ms: 300, for_older: false };
        replying.enqueue(NodeId::from_u64(1), question, Instant::now(), || false);
        assert!(ask(&replying, 2, 2), "the next question tries again");
        assert_eq!(turns(&replying), [2]);
    }
}
