//! Chooses the [targets](super) of a new contribution: the writes that it supersedes.
//!
//! An unset of an [account](super) goes to a log of totals, and stays there until a [fold](crate::state::checkpoints).
//! If the account's writer has added more concurrently, the unset says which part is removed. If a checkpoint was made
//! without the unset, the stored unset reveals that.

use arrayvec::ArrayVec;

use super::values::{Held, checksum_of, has_part_upto};
use super::writer_logs::Role;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::{LOCAL_SLOT, Members};
use crate::state::encoding::{ContributionHead, ContributionWriter, Target};
use crate::state::keys::write::{NewEntry, Room, value_len_max};
use crate::state::store::{Exclusion, LogId, LogKind, Shape, Stamp};
use crate::state::{Reader, States};
use crate::types::{Class, MergeRule, Refusal};
use crate::wire::Nature;

/// Besides the writes that it overwrites, a write lists up to this many that those had overwritten, if there is room. A
/// member that has missed a few writes of a key then still sees that they were not concurrent.
const EARLIER_WANTED: usize = 8;
/// A write looks at this many stamps in other entries to find the [earlier writes](EARLIER_WANTED).
const EARLIER_TRIED: usize = 64;

/// An entry in the log of a member's name lists chains first only if it has room for this many stamps. Otherwise they could
/// displace a write of a member that is up, which no other member may drop.
const ROOM_FOR_CHAINS: usize = 8;

/// Says whether a write to a shared key could list all the writes that it overwrites.
pub(super) struct Overwritten {
    /// Whether there was room for all overwritten writes that an entry of this log is allowed to list.
    pub has_all: bool,
    /// Whether the write replaces all other valid entries of the key, by listing them or by a later timestamp.
    pub is_whole: bool,
    /// Whether it is sure to list all [chains](crate::state::chains) below the log's previous entry.
    pub has_chains: bool,
}

/// Whether a contribution is a *total*: it has the value of a counter, a maximum or a minimum.
pub(crate) fn is_total(held: &Held<'_>) -> bool {
    !held.head.absent && LogKind::for_rule(held.head.rule) == LogKind::Totals
}

/// Whether a write must name an entry to replace it. A value with the rule `Latest` can rely on its time instead. An unset
/// cannot, since it is forgotten. An unset of a counter, set, maximum or minimum need neither overwrite other unsets, nor
/// be overwritten.
pub(super) fn must_name(head: &ContributionHead, shape: Shape) -> bool {
    !(relies_on_time(head) && shape.has_clock()) && (head.rule.replaces() && !shape.is_in_totals() || shape.has_value())
}

/// Whether an entry of a log may name one of this shape. A log of values names no [account](super).
fn may_name(log: LogId, shape: Shape) -> bool {
    log.kind() != LogKind::Values || !shape.is_part()
}

fn relies_on_time(head: &ContributionHead) -> bool {
    head.rule == MergeRule::Latest && !head.absent
}

/// Lists the entry `held` as overwritten in `writer`, along with the writes that `held` has copied from departed
/// members. Returns whether there was room.
pub(super) fn name(held: &Held<'_>, writer: &mut ContributionWriter<'_>) -> bool {
    // With the checksum, the name also fits a later checkpoint. The shortest entries have no room for it.
    let has_checksum =
        held.stamp.log().kind() == LogKind::Checkpoint && writer.stamp_count() + writer.stamps_left() > 1;
    let total = if has_checksum { Some(checksum_of(held).cast_signed()) } else { held.since().map(|_| held.total()) };
    writer.add_target(Target { stamp: held.stamp, total }).is_some()
        && held.copied_stamps().all(|stamp| writer.add_stamp(stamp).is_some())
}

impl<'a> Reader<'a> {
    /// Returns the entries that count, and that a write to `log` replaces only by naming them: those of the shapes that it
    /// [must name](must_name), and those whose time is too far ahead to follow.
    pub(super) fn to_name(
        self,
        log: LogId,
        key: &'a [u8],
        head: ContributionHead,
    ) -> impl Iterator<Item = Held<'a>> + 'a {
        let timed = self.slots_ahead(key, head).filter_map(move |slot| self.held_at(slot));
        let ahead = timed.filter_map(move |held| self.counted(held));
        let all = self.each_counting(key, move |shape| must_name(&head, shape)).chain(ahead);
        all.filter(move |held| held.stamp.log() != log)
    }

    /// If a write relies on its time, returns the entries that may count, and whose clocks are not behind its own.
    pub(super) fn slots_ahead(self, key: &'a [u8], head: ContributionHead) -> impl Iterator<Item = EntrySlot> + 'a {
        let is_left = move |first, shape| self.store.is_left(first, shape);
        let lists = relies_on_time(&head).then(|| self.store.by_time(key, is_left, |_| false)).into_iter().flatten();
        lists.flat_map(move |list| list.take_while(move |(_, (clock, _))| *clock >= head.clock)).map(|(slot, _)| slot)
    }
}

impl Reader<'_> {
    /// Lists the writes that the next entry of `log` overwrites. That entry unsets a shared key or replaces its whole
    /// value.
    pub(super) fn name_overwritten(
        self,
        members: &Members,
        log: LogId,
        key: &[u8],
        head: &ContributionHead,
        writer: &mut ContributionWriter<'_>,
    ) -> Overwritten {
        // The same log's previous entry for the key is replaced implicitly, and need not be listed.
        let is_other = |stamp: &Stamp| stamp.log() != log;
        let is_whole = self.each_counting(key, move |shape| !may_name(log, shape)).all(|held| !is_other(&held.stamp));
        let mut result = Overwritten { has_all: true, is_whole, has_chains: false };
        if self.contributions_to(key).all(|held| !is_other(&held.stamp) && !held.has_stamps()) {
            return result;
        }
        if relies_on_time(head) {
            let mut urgent = self.to_name(log, key, *head);
            result.is_whole = result.is_whole && urgent.all(|held| name(&held, writer));
        }
        let is_named_with_room = log.kind() == LogKind::Named && writer.stamps_left() >= ROOM_FOR_CHAINS;
        if log.kind() == LogKind::Values || is_named_with_room {
            result.has_chains = self.name_chains(log, key, writer);
        }
        let is_wanted = |shape: Shape| may_name(log, shape) && (shape.has_value() || log.kind() != LogKind::Totals);
        let mut counting = self.each_counting(key, is_wanted).filter(|held| is_other(&held.stamp));
        result.has_all = counting.all(|held| name(&held, writer));
        result.is_whole &= result.has_all || relies_on_time(head);
        // Also list the writes that this log's previous entry had overwritten, so that they do not become valid again.
        let has_former = self.name_former_targets(log, key, writer);
        if log.kind() == LogKind::Totals {
            result.has_all &= has_former;
        } else {
            // Nobody but its writer drops such a write from a named log, and its time may be far ahead.
            result.is_whole &= has_former || log.kind() != LogKind::Named || !relies_on_time(head);
            self.name_other_values(log, key, writer);
            self.name_earlier_writes(members, log, key, writer);
        }
        result
    }

    /// Lists the values of other logs, also those that no longer count, as far as there is room.
    fn name_other_values(self, log: LogId, key: &[u8], writer: &mut ContributionWriter<'_>) {
        // The program has not seen a value that seems expired, so the write is concurrent with it.
        let is_wanted = move |shape: Shape| {
            shape.has_value() && may_name(log, shape) && !shape.is_excluded(Exclusion::SeemsExpired)
        };
        let others = self.shaped(key, is_wanted).filter(|held| held.stamp.log() != log);
        for held in others.filter(|held| !self.estimates.seems_expired(held.slot)) {
            if !self.name_chains_freed_by(log, key, held.stamp, writer) || !name(&held, writer) {
                break;
            }
        }
    }

    /// Lists a few [earlier writes](EARLIER_WANTED) that other members may still have, as far as there is room.
    fn name_earlier_writes(self, members: &Members, log: LogId, key: &[u8], writer: &mut ContributionWriter<'_>) {
        let stamps_max = writer.stamp_count().max(EARLIER_WANTED) + EARLIER_WANTED;
        let listing = self.shaped(key, |shape| shape.has_stamps() && !shape.is_in_totals());
        let earlier = listing.flat_map(|held| held.named_stamps()).take(EARLIER_TRIED);
        for stamp in earlier.filter(|stamp| stamp.log() != log && self.may_be_held_elsewhere(members, key, stamp)) {
            let has_room = writer.stamp_count() < stamps_max && self.name_chains_freed_by(log, key, stamp, writer);
            if !has_room || writer.add_stamp(stamp).is_none() {
                break;
            }
        }
    }

    /// Lists again the chains below the entries that a log's next one replaces: its previous entry for the key, and those of
    /// earlier generations. If other stamps took their room, the write would have to drop these chains first. Returns
    /// whether there was room.
    fn name_chains(self, log: LogId, key: &[u8], writer: &mut ContributionWriter<'_>) -> bool {
        let listable = if log.kind() == LogKind::Named { writer.stamps_left() } else { 0 };
        let is_earlier = |held: &Held<'_>| held.stamp.owner == log.owner && held.stamp.life < log.generation;
        let earlier = self.each_counting(key, |_| true).take(listable).filter(is_earlier);
        let mut replaced = self.contribution_in(log, key).into_iter().chain(earlier);
        replaced.all(|held| self.chains_below(&[held.slot]).all(|first| writer.add_stamp(first).is_some()))
    }

    /// Lists the chains that a log's next entry would have to drop if it listed `stamp`. That happens if the stamp is of an
    /// earlier generation, whose entry the next one then replaces. Returns whether there was room.
    fn name_chains_freed_by(self, log: LogId, key: &[u8], stamp: Stamp, writer: &mut ContributionWriter<'_>) -> bool {
        if stamp.owner != log.owner || stamp.life >= log.generation {
            return true;
        }
        let replaced = [stamp.log(), log].into_iter().filter_map(|log| self.contribution_in(log, key));
        let going: ArrayVec<_, 2> = replaced.map(|held| held.slot).collect();
        self.chains_below(&going).all(|first| writer.add_stamp(first).is_some())
    }

    /// Lists again the writes that a log's previous entry for a key had overwritten, as far as they are still needed.
    /// Returns whether there was room.
    pub(super) fn name_former_targets(self, log: LogId, key: &[u8], writer: &mut ContributionWriter<'_>) -> bool {
        let Some(former) = self.contribution_in(log, key).filter(|former| former.has_stamps()) else { return true };
        let is_needed = |target: &Target| self.may_count(key, &target.stamp);
        former.targets().filter(is_needed).all(|target| writer.add_target(target).is_some())
    }

    /// Whether a write, or a part of what it has accumulated, would affect the key's value if nothing overwrote it, now
    /// or when it arrives. Later additions by the same writer are not considered.
    pub(crate) fn may_count(self, key: &[u8], write: &Stamp) -> bool {
        self.is_unseen(write)
            || self.holds_write(key, write)
            || self.contribution_in(write.log(), key).is_some_and(|held| has_part_upto(&held, write))
    }

    /// Whether a write has not arrived here yet, and would be accepted if it did.
    pub(super) fn is_unseen(self, stamp: &Stamp) -> bool {
        let id = stamp.log();
        let complete = self.store.find_log(id.owner, id.generation).map(|log| self.store.log(log).complete);
        match id.kind() {
            // An empty log under a member's name is deleted, so a missing log does not show that the write is still to
            // come.
            LogKind::Named => complete.is_some_and(|complete| complete < stamp.version),
            LogKind::Values | LogKind::Totals | LogKind::Checkpoint => {
                complete.unwrap_or(0) < stamp.version && !self.installed.voids(self.store, id)
            }
        }
    }

    /// Whether the store has the write `stamp` to a key or an earlier write of the same log, directly or as a copy.
    pub(super) fn holds_write(self, key: &[u8], stamp: &Stamp) -> bool {
        self.contribution_in(stamp.log(), key).is_some_and(|held| stamp.covers(&held.last_write()))
            || self.takers(key).any(|held| held.copied_stamps().any(|copy| stamp.covers(&copy)))
    }

    /// Whether another member may still have a superseded write: its writer is not up, it has not arrived here, or its
    /// log still has an entry for the key here.
    ///
    /// A member that was away may also have a value in an earlier log of this process, or in one that a fold has made
    /// [void](crate::state::checkpoints). The new entry can reach it before the news of that log does.
    fn may_be_held_elsewhere(self, members: &Members, key: &[u8], stamp: &Stamp) -> bool {
        let is_value = stamp.log().kind() == LogKind::Values;
        if self.installed.voids(self.store, stamp.log()) {
            return is_value;
        }
        let log = self.store.find_log(stamp.owner, stamp.life);
        let has_entry = || self.store.contributions_by(stamp.log(), key).next().is_some();
        let writer = log.and_then(|log| self.writer_slot(&members.table, log));
        writer.is_none_or(|writer| is_value && writer == LOCAL_SLOT) || self.is_unseen(stamp) || has_entry()
    }
}

impl States {
    /// Writes a *retraction* to the log of unsets: an entry that only overwrites other writes. `name` lists these writes, and
    /// returns `false` if none of them fits.
    pub(super) fn retract(
        &mut self,
        cx: &mut Context,
        members: &Members,
        key: &[u8],
        class: Class,
        name: impl FnOnce(&Self, &mut ContributionWriter<'_>) -> bool,
    ) -> Result<(), Refusal> {
        let head = ContributionHead { absent: true, retracts: true, ..ContributionHead::of_value(MergeRule::Counter) };
        let mut scratch = self.take_scratch();
        let max = value_len_max(cx, key);
        let len = ContributionWriter::with(&head, &mut scratch[..max], &[])
            .and_then(|mut writer| name(self, &mut writer).then(|| writer.len()));
        let written = len.ok_or(Refusal::ValueTooLong { got: max + 1, max }).and_then(|len| {
            let nature = Nature { class, durable: true, shared: true, removed: false };
            let log = self.writers.log_to_write(cx, &self.store, Role::Unsets);
            let entry = NewEntry { key, value: &scratch[..len], nature, ttl: None };
            self.write_to_log(cx, members, log, entry, Room::ToWrite)?;
            self.writers.keep_log_open(&self.store, log, key, true);
            Ok(())
        });
        self.scratch = scratch;
        written
    }
}
