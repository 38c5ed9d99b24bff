//! Replies when another agent asks for the settings of this one.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::Handle;
use bruit_terminal::output;

use super::super::{Shared, load, thread};
use super::exchange::{QUESTION_KEY, Question, REPLY_KEY, Reply};
use crate::load::TTL;

/// The most askers whose questions wait for the agent's turn at the same time. The agent ignores further askers.
const WAITING_MAX: usize = 4;
/// The longest time that the agent waits for its turn, whatever the question says.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The agent writes its reply at most this often. The reply is still there for a question that comes sooner.
const REPLY_EVERY: Duration = Duration::from_secs(1);

/// Bounds the work that questions can cause.
#[derive(Debug, Default)]
pub struct Replying {
    waiting: Mutex<Waiting>,
    /// Wakes the thread that waits for the agent's turns when the questions have changed.
    changed: Condvar,
    replied_at: Mutex<Option<Instant>>,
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
    fn enqueue(&self, asker: NodeId, question: Question, due: Instant, start_thread: impl FnOnce() -> bool) {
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
    fn forget(&self, asker: NodeId) {
        self.waiting().questions.remove(&asker);
        self.changed.notify_one();
    }

    /// Waits for the next turn, and returns its question. Returns `None` if no question is left: the thread must end.
    fn next_turn(&self) -> Option<Question> {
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
        // Use the data even if a thread has panicked while it held the lock: at worst, one question is missing.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Handles a change of the question of the member `owner`.
pub fn on_question(shared: &Arc<Shared>, owner: NodeId) {
    let handle = &shared.handle;
    if owner == handle.id() {
        return;
    }
    let Ok(Some(value)) = handle.value(owner, QUESTION_KEY.as_bytes()) else { return };
    let Ok(question) = serde_json::from_slice::<Question>(&value.value) else { return };
    let mut members = 0;
    handle.visit_members(|_| members += 1);
    let question = question.limited(members);
    let (turn, replying) = (question.turn(handle.id()), &shared.examiner.replying);
    if turn == 0 {
        replying.forget(owner);
        reply(shared);
    } else if question.settings == shared.examiner.own().reply.settings {
        replying.forget(owner);
    } else {
        let due = Instant::now() + (Duration::from_millis(question.turn_ms.into()) * turn).min(WAIT_MAX);
        let shared = Arc::clone(shared);
        replying.enqueue(owner, question, due, || thread("doctor", move || reply_in_turns(&shared)).is_ok());
    }
}

/// Replies to each waiting question when its turn has come, unless enough other agents have replied by then.
fn reply_in_turns(shared: &Shared) {
    while let Some(question) = shared.examiner.replying.next_turn() {
        let replied: Vec<u64> = replies(&shared.handle).values().map(|reply| reply.settings).collect();
        if !question.has_enough(shared.examiner.own().reply.settings, &replied) {
            reply(shared);
        }
    }
}

fn reply(shared: &Shared) {
    let examiner = &shared.examiner;
    let mut replied_at = examiner.replying.replied_at.lock().unwrap_or_else(PoisonError::into_inner);
    if replied_at.is_some_and(|at| at.elapsed() < REPLY_EVERY) {
        return;
    }
    // If the write fails, the asker reports that this agent has not answered.
    if load::write(&shared.handle, REPLY_KEY, output::json(&examiner.own().reply).as_bytes(), TTL).is_ok() {
        *replied_at = Some(Instant::now());
    }
}

/// Returns the replies that this node holds now, by their owners. Returns none if the event loop does not answer.
pub fn replies(handle: &Handle) -> BTreeMap<NodeId, Reply> {
    let values = handle.values(REPLY_KEY.as_bytes()).unwrap_or_default();
    let said = values.iter().filter(|value| value.key == REPLY_KEY.as_bytes() && !value.shared);
    said.filter_map(|value| Some((value.owner, serde_json::from_slice(&value.value).ok()?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lets a question wait whose turn is at `due`. Returns whether a thread was started for it.
    fn ask_at(replying: &Replying, asker: u64, nonce: u64, due: Instant) -> bool {
        let question = Question { nonce, settings: 0, sample_max: 0, turn_ms: 300 };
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
        let question = Question { nonce: 1, settings: 0, sample_max: 0, turn_ms: 300 };
        replying.enqueue(NodeId::from_u64(1), question, Instant::now(), || false);
        assert!(ask(&replying, 2, 2), "the next question tries again");
        assert_eq!(turns(&replying), [2]);
    }
}
