//! The rules for concurrent writes of a shared key. The first writer of a key chooses its rule.

use super::closed_enum::closed_enum;

closed_enum! {
    /// The rule that decides the value of a shared key when several members write it at the same time.
    MergeRule {
        /// All values remain, and the conflict is reported until a member overwrites them.
        Conflict = "conflict",
        /// The last write wins. A hybrid logical clock orders concurrent writes, and only the latest of them counts.
        Latest = "latest",
        /// The highest value wins.
        Max = "max",
        /// The lowest value wins.
        Min = "min",
        /// The value is the sum of everything that members have added, less everything that they have subtracted.
        Counter = "counter",
        /// The value is an observed-remove set: a removal cancels only the additions that the remover has seen.
        Set = "set",
    }
}

impl MergeRule {
    /// Returns the rule for its code in an entry of the replicated state, or `None` if there is no such rule.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }

    /// Whether a write overwrites all values that its writer has seen. If not, the write is combined with them.
    #[must_use]
    pub const fn replaces(self) -> bool {
        match self {
            Self::Conflict | Self::Latest => true,
            Self::Max | Self::Min | Self::Counter | Self::Set => false,
        }
    }
}
