//! Decides which writes a survey of this node's own logs asks about.
//!
//! # Pages
//! A large set fills more logs than one question holds, so the survey is divided into *pages*.
//!
//! The last question has the recent logs. The pages before it have the [archived](Store::archive) ones, in the order of
//! their numbers. A log gets a new number after it has changed, so each member confirms a number once, and later surveys skip it.
//!
//! # Overwrites
//! A survey must stay truthful while this node overwrites the writes that it asks about.
//!
//! A page leaves out superseded entries. So the watermark of a member can pass a write, although the member has neither
//! that write nor a later one of its key. Each such overwrite therefore raises the version that the survey asks for. A
//! member could never catch up with a busy writer, so the new entries are sent right before the question.
//!
//! The same holds for a write that expires: a retraction of the values that it has overwritten then replaces it.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, boxed_slice};
use crate::state::messages::state_fetch::StateRange;
use crate::state::messages::survey_of_logs::{LOGS_MAX, Logs, Question};
use crate::state::store::{LogId, Stamp, Store};
use crate::types::NodeId;
use crate::wire::shared_hash;

/// The most datagrams of entries before one question.
const PAGES_MAX: u8 = 64;

/// The archived logs of this process, as far as a survey covers them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Archived {
    pub writer: NodeId,
    /// The number of the last log that was archived before the survey began.
    pub last: u64,
}

/// One question about archived logs.
#[derive(Clone, Debug)]
pub(super) struct Page {
    /// The write of the survey, whose watermark each answer reports, and then the archived logs.
    pub logs: Logs,
    /// The number of the last of these.
    pub last: u64,
    /// The nonce of the question, which differs for each page of a survey.
    pub nonce: u32,
}

impl Archived {
    /// Returns the page that follows the log with the number `after`, or `None` if the store has no further log.
    pub fn page(self, store: &Store, nonce: u32, write: Stamp, after: u64) -> Option<Page> {
        let (mut logs, mut last) = (Logs::from_iter([write]), None);
        // A log that has moved to a higher number since the survey began must not escape it.
        let end = self.last.max(store.archived_again);
        let following = store.archived_after(self.writer, after).take_while(|(number, _)| *number <= end);
        for (number, end) in following.take(logs.remaining_capacity()) {
            logs.push(end);
            last = Some(number);
        }
        let last = last?;
        let nonce = shared_hash([nonce.into(), after, last].map(u64::to_le_bytes).as_flattened()).as_u64() as u32;
        Some(Page { logs, last, nonce })
    }
}

/// For each member, the number up to which it has confirmed the archived logs. The memory is not touched before the
/// first confirmation.
#[derive(Debug)]
pub(super) struct Confirmed(Box<[u64]>);

impl Confirmed {
    pub fn new(members: usize) -> Self {
        Self(boxed_slice(members, 0))
    }

    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<u64>()
    }

    pub fn get(&self, slot: MemberSlot) -> u64 {
        self.0[slot.index()]
    }

    pub fn set(&mut self, slot: MemberSlot, number: u64) {
        self.0[slot.index()] = number;
    }

    pub fn forget(&mut self, slot: MemberSlot) {
        if self.get(slot) != 0 {
            self.set(slot, 0);
        }
    }
}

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
        if !self.ranges.iter().any(|range| log_of(range) == old.log() && old.version <= range.upto) {
            return;
        }
        self.has_grown = true;
        match self.ranges.iter_mut().find(|range| log_of(range) == new.log()) {
            Some(range) => range.upto = new.version,
            None => {
                let range = StateRange { owner: new.owner, life: new.life, after: new.version - 1, upto: new.version };
                // A survey of this node's last write has room for a further log.
                let _ = self.ranges.try_push(range);
            }
        }
    }

    /// Returns the versions that members must hold.
    pub(super) fn ends(&self) -> Logs {
        self.ranges.iter().map(|range| Stamp { owner: range.owner, life: range.life, version: range.upto }).collect()
    }

    /// Whether members must hold more than the first log up to this version.
    pub(super) fn exceed(&self, version: u64) -> bool {
        self.ranges.len() > 1 || self.ranges.first().is_some_and(|range| range.upto > version)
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

const fn log_of(range: &StateRange) -> LogId {
    LogId { owner: range.owner, generation: range.life }
}
