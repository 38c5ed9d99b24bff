//! Replies when another agent asks for the settings of this one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::Handle;
use bruit_terminal::output;

use super::super::{Shared, load, thread};
use super::exchange::{QUESTION_KEY, Question, REPLY_KEY, Reply};
use crate::load::TTL;

/// The most questions for which the agent waits for its turn at the same time. It ignores further ones.
const WAITING_MAX: u32 = 4;
/// The longest time that the agent waits for its turn, whatever the question says.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The agent writes its reply at most this often. The reply is still there for a question that comes sooner.
const REPLY_EVERY: Duration = Duration::from_secs(1);

/// Bounds the work that questions can cause.
#[derive(Debug, Default)]
pub struct Replying {
    waiting: AtomicU32,
    replied_at: Mutex<Option<Instant>>,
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
    let (turn, own) = (question.turn(handle.id()), shared.examiner.reply.settings);
    if turn == 0 {
        return reply(shared);
    }
    // Only one thread calls this function, so the check and the increment need not be atomic together.
    let waiting = &shared.examiner.replying.waiting;
    if own == question.settings || waiting.load(Ordering::Relaxed) >= WAITING_MAX {
        return;
    }
    waiting.fetch_add(1, Ordering::Relaxed);
    let shared = Arc::clone(shared);
    let wait_for_turn = move || {
        std::thread::sleep((Duration::from_millis(question.turn_ms.into()) * turn).min(WAIT_MAX));
        let replied: Vec<u64> = replies(&shared.handle).values().map(|reply| reply.settings).collect();
        if !question.has_enough(own, &replied) {
            reply(&shared);
        }
        shared.examiner.replying.waiting.fetch_sub(1, Ordering::Relaxed);
    };
    if thread("doctor", wait_for_turn).is_err() {
        waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

fn reply(shared: &Shared) {
    let examiner = &shared.examiner;
    let mut replied_at = examiner.replying.replied_at.lock().unwrap_or_else(PoisonError::into_inner);
    if replied_at.is_some_and(|at| at.elapsed() < REPLY_EVERY) {
        return;
    }
    // If the write fails, the asker reports that this agent has not answered.
    if load::write(&shared.handle, REPLY_KEY, output::json(&examiner.reply).as_bytes(), TTL).is_ok() {
        *replied_at = Some(Instant::now());
    }
}

/// Returns the replies that this node holds now, by their owners. Returns none if the event loop does not answer.
pub fn replies(handle: &Handle) -> BTreeMap<NodeId, Reply> {
    let values = handle.values(REPLY_KEY.as_bytes()).unwrap_or_default();
    let said = values.iter().filter(|value| value.key == REPLY_KEY.as_bytes() && !value.shared);
    said.filter_map(|value| Some((value.owner, serde_json::from_slice(&value.value).ok()?))).collect()
}
