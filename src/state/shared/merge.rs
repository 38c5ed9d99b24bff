//! The merge rules: how the contributions that count decide the value of a shared key.
//!
//! A node merges a key when it is read, in one pass and without memory. A view keeps the merge of each key, and updates it
//! with each change. Both count the contributions in a [`Tally`], and let it decide.

use crate::state::encoding::ContributionHead;
use crate::state::store::{LogKind, Stamp};
use crate::types::MergeRule;

/// The share of one contribution in the value of its key, without its bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Share {
    pub head: ContributionHead,
    pub stamp: Stamp,
    /// The amount that it adds to a counter, or else 0.
    pub amount: i128,
}

/// The values among the contributions to a key that can win. `V` is a reference to bytes.
pub(crate) struct Candidates<V> {
    /// The value that all have, if they are equal.
    pub only: Option<V>,
    /// The value of the last write by the hybrid clock, unless that is an unset.
    pub latest: Option<V>,
    /// The greatest value of a maximum, or the least one of a minimum.
    pub extreme: Option<V>,
}

/// The value of a key, with its bytes in the form `V`.
pub(crate) enum Outcome<V> {
    Absent,
    Bytes(V),
    Number(i64),
    Set,
    Conflict,
}

type ByRule = [u32; MergeRule::ALL.len()];

/// Counts the shares of one key. Their order does not matter.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    valued: ByRule,
    unsets: ByRule,
    /// The number of unsets that conflict with a value.
    conflicting: u32,
    /// The number of values that [leave the rule open](ContributionHead::leaves_rule_open).
    open: u32,
    /// It has 128 bits, so that no order of the shares overflows it.
    sum: i128,
}

fn rules_in(counts: ByRule) -> impl Iterator<Item = MergeRule> {
    MergeRule::ALL.iter().copied().filter(move |rule| counts[*rule as usize] > 0)
}

/// Converts to `i64`, saturating.
pub(crate) fn clamped(amount: i128) -> i64 {
    i64::try_from(amount).unwrap_or(if amount > 0 { i64::MAX } else { i64::MIN })
}

impl Tally {
    /// Adds a share if `sign` is 1, and takes it out again if it is -1.
    pub(crate) fn apply(&mut self, &Share { head, stamp, amount }: &Share, sign: i32) {
        let count = &mut if head.absent { &mut self.unsets } else { &mut self.valued }[head.rule as usize];
        *count = count.saturating_add_signed(sign);
        // The unset of a counter, set, maximum or minimum may stay until a fold, and so outlive the values that have named it.
        if head.absent && stamp.log().kind() != LogKind::Totals {
            self.conflicting = self.conflicting.saturating_add_signed(sign);
        }
        if head.leaves_rule_open {
            self.open = self.open.saturating_add_signed(sign);
        }
        self.sum += amount * i128::from(sign);
    }

    /// Whether the key has no shares.
    #[cfg(feature = "net")]
    pub(crate) fn is_empty(&self) -> bool {
        self.valued.iter().chain(&self.unsets).all(|count| *count == 0)
    }

    /// Whether a value has this rule.
    #[cfg(feature = "net")]
    pub(crate) const fn has(&self, rule: MergeRule) -> bool {
        self.valued[rule as usize] > 0
    }

    /// Returns the sum of the amounts.
    pub(crate) fn sum(&self) -> i64 {
        clamped(self.sum)
    }

    /// Returns the rule and the value of the key, or `None` if it has no shares. `candidates` gets the rule.
    pub(crate) fn decide<V>(
        &self,
        candidates: impl FnOnce(MergeRule) -> Candidates<V>,
    ) -> Option<(MergeRule, Outcome<V>)> {
        let mut valued = self.valued;
        if rules_in(valued).any(MergeRule::adopts_plain_values) {
            valued[MergeRule::Conflict as usize] -= self.open;
        }
        let mut rules = rules_in(valued);
        let Some(rule) = rules.next() else {
            return rules_in(self.unsets)
                .min_by_key(|rule| *rule == MergeRule::Latest)
                .map(|rule| (rule, Outcome::Absent));
        };
        if rules.next().is_some() {
            return Some((MergeRule::Conflict, Outcome::Conflict));
        }
        let Candidates { only, latest, extreme } = candidates(rule);
        let outcome = match rule {
            MergeRule::Conflict if self.conflicting > 0 => Outcome::Conflict,
            MergeRule::Conflict => only.map_or(Outcome::Conflict, Outcome::Bytes),
            MergeRule::Latest => latest.map_or(Outcome::Absent, Outcome::Bytes),
            MergeRule::Max | MergeRule::Min => Outcome::Bytes(extreme?),
            MergeRule::Counter => Outcome::Number(self.sum()),
            MergeRule::Set => Outcome::Set,
        };
        Some((rule, outcome))
    }
}
