//! Asks all members which keys they have.

use core::time::Duration;
use std::collections::BTreeMap;

use super::held::MemberKeys;
use super::orders::Orders;
use crate::net::handle::{Answers, Handle};
use crate::questions::{Question, QuestionError, Unanswered};
use crate::seal::{KeyFingerprint, KeyId};
use crate::types::Name;
use crate::wire::State;

/// The topic of the question. It has no payload.
pub(super) const TOPIC: &str = "bruit.keyring";
/// How long to wait for a member that does not answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Which members have which keys. All lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyReport {
    /// The members that are up and have said which keys they have, this node included.
    pub members: Vec<MemberKeys>,
    /// The members that are up, but have not said so: they do not [take part](Handle::keyring), or have not answered.
    pub unknown: Vec<Name>,
    /// The members that are dead or cannot be reached. Orders do not wait for them.
    pub unreachable: Vec<Name>,
    /// The ids of the keys that were removed. A later key may have one of them again.
    pub removed: Vec<KeyId>,
    /// The fingerprints of those keys. No member takes such a key again.
    pub removed_fingerprints: Vec<KeyFingerprint>,
}

/// The outcome of the question at each member.
#[derive(Default)]
pub(super) struct Heard(BTreeMap<Name, Result<Vec<u8>, Unanswered>>);

/// Sends the question. The answers do not keep the node alive.
pub(super) fn ask(handle: &Handle) -> Result<Answers, QuestionError> {
    handle.ask(Question::new(TOPIC, "").timeout(ANSWER_WITHIN))
}

impl Heard {
    /// Waits for all answers.
    pub(super) fn of(answers: Answers) -> Self {
        Self(answers.map(|answer| (answer.from, answer.result)).collect())
    }

    /// Whether a member that is up has let the time pass, so that it may have keys of which nothing is known.
    pub(super) fn has_gaps(&self) -> bool {
        self.0.values().any(|result| matches!(result, Err(Unanswered::Silent | Unanswered::Busy)))
    }

    /// Makes the report for the members that the node knows now. `own` are its own keys; without them it is left out.
    pub(super) fn report(&self, handle: &Handle, mut own: Option<MemberKeys>) -> KeyReport {
        let (view, mut members) = (handle.own_view(), handle.members());
        members.sort_by_key(|member| member.name);
        let mut report = KeyReport::default();
        for (id, fingerprints) in Orders::of(&view).removed {
            report.removed.push(id);
            report.removed_fingerprints.extend(fingerprints);
        }
        report.removed_fingerprints.sort();
        for member in members {
            if member.is_self {
                report.members.extend(own.take());
            } else if member.state.is_up() {
                let held = match self.0.get(&member.name) {
                    Some(Ok(answer)) => MemberKeys::decode(member.name, answer),
                    Some(Err(_)) | None => None,
                };
                report.unknown.extend(held.is_none().then_some(member.name));
                report.members.extend(held);
            } else if member.state != State::Left {
                report.unreachable.push(member.name);
            }
        }
        report.members.extend(own);
        report
    }
}
