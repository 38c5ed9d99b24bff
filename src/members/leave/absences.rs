//! Tracks *absent* processes: they are not up, but may still run and hold writes that no member has.
//!
//! A *fold* (the compaction of shared keys into a checkpoint) waits for them, for up to `down_retention`. Most are dead
//! members in the table. This file tracks the others: unfinished joins, evicted dead members, instances replaced at
//! another address, members that left with unconfirmed keys on disk, and absences from a seed or a snapshot.

use core::net::SocketAddr;

use arrayvec::ArrayVec;
use zerocopy::IntoBytes;

use crate::bounded::MemberSlot;
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::members::table::MembershipChange;
use crate::members::table::missing::Departure;
use crate::types::{BootId, Instant, NodeId};
use crate::wire::{RawAddr, State, shared_hash};

/// The maximum number of processes outside the member table that are tracked because they may hold unseen writes.
const ABSENCES_MAX: usize = 1_024;

/// A process that is not up, but may still run and hold writes that no member has.
#[derive(Clone, Copy, Debug)]
pub(in crate::members) struct Absence {
    id: NodeId,
    since: Instant,
    /// The boot id and the [hash of the address](hash_of) of the missing process, if known. Then the wait for it ends only
    /// when this instance, or another at this address, comes up.
    process: Option<(BootId, u64)>,
}

/// Returns a hash of an address. Addresses are only compared here, and the hash takes a quarter of their memory.
fn hash_of(addr: SocketAddr) -> u64 {
    shared_hash(RawAddr::new(addr).as_bytes()).as_u64()
}

/// The processes outside the member table that are not up, but may still run and hold writes that no member has.
#[derive(Debug)]
pub(crate) struct Absences {
    list: Vec<Absence>,
    /// The latest missing process that did not fit into `list`. It stands for all of them, so no return clears it.
    unlisted: Option<(NodeId, Instant)>,
    /// The latest members that an operator has removed, and when.
    removed: ArrayVec<(NodeId, Instant), 8>,
}

impl Absences {
    pub(in crate::members) fn new(limits: &Limits) -> Self {
        Self { list: Vec::with_capacity(Self::capacity(limits)), unlisted: None, removed: ArrayVec::new() }
    }

    const fn capacity(limits: &Limits) -> usize {
        if (limits.members as usize) < ABSENCES_MAX { limits.members as usize } else { ABSENCES_MAX }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        Self::capacity(limits) * size_of::<Absence>()
    }
}

impl Members {
    /// Remembers since when a process has not been up, because it may hold writes that no member has.
    pub(crate) fn note_absence(
        &mut self,
        cx: &Context,
        id: NodeId,
        since: Instant,
        process: Option<(BootId, SocketAddr)>,
    ) {
        let process = process.map(|(boot, addr)| (boot, hash_of(addr)));
        let Absences { list, unlisted, .. } = &mut self.absences;
        list.retain(|absence| cx.now() < absence.since + cx.params.down_retention);
        let is_up = self.table.find(id).is_some_and(|slot| process.is_none() && self.table.get(slot).state.is_up());
        if is_up || list.iter().any(|absence| absence.id == id && (process.is_none() || absence.process == process)) {
            return;
        }
        if list.len() < list.capacity() {
            list.push(Absence { id, since, process });
        } else if unlisted.is_none_or(|(_, latest)| latest < since) {
            *unlisted = Some((id, since));
        }
    }

    /// Before the instance at `slot` is evicted or replaced, notes that it may hold unseen writes, unless it has left.
    pub(in crate::members) fn note_displaced(&mut self, cx: &Context, slot: MemberSlot) {
        let member = *self.table.get(slot);
        let since = if member.state.is_up() { cx.now() } else { member.settles_or_down_at };
        if member.state != State::Left {
            self.note_absence(cx, member.id, since, Some((member.boot, self.table.addr(slot))));
        }
    }

    /// Stops waiting for the missing processes that match the member at `slot`, which has come up.
    pub(in crate::members) fn end_absences(&mut self, slot: MemberSlot) {
        let (member, mut earliest) = (self.table.get(slot), None::<Instant>);
        self.absences.list.retain(|absence| {
            let is_back = absence.id == member.id
                && absence
                    .process
                    .is_none_or(|(boot, addr)| boot == member.boot || addr == hash_of(self.table.addr(slot)));
            if is_back {
                earliest = Some(earliest.map_or(absence.since, |earliest| earliest.min(absence.since)));
            }
            !is_back
        });
        if let Some(since) = earliest {
            self.changes.note(MembershipChange::Returned(since));
        }
    }

    /// Stops waiting for a member that has left or was removed. With `boot`, its other known instances are still
    /// awaited.
    pub(in crate::members) fn end_absence_of_name(&mut self, id: NodeId, boot: Option<BootId>) {
        let has_left = |absence: &Absence| absence.process.zip(boot).is_none_or(|((absent, _), boot)| absent == boot);
        self.absences.list.retain(|absence| absence.id != id || !has_left(absence));
    }

    /// Stops waiting for a member that an operator has removed, also if the table still holds it as dead.
    pub(crate) fn give_up_absent(&mut self, cx: &Context, id: NodeId) {
        self.end_absence_of_name(id, None);
        self.missing.remove(cx.now(), id);
        self.absences.unlisted.take_if(|(unlisted, _)| *unlisted == id);
        if self.absences.removed.is_full() {
            self.absences.removed.remove(0);
        }
        self.absences.removed.push((id, cx.now()));
    }

    /// Stops waiting for all processes outside the member table, and counting missing members: an operator has removed them.
    pub(crate) fn give_up_all_absent(&mut self) {
        self.absences.list.clear();
        self.absences.unlisted = None;
        self.missing.remove_all();
    }

    /// Updates the missing members after the entry at `slot` has changed.
    pub(in crate::members) fn note_presence(&mut self, cx: &Context, slot: MemberSlot, was_reachable: bool) {
        let member = self.table.get(slot);
        let departure = match member.state {
            State::Left => Departure::left(member.id, member.incarnation),
            State::Alive | State::Suspect | State::Dead => Departure::missing(member.id, member.incarnation),
        };
        match (was_reachable, self.topology().is_reachable(slot)) {
            (false, true) => self.missing.note_up(departure.id),
            (true, false) => self.missing.note_down(cx.now(), departure),
            (false, false) => self.missing.note_still_down(cx.now(), departure),
            (true, true) => {}
        }
    }

    /// Writes off the missing members that a majority has outlived.
    pub(crate) fn call_roll(&mut self, cx: &Context) {
        let up = self.topology().reachable_count();
        let Self { missing, table, roster, zones, .. } = self;
        let heard_after = |at: Instant| {
            let is_heard = |slot: &&MemberSlot| table.get(**slot).heard_at > at && !zones.is_unreachable(**slot);
            1 + roster.up().iter().filter(is_heard).count() as u32
        };
        missing.call_roll((cx.now(), cx.params.down_retention), up, heard_after, |id| table.find(id).is_some());
    }

    /// Returns the processes that have been absent for less than `down_retention`, each with the time at which it went.
    pub(crate) fn absent<'a>(&'a self, cx: &'a Context) -> impl Iterator<Item = (NodeId, Instant)> + 'a {
        let down = self.roster.down().iter().map(|slot| self.table.get(*slot));
        let dead =
            down.filter(|member| member.state == State::Dead).map(|member| (member.id, member.settles_or_down_at));
        let listed = self.absences.list.iter().map(|absence| (absence.id, absence.since));
        let is_removed = |(id, since): &(NodeId, Instant)| {
            self.absences.removed.iter().any(|(other, at)| other == id && since <= at)
        };
        dead.filter(move |dead| !is_removed(dead))
            .chain(listed)
            .chain(self.absences.unlisted)
            .filter(|(_, since)| cx.now() < *since + cx.params.down_retention)
    }

    /// Returns a process that has been absent since `cutoff` or earlier, but for less than `down_retention`.
    pub(crate) fn absent_before(&self, cx: &Context, cutoff: Instant) -> Option<NodeId> {
        // `unlisted` has only the latest time, so it may also represent absences from before `cutoff`.
        let unlisted =
            self.absences.unlisted.filter(|(_, since)| cx.now() < cutoff.min(*since) + cx.params.down_retention);
        self.absent(cx).find(|(_, since)| *since <= cutoff).or(unlisted).map(|(id, _)| id)
    }

    /// Waits for a missing process that this node's seed has reported. With `stands_for_more`, it represents several.
    pub(crate) fn inherit_absence(&mut self, cx: &Context, (id, since): (NodeId, Instant), stands_for_more: bool) {
        if !stands_for_more {
            self.note_absence(cx, id, since, None);
        } else if self.absences.unlisted.is_none_or(|(_, latest)| latest < since) {
            self.absences.unlisted = Some((id, since));
        }
    }

    /// Whether any process that may hold unseen writes is missing, apart from a joiner at this address.
    pub(crate) fn has_absent_besides(&self, cx: &Context, joiner: SocketAddr) -> bool {
        let is_joiner = |id| {
            self.absences
                .list
                .iter()
                .any(|absence| absence.id == id && absence.process.is_some_and(|(_, addr)| addr == hash_of(joiner)))
        };
        self.absent(cx).any(|(id, _)| !is_joiner(id))
    }

    /// Whether more processes with possibly unseen writes are missing than the list could hold.
    pub(crate) fn has_unlisted_absences(&self, cx: &Context) -> bool {
        self.absences.unlisted.is_some_and(|(_, since)| cx.now() < since + cx.params.down_retention)
    }
}
