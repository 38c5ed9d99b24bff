//! The rules for concurrent writes of a shared key. The first writer of a key chooses its rule.

use super::closed_enum::closed_enum;

closed_enum! {
    /// The rule that decides the value of a shared key when several members write it at the same time.
    MergeRule {
        /// All values remain, and the conflict is reported until a member overwrites them.
        Conflict = "conflict",
        /// The last write wins. The wall clocks of the writers decide between concurrent writes (a hybrid logical
        /// clock), and the others of these are lost.
        Latest = "latest",
        /// The highest value wins.
        Max = "max",
        /// The lowest value wins.
        Min = "min",
        /// The value is the sum of everything that members have added, less everything that they have subtracted.
        Counter = "counter",
        /// The value is a set. It holds each element that a member has added, unless a member that had seen this
        /// addition has removed the element.
        Set = "set",
    }
}

impl MergeRule {
    /// Returns the rule for its code in an entry of the replicated state, or `None` if there is no such rule.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }

    /// Returns whether, under this rule, a write of a shared key replaces all values that its writer has seen. Under
    /// the other rules, the write is combined with these values.
    #[must_use]
    pub const fn replaces(self) -> bool {
        match self {
            Self::Conflict | Self::Latest => true,
            Self::Max | Self::Min | Self::Counter | Self::Set => false,
        }
    }
}
