//! Finds the additions of one element that a write to a set removes.
//!
//! Each member that has inserted the element has an addition of its own. So a removal takes them in chunks, and an insertion
//! looks only at a sample.

use arrayvec::ArrayVec;

use super::values::Held;
use crate::bounded::{EntrySlot, scatter};
use crate::members::Members;
use crate::state::encoding::Dot;
use crate::state::reader::Reader;
use crate::state::store::{Budget, LogId, Mention, Stamp};
use crate::wire::shared_hash;

/// The number of additions that a removal takes at once. About as many fit into an entry.
pub(crate) const CHUNK: usize = 64;
/// An insertion removes up to this many additions of the same element by writers that have gone. Otherwise each restart
/// of a program that inserts its name would leave an entry.
const DUPLICATES_REMOVED: usize = 8;

pub(super) type Chunk = ArrayVec<Dot, CHUNK>;

impl<'a> Reader<'a> {
    fn additions_in(self, held: Held<'a>, element: &'a [u8]) -> impl Iterator<Item = Dot> + 'a {
        self.elements_left(held).filter(move |found| found.element == element).map(|found| found.dot)
    }

    /// Returns as many additions of an element as a step may change, from a position in the index on, and whether
    /// they are the last. Advances `position` to where the search goes on once they are removed.
    pub(super) fn additions_from(
        self,
        key: &'a [u8],
        element: &'a [u8],
        position: &mut Option<u32>,
        step: Budget,
    ) -> (Chunk, bool) {
        let (mut chunk, len_max) = (Chunk::new(), CHUNK.min(step.left().div_ceil(Budget::CHANGE).max(1) as usize));
        for (at, slot) in self.store.mentioning_from((key, shared_hash(key)), Mention::Element(element), *position) {
            *position = Some(at);
            for dot in self.held_at(slot).into_iter().flat_map(|held| self.additions_in(held, element)) {
                if chunk.len() == len_max {
                    return (chunk, false);
                }
                chunk.push(dot);
            }
        }
        (chunk, true)
    }

    /// Returns a log for which `is_own` holds, and whose entry has an element. Looks at `additions` and a few others.
    pub(super) fn own_holder(
        self,
        key: &'a [u8],
        element: &'a [u8],
        additions: &[Dot],
        is_own: impl Fn(LogId) -> bool,
    ) -> Option<LogId> {
        let holders = self.store.mentioning(key, Mention::Element(element)).take(CHUNK);
        additions
            .iter()
            .map(|dot| dot.log())
            .chain(holders.map(|slot| self.store.stamp_of(slot).log()))
            .find(|log| is_own(*log))
    }

    /// Returns some additions of an element by writers that have gone. Each write looks at another sample, since entries
    /// stay in the index after their addition was removed.
    pub(super) fn duplicates(self, members: &Members, key: &'a [u8], element: &'a [u8], write: Stamp) -> Chunk {
        let seed = scatter(write.owner.as_u64() as u32 ^ write.life ^ write.version as u32);
        let sample = self.store.sample_mentioning(key, Mention::Element(element), (CHUNK, seed));
        let has_gone = |slot: &EntrySlot| self.writer_slot(&members.table, self.store.get(*slot).log()).is_none();
        let holders = sample.filter(has_gone).filter_map(|slot| self.held_at(slot));
        holders.flat_map(|held| self.additions_in(held, element)).take(DUPLICATES_REMOVED).collect()
    }

    /// Returns the elements that the entry in a slot gives to a set, each with its addition.
    #[cfg(feature = "net")]
    pub(crate) fn additions_at(self, slot: EntrySlot) -> impl Iterator<Item = (Dot, &'a [u8])> + 'a {
        let all = self.held_at(slot).into_iter().flat_map(move |held| self.elements_left(held));
        all.map(|found| (found.dot, found.element))
    }
}
