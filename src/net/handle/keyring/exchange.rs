//! The exchange about keys between members: the orders to use and to forget a key, and the report of their keys.
//!
//! For a report, each member is asked. Its answer has this form:
//!
//! ```text
//!  flags (bit 0: sends unsealed) | count | ids of the keys | count | ids of the stored keys |
//!  for each of these keys: id, fingerprint (8 bytes)
//! ```

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use crate::net::error::CommandError;
use crate::net::handle::{Answers, Handle};
use crate::net::view::View;
use crate::questions::{Question, QuestionError, Unanswered};
use crate::seal::{KeyFingerprint, KeyId, removal};
use crate::state::{SharedOp, SharedWrite};
use crate::types::{Class, MergeRule, Name, Span};
use crate::wire::State;

/// The prefix of all orders.
pub(super) const PREFIX: &str = "bruit.keyring.";
/// Names the key to use. The value is its id, a space, and a number that differs for each order.
const USE: &str = "bruit.keyring.use";
const USE_TTL: Span = Span::secs(86_400);

/// The orders to use and to forget keys that are in force.
///
/// They are shared keys, so a member that starts later still follows them. The order to use a key expires after a day, so
/// that it does not contradict keys that are changed by hand long after. A [`removal`] stays.
#[derive(Debug, Default)]
pub(super) struct Orders {
    /// The value of the order to use a key, and that key.
    pub first: Option<(Vec<u8>, KeyId)>,
    /// The fingerprints of the removed keys, by their ids.
    pub removed: BTreeMap<KeyId, Vec<KeyFingerprint>>,
}

impl Orders {
    pub(super) fn of(view: &View) -> Self {
        let value = view.control_keys(USE).find(|(key, _)| *key == USE.as_bytes()).map(|(_, value)| value.as_bytes());
        let first =
            value.and_then(|value| Some((value.to_vec(), parse_id(value.split(|byte| *byte == b' ').next()?)?)));
        let removed = view.control_keys(removal::PREFIX).filter_map(|(key, value)| {
            Some((parse_id(&key[removal::PREFIX.len()..])?, removal::fingerprints(value.as_bytes()).collect()))
        });
        Self { first, removed: removed.collect() }
    }
}

/// Orders all members to encrypt with a key.
pub(super) fn write_use(handle: &Handle, id: KeyId) -> Result<(), CommandError> {
    // The time makes each value different, so that members follow the same order a second time.
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    handle.write_shared_with(&order(USE, &format!("{id} {}", now.as_millis())), Some(USE_TTL), false)
}

/// Orders all members to forget the keys with these fingerprints, which have this id.
pub(super) fn write_remove(handle: &Handle, id: KeyId, keys: &BTreeSet<KeyFingerprint>) -> Result<(), CommandError> {
    let value = keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    handle.write_shared(&order(&removal::name(id), &value))
}

fn order<'a>(key: &'a str, value: &'a str) -> SharedWrite<'a> {
    let (key, op) = (key.as_bytes(), SharedOp::Set(value.as_bytes()));
    SharedWrite { key, op, rule: Some(MergeRule::Latest), class: Class::Urgent, wall_ms: 0 }
}

/// Parses the id of a key, such as `7a`.
fn parse_id(digits: &[u8]) -> Option<KeyId> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let [high, low] = digits else { return None };
    KeyId::new((digit(high)? * 16 + digit(low)?) as u8)
}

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

/// The keys of one member, by their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberKeys {
    /// The name of the member.
    pub name: Name,
    /// The keys that it accepts. It encrypts with the first one, unless it [sends unsealed](Self::sends_unsealed).
    pub keys: Vec<KeyId>,
    /// The keys with which it would start again, in their order: those in its key file, or that its program has stored.
    pub stored: Vec<KeyId>,
    /// Whether it does not encrypt yet.
    pub sends_unsealed: bool,
    /// The fingerprints of the keys in both lists.
    pub(super) fingerprints: BTreeMap<KeyId, KeyFingerprint>,
}

impl MemberKeys {
    /// Returns the key with which the member encrypts, if it does.
    #[must_use]
    pub fn in_use(&self) -> Option<KeyId> {
        if self.sends_unsealed { None } else { self.keys.first().copied() }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![u8::from(self.sends_unsealed)];
        for ids in [&self.keys, &self.stored] {
            bytes.push(ids.len() as u8);
            bytes.extend(ids.iter().map(|id| id.get()));
        }
        for (id, fingerprint) in &self.fingerprints {
            bytes.push(id.get());
            bytes.extend(fingerprint.0.to_le_bytes());
        }
        bytes
    }

    fn decode(name: Name, bytes: &[u8]) -> Option<Self> {
        let (flags, mut rest) = bytes.split_first()?;
        let (keys, stored) = (take_ids(&mut rest)?, take_ids(&mut rest)?);
        let entry =
            |&[id, ref print @ ..]: &[u8; 9]| Some((KeyId::new(id)?, KeyFingerprint(u64::from_le_bytes(*print))));
        let fingerprints: BTreeMap<_, _> = rest.as_chunks().0.iter().map(entry).collect::<Option<_>>()?;
        let is_whole = keys.iter().chain(&stored).all(|id| fingerprints.contains_key(id));
        is_whole.then_some(Self { name, keys, stored, sends_unsealed: flags & 1 != 0, fingerprints })
    }
}

/// Reads a count and as many ids from the front of `bytes`.
fn take_ids(bytes: &mut &[u8]) -> Option<Vec<KeyId>> {
    let count = *bytes.split_off_first()?;
    bytes.split_off(..usize::from(count))?.iter().map(|id| KeyId::new(*id)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_answers_are_read() {
        let name = Name::new("a").expect("a name");
        let bytes = [&[1, 2, 0x7a, 0x3f, 1, 0x3f][..], &[0x3f; 9], &[0x7a; 9]].concat();
        let held = MemberKeys::decode(name, &bytes).expect("it is whole");
        assert_eq!((held.keys.len(), held.in_use(), held.encode()), (2, None, bytes.clone()));
        assert!((0..bytes.len()).all(|len| MemberKeys::decode(name, &bytes[..len]).is_none()));
        assert_eq!(MemberKeys::decode(name, &[0, 1, 0, 0]), None, "0 is no id");
    }
}
