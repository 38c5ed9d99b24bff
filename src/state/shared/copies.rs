//! Evaluates the copies of [accounts](super) in the contributions of members of protocol versions below 4.
//!
//! Such a member takes over the accounts of departed writers. Its contribution (the *holder*) then has an
//! [`AccountCopy`] of each. Only the latest copy of an account is merged, and only once. The others are *outdated*.

use super::values::Held;
use crate::bounded::EntrySlot;
use crate::state::encoding::AccountCopy;
use crate::state::reader::Reader;
use crate::types::MergeRule;

impl Held<'_> {
    /// Whether this contribution outdates `copy`, a copy of writer A's [account](super) in the contribution `holder`.
    /// It does if:
    ///
    /// - It has overwritten the last write in the copy, or a later write of A.
    /// - It is a later write of A, or has a later copy of A's account.
    /// - It has overwritten a version of `holder` that included the copy, and has no copy of A's account itself. The
    ///   account was then merged into another one, or taken over by another member.
    ///
    /// If the holder is A's own contribution, only the first case applies.
    pub(super) fn outdates(&self, holder: &Self, copy: &AccountCopy) -> bool {
        let (account, by) = (&copy.stamp, &holder.stamp);
        let is_copied = |named| self.copied_stamps().any(|other| other == named);
        let mut covering = self.named_stamps().filter(|named| named.covers(account));
        if account.has_same_generation(by) {
            return covering.any(|named| !is_copied(named));
        }
        self.stamp.has_same_generation(account) && self.stamp.version > account.version
            || covering.any(|named| named.version > account.version || !is_copied(named))
            || self.named_stamps().any(|named| named.has_same_generation(by) && named.version >= copy.since)
                && !self.copied_stamps().any(|other| other.has_same_generation(account))
    }
}

impl Reader<'_> {
    /// Whether an entry has nothing but outdated copies of what writers had added to a shared key. `is_evidence`
    /// selects the slots of the entries that may show a copy to be outdated.
    pub(super) fn has_only_outdated_copies(self, held: &Held<'_>, is_evidence: impl Fn(EntrySlot) -> bool) -> bool {
        let is_outdated = |copy| self.others(held).any(|other| is_evidence(other.slot) && other.outdates(held, &copy));
        held.has_only_copies() && held.copies(&held.stamp).all(is_outdated)
    }

    /// Whether a copy of what a departed writer had added is merged into the key's value. If several entries have equal
    /// copies, only the entry with the lowest stamp counts.
    pub(super) fn copy_counts(self, holder: &Held<'_>, copy: &AccountCopy) -> bool {
        let is_outdated = |holder, copy: &_| self.others(holder).any(|other| other.outdates(holder, copy));
        let is_first = |other: Held<'_>| {
            let equal =
                other.copies(&other.stamp).find(|equal| other.stamp < holder.stamp && equal.stamp == copy.stamp);
            equal.is_some_and(|equal| {
                !self.others(&other).any(|third| third.outdates(&other, &equal)) && !self.is_superseded(&other)
            })
        };
        !is_outdated(holder, copy)
            && (copy.stamp.has_same_generation(&holder.stamp) || !self.others(holder).any(is_first))
    }

    /// Returns the amount that a writer's entry adds to a counter: its sum, minus any amount that was concurrently
    /// unset, and minus outdated or duplicate copies of other writers' amounts.
    pub(in crate::state) fn counted_amount(self, held: &Held<'_>) -> i128 {
        debug_assert_eq!(held.head.rule, MergeRule::Counter);
        if !held.has_stamps() {
            return i128::from(held.total()) - i128::from(held.unset_upto.and_then(|unset| unset.total).unwrap_or(0));
        }
        let left_out = held.copies(&held.stamp).filter(|copy| !self.copy_counts(held, copy));
        i128::from(held.total()) - left_out.map(|copy| i128::from(copy.amount)).sum::<i128>()
    }
}
