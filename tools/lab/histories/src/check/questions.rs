//! Judges what becomes of questions: each is handled at most once by each process, payloads arrive unchanged, and each
//! member that was asked either answers or is named with a true reason.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{BootId, Name, Unanswered};

/// A member that a question is for, as its asker saw it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub boot: BootId,
    pub is_up: bool,
}

/// The facts by which the reason for a missing answer is judged.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Facts {
    /// Whether the asker has seen the member fail, leave or restart.
    pub was_gone: bool,
    /// Whether the member's program has answered the topic since before the question.
    pub has_handler: bool,
    /// Whether the member is known to have put off no offer.
    pub was_never_busy: bool,
    /// Whether there was no fault, and the timeout is generous. Then every handler answers.
    pub is_calm: bool,
}

/// The record of one question.
#[derive(Debug, Default)]
pub(crate) struct Inquiry {
    pub payload: Vec<u8>,
    /// The members whose outcome the asker has not got.
    pub awaited: BTreeMap<Name, Target>,
    /// The processes that have handled the question, with their answers. `None` stands for a dropped question.
    handled: BTreeMap<BootId, Option<Vec<u8>>>,
    /// The processes of which the asker was told that they have not handled it.
    refused: BTreeSet<BootId>,
}

impl Inquiry {
    pub(crate) fn new(payload: Vec<u8>, awaited: BTreeMap<Name, Target>) -> Self {
        Self { payload, awaited, ..Self::default() }
    }

    /// Notes that a process has taken the question, and what it will answer.
    pub(crate) fn handle(&mut self, by: BootId, payload: &[u8], answer: Option<Vec<u8>>) -> Result<(), String> {
        if self.handled.insert(by, answer).is_some() {
            Err("is handled twice".to_owned())
        } else if self.refused.contains(&by) {
            Err("is handled although its asker was told otherwise".to_owned())
        } else if payload != self.payload {
            Err("has arrived changed".to_owned())
        } else {
            Ok(())
        }
    }

    /// Judges the outcome for a member.
    pub(crate) fn judge(&mut self, from: Name, outcome: Result<&[u8], Unanswered>, facts: Facts) -> Result<(), String> {
        let target = self.awaited.remove(&from).ok_or_else(|| format!("has an outcome for {from} that is not due"))?;
        let handled = self.handled.get(&target.boot);
        let is_true = match outcome {
            Ok(answer) => handled.is_some_and(|given| given.as_deref() == Some(answer)),
            Err(Unanswered::Dead) => !target.is_up || facts.was_gone,
            Err(Unanswered::NoHandler) => handled.is_none() && !facts.has_handler,
            Err(Unanswered::TooOld) => false,
            Err(Unanswered::Busy) => handled.is_none() && !facts.was_never_busy && !facts.is_calm,
            Err(Unanswered::Silent) => handled == Some(&None) || !facts.is_calm,
            Err(other) => return Err(format!("has an outcome for {from} that no rule judges: {}", other.name())),
        };
        if matches!(outcome, Err(Unanswered::NoHandler | Unanswered::Busy)) {
            self.refused.insert(target.boot);
        }
        let said = outcome.map_or_else(Unanswered::name, |_| "an answer");
        if is_true { Ok(()) } else { Err(format!("has a false outcome for {from}: {said}")) }
    }

    /// Checks that no outcome is missing when the question ends, or should have.
    pub(crate) fn end(&self) -> Result<(), String> {
        self.awaited.keys().next().map_or(Ok(()), |name| Err(format!("has no outcome for {name} in time")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOOT: BootId = BootId::from_u64(1);

    fn inquiry() -> (Inquiry, Name) {
        let name = Name::new("a").expect("a name");
        (Inquiry::new(b"?".to_vec(), [(name, Target { boot: BOOT, is_up: true })].into()), name)
    }

    #[test]
    fn planted_faults_of_handlers_are_caught() {
        let ((mut twice, name), (mut changed, _), (mut refused, _)) = (inquiry(), inquiry(), inquiry());
        assert_eq!(twice.handle(BOOT, b"?", None), Ok(()));
        assert_eq!(twice.handle(BOOT, b"?", None), Err("is handled twice".to_owned()));
        assert!(changed.handle(BOOT, b"!", None).is_err() && changed.end().is_err());
        assert_eq!(refused.judge(name, Err(Unanswered::Busy), Facts::default()), Ok(()));
        assert!(refused.end().is_ok() && refused.handle(BOOT, b"?", None).is_err());
        assert!(refused.judge(name, Err(Unanswered::Busy), Facts::default()).is_err(), "a second outcome");
    }

    #[test]
    fn planted_outcomes_are_caught() {
        let none = Facts::default();
        let cases = [
            (true, Ok(&b"yes"[..]), none, true),
            (true, Ok(b"no"), none, false),
            (false, Ok(b"yes"), none, false),
            (false, Err(Unanswered::Dead), none, false),
            (false, Err(Unanswered::Dead), Facts { was_gone: true, ..none }, true),
            (true, Err(Unanswered::NoHandler), none, false),
            (false, Err(Unanswered::NoHandler), Facts { has_handler: true, ..none }, false),
            (false, Err(Unanswered::TooOld), none, false),
            (false, Err(Unanswered::Busy), Facts { was_never_busy: true, ..none }, false),
            (true, Err(Unanswered::Silent), none, true),
            (true, Err(Unanswered::Silent), Facts { is_calm: true, ..none }, false),
        ];
        for (is_handled, outcome, facts, is_true) in cases {
            let (mut inquiry, name) = inquiry();
            assert!(!is_handled || inquiry.handle(BOOT, b"?", Some(b"yes".to_vec())).is_ok());
            assert_eq!(inquiry.judge(name, outcome, facts).is_ok(), is_true, "{is_handled} {outcome:?} {facts:?}");
        }
    }
}
