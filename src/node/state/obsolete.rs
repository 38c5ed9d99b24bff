//! Removes contributions to shared keys that are *obsolete*: they have no effect any more. Either another contribution
//! has superseded them, or they only unset the key, and no member holds a value of the key any more.
//!
//! A writer that is up removes its obsolete contribution itself, like any of its entries. Once the writer has gone, no
//! member can write in its name, so each member drops the contribution on its own. All of them do so at nearly the same
//! time: when the writer has gone, and the contribution that superseded the obsolete one is so old that all members
//! should hold it.
//!
//! The head of `takeover` explains the words that are used here, such as *superseded* and *outdated*.

use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::node::state::takeover::OtherAccounts;
use crate::state::{Contribution, EntryStage, Stamp};
use crate::time::Instant;
use crate::wire::{Draft, Nature, State};

/// The number of settle times within which a member that has come back should have compared its state with others. A
/// settle time is the time in which a change reaches all members.
const CATCH_UP_SETTLE_TIMES: u32 = 8;

impl States {
    /// Schedules an immediate check of the contributions to a shared key that may have become obsolete, because the
    /// contribution in the slot `settled` has just settled: from now on, all members should hold it.
    pub(super) fn schedule_obsolete_checks(&mut self, cx: &mut Context, settled: u32) {
        let now = cx.now;
        let store = &self.store;
        let (key, value) = store.key_value(settled);
        let Some(new) = Contribution::read(value) else { return };
        let is_superseded = self.is_superseded_everywhere(cx, key, settled);
        for slot in store.contributions(key) {
            let has_copies =
                || Contribution::read(store.value(slot)).is_some_and(|held| held.copied_stamps().next().is_some());
            let needs_check =
                if slot == settled { is_superseded } else { new.supersedes(&self.stamp_of(slot)) || has_copies() };
            if needs_check {
                self.deadlines.set(now, slot, now);
            }
        }
    }

    /// Schedules an immediate check of all contributions in a log, because its owner has gone.
    pub(super) fn schedule_contribution_checks(&mut self, cx: &mut Context, log: u32) {
        let now = cx.now;
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.store.get(slot).is_shared() {
                self.deadlines.set(now, slot, now);
            }
        }
        self.arm_deadlines(cx);
    }

    /// Does what a settled contribution needs:
    ///
    /// - If it is obsolete, removes it.
    /// - If it is this node's own, and has outdated copies of other contributions, writes it again without them.
    /// - If the key has a copy of an account that this node has removed, outdates the copy (see `own_accounts`).
    /// - If its writer has gone, and this node is the member that has to take over the content (see `takeover`), does
    ///   so.
    ///
    /// Returns whether the contribution was removed, written again or taken over.
    pub(super) fn clean_up_contribution(&mut self, cx: &mut Context, members: &Members, slot: u32) -> bool {
        let entry = *self.store.get(slot);
        if !entry.is_shared() || entry.is_tombstone() || entry.stage() != EntryStage::Settled {
            return false;
        }
        let is_own = self.is_own_present_contribution(cx, members, slot);
        if self.is_obsolete(cx, members, slot) {
            return if is_own {
                cx.is_member() && self.give_up_own_contribution(cx, members, slot, OtherAccounts::Keep)
            } else {
                self.drop_if_writer_has_gone(cx, members, slot)
            };
        }
        let is_outdated = is_own && cx.is_member() && self.has_outdated_copies(cx, slot);
        if is_outdated && self.write_own_accounts_again(cx, members, slot, OtherAccounts::Keep) {
            return true;
        }
        self.withdraw_copied_account(cx, members, slot);
        self.take_over(cx, members, slot)
    }

    /// Drops another member's obsolete contribution, unless the writer is up: then the writer removes it. Returns
    /// whether the contribution was dropped.
    fn drop_if_writer_has_gone(&mut self, cx: &mut Context, members: &Members, slot: u32) -> bool {
        let log = self.store.get(slot).log();
        if self.store.log(log).owner_is_up {
            return false;
        }
        while let Some(superseded) = self.superseded_only_by(cx, members, slot) {
            self.drop_obsolete(cx, superseded);
        }
        self.drop_obsolete(cx, slot);
        true
    }

    /// Returns the slot of a contribution that only the one in `slot` has replaced. The replaced contribution must be
    /// dropped first, because it would count again if the one in `slot` were gone.
    fn superseded_only_by(&self, cx: &Context, members: &Members, slot: u32) -> Option<u32> {
        let key = self.store.key(slot);
        let this = Contribution::read(self.store.value(slot)).filter(|_| self.is_at_all_members(cx, slot))?;
        let is_superseded = |other: u32| {
            let stamp = self.stamp_of(other);
            let mut others = self.contributions_to(key).filter(|(by, _)| *by != slot && *by != other);
            this.supersedes(&stamp) && !others.any(|(_, held)| held.supersedes(&stamp))
        };
        let mut others = self.contributions_to(key).map(|(other, _)| other).filter(|other| *other != slot);
        others.find(|other| !self.is_own_present_contribution(cx, members, *other) && is_superseded(*other))
    }

    /// Drops the contributions that would count again when `new` replaces the entries in the slots `replaced`. These are
    /// contributions of writers that have gone, which a replaced entry supersedes, and no remaining one does.
    ///
    /// Usually, the writer of `new` has dropped them when its previous write settled, and so has stopped naming them.
    /// But `new` can arrive before the previous write has settled here. For example, a node that was paused reads
    /// several writes at once.
    pub(super) fn drop_no_longer_named(&mut self, cx: &mut Context, new: &Draft<'_>, replaced: &[u32]) {
        while let Some(mut slot) = self.named_only_by(replaced, new, replaced) {
            // This contribution may be the last to name another one, which has to be dropped first. The loop ends: a
            // contribution that it has passed is named by the one before, so it is not found again.
            while let Some(named) = self.named_only_by(&[slot], new, replaced) {
                slot = named;
            }
            self.drop_obsolete(cx, slot);
        }
    }

    /// Returns the slot of a contribution whose writer has gone, and which an entry in the slots `going` supersedes, but
    /// neither `new` nor any other entry. The result is none of the slots `replaced`.
    fn named_only_by(&self, going: &[u32], new: &Draft<'_>, replaced: &[u32]) -> Option<u32> {
        let store = &self.store;
        let new_contribution = Contribution::read(new.value);
        let loses_last_mention = |slot: &u32| {
            let stamp = self.stamp_of(*slot);
            let names_it = |by: &u32| by != slot && self.contribution_at(*by).is_some_and(|by| by.supersedes(&stamp));
            going.iter().any(names_it)
                && !new_contribution.is_some_and(|new| new.supersedes(&stamp))
                && !store.contributions(new.key).any(|by| !going.contains(&by) && names_it(&by))
        };
        let has_gone = |slot: &u32| !store.log(store.get(*slot).log()).owner_is_up && !replaced.contains(slot);
        store.contributions(new.key).filter(has_gone).find(loses_last_mention)
    }

    /// Drops an obsolete contribution of a writer that has gone, and raises the floor of its log to the version of the
    /// contribution. An entry up to the floor that is not held here counts as removed, so this node does not accept the
    /// contribution again.
    pub(super) fn drop_obsolete(&mut self, cx: &mut Context, slot: u32) {
        let now = cx.now;
        let entry = *self.store.get(slot);
        debug_assert!(entry.is_shared(), "only contributions are dropped in the name of their writer");
        let log = self.store.log_mut(entry.log());
        log.floor = log.floor.max(entry.version());
        self.drop_entry(now, slot);
        let log = self.store.log_mut(entry.log());
        if log.is_empty() && !log.owner_is_up {
            // Keep the log for a while. Other members may drop the contribution a little later, and only the log shows
            // that it was dropped here on purpose.
            log.owner_down_since = now;
        }
        cx.counters.state_obsolete += 1;
    }

    /// Removes this node's contribution to a shared key, because it is obsolete or other members have dropped it. But
    /// if a part of its content still counts, writes that part again instead, because it is not certain that another
    /// member has a copy of it. `others` says whether the copies of other members' contributions are written again too.
    /// Returns whether anything was written.
    pub(super) fn give_up_own_contribution(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: u32,
        others: OtherAccounts,
    ) -> bool {
        let (key, value) = self.store.key_value(slot);
        let has_accounts =
            Contribution::read(value).is_some_and(|held| !held.head.absent && !held.head.rule.replaces());
        if has_accounts && !self.own_accounts(cx, members, key, &self.own_sources(cx, members, key), others).is_empty()
        {
            return self.write_own_accounts_again(cx, members, slot, others);
        }
        self.remove_own_contribution(cx, members, slot)
    }

    /// Whether a contribution of this node has an outdated copy of another member's contribution, which can be left
    /// out. Such a copy does harm, because members that run an earlier build would still count it.
    fn has_outdated_copies(&self, cx: &Context, slot: u32) -> bool {
        let (key, value) = self.store.key_value(slot);
        let by = self.stamp_of(slot);
        let Some(held) = Contribution::read(value) else { return false };
        held.copies(&by).any(|copy| {
            let mut others =
                self.contributions_to(key).filter(|(other, _)| *other != slot && self.is_at_all_members(cx, *other));
            !copy.stamp.has_same_generation(&by)
                && others.any(|(other, held)| self.outdates(other, &held, &by, &copy))
                && !self.proves_copies_outdated(key, &held, &copy.stamp)
        })
    }

    /// Whether a contribution was superseded by one that all members should hold. If that were not required, some
    /// members could drop the old contribution before others receive the new one, and the key could seem to have no
    /// value.
    fn is_superseded_everywhere(&self, cx: &Context, key: &[u8], slot: u32) -> bool {
        let stamp = self.stamp_of(slot);
        let is_everywhere = |other: u32| self.is_at_all_members(cx, other);
        self.contributions_to(key).any(|(other, held)| other != slot && is_everywhere(other) && held.supersedes(&stamp))
            || self.has_only_outdated_copies(key, slot, is_everywhere)
    }

    /// Whether a contribution has no effect any more, so that it can be removed. A contribution that only unsets the
    /// key is kept for at least as long as a tombstone.
    fn is_obsolete(&self, cx: &Context, members: &Members, slot: u32) -> bool {
        let now = cx.now;
        let is_old = self.store.get(slot).born.age(now) >= cx.params.tombstone_retention;
        self.is_superseded_everywhere(cx, self.store.key(slot), slot) || is_old && self.is_removal(now, members, slot)
    }

    /// Whether an entry only says that a key has no value, and nothing depends on it any more. This is so for each
    /// tombstone. It is also so for a contribution that unsets a shared key, once all contributions that it has
    /// superseded are gone. As long as a writer may have missed that the key was unset, its contribution does not count
    /// as gone.
    pub(super) fn is_removal(&self, now: Instant, members: &Members, slot: u32) -> bool {
        let store = &self.store;
        let entry = store.get(slot);
        if entry.is_tombstone() || !entry.is_shared() {
            return entry.is_tombstone();
        }
        let (key, value) = store.key_value(slot);
        let unset = Contribution::read(value).filter(|held| held.head.absent);
        // Keep this entry while another member's contribution has a copy of a contribution that this entry has unset.
        // Without this entry, the copy would count again.
        let has_unset_copy = |(other, held): (u32, Contribution<'_>), unset: &Contribution<'_>| {
            let by = self.stamp_of(other);
            other != slot && held.copies(&by).any(|copy| self.outdates(slot, unset, &by, &copy))
        };
        unset.is_some_and(|unset| {
            !unset.named_stamps().any(|stamp| self.may_have_missed_writes(now, members, &stamp))
                && !store.contributions(key).any(|other| unset.supersedes(&self.stamp_of(other)))
                && !self.contributions_to(key).any(|held| has_unset_copy(held, &unset))
        })
    }

    /// Whether the member that made the write `stamp` is still in the same generation, and may have missed later
    /// changes. This is so if it is dead, because it may come back with its old contribution. It is also so if it is up
    /// but its record has changed lately, because it may have just come back.
    pub(super) fn may_have_missed_writes(&self, now: Instant, members: &Members, stamp: &Stamp) -> bool {
        members.table.find(stamp.owner).is_some_and(|writer| {
            let writer = members.table.get(writer);
            let has_changed_lately = now < writer.settles_or_down_at + members.settle_time() * CATCH_UP_SETTLE_TIMES;
            writer.incarnation.life() == stamp.life
                && (writer.state == State::Dead || writer.state.is_up() && has_changed_lately)
        })
    }

    /// Replaces this node's contribution to a shared key by a tombstone. Returns whether there was room for it.
    pub(super) fn remove_own_contribution(&mut self, cx: &mut Context, members: &Members, slot: u32) -> bool {
        debug_assert!(self.is_own_present_contribution(cx, members, slot));
        self.note_removed_contribution(cx, slot);
        let class = self.store.get(slot).nature().class;
        let mut scratch = self.take_scratch();
        let key = self.store.key(slot);
        let len = key.len();
        scratch[..len].copy_from_slice(key);
        let nature = Nature { class, durable: true, shared: true, removed: true };
        let written = self.write_own(cx, members, &scratch[..len], &[], nature, None);
        self.scratch = scratch;
        // If there is no room, the contribution stays, and is checked again later.
        cx.counters.state_refused += u64::from(written.is_err());
        written.is_ok()
    }
}
