//! The writes and checkpoints of one shared key, and the value that follows from them.
//!
//! The key is a counter, because it is the only rule that forgets who has written what. Its value is modelled as the
//! set of additions that count, so that the checker can see one that is lost or counted twice.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use arrayvec::ArrayVec;

use crate::rule::{Rule, Rules};

/// The number of an era. The first one is 1.
pub type Era = u8;

/// A set of small numbers, such as the indexes of writes or of checkpoints in [`Records`].
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Set(u8);

impl Set {
    pub const EMPTY: Self = Self(0);

    pub const fn of(index: u8) -> Self {
        Self(1 << index)
    }

    /// Returns the numbers below `end`.
    pub const fn below(end: usize) -> Self {
        Self((1 << end) - 1)
    }

    pub const fn has(self, index: u8) -> bool {
        self.0 >> index & 1 == 1
    }

    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub const fn len(self) -> u32 {
        self.0.count_ones()
    }

    pub fn iter(self) -> impl Iterator<Item = u8> {
        (0..8 - self.0.leading_zeros() as u8).filter(move |index| self.has(*index))
    }

    pub fn filter(self, keeps: impl Fn(u8) -> bool) -> Self {
        self.iter().filter(|index| keeps(*index)).map(Self::of).fold(Self::EMPTY, BitOr::bitor)
    }
}

impl BitOr for Set {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Set {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Set {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl fmt::Debug for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// One write of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Write {
    /// Stands for the writer and its version. Members cannot tell two writes with the same stamp apart.
    pub stamp: u8,
    pub era: Era,
    /// `None` for an addition.
    pub unset: Option<Unset>,
}

/// The additions that an unset removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Unset {
    /// The checkpoint of its writer. Everything in it is removed.
    pub base: u8,
    /// The later additions that it names by their stamps.
    pub named: Set,
    /// All additions that counted for its writer. Only the checker may look at this.
    pub seen: Set,
}

/// The value of the key for all eras up to `through`. Its id is a hash of its content, so two leaders that fold the same
/// writes make the same checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Checkpoint {
    pub parent: u8,
    pub through: Era,
    /// The last era of the additions in `sum`.
    pub summed_through: Era,
    /// The additions that are added up. Members see only their total, and can remove only all of them.
    pub sum: Set,
    /// The additions that still have their stamps.
    pub kept: Set,
    /// The writes from which it was made, as the version of each log.
    pub inputs: Set,
    /// All writes that it and its ancestors have folded. Only the checker may look at this.
    pub folded: Set,
}

/// The index of the checkpoint that has folded nothing.
pub const NO_CHECKPOINT: u8 = 0;

/// The additions that count at a member, by the form in which it holds them.
#[derive(Clone, Copy, Debug)]
pub struct Value {
    pub sum: Set,
    pub kept: Set,
    pub later: Set,
}

impl Value {
    pub fn all(self) -> Set {
        self.sum | self.kept | self.later
    }

    /// Returns the number that a user would read if each addition were 1.
    pub const fn total(self) -> u32 {
        self.sum.len() + self.kept.len() + self.later.len()
    }
}

/// All writes and checkpoints that were ever made. Members hold them by their indexes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Records {
    pub writes: ArrayVec<Write, 4>,
    pub checkpoints: ArrayVec<Checkpoint, 8>,
}

impl Records {
    pub fn new() -> Self {
        Self { writes: ArrayVec::new(), checkpoints: [Checkpoint::default()].into_iter().collect() }
    }

    pub fn write(&self, index: u8) -> Write {
        self.writes[usize::from(index)]
    }

    pub fn checkpoint(&self, index: u8) -> Checkpoint {
        self.checkpoints[usize::from(index)]
    }

    pub fn all_writes(&self) -> Set {
        Set::below(self.writes.len())
    }

    /// Returns the index of a checkpoint. Adds it if it is new.
    pub fn index_of(&mut self, checkpoint: Checkpoint) -> u8 {
        if !self.checkpoints.contains(&checkpoint) {
            self.checkpoints.push(checkpoint);
        }
        self.checkpoints.iter().take_while(|other| **other != checkpoint).count() as u8
    }

    /// Returns the key by which one checkpoint wins over another.
    pub fn rank(&self, checkpoint: u8) -> (Era, u8) {
        (self.checkpoint(checkpoint).through, checkpoint)
    }

    pub fn unsets(&self, writes: Set) -> impl Iterator<Item = Unset> {
        writes.iter().filter_map(|index| self.write(index).unset)
    }

    pub fn additions(&self, writes: Set) -> Set {
        writes.filter(|index| self.write(index).unset.is_none())
    }

    /// Returns those of the writes that belong to the eras up to `through`.
    pub fn up_to(&self, through: Era, writes: Set) -> Set {
        writes.filter(|index| self.write(index).era <= through)
    }

    /// Returns the value that follows from a checkpoint and later writes.
    pub fn value(&self, rules: Rules, index: u8, writes: Set) -> Value {
        let Checkpoint { parent, sum, kept, .. } = self.checkpoint(index);
        let mut value = Value { sum, kept, later: self.additions(writes) };
        for Unset { base, named, .. } in self.unsets(writes) {
            if base == index {
                (value.sum, value.kept) = (Set::EMPTY, Set::EMPTY);
            }
            if base == parent && base != NO_CHECKPOINT && rules.has(Rule::UnsetReachesChild) {
                value.sum = Set::EMPTY;
            }
            (value.kept, value.later) = (value.kept - named, value.later - named);
        }
        value
    }

    /// Returns the unsets among the writes that name something which `checkpoint` has only as a part of its sum, or does
    /// not have at all. They work only if they were among its inputs. `index` is `None` while it is only proposed.
    pub fn old_unsets(&self, (checkpoint, index): (&Checkpoint, Option<u8>), writes: Set) -> Set {
        let is_old = |Unset { base, named, .. }| {
            let is_base_near = base == NO_CHECKPOINT || base == checkpoint.parent || Some(base) == index;
            !is_base_near || !self.up_to(checkpoint.summed_through, named).is_empty()
        };
        writes.filter(|write| self.write(write).unset.is_some_and(is_old))
    }
}
