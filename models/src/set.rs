//! A set of small numbers.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

/// A set of the indexes of writes, checkpoints or hosts, each below 8.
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

    pub const fn is_within(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    /// Returns the union of the sets that belong to the numbers in this one.
    pub fn flat_map(self, set_of: impl Fn(u8) -> Self) -> Self {
        self.iter().map(set_of).fold(Self::EMPTY, BitOr::bitor)
    }

    pub fn filter(self, keeps: impl Fn(u8) -> bool) -> Self {
        self.flat_map(|index| Self(u8::from(keeps(index)) << index))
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
