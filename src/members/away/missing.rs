//! Remembers the *missing* members: those that are not up, and have neither left nor been removed. They may be the other
//! side of a partition, so they count towards the size of the cluster, also after the member table has forgotten them.
//!
//! A node that is cut off declares the others dead one by one, and seems to be with a majority at each step. So neither
//! time nor the member table makes the cluster smaller. A missing member is *written off* only after a *roll call*:
//! more than half of the cluster has been heard from since the member was forgotten, or since a newcomer replaced it.

use crate::types::{Incarnation, Instant, NodeId, Span};

/// The maximum number of members that are remembered by id. Further missing ones are only counted.
pub(crate) const NAMED_MAX: usize = 256;

/// The last that is known of a member that is not up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Departure {
    pub id: NodeId,
    pub incarnation: Incarnation,
    /// Whether the member no longer counts: it has left, was removed, or was written off.
    pub is_gone: bool,
}

impl Departure {
    pub const fn missing(id: NodeId, incarnation: Incarnation) -> Self {
        Self { id, incarnation, is_gone: false }
    }

    /// Returns the departure of a member that has left or was removed. It holds for the whole generation.
    pub const fn left(id: NodeId, incarnation: Incarnation) -> Self {
        Self { id, incarnation: Incarnation::new(incarnation.generation(), u32::MAX), is_gone: true }
    }

    /// Whether the member has left or was removed, and was not merely written off.
    pub const fn has_left(&self) -> bool {
        self.is_gone && self.incarnation.refutation() == u32::MAX
    }

    fn supersedes(&self, other: &Self) -> bool {
        (self.incarnation, self.is_gone) > (other.incarnation, other.is_gone)
    }
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    departure: Departure,
    since: Instant,
}

/// The members that are missing, and the latest ones that are gone. The latter are kept for nodes that still miss them.
#[derive(Debug)]
pub(crate) struct MissingMembers {
    /// Sorted by id.
    entries: Vec<Entry>,
    /// The number of entries that are not gone.
    named: u32,
    /// The number of missing members for which there was no entry.
    unnamed: u32,
    /// The time at which the last member went missing.
    latest_at: Instant,
    /// The number of members that have joined for the first time while others were missing.
    newcomers: u32,
    /// The beginning of the present roll call, and the value of `newcomers` at that time.
    roll_call: Option<(Instant, u32)>,
    has_met_anybody: bool,
    changes: u64,
}

impl Entry {
    /// Whether the member still counts, and had been missing for this long at a time.
    fn was_missing_for(&self, span: Span, at: Instant) -> bool {
        !self.departure.is_gone && self.since + span <= at
    }

    /// Whether a roll call that began at `at` can write the member off: it has been missing for `retention`, and
    /// `is_listed` does not find it in the member table.
    fn is_due(&self, retention: Span, at: Instant, is_listed: impl Fn(NodeId) -> bool) -> bool {
        self.was_missing_for(retention, at) && !is_listed(self.departure.id)
    }
}

impl MissingMembers {
    pub const MEMORY_BYTES: usize = NAMED_MAX * size_of::<Entry>();

    pub fn new() -> Self {
        Self {
            entries: Vec::with_capacity(NAMED_MAX),
            named: 0,
            unnamed: 0,
            latest_at: Instant::ZERO,
            newcomers: 0,
            roll_call: None,
            has_met_anybody: false,
            changes: 0,
        }
    }

    /// Returns the number of missing members.
    pub const fn count(&self) -> u32 {
        self.named.saturating_add(self.unnamed)
    }

    /// Whether `up` members are half of the cluster or fewer.
    pub const fn outnumber(&self, up: u32) -> bool {
        self.count() >= up
    }

    /// Returns the number of missing members if no member has been up since this node's start, and otherwise 0.
    pub const fn missed_while_alone(&self) -> u32 {
        if self.has_met_anybody { 0 } else { self.count() }
    }

    /// Returns the time at which the last member went missing.
    pub const fn latest_at(&self) -> Instant {
        self.latest_at
    }

    /// Returns a number that grows with each change.
    pub const fn changes(&self) -> u64 {
        self.changes
    }

    /// Returns the members that are missing or gone, in the order of their ids.
    pub fn all(&self) -> impl Iterator<Item = Departure> + Clone + '_ {
        self.entries.iter().map(|entry| entry.departure)
    }

    /// Returns the missing members that are remembered by id, in that order.
    pub fn named(&self) -> impl Iterator<Item = Departure> + Clone + '_ {
        self.all().filter(|departure| !departure.is_gone)
    }

    /// Whether a member is known to be gone.
    pub fn is_gone(&self, id: NodeId) -> bool {
        self.find(id).is_ok_and(|at| self.entries[at].departure.is_gone)
    }

    /// Whether a member is known to be missing.
    pub fn is_missing(&self, id: NodeId) -> bool {
        self.find(id).is_ok_and(|at| !self.entries[at].departure.is_gone)
    }

    /// Notes that a member is up that was not.
    pub fn note_up(&mut self, id: NodeId) {
        self.has_met_anybody = true;
        match self.find(id) {
            Ok(at) => self.named -= u32::from(!self.entries.remove(at).departure.is_gone),
            Err(_) if self.unnamed > 0 => self.unnamed -= 1,
            Err(_) if self.named > 0 => self.newcomers += 1,
            Err(_) => return,
        }
        self.note_change();
    }

    /// Notes the departure of a member that has been up until now.
    pub fn note_down(&mut self, now: Instant, departure: Departure) {
        if !self.put(now, departure) && !departure.is_gone {
            (self.unnamed, self.latest_at) = (self.unnamed.saturating_add(1), now);
            self.note_change();
        }
    }

    /// Notes a further claim about a member that has not been up before it.
    pub fn note_still_down(&mut self, now: Instant, departure: Departure) {
        if self.find(departure.id).is_ok() {
            self.put(now, departure);
        } else if departure.is_gone && self.unnamed > 0 {
            self.unnamed -= 1;
            self.note_change();
        }
    }

    /// Takes over what another node knows of a member that is not up here.
    pub fn learn(&mut self, now: Instant, departure: Departure) {
        // A member without an entry may be among the unnamed ones, and must not count twice.
        let is_uncounted = !departure.is_gone && self.unnamed == 0;
        if self.find(departure.id).is_ok() || is_uncounted {
            self.put(now, departure);
        }
    }

    /// Sets the number of missing members to the one in a snapshot, after its members were noted as down.
    pub fn restore_count(&mut self, count: u32) {
        self.unnamed = count.saturating_sub(self.named);
    }

    /// Stops counting a member that an operator has removed. Returns whether it was missing.
    pub fn remove(&mut self, now: Instant, id: NodeId) -> bool {
        let found = self.named().find(|departure| departure.id == id);
        found.is_some_and(|departure| self.put(now, Departure::left(id, departure.incarnation)))
    }

    /// Stops counting all members that were missing at `at`, when an operator removed them.
    pub fn remove_all(&mut self, at: Instant) {
        for Entry { departure, .. } in self.entries.iter_mut().filter(|entry| entry.was_missing_for(Span::ZERO, at)) {
            *departure = Departure::left(departure.id, departure.incarnation);
        }
        self.named = self.named().count() as u32;
        if self.latest_at <= at {
            self.unnamed = 0;
        }
        self.note_change();
    }

    /// Begins a roll call if members can be written off, or ends it if it has succeeded.
    ///
    /// `up` members are up, and `heard_after` returns how many of them have been heard from after a time. Both include
    /// this node. A member is due if it has been missing for `retention`, and `is_listed` does not find it in the table.
    pub fn call_roll(
        &mut self,
        now: Instant,
        retention: Span,
        up: u32,
        heard_after: impl FnOnce(Instant) -> u32,
        is_listed: impl Fn(NodeId) -> bool,
    ) {
        let Some((at, newcomers)) = self.open_roll_call(now, retention, up, &is_listed) else { return };
        if heard_after(at) * 2 <= up + self.count() {
            return;
        }
        let is_missing = |entry: &Entry| entry.was_missing_for(Span::ZERO, at);
        for _ in 0..newcomers.min(self.newcomers) {
            if let Some(oldest) =
                self.entries.iter_mut().filter(|entry| is_missing(entry)).min_by_key(|entry| entry.since)
            {
                oldest.departure.is_gone = true;
            }
        }
        for entry in self.entries.iter_mut().filter(|entry| entry.is_due(retention, at, &is_listed)) {
            entry.departure.is_gone = true;
        }
        self.named = self.named().count() as u32;
        if self.latest_at + retention <= at {
            self.unnamed = 0;
        }
        (self.roll_call, self.newcomers) = (None, self.newcomers.saturating_sub(newcomers));
        self.note_change();
    }

    /// Begins, keeps or ends the roll call, depending on whether it could write off a member. Returns its start, and the
    /// number of newcomers at that time.
    pub fn open_roll_call(
        &mut self,
        now: Instant,
        retention: Span,
        up: u32,
        is_listed: impl Fn(NodeId) -> bool,
    ) -> Option<(Instant, u32)> {
        let (at, newcomers) = self.roll_call.unwrap_or((now, self.newcomers));
        let is_due = |entry: &Entry| entry.is_due(retention, at, &is_listed);
        let are_unnamed_due = self.unnamed > 0 && self.latest_at + retention <= at;
        let is_possible = self.count() > 0 && !self.outnumber(up);
        let is_needed = is_possible && (newcomers > 0 || are_unnamed_due || self.entries.iter().any(is_due));
        self.roll_call = is_needed.then_some((at, newcomers));
        self.roll_call
    }

    fn find(&self, id: NodeId) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&id, |entry| entry.departure.id)
    }

    /// Stores a departure unless a later one is known. Returns `false` if there is no room.
    fn put(&mut self, now: Instant, departure: Departure) -> bool {
        if self.entries.len() == NAMED_MAX && self.find(departure.id).is_err() && !self.evict_oldest_gone() {
            return false;
        }
        let entry = Entry { departure, since: now };
        match self.find(departure.id) {
            Ok(at) if departure.supersedes(&self.entries[at].departure) => {
                self.named -= u32::from(!core::mem::replace(&mut self.entries[at], entry).departure.is_gone);
            }
            Ok(_) => return true,
            Err(at) => self.entries.insert(at, entry),
        }
        if !departure.is_gone {
            (self.named, self.latest_at) = (self.named + 1, now);
        }
        self.note_change();
        true
    }

    fn evict_oldest_gone(&mut self) -> bool {
        if self.named as usize == self.entries.len() {
            return false;
        }
        let gone = self.entries.iter().enumerate().filter(|(_, entry)| entry.departure.is_gone);
        let Some((at, _)) = gone.min_by_key(|(_, entry)| entry.since) else { return false };
        self.entries.remove(at);
        true
    }

    fn note_change(&mut self) {
        debug_assert_eq!(self.named as usize, self.named().count());
        self.newcomers = self.newcomers.min(self.named);
        self.changes += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETENTION: Span = Span::secs(60);

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Span::secs(secs)
    }

    fn id(n: u64) -> NodeId {
        NodeId::from_u64(n)
    }

    fn missing(n: u64) -> Departure {
        Departure::missing(id(n), Incarnation::new(2, 1))
    }

    /// Returns a list in which the members from 1 to `count` went missing, one in each millisecond.
    fn without(count: u64) -> MissingMembers {
        let mut list = MissingMembers::new();
        (1..=count).for_each(|n| list.note_down(Instant::ZERO + Span::millis(n), missing(n)));
        list
    }

    fn call(list: &mut MissingMembers, secs: u64, up: u32, heard: u32) -> u32 {
        list.call_roll(at(secs), RETENTION, up, |_| heard, |_| false);
        list.count()
    }

    #[test]
    fn half_of_the_members_are_no_majority() {
        assert_eq!([1, 2, 3].map(|up| without(2).outnumber(up)), [true, true, false]);
    }

    #[test]
    fn only_a_majority_that_is_heard_writes_members_off() {
        let cases = [
            (60, 3, 3, 2, "they have not been missing for long enough"),
            (61, 3, 3, 0, "three of five are heard"),
            (61, 3, 2, 2, "one of the three only seems to be up"),
            (1_000_000, 2, 2, 2, "time does not help a minority"),
        ];
        for (secs, up, heard, left, why) in cases {
            assert_eq!(call(&mut without(2), secs, up, heard), left, "{why}");
        }
        let mut list = without(2);
        list.call_roll(at(61), RETENTION, 3, |_| 3, |member| member == id(1));
        assert!(list.named().eq([missing(1)]), "a member counts while the table has it");
    }

    #[test]
    fn a_roll_call_concerns_only_earlier_departures() {
        let mut list = without(1);
        assert_eq!(call(&mut list, 61, 4, 1), 1);
        list.note_down(at(62), missing(2));
        assert_eq!(call(&mut list, 1_000, 3, 3), 1);
    }

    #[test]
    fn a_newcomer_replaces_a_member_only_in_a_majority() {
        let mut list = without(3);
        list.note_up(id(100));
        assert_eq!(call(&mut list, 1, 3, 3), 3);
        assert_eq!(call(&mut list, 2, 4, 4), 2);
        assert!(list.named().eq([missing(2), missing(3)]));
        list.note_up(id(1));
        assert_eq!(call(&mut list, 3, 5, 5), 2, "a member that returns is no newcomer");
    }

    #[test]
    fn the_later_departure_counts() {
        let (earlier, later) = (Incarnation::new(2, 0), Incarnation::new(3, 0));
        let cases = [
            (Departure { is_gone: true, ..missing(1) }, 0, "it was written off"),
            (Departure { is_gone: true, ..Departure::missing(id(1), earlier) }, 1, "it has refuted since"),
            (Departure::left(id(1), earlier), 0, "leaving ends the generation"),
            (Departure::left(id(1), Incarnation::new(1, 9)), 1, "it has restarted since"),
            (Departure::missing(id(1), later), 1, "it counts once"),
            (missing(2), 2, "the other node misses one more"),
        ];
        for (departure, count, why) in cases {
            let mut list = without(1);
            list.learn(at(1), departure);
            list.learn(at(2), missing(1));
            assert_eq!(list.count(), count, "{why}");
        }
    }

    #[test]
    fn members_beyond_the_capacity_are_counted() {
        let all = NAMED_MAX as u64 + 3;
        let mut list = without(all);
        list.note_still_down(at(1), missing(all));
        list.learn(at(1), missing(all));
        assert_eq!((list.count(), list.missed_while_alone()), (all as u32, all as u32));
        list.note_up(id(all));
        list.note_still_down(at(1), Departure::left(id(all - 1), Incarnation::default()));
        assert!(list.remove(at(1), id(1)) && !list.remove(at(1), id(1)));
        list.note_down(at(2), missing(1_000));
        assert_eq!((list.count(), list.all().count(), list.missed_while_alone()), (all as u32 - 2, NAMED_MAX, 0));
        assert_eq!(call(&mut list, 62, 1_000, 1_000), 0);
    }
}
