//! The changes to keys that the steps of a random history make.

use bruit::internals::Rng;
use bruit::{Limits, MergeRule, Span};

/// A change to some of a node's own keys, which only this node writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// The keys get values derived from this number. The keys disappear when their owner stops.
    Ephemeral(u16),
    /// The keys get values derived from this number. The keys remain when their owner stops.
    Durable(u16),
    /// The keys get values derived from this number. The keys expire after this time.
    Lease(u16, Span),
    /// The keys are removed.
    Remove,
}

impl Deed {
    /// Returns the same kind of change with another value.
    pub(super) const fn with_other_value(self) -> Self {
        match self {
            Self::Ephemeral(number) => Self::Ephemeral(number.wrapping_add(1)),
            Self::Durable(number) => Self::Durable(number.wrapping_add(1)),
            Self::Lease(number, ttl) => Self::Lease(number.wrapping_add(1), ttl),
            Self::Remove => Self::Remove,
        }
    }
}

/// A change to a key that all nodes may write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedDeed {
    /// Sets the value to this number.
    Set(u16),
    /// Removes the value.
    Unset,
    /// Adds this number to a counter.
    Add(i16),
    /// Inserts this element into a set.
    Insert(u8),
    /// Removes this element from a set.
    Remove(u8),
}

impl SharedDeed {
    /// Returns a random change that the merge rule allows.
    pub(super) fn draw(rng: &mut Rng, rule: MergeRule) -> Self {
        let unset = rng.below(5) == 0;
        match rule {
            _ if unset => Self::Unset,
            MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => {
                Self::Set(rng.next_u64() as u16)
            }
            MergeRule::Counter => Self::Add(rng.next_u64() as i16),
            MergeRule::Set if rng.below(3) == 0 => Self::Remove(rng.below(4) as u8),
            MergeRule::Set => Self::Insert(rng.below(4) as u8),
        }
    }
}

/// Returns a value for a key: the digits of a number, followed by up to 600 dots for each 1,024 bytes that `limits` permit
/// in a value. The number of dots depends on the number.
pub(super) fn value_within(number: u16, limits: &Limits) -> String {
    let kilobytes = (limits.state_value as usize / 1_024).max(1);
    format!("{number}{}", ".".repeat(usize::from(number % 7 * (number % 101)) * kilobytes))
}
