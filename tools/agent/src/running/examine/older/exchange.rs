//! The question with which an agent asks for the settings of the others, and their replies.
//!
//! Both are attributes with a time to live. Every member receives every reply, so the number of
//! replies must not grow with the cluster. Each agent draws a number from the question and its own id, which decides
//! about its *turn*:
//!
//! - The agents with the [`SAMPLE`] lowest numbers have turn 0. They reply at once, whatever their settings are.
//! - Each later turn has four times as many agents. They reply only if their settings differ from the asker's, and if
//!   they have not seen enough replies of that kind yet.

use std::time::Duration;

use bruit::NodeId;
use serde::{Deserialize, Serialize};

use crate::running::examine::settings::hash;

/// The attribute with the [`Question`].
pub const QUESTION_KEY: &str = "bruit.doctor.question";
/// The attribute with the settings of an agent that replies.
pub const REPLY_KEY: &str = "bruit.doctor.reply";
/// Agents reply in groups, called turns. These are the shortest and the longest delay between two groups.
pub const TURN: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(1));

/// How many agents reply even if they have the same settings as the asker.
const SAMPLE: usize = 32;
/// Each turn has this many times as many agents as the one before.
const GROWTH: u64 = 4;
/// An agent with a later turn does not reply if this many replies already have its settings.
const ALIKE_MAX: usize = 8;
/// An agent with a later turn does not reply if this many replies already differ from the asker's settings.
const DIFFERING_MAX: usize = 48;

/// The question for the settings of the other agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// A random number, so that each question has another sample.
    pub nonce: u64,
    /// The fingerprint of the asker's settings.
    pub settings: u64,
    /// The highest number with which an agent has turn 0.
    pub sample_max: u32,
    /// The time between two turns.
    pub turn_ms: u32,
    /// Whether the asker reaches all but the older agents by a question, so that only these shall reply.
    #[serde(default)]
    pub for_older: bool,
}

impl Question {
    /// Creates a question to the members `others`.
    pub fn new(nonce: u64, settings: u64, turn_ms: u32, others: impl Iterator<Item = NodeId>) -> Self {
        let mut numbers: Vec<u32> = others.map(|id| number(nonce, id)).collect();
        numbers.sort_unstable();
        let sample_max = if numbers.len() > SAMPLE { numbers[SAMPLE - 1] } else { u32::MAX };
        Self { nonce, settings, sample_max, turn_ms, for_older: true }
    }

    /// Limits the sample to a size that suits a cluster of `members` members. The asker may know far fewer, for example
    /// just after it has joined. Its question would then make all agents reply at once.
    pub fn limited(self, members: u32) -> Self {
        let sample_max = u64::from(u32::MAX) * SAMPLE as u64 * GROWTH / u64::from(members.max(1));
        let (shortest, longest) = (TURN.0.as_millis() as u32, TURN.1.as_millis() as u32);
        Self {
            sample_max: self.sample_max.min(u32::try_from(sample_max).unwrap_or(u32::MAX)),
            turn_ms: self.turn_ms.clamp(shortest, longest),
            ..self
        }
    }

    /// Returns the turn of an agent, which is at most 16.
    pub fn turn(&self, id: NodeId) -> u32 {
        let number = u64::from(number(self.nonce, id));
        let (mut turn, mut end) = (0, u64::from(self.sample_max) + 1);
        while number >= end {
            (turn, end) = (turn + 1, end * GROWTH);
        }
        turn
    }

    /// Whether an agent after turn 0 keeps silent although its settings differ. `own` is the fingerprint of its settings,
    /// and `replied` has those of all replies so far.
    pub fn has_enough(&self, own: u64, replied: &[u64]) -> bool {
        let alike = replied.iter().filter(|settings| **settings == own).count();
        let differing = replied.iter().filter(|settings| **settings != self.settings).count();
        alike >= ALIKE_MAX || differing >= DIFFERING_MAX
    }
}

/// Returns the number that an agent draws for a question.
fn number(nonce: u64, id: NodeId) -> u32 {
    hash(&format!("{nonce} {id}")) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the fingerprints of all replies in a cluster of 1,000, where the asker has the settings 0. Agents see
    /// only the replies of earlier turns.
    fn replies(nonce: u64, settings_of: impl Fn(u64) -> u64) -> Vec<u64> {
        let id = |n: u64| NodeId::from_name(&format!("node-{n}"));
        let question = Question::new(nonce, 0, 1, (1..1_000).map(id));
        let turns: Vec<(u32, u64)> = (1..1_000).map(|n| (question.turn(id(n)), settings_of(n))).collect();
        assert!(turns.iter().all(|(turn, _)| *turn <= 3), "nonce {nonce}");
        let mut replied = Vec::new();
        for now in 0..=3 {
            let seen = replied.clone();
            let due = turns.iter().filter(|(turn, _)| *turn == now).map(|(_, own)| *own);
            replied.extend(due.filter(|own| now == 0 || *own != 0 && !question.has_enough(*own, &seen)));
        }
        replied
    }

    #[test]
    fn large_clusters_send_few_replies() {
        for nonce in 0..10 {
            assert_eq!(replies(nonce, |_| 0).len(), SAMPLE, "all are like the asker");
            assert_eq!(replies(nonce, |_| 1).len(), SAMPLE, "only the asker differs");
            assert!(replies(nonce, |n| u64::from(n % 10 == 0)).len() < 120, "a tenth differs");
            assert!(replies(nonce, |n| n).len() < 200, "all differ from each other");
        }
    }

    #[test]
    fn no_question_makes_all_agents_reply_at_once() {
        let ids = || (1..1_000).map(|n| NodeId::from_name(&format!("node-{n}")));
        let of_newcomer = Question::new(1, 0, 0, ids().take(2)).limited(1_000);
        assert!(ids().filter(|id| of_newcomer.turn(*id) == 0).count() < 200 && of_newcomer.turn_ms == 300);
        for members in [3, 40, 1_000] {
            let usual = Question::new(1, 0, 500, ids().take(members as usize - 1));
            assert_eq!(usual.limited(members), usual, "{members} members");
        }
    }

    #[test]
    fn a_single_agent_that_differs_always_replies() {
        for nonce in 0..10 {
            assert!(replies(nonce, |n| if n == 7 { 2 } else { 0 }).contains(&2));
            assert!(replies(nonce, |n| if n == 7 { 2 } else { 1 }).contains(&2), "many others do not hide it");
        }
    }
}
