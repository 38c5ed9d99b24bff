//! Divides a survey of this node's own writes into *pages*, since a large set fills more logs than one question holds.
//!
//! The last question has the recent logs. The pages before it have the [archived](Store::archive) ones, in the order of
//! their numbers. A log gets a new number after it has changed, so each member confirms a number once, and later surveys skip it.

use crate::bounded::{MemberSlot, boxed_slice};
use crate::state::messages::survey_of_logs::Logs;
use crate::state::store::{Stamp, Store};
use crate::types::NodeId;
use crate::wire::shared_hash;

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
    pub fn page(self, store: &Store, (nonce, write): (u32, Stamp), after: u64) -> Option<Page> {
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
