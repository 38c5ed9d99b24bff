//! Replies when an older agent asks for the settings of this one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bruit::NodeId;
use bruit::net::{Handle, KeyChange};
use bruit_terminal::output;

use super::exchange::{QUESTION_KEY, Question, REPLY_KEY};
use super::turns::WAIT_MAX;
use crate::protocol::load::TTL;
use crate::running::examine::examiner::Examiner;
use crate::running::examine::settings::Reply;
use crate::running::load;
use crate::running::threads::{locked, thread};

/// The agent writes its reply at most this often. The reply is still there for a question that comes sooner.
const REPLY_EVERY: Duration = Duration::from_secs(1);

/// Handles a change of an attribute that may have a question.
pub fn on_attribute(examiner: &Arc<Examiner>, change: &KeyChange) {
    let handle = &examiner.handle;
    let (Some(owner), Some(value)) = (change.member.map(|name| name.id()), &change.value) else { return };
    let Ok(question) = serde_json::from_slice::<Question>(value.as_bytes()) else { return };
    if owner == handle.id() || question.for_older || change.key != QUESTION_KEY.as_bytes() {
        return;
    }
    let mut members = 0;
    handle.visit_members(|_| members += 1);
    let question = question.limited(members);
    let (turn, replying) = (question.turn(handle.id()), &examiner.replying);
    if turn == 0 {
        replying.forget(owner);
        reply(examiner);
    } else if question.settings == examiner.own().reply.settings {
        replying.forget(owner);
    } else {
        let due = Instant::now() + (Duration::from_millis(question.turn_ms.into()) * turn).min(WAIT_MAX);
        let examiner = Arc::clone(examiner);
        replying.enqueue(owner, question, due, || thread("doctor", move || reply_in_turns(&examiner)).is_ok());
    }
}

/// Replies to each waiting question when its turn has come, unless enough other agents have replied by then.
fn reply_in_turns(examiner: &Examiner) {
    while let Some(question) = examiner.replying.next_turn() {
        let replied: Vec<u64> = replies(&examiner.handle).values().map(|reply| reply.settings).collect();
        if !question.has_enough(examiner.own().reply.settings, &replied) {
            reply(examiner);
        }
    }
}

fn reply(examiner: &Examiner) {
    let mut replied_at = locked(&examiner.replying.replied_at);
    if replied_at.is_some_and(|at| at.elapsed() < REPLY_EVERY) {
        return;
    }
    // If the write fails, the asker reports that this agent has not answered.
    if load::write(&examiner.handle, REPLY_KEY, output::json(&examiner.own().reply).as_bytes(), TTL).is_ok() {
        *replied_at = Some(Instant::now());
    }
}

/// Returns the replies that this node holds now, by their owners. Returns none if the event loop does not answer.
pub fn replies(handle: &Handle) -> BTreeMap<NodeId, Reply> {
    let values = handle.values(REPLY_KEY.as_bytes()).unwrap_or_default();
    let said = values.iter().filter(|value| value.key == REPLY_KEY.as_bytes() && !value.shared);
    said.filter_map(|value| Some((value.owner, serde_json::from_slice(&value.value).ok()?))).collect()
}
