//! Asks single members, a few at a time.

use std::time::{Duration, Instant};

use bruit::net::Answers;
use bruit::{Name, Question, Unanswered};

use crate::running::context::Context;

/// The most open questions of a round, and the most open calls of a member. A node has room for 16 questions of its
/// tools, so some remains for `bruit doctor`.
pub const WINDOW: usize = 6;
/// The shortest time for which a member waits for a response.
const PATIENCE_MIN: Duration = Duration::from_secs(2);
/// The longest time until the end of any open question is noticed.
const POLL: Duration = Duration::from_millis(20);

/// The result of a question. `None` means that it was not asked, or too late to count.
pub type Outcome = Option<Result<Vec<u8>, Unanswered>>;

/// The node that asks, and its time limit.
#[derive(Clone, Debug)]
pub struct Asker {
    pub cx: Context,
    /// The time limit for one round trip, with several repeats.
    pub patience: Duration,
}

struct Open {
    index: usize,
    answers: Answers,
    /// Whether the question has spent much of its time waiting for room.
    is_late: bool,
}

impl Asker {
    pub fn new(cx: &Context, ack_ceiling: Duration) -> Self {
        Self { cx: cx.clone(), patience: PATIENCE_MIN.max(2 * ack_ceiling) }
    }

    /// Returns the time in which [`Asker::ask`] ends, if each of `count` questions takes `timeout`.
    pub fn time_for(count: usize, timeout: Duration) -> Duration {
        timeout * (count.div_ceil(WINDOW) as u32 + 1)
    }

    /// Sends each payload to its member, and returns the outcomes in the same order. Returns at `end` at the latest.
    pub fn ask(&self, topic: &str, questions: &[(Name, Vec<u8>)], timeout: Duration, end: Instant) -> Vec<Outcome> {
        let mut outcomes = vec![None; questions.len()];
        let (mut waiting, mut open) = (questions.iter().enumerate(), Vec::<Open>::new());
        while Instant::now() < end && !self.cx.has_ended() {
            let next = if open.len() < WINDOW { waiting.next() } else { None };
            if let Some((index, (name, payload))) = next {
                let began = Instant::now();
                if let Ok(answers) =
                    self.cx.handle.ask(Question::new(topic, payload).to(name.as_str()).timeout(timeout))
                {
                    open.push(Open { index, answers, is_late: began.elapsed() > timeout / 4 });
                }
                continue;
            }
            if open.is_empty() {
                break;
            }
            let mut wait = POLL;
            open.retain_mut(|open| {
                let Some(answer) = open.answers.next_within(std::mem::take(&mut wait)) else {
                    return !open.answers.has_ended();
                };
                let counts = !open.is_late || answer.result != Err(Unanswered::Silent);
                outcomes[open.index] = counts.then_some(answer.result);
                false
            });
        }
        outcomes
    }
}
