//! Checks what the contributions of other members say about this node's own writes to shared keys.
//!
//! A contribution can have the stamp of a write long after members have forgotten the writer. This matters to the
//! writer in two ways:
//!
//! - A new process with the same name must not use the generation of that write again. Otherwise its own writes would
//!   seem to be overwritten already, or would seem to include what the former process had contributed.
//! - If the key was unset while the member with the copy was disconnected, that member may never receive the write that
//!   unset it. The writer of the copied contribution is then the only one who knows that the copy does not count.
//!
//! The head of `takeover` explains the words that are used here, such as *account* and *outdated*.

use core::cmp::Ordering;
use core::iter::successors;

use crate::id::{Incarnation, NodeId};
use crate::membership::LOCAL_SLOT;
use crate::merge_rule::MergeRule;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::state::{Contribution, ContributionHead, ContributionWriter, Key, Removals, Stamp, elements_of};
use crate::wire::Nature;

impl States {
    /// Returns the latest generation in which a node with this node's name has written, according to the logs and the
    /// contributions that are held here. The result is an incarnation with this generation and no refutations.
    ///
    /// `known` is the highest incarnation of the name that member tables show. A generation that a contribution names
    /// is ignored if it is implausibly far above this.
    pub(in crate::node) fn last_written_life(&self, cx: &Context, known: Incarnation) -> Incarnation {
        let store = &self.store;
        let in_logs = store.logs_in(cx.me.id, cx.me.id).map(|log| store.log(log).life).max();
        let in_logs = Incarnation::new(in_logs.unwrap_or(0), 0);
        let logs = store.logs_in(NodeId::from_u64(0), NodeId::from_u64(u64::MAX));
        let slots = logs.flat_map(|log| successors(store.first_after(log, 0), |slot| store.next_in_log(*slot)));
        let named = slots.flat_map(|slot| self.own_writes_named_by(cx, slot));
        let named = named.map(|stamp| Incarnation::new(stamp.life, 0));
        named.filter(|named| named.plausible_after(known.max(in_logs))).fold(in_logs, Incarnation::max)
    }

    /// Asks for a higher generation if the received entry in `slot` shows that an earlier process with this node's name
    /// has written in the present generation or a later one. This node could not see that when it chose its generation.
    pub(super) fn raise_if_generation_was_used(&self, cx: &mut Context, members: &Members, slot: u32) {
        let own = members.table.get(LOCAL_SLOT).incarnation;
        let is_unwritten = |stamp: &Stamp| match stamp.life.cmp(&own.life()) {
            Ordering::Less => false,
            Ordering::Equal => stamp.version >= self.next_version(cx, members) || self.is_foreign_copy(slot, stamp),
            Ordering::Greater => Incarnation::new(stamp.life, 0).plausible_after(own),
        };
        let used = self.own_writes_named_by(cx, slot).filter(is_unwritten).map(|stamp| stamp.life).max();
        if used.is_some() && cx.is_member() {
            cx.requests.raise_above = cx.requests.raise_above.max(used);
        }
    }

    /// Whether the contribution in `slot` has a copy of the write `account`, although this node has never written that
    /// account. `account` must have this node's name and present generation.
    fn is_foreign_copy(&self, slot: u32, account: &Stamp) -> bool {
        let is_copy = self.contribution_at(slot).is_some_and(|held| held.copied_stamps().any(|copy| copy == *account));
        let is_damaged = self.store.find_log(account.owner, account.life).is_some_and(|log| self.store.log(log).lost);
        is_copy && !is_damaged && !self.has_written(self.store.key(slot), account)
    }

    /// Returns the writes under this node's name that the entry in `slot` refers to: those that it has overwritten or
    /// copied, and those that have added the elements which it holds or removes.
    fn own_writes_named_by(&self, cx: &Context, slot: u32) -> impl Iterator<Item = Stamp> + '_ {
        let (entry, own_id) = (self.store.get(slot), cx.me.id);
        let held = (entry.is_shared() && !entry.is_tombstone()).then(|| self.contribution_at(slot)).flatten();
        let stamps = held.into_iter().flat_map(move |held| {
            let set = if held.head.rule == MergeRule::Set { held.content } else { &[] };
            let additions = elements_of(self.stamp_of(slot).owner, set).map(|(dot, _)| dot).chain(Removals::of(set));
            let additions = additions.map(|dot| Stamp { owner: dot.owner, life: dot.life, version: dot.tag.into() });
            held.named_stamps().chain(additions)
        });
        stamps.filter(move |stamp| stamp.owner == own_id)
    }

    /// Records that this node gives up the entry in `slot`, if this is one of its own contributions.
    pub(super) fn note_removed_contribution(&mut self, cx: &Context, slot: u32) {
        let stamp = self.stamp_of(slot);
        if stamp.owner == cx.me.id && self.store.get(slot).is_shared() {
            self.latest_removed_contribution = self.latest_removed_contribution.max(Some(stamp));
        }
    }

    /// Whether this node has written `account` to the key: it has an entry of the key that is at least as new, or has
    /// removed a contribution that was. `account` must have this node's name and present generation.
    fn has_written(&self, key: &[u8], account: &Stamp) -> bool {
        self.latest_removed_contribution.is_some_and(|removed| removed.covers(account))
            || self.store.contributions(key).any(|slot| self.stamp_of(slot).covers(account))
    }

    /// Whether this node's own log makes a copy of `account` redundant, because this node has written the account in
    /// its present generation. It then either still has the account, or has removed it.
    pub(super) fn own_log_covers(&self, cx: &Context, members: &Members, key: &[u8], account: &Stamp) -> bool {
        let life = members.table.get(LOCAL_SLOT).incarnation.life();
        (account.owner, account.life) == (cx.me.id, life) && self.has_written(key, account)
    }

    /// Writes an empty contribution to the key of the one in `slot`, if another member's contribution still counts a
    /// copy of an account that this node has removed.
    ///
    /// A living member removes its contribution only if its account does not count any more (rule 2 in the head of
    /// `takeover`). The empty contribution is a later write of the account's generation, so it outdates the copy. It
    /// leaves the accounts of other members as they are.
    pub(super) fn withdraw_copied_account(&mut self, cx: &mut Context, members: &Members, slot: u32) {
        let key = self.store.key(slot);
        let Some(held) = self.contribution_at(slot).filter(|held| !held.head.absent) else { return };
        let has_removed_account = |(holder, held): (u32, Contribution<'_>)| {
            held.copies(&self.stamp_of(holder)).any(|copy| {
                self.own_log_covers(cx, members, key, &copy.stamp)
                    && !self.is_superseded(key, holder)
                    && self.copy_counts(key, holder, &copy)
            })
        };
        let must_withdraw = cx.is_member()
            && self.latest_removed_contribution.is_some()
            && !self.contributions_to(key).any(|(own, _)| self.is_own_present_contribution(cx, members, own))
            && self.contributions_to(key).any(has_removed_account);
        let Some(key) = Key::new(key).filter(|_| must_withdraw) else { return };
        let head = ContributionHead { rule: held.head.rule, absent: true, retracts: true, clock: 0 };
        let mut value = [0; ContributionHead::LEN];
        let len = ContributionWriter::new(&head, &mut value, |_| Some(0)).map_or(0, |writer| writer.len());
        let nature = Nature { class: self.store.get(slot).nature().class, durable: true, shared: true, removed: false };
        // If there is no room, the copy stays, and is checked again later.
        let written = self.write_to_clean_up(cx, members, key.as_bytes(), &value[..len], nature);
        cx.counters.state_refused += u64::from(written.is_err());
    }
}
