//! Stores the answers of the members to a survey, in a few bytes for each member.
//!
//! An answer has 32 bytes. But members that hold the same data give equal answers, so each different answer is stored
//! once, and each member has only the number of its answer.

use crate::bounded::{Index, MemberSlot};
use crate::types::NodeId;
use crate::wire::{Progress, shared_hash};

/// Each member's answer to a survey is kept as a 16-bit code. This code means that the member has not answered.
const NOT_ANSWERED: u16 = 0;
/// The code for a member that has the write in question, if there was no room to store the rest of its answer.
const HOLDS_WRITE: u16 = 1;
/// The code for a member that gave the first stored answer. The next code stands for the second answer, and so on.
const FIRST_STORED: u16 = 2;

/// The position of the two highest bits in a member's code. They are flags whose meaning the caller defines.
const MARK_SHIFT: u32 = 14;
const NUMBER: u16 = (1 << MARK_SHIFT) - 1;

/// An answer, and how many members have given it.
#[derive(Clone, Copy, Debug)]
struct Stored {
    progress: Progress,
    /// If this is 0, another answer may take the place of this one.
    givers: u32,
    /// The next place without givers, if this one has none.
    next_free: Option<u16>,
}

fn hash_of(&Progress { complete, membership, rumors, state }: &Progress) -> NodeId {
    shared_hash([complete, membership, rumors, state].map(u64::to_le_bytes).as_flattened())
}

/// The answers to a survey by slot of the member table. Both lists get their full capacity at the start, but their
/// memory is not touched before the first survey.
#[derive(Debug)]
pub struct Answers {
    /// The version up to which the members should hold all writes. It is 0 if the survey only asks for fingerprints.
    version: u64,
    numbers: Vec<u16>,
    stored: Vec<Stored>,
    /// The places in `stored` that have givers, by the hash of the answer.
    index: Index,
    /// The first place in `stored` that has no givers.
    free: Option<u16>,
}

/// Returns the maximum number of different answers. Clusters of up to 68 members have room for an answer of each.
const fn stored_max(members: usize) -> usize {
    let some = 64 + members / 16;
    let most = if some < members { some } else { members };
    let numbers = (NUMBER - FIRST_STORED) as usize;
    if most < numbers { most } else { numbers }
}

impl Answers {
    /// Makes room for the answers of `members` members.
    #[must_use]
    pub fn new(members: usize) -> Self {
        let (stored, index) = (Vec::with_capacity(stored_max(members)), Index::dense(stored_max(members)));
        Self { version: 0, numbers: Vec::with_capacity(members), stored, index, free: None }
    }

    /// Returns the number of bytes that [`Answers::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<u16>()
            + stored_max(members) * size_of::<Stored>()
            + Index::dense_memory_bytes(stored_max(members))
    }

    /// Removes all answers, for a new survey that asks whether members hold all writes up to a version.
    pub fn begin(&mut self, version: u64) {
        (self.version, self.free) = (version, None);
        self.index.clear();
        self.numbers.clear();
        self.stored.clear();
    }

    /// Accepts answers from the slots `0..slots`. The number of slots never decreases.
    pub fn extend_to(&mut self, slots: usize) {
        debug_assert!(slots <= self.numbers.capacity(), "nothing is allocated after start");
        if slots > self.numbers.len() {
            self.numbers.resize(slots, NOT_ANSWERED);
        }
    }

    /// Stores the answer of the member at a slot, in place of its earlier one. Returns `false` if no answers are
    /// accepted from this slot.
    ///
    /// If there are too many different answers, only the fact that the member holds the write is stored. If it does not
    /// hold the write, or if the survey only asks for fingerprints, the member then counts as one that has not
    /// answered.
    #[must_use]
    pub fn set(&mut self, slot: MemberSlot, progress: &Progress) -> bool {
        if slot.index() >= self.numbers.len() {
            return false;
        }
        self.remove(slot);
        self.numbers[slot.index()] = match self.index_for(progress) {
            Some(index) => {
                self.stored[index].givers += 1;
                index as u16 + FIRST_STORED
            }
            None if 0 < self.version && self.version <= progress.complete => HOLDS_WRITE,
            None => NOT_ANSWERED,
        };
        true
    }

    /// Returns the index at which an answer is stored. If it is a new one, stores it first. Returns `None` if there is
    /// no room.
    fn index_for(&mut self, progress: &Progress) -> Option<usize> {
        let hash = hash_of(progress);
        if let Some(index) = self.index.find(hash, |index| self.stored[index as usize].progress == *progress) {
            return Some(index as usize);
        }
        let new = Stored { progress: *progress, givers: 0, next_free: None };
        let index = match self.free.map(usize::from) {
            Some(index) => {
                self.free = core::mem::replace(&mut self.stored[index], new).next_free;
                index
            }
            None if self.stored.len() < self.stored.capacity() => {
                self.stored.push(new);
                self.stored.len() - 1
            }
            None => return None,
        };
        self.index.insert(hash, index as u32);
        Some(index)
    }

    /// Adds a mark from 1 to 3 to the answer that was just stored for a slot.
    pub fn set_mark(&mut self, slot: MemberSlot, mark: u8) {
        if let Some(number) = self.numbers.get_mut(slot.index()) {
            *number |= u16::from(mark) << MARK_SHIFT;
        }
    }

    /// Returns the mark of the answer of the member at a slot, or 0 if it has none.
    #[must_use]
    pub fn mark(&self, slot: MemberSlot) -> u8 {
        self.numbers.get(slot.index()).map_or(0, |number| (number >> MARK_SHIFT) as u8)
    }

    /// Removes the answer of the member at a slot.
    pub fn remove(&mut self, slot: MemberSlot) {
        let Some(number) = self.numbers.get_mut(slot.index()) else { return };
        if let Some(index) = (core::mem::replace(number, NOT_ANSWERED) & NUMBER).checked_sub(FIRST_STORED) {
            let stored = &mut self.stored[usize::from(index)];
            stored.givers -= 1;
            if stored.givers == 0 {
                stored.next_free = self.free.replace(index);
                let hash_at = |index: u32| hash_of(&self.stored[index as usize].progress);
                self.index.remove_slot(hash_at(index.into()), index.into(), hash_at);
            }
        }
    }

    /// Returns the answer of the member at a slot, or `None` if it has not answered. If only the fact is stored that
    /// the member holds the write, the fingerprints are 0.
    #[must_use]
    pub fn get(&self, slot: MemberSlot) -> Option<Progress> {
        match *self.numbers.get(slot.index())? & NUMBER {
            NOT_ANSWERED => None,
            HOLDS_WRITE => Some(Progress { complete: self.version, ..Progress::default() }),
            number => Some(self.stored[usize::from(number - FIRST_STORED)].progress),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(complete: u64, state: u64) -> Progress {
        Progress { complete, state, ..Progress::default() }
    }

    #[test]
    fn equal_answers_share_one_record() {
        let mut answers = Answers::new(1_000);
        answers.begin(7);
        answers.extend_to(999);
        assert!((0..999).all(|slot| answers.set(MemberSlot::new(slot), &answer(7, u64::from(slot % 3)))));
        assert!(!answers.set(MemberSlot::new(999), &answer(7, 0)), "this slot was not asked");
        assert!((0..999).all(|slot| answers.get(MemberSlot::new(slot)) == Some(answer(7, u64::from(slot % 3)))));
        assert_eq!(answers.stored.len(), 3);
        answers.remove(MemberSlot::new(5));
        assert_eq!((answers.get(MemberSlot::new(5)), answers.get(MemberSlot::new(8))), (None, Some(answer(7, 2))));
    }

    #[test]
    fn changed_answers_give_their_places_back() {
        let (mut answers, mut rng, mut model) = (Answers::new(60), crate::types::Rng::from_seed(1), [None; 60]);
        for step in 0..5_000 {
            if step % 1_000 == 0 {
                answers.begin(0);
                answers.extend_to(60);
                model.fill(None);
            }
            let (slot, new) = (MemberSlot::new(rng.below(60)), answer(1, rng.below(200).into()));
            assert!(answers.set(slot, &new));
            model[slot.index()] = Some(new);
            assert!((0..60).map(|slot| answers.get(MemberSlot::new(slot))).eq(model));
        }
    }

    #[test]
    fn too_many_answers_still_tell_who_holds_the_write() {
        let room = stored_max(1_000);
        for (version, later) in [(7, Some(answer(7, 0))), (0, None)] {
            let mut answers = Answers::new(1_000);
            answers.begin(version);
            answers.extend_to(1_000);
            assert!((0..1_000).all(|slot| answers.set(MemberSlot::new(slot), &answer(9, u64::from(slot)))));
            let (last, next) = (room as u32 - 1, room as u32);
            assert_eq!(
                (answers.get(MemberSlot::new(last)), answers.get(MemberSlot::new(next))),
                (Some(answer(9, u64::from(last))), later)
            );
            assert!(
                answers.set(MemberSlot::new(next), &answer(6, 1_000)) && answers.get(MemberSlot::new(next)).is_none(),
                "it lacks the write"
            );
            // A member gives another answer, so there is room for one more.
            assert!(
                answers.set(MemberSlot::new(0), &answer(9, 1)) && answers.set(MemberSlot::new(next), &answer(6, 1_000))
            );
            assert_eq!(
                (answers.get(MemberSlot::new(0)), answers.get(MemberSlot::new(next))),
                (Some(answer(9, 1)), Some(answer(6, 1_000)))
            );
        }
    }
}
