//! Holds the answers of the members to this node's proposal. They are bits, so a search reads 64 members at a time.

use crate::bounded::{MemberSlot, boxed_slice};

/// The answer of a member to the checkpoint that this node has proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    None,
    /// The member has agreed, but waits for an unreachable member that may have further writes.
    Waiting,
    Confirmed,
}

const ALL: [Answer; 3] = [Answer::None, Answer::Waiting, Answer::Confirmed];

/// For each 64 slots, a word for each kind of answer. A slot has no bit if no member has been up in it since the proposal.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Answers(Box<[[u64; ALL.len()]]>);

impl Answers {
    pub fn new(members: usize) -> Self {
        Self(boxed_slice(members.div_ceil(64), [0; ALL.len()]))
    }

    pub const fn memory_bytes(members: usize) -> usize {
        members.div_ceil(64) * size_of::<[u64; ALL.len()]>()
    }

    /// Discards all answers, and expects one of each member in `up`.
    pub fn begin(&mut self, up: &[u64]) {
        debug_assert_eq!(up.len(), self.0.len());
        self.0.iter_mut().zip(up).for_each(|(words, up)| *words = [*up, 0, 0]);
    }

    /// Stores an answer, and returns the former one.
    pub fn replace(&mut self, slot: MemberSlot, new: Answer) -> Option<Answer> {
        let (words, bit) = (&mut self.0[slot.index() / 64], 1 << (slot.index() % 64));
        let former = ALL.into_iter().find(|answer| words[*answer as usize] & bit != 0);
        *words = words.map(|word| word & !bit);
        words[new as usize] |= bit;
        former
    }

    /// Whether any member has this answer, even one that has gone.
    pub fn contains(&self, answer: Answer) -> bool {
        self.0.iter().any(|words| words[answer as usize] != 0)
    }

    /// Returns the number of members in `up` that have this answer.
    pub fn count(&self, up: &[u64], answer: Answer) -> u32 {
        self.0.iter().zip(up).map(|(words, up)| (words[answer as usize] & up).count_ones()).sum()
    }

    /// Returns the first member in `up` that has this answer.
    pub fn first(&self, up: &[u64], answer: Answer) -> Option<MemberSlot> {
        let words = self.0.iter().zip(up).map(|(words, up)| words[answer as usize] & up);
        let (nth, word) = (0..).zip(words).find(|(_, word)| *word != 0)?;
        Some(MemberSlot::new(64 * nth + word.trailing_zeros()))
    }

    /// Returns the bits of the members in `up` that have none of these answers.
    pub fn without<'a>(&'a self, up: &'a [u64], answers: &'a [Answer]) -> impl Iterator<Item = u64> + 'a {
        self.0
            .iter()
            .zip(up)
            .map(|(words, up)| answers.iter().fold(*up, |rest, answer| rest & !words[*answer as usize]))
    }

    /// Whether each member in `up` has an answer, if only [`Answer::None`].
    pub fn covers(&self, up: &[u64]) -> bool {
        self.without(up, &ALL).all(|word| word == 0)
    }
}
