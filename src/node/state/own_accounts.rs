//! Checks what the contributions of other members say about this node's own writes to shared keys.
//!
//! A contribution can name a write, or have a copy of it, for much longer than members remember the writer. This matters
//! to the writer in two ways:
//!
//! - A new process with the same name must not use the generation of that write again. Otherwise its own writes would
//!   seem to be overwritten already, or would seem to include what the former process had contributed.
//! - If the key was unset while the member with the copy was disconnected, that member may never receive the write that
//!   unset it. The writer of the copied contribution is then the only one who knows that the copy does not count.
//!
//! The head of `takeover` explains the words that are used here, such as *account* and *outdated*.

use core::iter::successors;

use crate::id::{Incarnation, NodeId};
use crate::membership::LOCAL_SLOT;
use crate::merge_rule::MergeRule;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::state::{ContributionHead, ContributionWriter, Key, Removals, Stamp, elements_of};
use crate::wire::Nature;

impl States {
    /// Returns the latest generation in which a node with this node's name has written, according to the logs and the
    /// contributions that are held here. The result is an incarnation with this generation and no refutations.
    ///
    /// `known` is the highest incarnation of the name that member tables show. A generation that a contribution names is
    /// ignored if it is implausibly far above this.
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

    /// Asks for a higher generation if the received entry in `slot` names a write of this node's present generation that
    /// this node has not made. A former process has made it, and this node did not hold the entry when it joined.
    pub(super) fn note_named_writes(&self, cx: &mut Context, members: &Members, slot: u32) {
        let life = members.table.get(LOCAL_SLOT).incarnation.life();
        let is_unwritten = |stamp: Stamp| stamp.life == life && stamp.version >= self.next_version(cx, members);
        if cx.is_member() && self.own_writes_named_by(cx, slot).any(is_unwritten) {
            cx.requests.raise_above = Some(life);
        }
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

    /// Whether `account` is a write of this node's present generation, so that its own log knows better than any copy:
    /// either this node still has a contribution to the key, or it has removed the one with that write.
    pub(super) fn knows_own_account(&self, cx: &Context, members: &Members, key: &[u8], account: &Stamp) -> bool {
        let life = members.table.get(LOCAL_SLOT).incarnation.life();
        if (account.owner, account.life) != (cx.me.id, life) {
            return false;
        }
        let Some(log) = self.store.find_log(cx.me.id, life).map(|log| self.store.log(log)) else { return false };
        let has_entry = self.store.contributions(key).any(|slot| self.stamp_of(slot).covers(account));
        has_entry || !log.lost && account.version < log.floor
    }

    /// Unsets this node's own account again, if the contribution in `slot` has a copy of it that still counts although
    /// this node has removed its contribution.
    ///
    /// A living member removes its contribution only if its account does not count any more (rule 2 in the head of
    /// `takeover`). The new contribution names no writes. It outdates the copy only by being a later write of the
    /// account's generation, so it leaves the accounts of other members as they are.
    pub(super) fn withdraw_copied_account(&mut self, cx: &mut Context, members: &Members, slot: u32) {
        let (key, by) = (self.store.key(slot), self.stamp_of(slot));
        let Some(held) = self.contribution_at(slot).filter(|_| by.owner != cx.me.id) else { return };
        let is_stale = held.copies(&by).any(|copy| {
            self.knows_own_account(cx, members, key, &copy.stamp)
                && !self.contributions_to(key).any(|(own, _)| self.is_own_present_contribution(cx, members, own))
                && !self.is_superseded(key, slot)
                && self.copy_counts(key, slot, &copy)
        });
        let Some(key) = Key::new(key).filter(|_| is_stale && cx.is_member()) else { return };
        let head = ContributionHead { rule: held.head.rule, absent: true, retracts: false, clock: 0 };
        let mut value = [0; ContributionHead::LEN];
        let len = ContributionWriter::new(&head, &mut value, |_| Some(0)).map_or(0, |writer| writer.len());
        let nature = Nature { class: self.store.get(slot).nature().class, durable: true, shared: true, removed: false };
        // If there is no room, the copy stays, and is checked again later.
        let written = self.write_to_clean_up(cx, members, key.as_bytes(), &value[..len], nature);
        cx.counters.state_refused += u64::from(written.is_err());
    }
}
