//! Keeps a survey truthful while this node overwrites the writes that it asks about.
//!
//! A page leaves out superseded entries. So the watermark of a member can pass a write, although the member has neither
//! that write nor a later one of its key. Each such overwrite therefore raises the version that the survey asks for. A
//! member could never catch up with a busy writer, so the new entries are sent right before the question.

use arrayvec::ArrayVec;

use crate::state::messages::state_fetch::StateRange;
use crate::state::messages::survey_of_logs::{LOGS_MAX, Logs, Question};
use crate::state::store::Stamp;

/// The most datagrams of entries before one question.
const PAGES_MAX: u8 = 64;

/// For each log of a survey, the versions from its end at the start of the survey up to the one that members must hold.
#[derive(Debug, Default)]
pub(crate) struct Overwrites {
    ranges: ArrayVec<StateRange, LOGS_MAX>,
    /// Whether a range has grown since the last round of questions.
    has_grown: bool,
    /// Whether entries precede the questions of this round.
    sends_entries: bool,
    /// Whether the entries have been too many to send. Members then confirm once the writer pauses.
    are_too_many: bool,
}

impl Overwrites {
    /// Begins with the writes of a survey.
    pub(super) fn new(ends: &[Stamp]) -> Self {
        let empty =
            |end: &Stamp| StateRange { owner: end.owner, life: end.life, after: end.version, upto: end.version };
        Self { ranges: ends.iter().map(empty).collect(), ..Self::default() }
    }

    /// Notes that the first log has reached this version before the survey began.
    pub(super) fn begin_after(&mut self, version: u64) {
        if let Some(range) = self.ranges.first_mut().filter(|range| range.upto < version) {
            (range.after, range.upto) = (version, version);
        }
    }

    /// Notes that this node's write `new` has superseded `old`.
    pub fn note(&mut self, old: Stamp, new: Stamp) {
        let has_old =
            |range: &&mut StateRange| (range.owner, range.life) == (old.owner, old.life) && old.version <= range.upto;
        if let Some(range) = self.ranges.iter_mut().find(has_old).filter(|_| old.log() == new.log()) {
            (range.upto, self.has_grown) = (new.version, true);
        }
    }

    /// Returns the versions that members must hold.
    pub(super) fn ends(&self) -> Logs {
        self.ranges.iter().map(|range| Stamp { owner: range.owner, life: range.life, version: range.upto }).collect()
    }

    /// Whether members must hold more of the first log than this version.
    pub(super) fn exceed(&self, version: u64) -> bool {
        self.ranges.first().is_some_and(|range| range.upto > version)
    }

    /// Begins a round of questions. Returns whether entries precede them.
    pub(super) fn begin_round(&mut self) -> bool {
        self.sends_entries = core::mem::take(&mut self.has_grown) && !self.are_too_many;
        self.sends_entries
    }

    /// Returns the next versions to send before a question, and moves the question on to their log.
    pub fn next_before(&mut self, question: &mut Question) -> Option<StateRange> {
        loop {
            let range = *self.ranges.get(usize::from(question.log)).filter(|_| self.sends_entries)?;
            let after = range.after.max(question.sent_upto.get());
            if after < range.upto {
                self.are_too_many |= question.pages == PAGES_MAX;
                question.pages += 1;
                return (!self.are_too_many).then_some(StateRange { after, ..range });
            }
            (question.log, question.sent_upto) = (question.log + 1, 0.into());
        }
    }
}
