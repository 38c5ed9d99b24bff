//! Writes of shared keys from whose values the oracle can tell which writes count: each value is written only once, and
//! each addition to a counter has a digit of its own.

use std::collections::BTreeMap;

use bruit::internals::Rng;
use bruit::{Class, Limits, MergeRule, Span};

use super::deed::SharedDeed;
use super::{LEASE_MAX_S, one_of};

/// The most additions to one counter: 3 to this power fits into an `i64`.
const ADDITIONS_MAX: u32 = 39;
/// Set elements with a lower number are inserted again and again. The others are new each time.
const REPEATED_ELEMENTS: u8 = 1;

/// A write of a shared key. Its value is chosen when it is played.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Share {
    /// The urgency.
    pub class: Class,
    /// The rule of the key.
    pub rule: MergeRule,
    /// The number of the key among those with this rule.
    pub key: u8,
    /// The kind of change. Its number decides the order of values, the sign of an amount, or which element is meant.
    pub deed: SharedDeed,
    /// The time to live.
    pub ttl: Option<Span>,
    /// The length of the value, in thousandths of the longest one.
    pub length_permille: u16,
    /// The history waits until so many members have the write on their disks, or until it gives up.
    pub stored_by: u8,
}

impl Share {
    /// Draws a time to live and a length for a write, if its rule permits them.
    pub(super) fn draw(rng: &mut Rng, class: Class, (rule, key): (MergeRule, u8), deed: SharedDeed) -> Self {
        let replaces = rule.replaces() && matches!(deed, SharedDeed::Set(_));
        let ttl = (replaces && rng.below(4) == 0).then(|| Span::secs(one_of(rng, &[1, 10, LEASE_MAX_S])));
        let length_permille = if replaces { one_of(rng, &[0, 0, 0, 100, 600]) } else { 0 };
        Self { class, rule, key, deed, ttl, length_permille, stored_by: 0 }
    }

    /// Returns the name of the key.
    pub(super) fn key_name(&self) -> String {
        format!("{}{}", self.rule.name(), self.key)
    }

    /// Returns the number of dots after the value.
    pub(super) fn padding(&self, limits: &Limits) -> usize {
        limits.state_value as usize * usize::from(self.length_permille) / 1_000
    }
}

/// Chooses the values of writes.
#[derive(Debug, Default)]
pub(super) struct Arguments {
    /// The number of values, additions or new elements so far, for each key.
    used: BTreeMap<String, u32>,
}

impl Arguments {
    /// Returns the verb and the argument of a write, as in a script. Returns `None` if a counter has no digit left.
    pub fn next(&mut self, share: &Share) -> Option<(&'static str, i64)> {
        let used = self.used.entry(share.key_name()).or_default();
        let mut fresh = || core::mem::replace(used, *used + 1);
        let first_new = i64::from(REPEATED_ELEMENTS);
        Some(match share.deed {
            SharedDeed::Unset => ("unset", 0),
            SharedDeed::Set(rank) => ("set", i64::from(rank) * 1_000 + i64::from(fresh())),
            SharedDeed::Add(sign) => {
                let digit = Some(fresh()).filter(|digit| *digit < ADDITIONS_MAX)?;
                ("add", 3_i64.pow(digit) * if sign < 0 { -1 } else { 1 })
            }
            SharedDeed::Insert(element) if element < REPEATED_ELEMENTS => ("insert", element.into()),
            SharedDeed::Insert(_) => ("insert", first_new + i64::from(fresh())),
            SharedDeed::Remove(element) if element < REPEATED_ELEMENTS => ("remove", element.into()),
            // One of the last new elements.
            SharedDeed::Remove(back) => ("remove", first_new + i64::from(used.saturating_sub(back.into()))),
        })
    }
}
