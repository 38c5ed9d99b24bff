//! Tracks *absent* processes: they are not up, but may still run and hold writes that no member has.
//!
//! A [fold](crate::state) takes only what is older than all absences of the last `down_retention`. Most absent processes
//! are dead members in the table. This file tracks the others: unfinished joins, evicted dead members, instances replaced
//! at another address, members that left with unconfirmed keys on disk, and the members of a restored snapshot.

use core::net::SocketAddr;

use arrayvec::ArrayVec;
use zerocopy::IntoBytes;

use crate::bounded::MemberSlot;
use crate::config::Limits;
use crate::context::Context;
use crate::members::table::{Member, Roster, Table};
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::{RawAddr, State, shared_hash};

/// The maximum number of processes outside the member table that are tracked because they may hold unseen writes.
const ABSENCES_MAX: usize = 1_024;
/// The maximum number of dead members that a call reads. It assumes the worst of the others.
const DEAD_READ_MAX: usize = 256;
/// A member may have been cut off for this many probe intervals when it is declared dead.
const UNNOTICED_PROBES: u32 = 24;
/// A member that is back has exchanged its writes with the others after this many probe intervals.
const CATCH_UP_PROBES: u32 = 4;

/// A process that is not up, but may still run and hold writes that no member has.
#[derive(Clone, Copy, Debug)]
struct Absence {
    id: NodeId,
    since: Instant,
    /// If the process is known, the absence ends only when this instance, or another at its address, comes up.
    process: Option<Process>,
    /// Whether the process is in sync when it comes up: it is a joiner, or was up when this node stopped.
    ends_at_once: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Process {
    boot: BootId,
    /// The [hash](hash_of) of the address.
    addr: u32,
    /// Whether it has begun to join, and has not been a member yet.
    is_joiner: bool,
}

/// A member that is back, but may not be in sync yet.
#[derive(Clone, Copy, Debug)]
struct Return {
    absence: Absence,
    at: Instant,
}

impl Absence {
    const fn of(id: NodeId, since: Instant) -> Self {
        Self { id, since, process: None, ends_at_once: false }
    }

    fn is_joiner(&self) -> bool {
        self.process.is_some_and(|process| process.is_joiner)
    }

    fn is_recent(&self, cx: &Context) -> bool {
        cx.now() < self.since + cx.params.down_retention
    }

    /// Returns the time up to which the process has surely been in touch with the others.
    fn start(&self, cx: &Context) -> Instant {
        self.since - if self.is_joiner() { Span::ZERO } else { cx.params.probe_interval * UNNOTICED_PROBES }
    }
}

/// Returns a hash of an address. Addresses are only compared here, and the hash takes a quarter of their memory.
fn hash_of(addr: SocketAddr) -> u32 {
    shared_hash(RawAddr::new(addr).as_bytes()).as_u64() as u32
}

/// The absences that the member table does not show.
#[derive(Debug)]
pub(crate) struct Absences {
    list: Vec<Absence>,
    /// The latest absence that did not fit into `list`. It stands for all of them, so no return clears it.
    unlisted: Option<Absence>,
    /// The latest returns.
    returns: ArrayVec<Return, 16>,
    /// The latest members that an operator has removed, and when.
    removed: ArrayVec<(NodeId, Instant), 8>,
    /// The sender of the last leave message with the time of its death, if it was held as dead.
    dead_leaver: Option<(NodeId, Instant)>,
}

impl Absences {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            list: Vec::with_capacity(Self::capacity(limits)),
            unlisted: None,
            returns: ArrayVec::new(),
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

    /// Returns the number of absences that a search by id reads.
    pub(crate) const fn len(&self) -> usize {
        self.list.len()
    }

    /// Notes since when a member that is not up has been absent. Any process of that name ends the absence.
    pub(crate) fn note_member(&mut self, cx: &Context, id: NodeId, since: Instant) {
        self.add(cx, Absence::of(id, since));
    }

    /// Notes a member that was up when the restored snapshot was written.
    pub(crate) fn note_recalled(&mut self, cx: &Context, id: NodeId) {
        self.add(cx, Absence { ends_at_once: true, ..Absence::of(id, cx.now()) });
    }

    /// Forgets the [recalled](Self::note_recalled) members, because one of them has run ever since. It knows which of the
    /// others have left meanwhile, and which are absent.
    pub(crate) fn forget_recalled(&mut self) {
        self.list.retain(|absence| !absence.ends_at_once || absence.process.is_some());
    }

    /// Notes a process that begins to join. It may be cut off before any member hears of it, and then write.
    pub(crate) fn note_joiner(&mut self, cx: &Context, id: NodeId, boot: BootId, addr: SocketAddr) {
        let process = Some(Process { boot, addr: hash_of(addr), is_joiner: true });
        self.add(cx, Absence { id, since: cx.now(), process, ends_at_once: true });
    }

    /// Before the instance at `slot` is evicted or replaced, notes that it may hold unseen writes, unless it has left.
    pub(crate) fn note_displaced(&mut self, cx: &Context, table: &Table, slot: MemberSlot) {
        let member = table.get(slot);
        let since = if member.state.is_up() { cx.now() } else { member.settles_or_down_at };
        if member.state != State::Left && !self.is_removed(&Absence::of(member.id, since)) {
            let process = Some(Process { boot: member.boot, addr: hash_of(table.addr(slot)), is_joiner: false });
            self.add(cx, Absence { process, ..Absence::of(member.id, since) });
        }
    }

    fn add(&mut self, cx: &Context, new: Absence) {
        self.list.retain(|absence| absence.is_recent(cx));
        if !new.is_recent(cx) || self.list.iter().any(|known| known.id == new.id && known.process == new.process) {
            return;
        }
        if self.list.len() < self.list.capacity() {
            self.list.push(new);
        } else if self.unlisted.is_none_or(|latest| latest.since < new.since) {
            self.unlisted = Some(new);
        }
    }

    /// Notes that the leave message of the member at `slot` is about to be applied.
    pub(crate) fn note_farewell(&mut self, table: &Table, slot: MemberSlot) {
        let member = table.get(slot);
        self.dead_leaver = (member.state == State::Dead).then_some((member.id, member.settles_or_down_at));
    }

    /// Notes a member that has just left with unconfirmed keys. If it was held as dead, that absence goes on.
    pub(crate) fn note_keys_kept(&mut self, cx: &Context, id: NodeId) {
        let died_at = self.dead_leaver.take_if(|(leaver, _)| *leaver == id).map(|(_, at)| at);
        self.note_member(cx, id, died_at.unwrap_or(cx.now()));
    }

    /// Ends the listed absences that match the member at `slot`, which has come up.
    pub(crate) fn note_up(&mut self, cx: &Context, table: &Table, slot: MemberSlot) {
        let (member, mut earliest) = (table.get(slot), None::<Instant>);
        let is_at_slot = |process: Process| process.boot == member.boot || process.addr == hash_of(table.addr(slot));
        self.list.retain(|absence| {
            let is_back = absence.id == member.id && absence.process.is_none_or(is_at_slot);
            if is_back && !absence.ends_at_once {
                earliest = earliest.into_iter().chain([absence.since]).min();
            }
            !is_back
        });
        if let Some(since) = earliest {
            self.note_return(cx, member.id, since);
        }
    }

    /// Lets the absence of a member that is back go on until it can be in sync.
    pub(crate) fn note_return(&mut self, cx: &Context, id: NodeId, since: Instant) {
        let earlier = self.returns.iter().position(|it| it.absence.id == id).map(|at| self.returns.remove(at));
        let since = match earlier {
            Some(earlier) if earlier.was_cut_short(cx, since) && earlier.absence.is_recent(cx) => {
                earlier.absence.since.min(since)
            }
            Some(_) | None => since,
        };
        if self.returns.is_full() {
            self.returns.remove(0);
        }
        self.returns.push(Return { absence: Absence::of(id, since), at: cx.now() });
    }

    /// Ends the absence of a member that has left or was removed. With `boot`, its other known instances stay absent.
    pub(crate) fn note_left(&mut self, id: NodeId, boot: Option<BootId>) {
        let has_left = |absence: &Absence| absence.process.zip(boot).is_none_or(|(absent, boot)| absent.boot == boot);
        self.list.retain(|absence| absence.id != id || !has_left(absence));
    }

    fn is_removed(&self, absence: &Absence) -> bool {
        self.removed.iter().any(|(id, at)| *id == absence.id && absence.since <= *at)
    }

    /// Returns the absence of a member in the table, if it is dead.
    fn of_dead(&self, member: &Member) -> Option<Absence> {
        let absence = Absence::of(member.id, member.settles_or_down_at);
        (member.state == State::Dead && !self.is_removed(&absence)).then_some(absence)
    }

    /// Returns the absences of the last `down_retention` that have not ended.
    fn all<'a>(&'a self, cx: &'a Context, table: &'a Table, roster: &'a Roster) -> impl Iterator<Item = Absence> + 'a {
        let dead = roster.dead().iter().take(DEAD_READ_MAX).filter_map(|slot| self.of_dead(table.get(slot)));
        // The unread ones have not died before the first member that is down.
        let unread = roster.dead().iter().nth(DEAD_READ_MAX).zip(roster.first_down());
        let unread = unread.map(|(slot, first)| Absence::of(table.get(slot).id, table.get(first).settles_or_down_at));
        // Of the unlisted ones, only the latest time is known.
        let unlisted = self.unlisted.filter(|latest| latest.is_recent(cx));
        let unlisted = unlisted.map(|latest| Absence::of(latest.id, cx.now() - cx.params.down_retention));
        dead.chain(self.list.iter().copied()).filter(|absence| absence.is_recent(cx)).chain(unread).chain(unlisted)
    }

    /// Returns a process that has been absent since `cutoff` or earlier, but for less than `down_retention`.
    pub(super) fn before(&self, cx: &Context, table: &Table, roster: &Roster, cutoff: Instant) -> Option<NodeId> {
        self.all(cx, table, roster).find(|absence| absence.since <= cutoff).map(|absence| absence.id)
    }

    /// Returns the time up to which all processes have been in touch with the cluster, if any is absent or only just back.
    /// Also returns the one that is absent for longest.
    pub(super) fn oldest(&self, cx: &Context, table: &Table, roster: &Roster) -> Option<(Instant, Option<NodeId>)> {
        let absent = self.all(cx, table, roster).map(|absence| (absence.start(cx), absence.id)).min();
        let returns =
            self.returns.iter().filter(|back| self.is_unsynced(cx, table, back)).map(|back| back.absence.start(cx));
        Some((returns.chain(absent.map(|(start, _)| start)).min()?, absent.map(|(_, id)| id)))
    }

    /// Whether a member that is back has had no time to get in sync: not yet, or not before it died again.
    fn is_unsynced(&self, cx: &Context, table: &Table, back: &Return) -> bool {
        let dead = table.find(back.absence.id).and_then(|slot| self.of_dead(table.get(slot)));
        let was_cut_short = dead.is_some_and(|again| back.was_cut_short(cx, again.since));
        back.absence.is_recent(cx) && (cx.now() < back.synced_at(cx) || was_cut_short)
    }

    /// Returns a process outside the member table that has been absent since before `time`. A node that has started later
    /// may not know of it.
    pub(crate) fn listed_before(&self, cx: &Context, time: Instant) -> Option<NodeId> {
        self.list.iter().find(|absence| absence.since < time && absence.is_recent(cx)).map(|absence| absence.id)
    }

    /// Returns since when a process of a member has been absent: the one with this boot id, or any.
    pub(crate) fn since(&self, cx: &Context, table: &Table, id: NodeId, boot: Option<BootId>) -> Option<Instant> {
        let is_meant = |other: BootId| boot.is_none_or(|boot| boot == other);
        let dead = table.find_other(id).map(|slot| table.get(slot)).filter(|member| is_meant(member.boot));
        let listed =
            self.list.iter().copied().filter(|it| it.id == id && it.process.is_none_or(|it| is_meant(it.boot)));
        let all = listed.chain(dead.and_then(|dead| self.of_dead(dead))).chain(self.unlisted.filter(|it| it.id == id));
        all.filter(|absence| absence.is_recent(cx)).map(|absence| absence.since).min()
    }

    /// Ends the absence of a member that an operator has removed, also if the table still holds it as dead.
    pub(super) fn remove(&mut self, now: Instant, id: NodeId) {
        self.note_left(id, None);
        self.unlisted.take_if(|unlisted| unlisted.id == id);
        if self.removed.is_full() {
            self.removed.remove(0);
        }
        self.removed.push((id, now));
    }

    /// Ends the absences of all processes outside the member table that were absent at `at`.
    pub(super) fn remove_all(&mut self, at: Instant) {
        self.list.retain(|absence| absence.since > at);
        self.unlisted.take_if(|unlisted| unlisted.since <= at);
    }
}

impl Return {
    fn synced_at(&self, cx: &Context) -> Instant {
        self.at + cx.params.probe_interval * CATCH_UP_PROBES
    }

    /// Whether the member, which was declared dead again at this time, may have been cut off before it was in sync.
    fn was_cut_short(&self, cx: &Context, died_at: Instant) -> bool {
        Absence::of(self.absence.id, died_at).start(cx) < self.synced_at(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, at, boot, id};
    use crate::types::Phase;

    fn start_of_oldest(absences: &Absences, fx: &Fixture) -> Option<Instant> {
        absences.oldest(&fx.cx, &fx.table, &fx.roster).map(|(start, _)| start)
    }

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
            absences.note_joiner(&fx.cx, id(1), boot(instance), addr(address));
            absences.note_up(&fx.cx, &fx.table, MemberSlot::new(1));
            assert_eq!(start_of_oldest(&absences, &fx).is_none(), ends, "{why}");
        }
    }

    #[test]
    fn the_dead_that_are_not_read_count_from_the_first_death() {
        let last = DEAD_READ_MAX as u32 + 3;
        let mut fx = Fixture::new(Phase::Joined, last);
        for (members, ms) in [(last - 1..last, 1), (1..last - 1, 5), (last..last + 1, 9)] {
            fx.set_now(at(ms));
            members.for_each(|n| fx.kill(n));
        }
        let absences = Absences::new(&fx.cx.params.limits);
        assert_eq!([0, 1].map(|ms| absences.before(&fx.cx, &fx.table, &fx.roster, at(ms)).is_some()), [false, true]);
        assert_eq!(absences.since(&fx.cx, &fx.table, id(last), None), Some(at(9)));
    }

    #[test]
    fn an_absence_goes_on_until_the_member_can_be_in_sync() {
        for (seconds, dies_again, goes_on, why) in [
            (1, false, true, "it has only just come back"),
            (10, false, false, "it has had the time"),
            (10, true, true, "it may have been cut off again at once"),
            (60, true, false, "this is another absence"),
        ] {
            let mut fx = Fixture::new(Phase::Joined, 1);
            let mut absences = Absences::new(&fx.cx.params.limits);
            fx.set_now(at(5_000));
            absences.note_return(&fx.cx, id(1), at(0));
            fx.set_now(at(5_000) + fx.cx.params.probe_interval * seconds);
            if dies_again {
                fx.kill(1);
            }
            assert_eq!(start_of_oldest(&absences, &fx).is_some_and(|start| start < at(0)), goes_on, "{why}");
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
            assert_eq!(absences.before(&fx.cx, &fx.table, &fx.roster, cutoff), absent, "{why}");
        }
    }
}
