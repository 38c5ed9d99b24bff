//! Writes this node's contributions to shared keys, which all members may write.
//!
//! A contribution to a counter, a set, a maximum or a minimum contains everything that its writer has added to the key
//! in one generation: its *account*. It can also contain copies of the accounts of members that have gone. The head of
//! `takeover` explains this, and the words that are used here, such as *superseded* and *outdated*.

use arrayvec::ArrayVec;

use crate::class::Class;
use crate::error::Refusal;
use crate::membership::LOCAL_SLOT;
use crate::merge_rule::MergeRule;
use crate::node::Node;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::state::States;
use crate::node::state::accounts::{clamped, encode_counter};
use crate::node::state::write::{check_key, check_phase};
use crate::state::{Contribution, ContributionHead, ContributionWriter, Stamp, greater};
use crate::time::{Instant, Span};
use crate::wire::Nature;

/// The maximum number of contributions that are removed together with an expired one that had replaced them.
const REMOVED_WITH_EXPIRED_MAX: usize = 256;
/// The number of bytes that a contribution needs besides its copies of other contributions: for the head and one
/// number.
const CONTRIBUTION_LEN_MIN: usize = 20;
/// The maximum time by which the hybrid clock follows a write that is ahead of this node's wall clock: one minute.
/// Earlier builds refuse to write a key that is further ahead.
const CLOCK_AHEAD_MAX_MS: u64 = 60_000;
/// The number of bits of a hybrid clock that count the writes within one millisecond.
pub(super) const LOGICAL_BITS: u32 = 16;
/// A contribution always names the writes that it replaces directly. If there is room, it also names up to this many of
/// the writes that these had replaced before, or half as many if the value is neither a counter nor a set. So a member
/// that has missed a few writes of a key still sees that they followed each other, and were not concurrent.
const STAMPS_WANTED: usize = 16;

/// An operation on a shared key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SharedOp<'a> {
    /// Sets the value. With [`MergeRule::Max`] the value becomes at least this one, and with [`MergeRule::Min`] at most
    /// this one.
    Set(&'a [u8]),
    /// Removes the value.
    Unset,
    /// Adds an amount to a counter.
    Add(i64),
    /// Adds an element to a set. It has at most 255 bytes.
    Insert(&'a [u8]),
    /// Removes an element from a set.
    Remove(&'a [u8]),
}

/// A write to a shared key. It outlives its writer.
#[derive(Clone, Copy, Debug)]
pub struct SharedWrite<'a> {
    /// The key: 1 to [`KEY_MAX`](crate::KEY_MAX) bytes. The first byte must not be 0.
    pub key: &'a [u8],
    /// The operation.
    pub op: SharedOp<'a>,
    /// The rule by which concurrent writes are merged. `None` keeps the rule of the key. If the key has none yet,
    /// `None` means the rule that fits the operation: [`MergeRule::Counter`], [`MergeRule::Set`] or
    /// [`MergeRule::Conflict`].
    pub rule: Option<MergeRule>,
    /// The urgency of the change.
    pub class: Class,
    /// The time that the writer's wall clock shows, in milliseconds since 1970. Only [`MergeRule::Latest`] uses it,
    /// and only to order concurrent writes: a write replaces the values that its node holds, whatever the clocks show.
    pub wall_ms: u64,
}

impl States {
    #[inline(never)]
    pub(in crate::node) fn on_write_shared(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        ttl: Option<Span>,
    ) -> Result<(), Refusal> {
        check_key(write.key)?;
        check_phase(cx)?;
        let rule = self.rule_for(write)?;
        // Only a write that sets a value can expire, and only with the rules `Conflict` and `Latest`. With the other
        // rules, later contributions include the content of this one, and would keep it after its time to live.
        if ttl.is_some() && !(rule.replaces() && matches!(write.op, SharedOp::Set(_))) {
            return Err(Refusal::OtherRule { rule });
        }
        let mut scratch = self.take_scratch();
        let room = self.value_len_max(cx, write.key);
        let clock = if rule == MergeRule::Latest { self.next_clock(write, CLOCK_AHEAD_MAX_MS) } else { 0 };
        let encoded = self.encode_write(cx, members, write, (rule, clock), &mut scratch[..room]);
        let result = encoded.and_then(|len| {
            let nature = Nature { class: write.class, durable: true, shared: true, removed: false };
            self.write_own(cx, members, write.key, &scratch[..len], nature, ttl)
        });
        self.scratch = scratch;
        result
    }

    /// Removes the contributions that an expired one had replaced, if their writers have not done so yet. Otherwise
    /// they would count again.
    pub(super) fn remove_replaced_by_expired(&mut self, cx: &mut Context, members: &Members, expired: u32) {
        for _ in 0..REMOVED_WITH_EXPIRED_MAX {
            let Some(slot) = self.replaced_by_expired(expired) else { return };
            if !self.is_own_present_contribution(cx, members, slot) {
                self.drop_obsolete(cx, slot);
            } else if !self.remove_own_contribution(cx, members, slot) {
                return;
            }
        }
    }

    /// Returns the slot of a contribution that the one in the slot `expired` has replaced.
    fn replaced_by_expired(&self, expired: u32) -> Option<u32> {
        let (key, value) = self.store.key_value(expired);
        let (by, stamp) = (Contribution::read(value)?, self.stamp_of(expired));
        // A write that has replaced the expired one can have an earlier time, if the clock of one writer was wrong.
        let counts = !self.is_superseded(key, expired);
        let is_replaced = |(slot, held): &(u32, Contribution<'_>)| {
            let other = self.stamp_of(*slot);
            let both_latest = by.head.rule == MergeRule::Latest && held.head.rule == MergeRule::Latest;
            let is_earlier = counts && both_latest && (held.head.clock, other) < (by.head.clock, stamp);
            *slot != expired && (by.supersedes(&other) || is_earlier)
        };
        self.contributions_to(key).find(is_replaced).map(|(slot, _)| slot)
    }

    /// Returns the merge rule for a write, or refuses the write if the key has a different rule.
    fn rule_for(&self, write: &SharedWrite<'_>) -> Result<MergeRule, Refusal> {
        let mut rules = self.counting(write.key).filter(|held| !held.absent).map(|held| held.rule);
        // If concurrent writes have declared different rules, the next writer may choose.
        let held = rules.next().filter(|first| rules.all(|other| other == *first));
        let default = match write.op {
            SharedOp::Set(_) | SharedOp::Unset => MergeRule::Conflict,
            SharedOp::Add(_) => MergeRule::Counter,
            SharedOp::Insert(_) | SharedOp::Remove(_) => MergeRule::Set,
        };
        let rule = held.or(write.rule).unwrap_or(default);
        let fits = match write.op {
            SharedOp::Set(_) => !matches!(rule, MergeRule::Counter | MergeRule::Set),
            SharedOp::Unset => true,
            SharedOp::Add(_) => rule == MergeRule::Counter,
            SharedOp::Insert(_) | SharedOp::Remove(_) => rule == MergeRule::Set,
        };
        if fits && write.rule.is_none_or(|asked| asked == rule) { Ok(rule) } else { Err(Refusal::OtherRule { rule }) }
    }

    /// Writes this node's next contribution to a shared key into `buf`, and returns its length.
    fn encode_write(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        (rule, clock): (MergeRule, u64),
        buf: &mut [u8],
    ) -> Result<usize, Refusal> {
        let absent = write.op == SharedOp::Unset;
        let head = ContributionHead { rule, absent, retracts: false, clock };
        let log = self.own_log(cx, members)?;
        let (life, version) = (self.store.log(log).life, self.store.log(log).complete + 1);
        let max = buf.len();
        let too_long = |got: usize| Refusal::ValueTooLong { got, max };
        let value_too_long = |value: &[u8], stamps| {
            let max = ContributionWriter::content_len_max(max, stamps);
            Refusal::ValueTooLong { got: value.len(), max }
        };
        let write_value = |value: &[u8], rest: &mut [u8]| {
            rest.get_mut(..value.len())?.copy_from_slice(value);
            Some(value.len())
        };
        let key = write.key;
        let sources = if absent || rule.replaces() { ArrayVec::new() } else { self.own_sources(cx, members, key) };
        let mut accounts = self.accounts(cx, members, key, &sources);
        let own_amount = accounts.remove(cx.me.id, life).map_or(0, |own| i128::from(own.amount));
        let amount_len = if rule == MergeRule::Counter { size_of::<i64>() } else { 0 };
        let copies_len = |copies: usize| ContributionWriter::copies_len_max(copies) + copies * amount_len;
        while CONTRIBUTION_LEN_MIN + copies_len(accounts.copies.len()) > max && !accounts.copies.is_empty() {
            accounts.keep_last(accounts.copies.len() - 1);
        }
        accounts.add_outdated(|copies| CONTRIBUTION_LEN_MIN + copies_len(copies) <= max);
        let own_amount = own_amount + accounts.merged_sum;
        let stamps_len = ContributionWriter::copies_len_max(accounts.copies.len());
        let writer = match write.op {
            SharedOp::Unset => ContributionWriter::new(&head, buf, |_| Some(0)),
            SharedOp::Set(value) => {
                let value = self.extreme(cx, key, rule, value);
                ContributionWriter::new(&head, buf, |rest| write_value(value, rest))
                    .ok_or(value_too_long(value, 0))
                    .map(Some)?
            }
            SharedOp::Add(delta) => {
                let own_amount = clamped(own_amount).checked_add(delta).ok_or(Refusal::CounterOverflow)?;
                ContributionWriter::new(&head, buf, |rest| encode_counter(own_amount, &accounts, rest))
            }
            SharedOp::Insert(element) => {
                let tag = u32::try_from(version).map_err(|_| Refusal::NotRunning)?;
                let added = Some(((life, tag), element));
                ContributionWriter::new(&head, buf, |rest| {
                    let room = rest.len().checked_sub(stamps_len)?;
                    self.encode_set(cx, members, (key, &sources), added, None, &mut rest[..room])
                })
            }
            SharedOp::Remove(element) => ContributionWriter::new(&head, buf, |rest| {
                let room = rest.len().checked_sub(stamps_len)?;
                self.encode_set(cx, members, (key, &sources), None, Some(element), &mut rest[..room])
            }),
        };
        let mut writer = writer.ok_or(too_long(max + 1))?;
        writer.add_copies(&accounts.copies, version, false).ok_or(too_long(max + 1))?;
        for merged in &accounts.merged {
            let _not_named_if_full = writer.add_stamp(merged.stamp);
        }
        let has_named_all = self.name_replaced_writes(cx, members, key, &head, &sources, &mut writer);
        // If it names none of the values that it should replace, it would stay in conflict with them for ever.
        if let (SharedOp::Set(value), MergeRule::Conflict) = (write.op, rule) {
            if !has_named_all && writer.stamp_count() == 0 {
                return Err(value_too_long(value, 1));
            }
        }
        // Without room for the stamps, only a later time can replace the other values.
        if rule == MergeRule::Latest && !has_named_all {
            let after_all = self.next_clock(write, u64::MAX);
            if after_all > clock {
                return self.encode_write(cx, members, write, (rule, after_all), buf);
            }
        }
        let len = writer.len();
        debug_assert!(Contribution::read(&buf[..len]).is_some_and(|written| written.head == head));
        Ok(len)
    }

    /// Returns the time of a write by a hybrid logical clock (Kulkarni et al. 2014). It is later than the times of all
    /// contributions to the key that are held here, and are at most `ahead_max_ms` ahead of the writer's wall clock.
    ///
    /// If a contribution is further ahead, one of the two clocks is wrong. The write replaces it all the same, because
    /// it names its stamp. To follow its time would pass the error on to all later writes of the key.
    fn next_clock(&self, write: &SharedWrite<'_>, ahead_max_ms: u64) -> u64 {
        let is_plausible = |clock: &u64| (clock >> LOGICAL_BITS).saturating_sub(write.wall_ms) <= ahead_max_ms;
        let clocks = self.contributions_to(write.key).map(|(_, held)| held.head.clock);
        let wall = write.wall_ms.min(u64::MAX >> LOGICAL_BITS) << LOGICAL_BITS;
        wall.max(clocks.filter(is_plausible).max().unwrap_or(0).saturating_add(1))
    }

    /// Adds the stamps of the writes that this node's next contribution replaces, so that other members drop them:
    ///
    /// - the contributions in the slots `sources`, whose content is part of the new contribution, and the contributions
    ///   that unset the key
    /// - all other contributions, and those of which they have copies, if the new contribution unsets the key or if the
    ///   key's rule makes each write replace all earlier ones
    /// - earlier writes that only these contributions had replaced, because such writes would count again otherwise
    /// - further earlier writes, because a member that has missed the writes in between may still hold them
    ///
    /// `head` is the head of the new contribution. Returns whether there was room for all but the last group.
    pub(super) fn name_replaced_writes(
        &self,
        cx: &Context,
        members: &Members,
        key: &[u8],
        head: &ContributionHead,
        sources: &[u32],
        writer: &mut ContributionWriter<'_>,
    ) -> bool {
        let replaces_all = head.absent || head.rule.replaces();
        let is_replaced =
            |(slot, held): &(u32, Contribution<'_>)| replaces_all || held.head.absent || sources.contains(slot);
        // A member has one contribution per generation. So its next contribution replaces the present one without
        // naming it.
        let life = members.table.get(LOCAL_SLOT).incarnation.life();
        let needs_stamp = |stamp: &Stamp| (stamp.owner, stamp.life) != (cx.me.id, life);
        let replaced = self.contributions_to(key).filter(is_replaced).map(|(slot, _)| self.stamp_of(slot));
        let copied = self.contributions_to(key).filter(|_| replaces_all).flat_map(|(_, held)| held.copied_stamps());
        // For each copy that a replaced contribution has of another one, it names the last write in that copy. The new
        // contribution need not name these writes: it has the same copies, or the copies do not count any more.
        let is_overwritten =
            |held: &Contribution<'_>, stamp: &Stamp| replaces_all || !held.copied_stamps().any(|copy| copy == *stamp);
        let earlier = || {
            let all = self.contributions_to(key).filter(is_replaced);
            all.flat_map(move |(_, held)| held.named_stamps().filter(move |stamp| is_overwritten(&held, stamp)))
        };
        let would_count = earlier().filter(|stamp| self.holds_write(cx, members, key, stamp));
        for stamp in replaced.chain(copied).chain(would_count).filter(needs_stamp) {
            if writer.add_stamp(stamp).is_none() {
                return false;
            }
        }
        // An addition to a counter or a set names more of the earlier writes than a write of a whole value does,
        // because the next additions of other members do not name them again.
        let further = if replaces_all { STAMPS_WANTED / 2 } else { STAMPS_WANTED };
        let stamps_max = writer.stamp_count().max(STAMPS_WANTED / 2) + further;
        for stamp in earlier().filter(|stamp| self.may_be_held_elsewhere(key, stamp)) {
            if writer.stamp_count() >= stamps_max || writer.add_stamp(stamp).is_none() {
                break;
            }
        }
        true
    }

    /// Whether this node holds the write that `stamp` identifies, or an earlier one of the same generation, either as a
    /// contribution or as a copy in another member's contribution. This node's present contribution is ignored.
    fn holds_write(&self, cx: &Context, members: &Members, key: &[u8], stamp: &Stamp) -> bool {
        let has_write = |(slot, held): (u32, Contribution<'_>)| {
            let copied = || held.copied_stamps().any(|copy| stamp.covers(&copy));
            !self.is_own_present_contribution(cx, members, slot) && (stamp.covers(&self.stamp_of(slot)) || copied())
        };
        self.contributions_to(key).any(has_write)
    }

    /// Whether another member may still hold a contribution that was replaced. This is so if its writer is not up, if
    /// the write has not arrived here, or if this node still holds an entry of the same generation for the key.
    fn may_be_held_elsewhere(&self, key: &[u8], stamp: &Stamp) -> bool {
        let store = &self.store;
        let log = store.find_log(stamp.owner, stamp.life).map(|log| store.log(log));
        let has_entry = || store.contributions(key).any(|slot| self.stamp_of(slot).has_same_generation(stamp));
        log.is_none_or(|log| !log.owner_is_up || log.complete < stamp.version) || has_entry()
    }

    /// Returns the value that this node contributes to a maximum or minimum: the new one, or a former one of its own if
    /// that is more extreme. With other rules, returns the new value.
    fn extreme<'a>(&'a self, cx: &Context, key: &'a [u8], rule: MergeRule, value: &'a [u8]) -> &'a [u8] {
        let own = self.counting(key).filter(|held| held.stamp.owner == cx.me.id && !held.absent);
        own.map(|held| held.said).fold(value, |best, said| match rule {
            MergeRule::Max if greater(said, best) => said,
            MergeRule::Min if greater(best, said) => said,
            MergeRule::Max | MergeRule::Min | MergeRule::Conflict | MergeRule::Latest => best,
            MergeRule::Counter | MergeRule::Set => best,
        })
    }
}

impl Node {
    /// Writes a shared key that expires. All members remove the value `ttl` after the write, even if the writer has
    /// gone. A later write of a member that has seen this one replaces both the value and its time to live.
    ///
    /// The time to live has whole milliseconds: at least one, and at most 2^32 - 1 (49 days).
    ///
    /// # Errors
    /// Returns a [`Refusal`] if the write cannot be carried out now. It is [`Refusal::OtherRule`] unless the operation
    /// is [`SharedOp::Set`] and the merge rule is [`MergeRule::Conflict`] or [`MergeRule::Latest`].
    pub fn write_shared_with_ttl(&mut self, now: Instant, write: &SharedWrite<'_>, ttl: Span) -> Result<(), Refusal> {
        self.cx.now = now;
        let done = self.states.on_write_shared(&mut self.cx, &self.members, write, Some(ttl));
        self.report_changes();
        done
    }
}
