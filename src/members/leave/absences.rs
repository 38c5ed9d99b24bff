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
use crate::members::table::{Roster, Table};
use crate::types::{BootId, Instant, NodeId};
use crate::wire::{RawAddr, State, shared_hash};

/// The maximum number of processes outside the member table that are tracked because they may hold unseen writes.
const ABSENCES_MAX: usize = 1_024;
/// The maximum number of dead members that a call reads. It assumes the worst of the others.
const DEAD_READ_MAX: usize = 256;

/// A process that is not up, but may still run and hold writes that no member has.
#[derive(Clone, Copy, Debug)]
pub(in crate::members) struct Absence {
    id: NodeId,
    since: Instant,
    /// If the process is known, the wait for it ends only when this instance, or another at its address, comes up.
    process: Option<Process>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Process {
    boot: BootId,
    /// The [hash](hash_of) of the address.
    addr: u64,
    /// Whether it has begun to join while its predecessor at this address was up. Only this node's folds wait for it.
    /// Others would learn only the name, and take the predecessor for its return.
    is_successor: bool,
}

impl Absence {
    fn is_successor(&self) -> bool {
        self.process.is_some_and(|process| process.is_successor)
    }
}

/// Returns a hash of an address. Addresses are only compared here, and the hash takes a quarter of their memory.
fn hash_of(addr: SocketAddr) -> u64 {
    shared_hash(RawAddr::new(addr).as_bytes()).as_u64()
}

/// Whether [`Absences::absent`] lets one dead member stand for several.
pub(crate) const fn has_unread_dead(roster: &Roster) -> bool {
    roster.dead_len() as usize > DEAD_READ_MAX
}

/// Returns the first dead member after [`DEAD_READ_MAX`] others.
fn first_unread(table: &Table, roster: &Roster) -> Option<NodeId> {
    roster.dead().iter().nth(DEAD_READ_MAX).map(|slot| table.get(slot).id)
}

/// The processes outside the member table that are not up, but may still run and hold writes that no member has.
#[derive(Debug)]
pub(crate) struct Absences {
    list: Vec<Absence>,
    /// The latest missing process that did not fit into `list`. It stands for all of them, so no return clears it.
    unlisted: Option<(NodeId, Instant)>,
    /// The latest members that an operator has removed, and when.
    removed: ArrayVec<(NodeId, Instant), 8>,
    /// The sender of the last leave message with the time of its death, if it was held as dead.
    dead_leaver: Option<(NodeId, Instant)>,
}

impl Absences {
    pub(in crate::members) fn new(limits: &Limits) -> Self {
        Self {
            list: Vec::with_capacity(Self::capacity(limits)),
            unlisted: None,
            removed: ArrayVec::new(),
            dead_leaver: None,
        }
    }

    const fn capacity(limits: &Limits) -> usize {
        if (limits.members as usize) < ABSENCES_MAX { limits.members as usize } else { ABSENCES_MAX }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        Self::capacity(limits) * size_of::<Absence>()
    }

    /// Remembers since when a process has not been up, because it may hold writes that no member has.
    pub(crate) fn note(
        &mut self,
        cx: &Context,
        table: &Table,
        id: NodeId,
        since: Instant,
        process: Option<(BootId, SocketAddr)>,
    ) {
        let up = table.find(id).filter(|slot| table.get(*slot).state.is_up());
        let process = process.map(|(boot, addr)| {
            let is_successor = up.is_some_and(|slot| table.get(slot).boot != boot && table.addr(slot) == addr);
            Process { boot, addr: hash_of(addr), is_successor }
        });
        let list = &mut self.list;
        list.retain(|absence| cx.now() < absence.since + cx.params.down_retention);
        let covers = |known: &Absence| known.process == process || process.is_none() && !known.is_successor();
        if up.is_some() && process.is_none() || list.iter().any(|known| known.id == id && covers(known)) {
            return;
        }
        if list.len() < list.capacity() {
            list.push(Absence { id, since, process });
        } else {
            self.note_unlisted(id, since);
        }
    }

    /// Before the instance at `slot` is evicted or replaced, notes that it may hold unseen writes, unless it has left.
    pub(in crate::members) fn note_displaced(&mut self, cx: &Context, table: &Table, slot: MemberSlot) {
        let member = *table.get(slot);
        let since = if member.state.is_up() { cx.now() } else { member.settles_or_down_at };
        if member.state != State::Left {
            self.note(cx, table, member.id, since, Some((member.boot, table.addr(slot))));
        }
    }

    /// Notes that the leave message of the member at `slot` is about to be applied.
    pub(super) fn note_farewell(&mut self, table: &Table, slot: MemberSlot) {
        let member = table.get(slot);
        self.dead_leaver = (member.state == State::Dead).then_some((member.id, member.settles_or_down_at));
    }

    /// Waits for a member that has just left with unconfirmed keys. If it was held as dead, that absence goes on. With
    /// a new one, a fold that has begun meanwhile would take it for a member that knows of the fold.
    pub(in crate::members) fn note_keys_kept(&mut self, cx: &Context, table: &Table, id: NodeId) {
        let died_at = self.dead_leaver.take_if(|(leaver, _)| *leaver == id).map(|(_, at)| at);
        self.note(cx, table, id, died_at.unwrap_or(cx.now()), None);
    }

    /// Stops waiting for the missing processes that match the member at `slot`, which has come up. Returns since
    /// when the earliest of them was missing.
    pub(in crate::members) fn note_return(&mut self, table: &Table, slot: MemberSlot) -> Option<Instant> {
        let (member, mut earliest) = (table.get(slot), None::<Instant>);
        self.list.retain(|absence| {
            let is_at_slot =
                |process: Process| process.boot == member.boot || process.addr == hash_of(table.addr(slot));
            let is_back = absence.id == member.id && absence.process.is_none_or(is_at_slot);
            if is_back {
                earliest = Some(earliest.map_or(absence.since, |earliest| earliest.min(absence.since)));
            }
            !is_back
        });
        earliest
    }

    /// Stops waiting for a member that has left or was removed. With `boot`, its other known instances are still
    /// awaited.
    pub(in crate::members) fn note_left(&mut self, id: NodeId, boot: Option<BootId>) {
        let has_left = |absence: &Absence| absence.process.zip(boot).is_none_or(|(absent, boot)| absent.boot == boot);
        self.list.retain(|absence| absence.id != id || !has_left(absence));
    }

    /// Returns the processes that have been absent for less than `down_retention`, each with the time at which it went.
    /// Leaves out [successors](Process::is_successor). Of very many dead members, one stands for the rest.
    pub(crate) fn absent<'a>(
        &'a self,
        cx: &'a Context,
        table: &'a Table,
        roster: &'a Roster,
    ) -> impl Iterator<Item = (NodeId, Instant)> + 'a {
        let dead = roster.dead().iter().map(|slot| table.get(slot));
        let unread = first_unread(table, roster).map(|id| (id, roster.last_death_at()));
        self.absent_with(cx, dead.take(DEAD_READ_MAX).map(|member| (member.id, member.settles_or_down_at)))
            .chain(unread)
    }

    /// Whether a process of this member is among the absent ones.
    pub(crate) fn is_absent(&self, cx: &Context, table: &Table, id: NodeId) -> bool {
        let dead = table.find_other(id).map(|slot| table.get(slot)).filter(|member| member.state == State::Dead);
        self.absent_with(cx, dead.map(|member| (id, member.settles_or_down_at)).into_iter())
            .any(|(absent, _)| absent == id)
    }

    /// Like [`Absences::absent`], if the table had only these dead members.
    fn absent_with<'a>(
        &'a self,
        cx: &'a Context,
        dead: impl Iterator<Item = (NodeId, Instant)> + 'a,
    ) -> impl Iterator<Item = (NodeId, Instant)> + 'a {
        let listed =
            self.list.iter().filter(|absence| !absence.is_successor()).map(|absence| (absence.id, absence.since));
        let is_removed =
            |(id, since): &(NodeId, Instant)| self.removed.iter().any(|(other, at)| other == id && since <= at);
        dead.filter(move |dead| !is_removed(dead))
            .chain(listed)
            .chain(self.unlisted)
            .filter(|(_, since)| cx.now() < *since + cx.params.down_retention)
    }

    /// Returns a process that has been absent since `cutoff` or earlier, but for less than `down_retention`.
    pub(crate) fn absent_before(
        &self,
        cx: &Context,
        table: &Table,
        roster: &Roster,
        cutoff: Instant,
    ) -> Option<NodeId> {
        // `unlisted` has only the latest time, so it may also represent absences from before `cutoff`.
        let unlisted = self.unlisted.filter(|(_, since)| cx.now() < cutoff.min(*since) + cx.params.down_retention);
        let is_awaited =
            |absence: &&Absence| absence.is_successor() && cx.now() < absence.since + cx.params.down_retention;
        let successors = self.list.iter().filter(is_awaited).map(|absence| (absence.id, absence.since));
        // The unread ones have not died before the first member that is down.
        let unread = first_unread(table, roster).zip(roster.first_down());
        let unread = unread.map(|(id, first)| (id, table.get(first).settles_or_down_at));
        let mut absent = self.absent(cx, table, roster).chain(successors).chain(unread);
        absent.find(|(_, since)| *since <= cutoff).or(unlisted).map(|(id, _)| id)
    }

    /// Waits for a missing process that this node's seed has reported. With `stands_for_more`, it represents several.
    pub(crate) fn inherit(
        &mut self,
        cx: &Context,
        table: &Table,
        (id, since): (NodeId, Instant),
        stands_for_more: bool,
    ) {
        if stands_for_more { self.note_unlisted(id, since) } else { self.note(cx, table, id, since, None) }
    }

    /// Whether any process that may hold unseen writes is missing, apart from a joiner at this address.
    pub(crate) fn has_absent_besides(&self, cx: &Context, table: &Table, roster: &Roster, joiner: SocketAddr) -> bool {
        let is_there = |process: Process| process.addr == hash_of(joiner);
        let is_joiner = |id| self.list.iter().any(|absence| absence.id == id && absence.process.is_some_and(is_there));
        self.absent(cx, table, roster).any(|(id, _)| !is_joiner(id))
    }

    /// Whether more processes with possibly unseen writes are missing than the list could hold.
    pub(crate) fn has_unlisted(&self, cx: &Context) -> bool {
        self.unlisted.is_some_and(|(_, since)| cx.now() < since + cx.params.down_retention)
    }

    fn note_unlisted(&mut self, id: NodeId, since: Instant) {
        if self.unlisted.is_none_or(|(_, latest)| latest < since) {
            self.unlisted = Some((id, since));
        }
    }

    /// Stops waiting for a member that an operator has removed, also if the table still holds it as dead.
    pub(super) fn remove(&mut self, now: Instant, id: NodeId) {
        self.note_left(id, None);
        self.unlisted.take_if(|(unlisted, _)| *unlisted == id);
        if self.removed.is_full() {
            self.removed.remove(0);
        }
        self.removed.push((id, now));
        debug_assert!(self.list.iter().all(|absence| absence.id != id), "no instance is awaited any more");
    }

    /// Stops waiting for all processes outside the member table that were absent at `at`.
    pub(super) fn remove_all(&mut self, at: Instant) {
        self.list.retain(|absence| absence.since > at);
        self.unlisted.take_if(|(_, since)| *since <= at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, boot, id};
    use crate::types::{Phase, Span};

    #[test]
    fn only_the_same_instance_or_address_ends_an_absence() {
        let cases = [
            (1, 9, true, "the instance is back"),
            (9, 1, true, "it has restarted"),
            (9, 9, false, "it may still run elsewhere"),
        ];
        for (instance, address, ends, why) in cases {
            let fx = Fixture::new(Phase::Joined, 1);
            let mut absences = Absences::new(&fx.cx.params.limits);
            absences.note(&fx.cx, &fx.table, id(1), at(0), Some((boot(instance), addr(address))));
            assert_eq!(absences.note_return(&fx.table, MemberSlot::new(1)), ends.then_some(at(0)), "{why}");
            assert_eq!(absences.absent(&fx.cx, &fx.table, &fx.roster).count(), usize::from(!ends), "{why}");
        }
    }

    #[test]
    fn the_dead_that_are_not_read_are_awaited() {
        let last = DEAD_READ_MAX as u32 + 3;
        let mut fx = Fixture::new(Phase::Joined, last);
        for (members, ms) in [(last - 1..last, 1), (1..last - 1, 5), (last..last + 1, 9)] {
            fx.set_now(at(ms));
            members.for_each(|n| fx.kill(n));
        }
        let absences = Absences::new(&fx.cx.params.limits);
        assert_eq!(
            [0, 1].map(|ms| absences.absent_before(&fx.cx, &fx.table, &fx.roster, at(ms)).is_some()),
            [false, true]
        );
        assert_eq!(absences.absent(&fx.cx, &fx.table, &fx.roster).map(|(_, since)| since).max(), Some(at(9)));
        assert!(absences.is_absent(&fx.cx, &fx.table, id(last)));
    }

    #[test]
    fn a_successor_is_awaited_but_not_passed_on() {
        let cases = [
            (9, 1, false, "it has the address of the member that is up"),
            (9, 9, true, "it runs elsewhere"),
            (1, 1, true, "it is the member itself, which is being displaced"),
        ];
        for (instance, address, is_passed_on, why) in cases {
            let mut fx = Fixture::new(Phase::Joined, 1);
            let mut absences = Absences::new(&fx.cx.params.limits);
            absences.note(&fx.cx, &fx.table, id(1), at(0), Some((boot(instance), addr(address))));
            assert_eq!(absences.absent(&fx.cx, &fx.table, &fx.roster).count(), usize::from(is_passed_on), "{why}");
            assert_eq!(absences.absent_before(&fx.cx, &fx.table, &fx.roster, at(0)), Some(id(1)), "{why}");
            fx.set_now(at(0) + fx.cx.params.down_retention);
            assert_eq!(absences.absent_before(&fx.cx, &fx.table, &fx.roster, at(0)), None, "{why}");
        }
    }

    #[test]
    fn a_dead_member_is_absent_until_it_expires_or_is_removed() {
        let mut fx = Fixture::new(Phase::Joined, 1);
        fx.set_now(at(5));
        fx.kill(1);
        let end = at(5) + fx.cx.params.down_retention;
        let cases = [
            (at(5), at(4), false, None, "it died after the cutoff"),
            (end - Span::nanos(1), at(5), false, Some(id(1)), "it may still run"),
            (end, at(5), false, None, "the wait is over"),
            (at(5), at(5), true, None, "an operator has removed it"),
        ];
        for (now, cutoff, is_removed, absent, why) in cases {
            let mut absences = Absences::new(&fx.cx.params.limits);
            fx.set_now(now);
            if is_removed {
                absences.remove(now, id(1));
            }
            assert_eq!(absences.absent_before(&fx.cx, &fx.table, &fx.roster, cutoff), absent, "{why}");
        }
    }
}
