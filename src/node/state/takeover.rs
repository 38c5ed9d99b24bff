//! Lets living members take over the contributions of members that have gone. Otherwise each name that ever wrote to a
//! counter, a set, a maximum or a minimum would keep an entry for ever.
//!
//! An *account* is everything that one generation of a member has contributed to a key, for example the sum of all
//! amounts that it has added to a counter. A contribution contains its writer's account. It can also contain copies of
//! the accounts of members that have gone. Each copy has the stamp of the last write that it includes. If there are
//! several copies of an account, only the latest one counts, once.
//!
//! A contribution is *superseded* if another contribution names it, because the other one has overwritten it or has a
//! copy of its account. A copy is *outdated* if another contribution shows that it does not count any more. How sure
//! this must be depends on the purpose:
//!
//! | contribution | copy | decides |
//! |---|---|---|
//! | `is_superseded` | `is_outdated` | the value of the key, according to everything that is held here now |
//! | `is_reliably_superseded` | `is_reliably_outdated` | what this node's next contribution may leave out |
//! | `is_superseded_everywhere` | | when a contribution is removed |
//!
//! The functions in the last two rows count evidence in contributions that all members should hold
//! (`is_at_all_members`). Those in the second row also count evidence in contributions that unset the key.
//! `is_reliably_outdated` also counts evidence in this node's own contributions.
//!
//! Nothing is lost, because of two rules:
//!
//! 1. A contribution names the contributions that it replaces, and contains all of their accounts. It may leave out an
//!    account only if its writer holds a later write of the account's generation, or a contribution that shows that the
//!    account is outdated.
//! 2. A living member never gives up its own account because others have copies of it. It writes the account again
//!    instead, and these copies are outdated from then on.
//!
//! Nothing counts twice, even if a member A was paused or wrongly declared dead. While A is away, a member B takes over
//! A's account and the copies that A has of other accounts. When A returns, its next write still has these copies. Each
//! copy says which write of A was the first to contain it. B's copy of A's account names the last write of A that it
//! includes. So all members see that B has taken over the copies that A had, and that the copies in A's contribution
//! are outdated. B keeps its copy of A's account until A has removed the outdated copies.
//!
//! A member with many copies merges some of them into its own account. But B does not merge the copies that it took
//! over from A as long as A can still come back, because A may have merged them into its own account just before it
//! went.
//!
//! This holds as long as the others remember A, and the logs of the contributions that they have dropped. The section
//! "Merging accounts" in `docs/protocol.md` says when they do not.
//!
//! A contribution names only writes that its writer had received. So two contributions never name each other, and are
//! never both dropped. If several contributions replace each other in succession, the last one stays, and holds
//! everything.
//!
//! For each key, one member takes over the contributions of others: the one whose id is the first at or after the key's
//! hash. It is chosen among the members that have copies already, or among all members if none has. Members may
//! disagree on which members have gone, and then several of them have copies of the same account. That changes no sum.
//! Once they agree again, the first of them takes over from the others.

use arrayvec::ArrayVec;

use crate::id::NodeId;
use crate::membership::LOCAL_SLOT;
use crate::merge_rule::MergeRule;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::node::state::accounts::{Accounts, COPIES_MAX, clamped, encode_counter};
use crate::state::{AccountCopy, Contribution, ContributionHead, ContributionWriter, EntryStage, Key, Stamp, greater};
use crate::time::Instant;
use crate::wire::{Nature, shared_hash};

/// The maximum number of contributions that one write takes over. The write has to name all of them, and a longer list
/// might not fit.
const TAKEN_OVER_AT_ONCE: usize = 12;
/// If a contribution has more copies of other contributions than this, its writer merges some of them into its own
/// content, to save room. It does so only with copies from generations that cannot write any more. If its previous
/// write is recent, it keeps more copies.
const FEW_COPIES: usize = COPIES_MAX / 3;
/// The maximum number of contributions that one write combines: this node's own ones, one for each of its generations,
/// and those of members that have gone.
pub(super) const SOURCES_MAX: usize = 16;
/// The protocol version from which on members take over the contributions of members that have gone. The profile of
/// each member says which version it speaks.
const TAKES_OVER_SINCE: u8 = 2;
/// The number of bytes that the content of a contribution leaves free, so that there is room to name the writes that
/// the contribution replaces.
const SPARE: usize = 4 * Stamp::LEN;

const _: () = {
    assert!(SOURCES_MAX <= COPIES_MAX, "a contribution has room for a copy of each source");
    assert!(TAKEN_OVER_AT_ONCE <= SOURCES_MAX && FEW_COPIES * 2 < COPIES_MAX);
};

/// Says whether a member keeps its copies of other members' contributions when it writes its own contribution again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OtherAccounts {
    /// The new contribution has the copies that still count.
    Keep,
    /// The new contribution has none of them, because another member has taken them over.
    Omit,
}

/// The slots of the contributions to a key that this node's next contribution combines and replaces.
struct Sources {
    /// First this node's own contributions, and then those that it takes over.
    slots: ArrayVec<u32, SOURCES_MAX>,
    own_count: usize,
}

impl Sources {
    /// Returns this node's own contributions: the one of its present generation, and those of earlier ones.
    fn own(&self) -> &[u32] {
        &self.slots[..self.own_count]
    }

    /// Returns the contributions of other members that this node takes over.
    fn taken_over(&self) -> &[u32] {
        &self.slots[self.own_count..]
    }
}

impl States {
    /// Returns the earliest time at which this node may take over content of a contribution to a shared key. If the
    /// writer has gone, this is all of the content. If the writer is up, these are only its copies of other
    /// contributions. Returns `None` if there is nothing to take over.
    pub(super) fn takeover_due_at(&self, cx: &Context, members: &Members, slot: u32) -> Option<Instant> {
        let store = &self.store;
        let (entry, log) = (store.get(slot), store.log(store.get(slot).log()));
        if !entry.is_shared()
            || entry.is_tombstone()
            || entry.stage() != EntryStage::Settled
            || self.is_after_gap(cx, slot)
        {
            return None;
        }
        // With the rules `Conflict` and `Latest`, each write replaces all earlier ones. So there is nothing to take
        // over.
        let has_accounts = |held: &Contribution<'_>| !held.head.absent && !held.head.rule.replaces();
        let held = Contribution::read(store.value(slot)).filter(has_accounts)?;
        // Wait until this node's last contribution has reached all members, and they have dropped the contributions
        // that it replaces.
        let mut others = store.contributions(store.key(slot));
        let own = others.find(|other| self.is_own_present_contribution(cx, members, *other));
        let may_write_at = own.map_or(Instant::ZERO, |own| store.get(own).born.at_age(members.timing.settle * 5 / 4));
        // If this node was paused, it first has to learn which contributions other members have taken over in the
        // meantime.
        let may_write_at = may_write_at.max(members.reads_old_until + members.timing.settle * 2);
        if log.owner_is_up {
            let has_copies = log.owner != cx.me.id && has_copies_of_others(&self.stamp_of(slot), &held);
            return has_copies.then(|| may_write_at.max(entry.born.at_age(members.timing.settle)));
        }
        // If a writer runs an earlier build, and another member takes over its contribution, the writer begins at zero
        // when it comes back. So leave the contribution of such a writer as it is.
        let writer = members.table.find(log.owner).map(|writer| members.table.get(writer));
        let is_permitted = writer.is_none_or(|writer| writer.protocol.1 >= TAKES_OVER_SINCE);
        is_permitted.then(|| may_write_at.max(log.owner_down_since + members.timing.settle))
    }

    /// Takes over the contributions of members that have gone, if this is due for the contribution in `slot`, and if
    /// this node is the member that does so for its key. Returns whether this node has taken over anything.
    pub(super) fn take_over(&mut self, cx: &mut Context, members: &Members, slot: u32) -> bool {
        let now = cx.now;
        let is_due = self.takeover_due_at(cx, members, slot).is_some_and(|at| at <= now);
        let key = Key::new(self.store.key(slot));
        if !key.is_some_and(|key| is_due && cx.is_member() && self.is_responsible_for(cx, members, &key)) {
            return false;
        }
        // If there is no room for so many contributions, take over fewer.
        let mut count_max = TAKEN_OVER_AT_ONCE;
        while count_max > 0 {
            if self.write_accounts(cx, members, slot, count_max, OtherAccounts::Keep) {
                return true;
            }
            count_max /= 2;
        }
        false
    }

    /// Writes this node's contribution to the key of an entry again, without copies that do not count any more. Returns
    /// `false` if there is nothing to write, or no room.
    pub(super) fn write_own_accounts_again(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: u32,
        others: OtherAccounts,
    ) -> bool {
        self.write_accounts(cx, members, slot, 0, others)
    }

    /// Writes this node's contribution to the key of an entry again, and takes over up to `count_max` contributions.
    /// Returns `false` if there is nothing to write, or no room.
    fn write_accounts(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: u32,
        count_max: usize,
        others: OtherAccounts,
    ) -> bool {
        let store = &self.store;
        let Some(key) = Key::new(store.key(slot)) else { return false };
        let class = store.get(slot).nature().class;
        let room = self.value_len_max(cx, key.as_bytes());
        let mut scratch = self.take_scratch();
        let encoded = self.encode_accounts(cx, members, key.as_bytes(), (count_max, others), &mut scratch[..room]);
        let nature = Nature { class, durable: true, shared: true, removed: false };
        let is_written = encoded
            .is_some_and(|len| self.write_to_clean_up(cx, members, key.as_bytes(), &scratch[..len], nature).is_ok());
        self.scratch = scratch;
        is_written
    }

    /// Whether this node is the one member that takes over contributions to a key.
    fn is_responsible_for(&self, cx: &Context, members: &Members, key: &Key) -> bool {
        let hash = shared_hash(key.as_bytes()).as_u64();
        let distance = |id: NodeId| id.as_u64().wrapping_sub(hash);
        let with_copies = self.contributions_to(key.as_bytes()).filter(|(slot, held)| {
            let log = self.store.log(self.store.get(*slot).log());
            log.owner_is_up && has_copies_of_others(&self.stamp_of(*slot), held)
        });
        if let Some(first) = with_copies.map(|(slot, _)| self.stamp_of(slot).owner).min_by_key(|id| distance(*id)) {
            return first == cx.me.id;
        }
        let own = distance(cx.me.id);
        let mut others = members.roster.up().iter().map(|slot| members.table.get(*slot));
        others.all(|other| other.protocol.1 < TAKES_OVER_SINCE || distance(other.id) >= own)
    }

    /// Writes this node's contribution to a key into `buf`, together with up to `count_max` contributions that it takes
    /// over. Returns its length, or `None` if there is nothing to write, or no room.
    fn encode_accounts(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        (count_max, others): (usize, OtherAccounts),
        buf: &mut [u8],
    ) -> Option<usize> {
        let now = cx.now;
        let all = || self.contributions_to(key).filter(|(_, held)| !held.head.absent);
        let can_take_over = |slot: &u32| {
            let is_due = self.takeover_due_at(cx, members, *slot).is_some_and(|at| at <= now);
            is_due && self.stamp_of(*slot).owner != cx.me.id && !self.is_superseded(key, *slot)
        };
        let mut slots = self.own_sources(cx, members, key);
        let own_count = slots.len();
        let count_max = count_max.min(SOURCES_MAX - own_count);
        slots.extend(all().map(|(slot, _)| slot).filter(can_take_over).take(count_max));
        let sources = Sources { slots, own_count };
        let rule = all().find(|(slot, _)| sources.slots.contains(slot))?.1.head.rule;
        if count_max > 0 && (sources.taken_over().is_empty() || all().any(|(_, held)| held.head.rule != rule)) {
            return None;
        }
        let accounts = self.accounts_to_write(cx, members, key, &sources, others)?;
        self.encode_contribution(cx, members, key, (&sources.slots, rule), &accounts, buf)
    }

    /// Collects the accounts for this node's next contribution from `sources`. An account is everything that one
    /// generation of a member has contributed to the key. Returns `None` if there are none, or if there is no room for
    /// those that this node takes over.
    fn accounts_to_write(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        sources: &Sources,
        others: OtherAccounts,
    ) -> Option<Accounts> {
        let now = cx.now;
        let takes_over = !sources.taken_over().is_empty();
        // First make room for this node's own contributions, and then add those of others. In the other order, those of
        // others might not fit, although there is enough room.
        let mut accounts = self.own_accounts(cx, members, key, sources.own(), others);
        if takes_over && !accounts.merged.is_empty() {
            return None;
        }
        // A member that missed this node's last write may still count the contributions that this write took over. If
        // their content were merged into this node's own now, that member would count it twice. So if the write is
        // recent, the copies stay separate as long as there is room.
        let present = sources.own().iter().find(|slot| self.is_own_present_contribution(cx, members, **slot));
        let is_recent = present.is_some_and(|slot| self.store.get(*slot).born.age(now) < members.timing.settle * 4);
        let copies_max = if is_recent { COPIES_MAX - sources.taken_over().len() } else { FEW_COPIES };
        if takes_over {
            self.merge_copies(cx, members, key, sources, copies_max, &mut accounts);
        }
        let merged_count = accounts.merged.len();
        self.add_accounts(cx, members, key, sources.taken_over(), &mut accounts);
        if accounts.merged.len() > merged_count {
            return None;
        }
        if accounts.merged_sum != 0 {
            let (life, version) = (members.table.get(LOCAL_SLOT).incarnation.life(), self.next_version(cx, members));
            let none = AccountCopy { stamp: Stamp { owner: cx.me.id, life, version }, amount: 0, since: version };
            let own = accounts.remove(cx.me.id, life).unwrap_or(none);
            let amount = clamped(accounts.merged_sum + i128::from(own.amount));
            accounts.copies.try_push(AccountCopy { amount, ..own }).ok()?;
        }
        if accounts.is_empty() {
            return None;
        }
        accounts.add_outdated(|_| true);
        Some(accounts)
    }

    /// Writes a contribution with these accounts into `buf`. It replaces the contributions in the slots `sources`.
    /// Returns its length, or `None` if there is no room.
    fn encode_contribution(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        (sources, rule): (&[u32], MergeRule),
        accounts: &Accounts,
        buf: &mut [u8],
    ) -> Option<usize> {
        let head = ContributionHead { rule, absent: false, retracts: false, clock: 0 };
        let room = buf.len().checked_sub(SPARE)?;
        let mut writer = ContributionWriter::new(&head, buf, |rest| match rule {
            MergeRule::Counter => encode_counter(0, accounts, rest),
            MergeRule::Set => {
                let copies = ContributionWriter::copies_len_max(accounts.copies.len());
                let named = copies + sources.len() * Stamp::LEN + SPARE;
                let room = rest.len().checked_sub(named)?;
                self.encode_set(cx, members, (key, sources), None, None, &mut rest[..room])
            }
            MergeRule::Max | MergeRule::Min | MergeRule::Conflict | MergeRule::Latest => {
                let values = sources.iter().filter_map(|slot| Some(self.contribution_at(*slot)?.content));
                let best = values.reduce(|a, b| if greater(b, a) == (rule == MergeRule::Max) { b } else { a })?;
                rest.get_mut(..best.len())?.copy_from_slice(best);
                Some(best.len())
            }
        })?;
        writer.add_copies(&accounts.copies, self.next_version(cx, members), true)?;
        // The new contribution replaces the one of this node's present generation without naming it.
        for source in sources.iter().filter(|slot| !self.is_own_present_contribution(cx, members, **slot)) {
            writer.add_stamp(self.stamp_of(*source))?;
        }
        // Name the contributions whose copies were merged into this node's own content. A member that missed this
        // node's last write may still hold these contributions, and must not count them twice.
        for merged in &accounts.merged {
            writer.add_stamp(merged.stamp)?;
        }
        let has_room = writer.len() <= room && self.name_replaced_writes(cx, members, key, &head, sources, &mut writer);
        let len = writer.len();
        debug_assert!(Contribution::read(&buf[..len]).is_some_and(|written| written.has_only_copies()));
        has_room.then_some(len)
    }

    /// Reduces the number of separate copies of other contributions to `copies_max`, by adding their content to this
    /// node's own. Stops earlier if no further copy may be merged.
    fn merge_copies(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        sources: &Sources,
        copies_max: usize,
        accounts: &mut Accounts,
    ) {
        let knows_all = cx.now >= members.join.known_from + cx.params.down_retention;
        while accounts.copies.len() > copies_max {
            let unknown_is_over = knows_all || accounts.copies.len() > FEW_COPIES * 2;
            let is_full = accounts.copies.len() + sources.taken_over().len() > COPIES_MAX;
            // A member A that has gone may have merged copies into its own content just before it went. While A can
            // still come back, copies that this node has taken over together with A's contribution, or later, stay
            // separate as long as there is room.
            let may_return = |from: &AccountCopy| {
                from.stamp.owner != cx.me.id && !self.is_generation_over(cx, members, unknown_is_over, &from.stamp)
            };
            let first_kept = accounts.copies.iter().filter(|from| may_return(from)).map(|from| from.since).min();
            let can_merge = |copy: &AccountCopy| {
                (is_full || first_kept.is_none_or(|first| copy.since < first))
                    && self.can_merge_account(cx, members, key, (&sources.slots, unknown_is_over), &copy.stamp)
            };
            let Some(index) = accounts.copies.iter().position(can_merge) else { return };
            accounts.merge(index);
        }
    }

    /// Returns the version of this node's next write.
    pub(super) fn next_version(&self, cx: &Context, members: &Members) -> u64 {
        let log = self.store.find_log(cx.me.id, members.table.get(LOCAL_SLOT).incarnation.life());
        log.map_or(0, |log| self.store.log(log).complete) + 1
    }

    /// Returns the contribution in a slot, unless its value is invalid.
    pub(super) fn contribution_at(&self, slot: u32) -> Option<Contribution<'_>> {
        Contribution::read(self.store.value(slot))
    }

    /// Whether an entry was written by this node in its present generation.
    pub(super) fn is_own_present_contribution(&self, cx: &Context, members: &Members, slot: u32) -> bool {
        let stamp = self.stamp_of(slot);
        (stamp.owner, stamp.life) == (cx.me.id, members.table.get(LOCAL_SLOT).incarnation.life())
    }

    /// Returns the slots of this node's own contributions to a key that its next contribution has to include: the one
    /// of its present generation, and those of earlier generations that no other contribution has replaced.
    pub(super) fn own_sources(&self, cx: &Context, members: &Members, key: &[u8]) -> ArrayVec<u32, SOURCES_MAX> {
        let is_own = |slot: &u32| self.stamp_of(*slot).owner == cx.me.id;
        let is_needed = |slot: &u32| {
            self.is_own_present_contribution(cx, members, *slot) || !self.is_reliably_superseded(cx, key, *slot)
        };
        let own = self.contributions_to(key).filter(|(_, held)| !held.head.absent).map(|(slot, _)| slot);
        own.filter(is_own).filter(is_needed).take(SOURCES_MAX / 2).collect()
    }

    /// Returns the accounts in the contributions in the slots `sources`. An account is everything that one generation
    /// of a member has contributed to the key. If there are several copies of an account, returns the latest. Leaves
    /// out copies that do not count any more.
    pub(super) fn accounts(&self, cx: &Context, members: &Members, key: &[u8], sources: &[u32]) -> Accounts {
        let mut accounts = Accounts::default();
        self.add_accounts(cx, members, key, sources, &mut accounts);
        accounts
    }

    /// Does the same as [`Self::accounts`] for this node's own contributions. `others` says whether to keep the
    /// accounts of other members.
    pub(super) fn own_accounts(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        sources: &[u32],
        others: OtherAccounts,
    ) -> Accounts {
        let mut accounts = self.accounts(cx, members, key, sources);
        if others == OtherAccounts::Omit {
            accounts.copies.retain(|copy| copy.stamp.owner == cx.me.id);
        }
        accounts
    }

    /// Adds the accounts in the contributions in the slots `sources` to `accounts`, like [`Self::accounts`].
    fn add_accounts(&self, cx: &Context, members: &Members, key: &[u8], sources: &[u32], accounts: &mut Accounts) {
        for slot in sources {
            let (writer, Some(held)) = (self.stamp_of(*slot), self.contribution_at(*slot)) else { continue };
            // If another contribution has superseded this one, it has also taken over the copies in this one. Then only
            // the part that the writer has contributed itself is needed.
            let own_only = self.is_reliably_superseded(cx, key, *slot);
            // `since` is the first write of this node that contains the copy: the next one, unless this node's present
            // contribution already has the copy.
            let is_own = self.is_own_present_contribution(cx, members, *slot);
            let since = |copy: &AccountCopy| if is_own { copy.since } else { self.next_version(cx, members) };
            let copies = held.copies(&writer).filter(|copy| !own_only || copy.stamp.has_same_generation(&writer));
            // Another member's copy of this node's account has the stamp of this node's last contribution, which may
            // only have repeated the account. Keep the original stamp, so that a write that has unset it still covers
            // it.
            let is_known = |copy: &AccountCopy| !is_own && self.own_log_covers(cx, members, key, &copy.stamp);
            for copy in copies.filter(|copy| !is_known(copy)) {
                if !self.is_reliably_outdated(cx, key, *slot, &copy) {
                    accounts.add(AccountCopy { since: since(&copy), ..copy });
                } else if self.proves_copies_outdated(key, &held, &copy.stamp) {
                    let _left_out_if_full =
                        accounts.outdated.try_push(AccountCopy { amount: 0, since: since(&copy), ..copy });
                }
            }
            let own = AccountCopy { stamp: writer, amount: own_amount(&held), since: self.next_version(cx, members) };
            if !held.has_only_copies() && !self.is_reliably_outdated(cx, key, *slot, &own) {
                accounts.add(own);
            }
        }
    }

    /// Whether the contribution `held` has to keep a copy that does not count any more: the copy whose last write is
    /// `account`. This is so if the copy shows that copies in other contributions do not count any more either.
    ///
    /// For example, a member A had a copy of the contribution of a member B. When A seemed to have gone, this node took
    /// over the contributions of both. Now A is back, and its next writes still have the copy of B. This node keeps its
    /// outdated copy of A's contribution, because it shows all members that A's copy of B does not count any more.
    pub(super) fn proves_copies_outdated(&self, key: &[u8], held: &Contribution<'_>, account: &Stamp) -> bool {
        let is_outdated = |copy: AccountCopy| {
            let was_passed_on = || !held.copied_stamps().any(|other| other.has_same_generation(&copy.stamp));
            copy.since <= account.version && !copy.stamp.has_same_generation(account) && was_passed_on()
        };
        let mut later =
            self.contributions_to(key).filter(|(slot, _)| self.stamp_of(*slot).has_same_generation(account));
        later.any(|(slot, later)| later.copies(&self.stamp_of(slot)).any(is_outdated))
    }

    /// Whether this node's next contribution may leave out a copy, because another contribution shows that the copy
    /// does not count any more, and this node can rely on that contribution. `holder` is the slot of the contribution
    /// with the copy.
    pub(super) fn is_reliably_outdated(&self, cx: &Context, key: &[u8], holder: u32, copy: &AccountCopy) -> bool {
        let by = self.stamp_of(holder);
        let outdates = |(slot, held): (u32, Contribution<'_>)| {
            slot != holder && self.can_rely_on(cx, slot, &held) && self.outdates(slot, &held, &by, copy)
        };
        self.contributions_to(key).any(outdates)
    }

    /// Whether this node's next contribution to a key may leave out a copy because of the contribution `held`. This is
    /// so if all members should have `held`, or if `held` unsets the key. It is also so if this node itself has written
    /// `held`, because the next contribution includes it.
    fn can_rely_on(&self, cx: &Context, slot: u32, held: &Contribution<'_>) -> bool {
        held.head.absent || self.stamp_of(slot).owner == cx.me.id || self.is_at_all_members(cx, slot)
    }

    /// Whether all members should hold a contribution: it has settled, and no earlier version of its log is missing
    /// here. If one is missing and never arrives, the contribution is dropped.
    pub(super) fn is_at_all_members(&self, cx: &Context, slot: u32) -> bool {
        self.store.get(slot).stage() == EntryStage::Settled && !self.is_after_gap(cx, slot)
    }

    /// Whether a contribution was superseded by one that all members should hold, or by one that unsets the key.
    pub(super) fn is_reliably_superseded(&self, cx: &Context, key: &[u8], slot: u32) -> bool {
        let stamp = self.stamp_of(slot);
        let mut others = self.contributions_to(key).filter(|(other, _)| *other != slot);
        others.any(|(other, held)| held.supersedes(&stamp) && (held.head.absent || self.is_at_all_members(cx, other)))
    }

    /// Whether the copy of a contribution, up to the write `account`, may be merged into this node's own content. This
    /// is so if the generation that made the write is over, the contribution itself is not held here any more, and only
    /// the contributions in the slots `sources` have a copy of it. Otherwise it could count twice.
    ///
    /// If this node has no record of the member, `unknown_is_over` says whether the generation counts as over. A node
    /// that has only just joined may never have heard of a dead member that can still come back.
    fn can_merge_account(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        (sources, unknown_is_over): (&[u32], bool),
        account: &Stamp,
    ) -> bool {
        let is_held = |(slot, held): (u32, Contribution<'_>)| {
            let has_copy = || held.copied_stamps().any(|copy| copy.has_same_generation(account));
            self.stamp_of(slot).has_same_generation(account) || !sources.contains(&slot) && has_copy()
        };
        self.is_generation_over(cx, members, unknown_is_over, account) && !self.contributions_to(key).any(is_held)
    }

    /// Whether the generation that made a write cannot write any more: its member has a later one, or was forgotten. If
    /// this node has no record of the member at all, the result is `unknown_is_over`.
    fn is_generation_over(&self, cx: &Context, members: &Members, unknown_is_over: bool, write: &Stamp) -> bool {
        let own_slot = (write.owner == cx.me.id).then_some(LOCAL_SLOT);
        let writer = own_slot.or_else(|| members.table.find(write.owner)).map(|writer| members.table.get(writer));
        let is_forgotten = || members.forgotten.get(write.owner).is_some();
        writer.map_or_else(|| unknown_is_over || is_forgotten(), |writer| writer.incarnation.life() > write.life)
    }

    /// Whether a copy in the contribution in the slot `holder` counts in the value of the key. An outdated copy does
    /// not count. If several contributions have the same copy, it counts only in the one with the lowest stamp.
    pub(super) fn copy_counts(&self, key: &[u8], holder: u32, copy: &AccountCopy) -> bool {
        let by = self.stamp_of(holder);
        let is_first = |(slot, held): (u32, Contribution<'_>)| {
            let other = self.stamp_of(slot);
            let equal = (other < by).then(|| held.copies(&other).find(|other| other.stamp == copy.stamp)).flatten();
            equal.is_some_and(|copy| !self.is_outdated(key, slot, &copy) && !self.is_superseded(key, slot))
        };
        !self.is_outdated(key, holder, copy)
            && (copy.stamp.has_same_generation(&by)
                || !self.contributions_to(key).any(|held| held.0 != holder && is_first(held)))
    }

    /// Whether any contribution to the key shows that a copy does not count any more. `holder` is the slot of the
    /// contribution with the copy.
    fn is_outdated(&self, key: &[u8], holder: u32, copy: &AccountCopy) -> bool {
        let by = self.stamp_of(holder);
        self.contributions_to(key).any(|(slot, held)| slot != holder && self.outdates(slot, &held, &by, copy))
    }

    /// Returns the amount that a contribution adds to a counter: what its writer has added, and the amounts of the
    /// copies that count.
    pub(super) fn counted_amount(&self, key: &[u8], slot: u32, held: &Contribution<'_>) -> i128 {
        let counting = held.copies(&self.stamp_of(slot)).filter(|copy| self.copy_counts(key, slot, copy));
        i128::from(own_amount(held)) + counting.map(|copy| i128::from(copy.amount)).sum::<i128>()
    }
}

/// Whether a contribution has copies of the contributions of other members, or of earlier generations of its writer.
pub(super) fn has_copies_of_others(writer: &Stamp, held: &Contribution<'_>) -> bool {
    held.copied_stamps().any(|copy| !copy.has_same_generation(writer))
}

/// Returns the amount that the writer of a contribution to a counter has added itself: the total less the amounts of
/// all copies. Returns 0 for other merge rules.
pub(super) fn own_amount(held: &Contribution<'_>) -> i64 {
    // `copies` needs the stamp of the contribution only for `AccountCopy::since`, which is not used here. So any stamp
    // will do.
    let any_stamp = Stamp { owner: NodeId::from_u64(0), life: 0, version: 0 };
    let copied: i128 = held.copies(&any_stamp).map(|copy| i128::from(copy.amount)).sum();
    if held.head.rule == MergeRule::Counter { clamped(i128::from(held.total()) - copied) } else { 0 }
}
