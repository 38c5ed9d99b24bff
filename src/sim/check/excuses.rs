//! The list of all cases in which a checker lets a broken rule pass, and the counts of how often it did.
//!
//! An excuse needs a fault or a setting that was played. The state of a node may narrow an excuse, but never grants one,
//! since a defective node would then excuse itself. Each excuse quotes the passage of the manual that states the limit.
//!
//! To add one, write a line into the table, and pass it to [`Judgements::judge`], or to `Verdicts::judge_unless` for a
//! promise. It is counted only if the rule is really broken.

use std::collections::BTreeMap;

use crate::sim::Coverage;

/// A limit of the protocol, because of which a checker lets a broken rule pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Excuse {
    /// The name under which a [`Coverage`] counts it, in the group `excuse`.
    pub name: &'static str,
    /// The name under which the judgements of the rule are counted, in the group `promise` or `judged`.
    pub rule: &'static str,
    /// The page in `docs` that states the limit.
    pub page: &'static str,
    /// Some words of the passage that does so.
    pub passage: &'static str,
}

macro_rules! excuses {
    ($($(#[$doc:meta])* $constant:ident = $name:literal for $rule:literal in $page:literal: $passage:literal,)*) => {
        impl Excuse {
            $($(#[$doc])*
            pub(crate) const $constant: Self = Self { name: $name, rule: $rule, page: $page, passage: $passage };)*

            /// All excuses.
            pub const ALL: &'static [Self] = &[$(Self::$constant,)*];
        }
    };
}

excuses! {
    /// No more than half of the declared voters run.
    FOLD_WITHOUT_MAJORITY = "fold_without_majority" for "room" in "keys.md": "and a majority of declared voters",
    /// A member of an older protocol version runs.
    FOLD_WITH_OLDER_MEMBER = "fold_with_older_member" for "room" in "keys.md": "and nothing is folded",
    /// The history ends before `down_retention` does.
    FOLD_AWAITS_ABSENT = "fold_awaits_absent" for "room" in "keys.md": "It waits for a member that has failed less than",

    /// A member of an older protocol version has run, which joins whoever answers at an address.
    OLDER_MEMBER_JOINS_ANYBODY = "older_member_joins_anybody" for "clusters_apart" in "rules.md":
        "The address is no seed, and no member has a protocol version below 4",
}

impl Excuse {
    /// Returns how often this excuse was used, and how often its rule was judged.
    #[must_use]
    pub fn counts(self, coverage: &Coverage) -> (u64, u64) {
        (coverage.of("excuse", self.name), coverage.of("promise", self.rule) + coverage.of("judged", self.rule))
    }
}

/// Returns the first of these excuses that applies.
pub(crate) fn first_of<const N: usize>(excuses: [(Excuse, bool); N]) -> Option<Excuse> {
    excuses.into_iter().find(|(_, applies)| *applies).map(|(excuse, _)| excuse)
}

/// Counts how often rules were judged, and how often a broken one was excused.
#[derive(Debug, Default)]
pub(crate) struct Judgements {
    judged: BTreeMap<&'static str, u64>,
    excused: BTreeMap<&'static str, u64>,
}

impl Judgements {
    /// Counts a judgement of `rule`. `wrong` says how the rule is broken, if it is. Returns that, unless it is excused.
    pub fn judge<T>(&mut self, rule: &'static str, wrong: Option<T>, excuse: Option<Excuse>) -> Option<T> {
        debug_assert!(excuse.is_none_or(|excuse| excuse.rule == rule), "{excuse:?} is no excuse for {rule}");
        *self.judged.entry(rule).or_default() += 1;
        self.unless(wrong, excuse)
    }

    /// Does the same as [`Judgements::judge`] for a promise, whose judgements are counted elsewhere.
    pub fn unless<T>(&mut self, wrong: Option<T>, excuse: Option<Excuse>) -> Option<T> {
        let (Some(_), Some(excuse)) = (&wrong, excuse) else { return wrong };
        *self.excused.entry(excuse.name).or_default() += 1;
        None
    }

    /// Adds the counts to the groups `judged` and `excuse`.
    pub fn add_to(&self, coverage: &mut Coverage) {
        self.judged.iter().for_each(|(rule, times)| coverage.count_many("judged", rule, *times));
        self.excused.iter().for_each(|(name, times)| coverage.count_many("excuse", name, *times));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_broken_rule_uses_its_excuse() {
        let (mut judgements, mut coverage) = (Judgements::default(), Coverage::default());
        let excuse = Excuse::FOLD_AWAITS_ABSENT;
        assert_eq!(judgements.judge("room", None::<()>, Some(excuse)), None);
        assert_eq!(judgements.judge("room", Some(()), Some(excuse)), None);
        assert_eq!(judgements.judge("room", Some(()), None), Some(()));
        judgements.add_to(&mut coverage);
        assert_eq!(excuse.counts(&coverage), (1, 3));
    }
}
