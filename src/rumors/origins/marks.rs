//! Remembers the last sequence number of each origin that has left the table of origins. With this *mark*, its rumors
//! are neither delivered twice nor reported again, and other members can learn what they have missed.
//!
//! A mark counts in the fingerprint for as long as its origin would. Afterwards it is an *end*. When the table is full,
//! the oldest end makes room.

use super::{Origin, Origins, is_instance_up};
use crate::bounded::{SlotSet, Tree};
use crate::config::Limits;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::types::{Instant, NodeId, RumorId};

/// The number of ends that fit even if every member needs a mark.
pub const ENDS_MIN: usize = 256;
/// The most marks for each slot in the table of origins, so that a cluster with few publishers need not pay for all.
const PER_ORIGIN_MAX: u32 = 256;
/// An end keeps its place for the retention time divided by this number, because a paused member can still send a rumor.
const LATE_COPY_PART: u32 = 4;
/// The most recent marks that one step looks at.
const LOOKS_MAX: u32 = 256;

/// An origin: the id of its node, and the lower half of its boot id.
pub type Instance = (NodeId, u32);

/// The use of a mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The origin is up. The mark counts in the fingerprint.
    Up,
    /// The origin has gone, but its last rumor has not expired. The mark counts in the fingerprint.
    Recent,
    /// The origin has gone, and its rumors have expired.
    Ended,
    /// An end from before this node's join, from a member or the data folder. This node has received none of the rumors.
    Inherited,
}

impl Standing {
    pub const fn is_end(self) -> bool {
        matches!(self, Self::Ended | Self::Inherited)
    }
}

/// The last rumor of an origin. All up to it have arrived or were given up, unless the mark is inherited.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    pub id: NodeId,
    pub boot: u32,
    pub standing: Standing,
    pub sequence: u64,
    /// The rumor was published at this time or earlier.
    pub published_by: Instant,
    /// The time at which the mark got its standing. For an inherited one, `published_by`.
    pub since: Instant,
}

impl Mark {
    pub const fn new(last: RumorId, standing: Standing, published_by: Instant, now: Instant) -> Self {
        let since = if matches!(standing, Standing::Inherited) { published_by } else { now };
        Self { id: last.origin, boot: last.boot, standing, sequence: last.sequence, published_by, since }
    }

    pub const fn last(&self) -> RumorId {
        RumorId { origin: self.id, boot: self.boot, sequence: self.sequence }
    }

    const fn key(&self) -> (bool, Instance) {
        (self.standing.is_end(), (self.id, self.boot))
    }

    fn in_fingerprint(&self) -> u64 {
        if self.standing.is_end() { 0 } else { settled_sum(self.last()) }
    }
}

/// The table of marks.
#[derive(Debug)]
pub struct Marks {
    /// The marks by slot. The operating system provides a page of the memory only when the page is first used.
    list: Vec<Mark>,
    freed: SlotSet,
    /// All marks, ordered by [`Mark::key`].
    by_key: Tree,
    /// The ends, ordered by [`Mark::since`] and slot.
    by_age: Tree,
    /// The marks with [`Standing::Recent`].
    recent: SlotSet,
    /// The marks that have changed since a snapshot has taken them.
    unstored: SlotSet,
    /// The part of the fingerprint that the marks contribute.
    sum: u64,
    /// The latest [`Mark::since`] of the ends that have made room, without inherited ones.
    dropped_until: Option<Instant>,
    /// The slot and the time at which the pass over the recent marks goes on.
    pass: Option<(u32, Instant)>,
    /// Whether an end was added since [`Marks::take_news`].
    has_news: bool,
}

impl Marks {
    /// Returns the number of marks that a node with these limits holds.
    pub const fn capacity(limits: &Limits) -> usize {
        let most = limits.origins.saturating_mul(PER_ORIGIN_MAX);
        let members = if limits.members < most { limits.members } else { most };
        ENDS_MIN + if members > limits.origins { members } else { limits.origins } as usize
    }

    pub fn new(capacity: usize) -> Self {
        Self {
            list: Vec::with_capacity(capacity),
            freed: SlotSet::new(capacity),
            by_key: Tree::new(capacity),
            by_age: Tree::new(capacity),
            recent: SlotSet::new(capacity),
            unstored: SlotSet::new(capacity),
            sum: 0,
            dropped_until: None,
            pass: None,
            has_news: false,
        }
    }

    /// Returns the number of bytes that [`Marks::new`] allocates.
    pub const fn memory_bytes(capacity: usize) -> usize {
        capacity * size_of::<Mark>() + 2 * Tree::memory_bytes(capacity) + 3 * SlotSet::memory_bytes(capacity)
    }

    pub const fn sum(&self) -> u64 {
        self.sum
    }

    pub fn get(&self, instance: Instance) -> Option<Mark> {
        self.find(instance).map(|slot| *self.at(slot))
    }

    /// Whether the end of a rumor from this time may have made room for later ones.
    pub fn may_have_dropped(&self, published_by: Instant) -> bool {
        self.dropped_until.is_some_and(|until| published_by <= until)
    }

    /// Adds or replaces the mark of an origin. Returns `false` if there is no room.
    ///
    /// The oldest end makes room for a newer mark. Unless it is inherited, it must have been an end since `old_by`:
    /// without it, a late copy of a rumor would be delivered again.
    #[must_use]
    pub fn put(&mut self, mark: Mark, old_by: Instant) -> bool {
        self.remove((mark.id, mark.boot));
        if self.freed.is_empty() && self.list.len() == self.list.capacity() {
            let Some(slot) = self.by_age.partition_point(|_| false) else { return false };
            let oldest = *self.at(slot);
            let is_own = oldest.standing == Standing::Ended;
            let guards_against_copies = is_own && old_by < oldest.since;
            if mark.since <= oldest.since || guards_against_copies {
                return false;
            }
            self.dropped_until = self.dropped_until.max(is_own.then_some(oldest.since));
            self.free(slot);
        }
        let slot = self.freed.pop().unwrap_or(self.list.len() as u32);
        match self.list.get_mut(slot as usize) {
            Some(entry) => *entry = mark,
            None => self.list.push(mark),
        }
        let list = &self.list;
        self.by_key.insert(slot, |other| list[other as usize].key() < mark.key());
        match mark.standing {
            Standing::Up => {}
            Standing::Recent => self.recent.insert(slot),
            Standing::Ended | Standing::Inherited => {
                self.by_age.insert(slot, |other| (list[other as usize].since, other) < (mark.since, slot));
            }
        }
        self.unstored.insert(slot);
        self.sum = self.sum.wrapping_add(mark.in_fingerprint());
        true
    }

    pub fn remove(&mut self, instance: Instance) {
        if let Some(slot) = self.find(instance) {
            self.free(slot);
        }
    }

    /// Returns the marks that count in the fingerprint, from an instance on and up to the id `last`.
    pub fn counted(&self, first: Instance, last: NodeId) -> impl Iterator<Item = &Mark> {
        let slots = self.by_key.iter_from(move |slot| self.at(slot).key() < (false, first));
        slots.map(|slot| self.at(slot)).take_while(move |mark| !mark.standing.is_end() && mark.id <= last)
    }

    pub fn has_ends(&self) -> bool {
        self.by_age.partition_point(|_| false).is_some()
    }

    /// Returns the ends, the newest first. Begins with that of `first`, if there is one.
    pub fn ends_from(&self, first: Option<Instance>) -> impl Iterator<Item = &Mark> {
        let place = |slot| (self.at(slot).since, slot);
        let first = first.and_then(|first| self.find_key(true, first)).map(place);
        self.by_age.iter_back(move |slot| first.is_none_or(|first| place(slot) <= first)).map(|slot| self.at(slot))
    }

    pub fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Makes the next snapshot take all marks.
    pub fn note_none_stored(&mut self) {
        self.unstored.insert_below(self.list.len());
    }

    /// Returns the first changed slot from `slot` on, with its mark if it has one. It counts as stored afterwards.
    pub fn take_unstored(&mut self, slot: u32) -> Option<(u32, Option<Mark>)> {
        let slot = self.unstored.first_from(slot)?;
        self.unstored.remove(slot);
        Some((slot, (!self.freed.contains(slot)).then(|| *self.at(slot))))
    }

    fn at(&self, slot: u32) -> &Mark {
        &self.list[slot as usize]
    }

    fn find(&self, instance: Instance) -> Option<u32> {
        self.find_key(false, instance).or_else(|| self.find_key(true, instance))
    }

    fn find_key(&self, is_end: bool, instance: Instance) -> Option<u32> {
        let key = (is_end, instance);
        self.by_key.partition_point(|slot| self.at(slot).key() < key).filter(|slot| self.at(*slot).key() == key)
    }

    fn free(&mut self, slot: u32) {
        self.sum = self.sum.wrapping_sub(self.at(slot).in_fingerprint());
        self.by_key.remove(slot);
        self.by_age.remove(slot);
        self.recent.remove(slot);
        self.freed.insert(slot);
    }
}

/// The course of a mark: it follows the state of its origin, and becomes an end when its rumor expires.
impl Marks {
    /// Adds or replaces a mark, and arms the timer for what follows. Returns `false` if there is no room.
    pub fn keep(&mut self, cx: &mut Context, mark: Mark) -> bool {
        let now = cx.now();
        if !self.put(mark, now - cx.params.rumor_retention / LATE_COPY_PART) {
            return false;
        }
        self.has_news |= mark.standing.is_end();
        if mark.standing == Standing::Recent {
            self.pass.get_or_insert((0, now));
        }
        cx.arm_earlier(Timer::Rumors, now);
        true
    }

    /// Keeps the mark of an origin of which no rumor is missing. Returns `false` if there is no room.
    pub fn keep_last_of(&mut self, cx: &mut Context, record: &Origin, standing: Standing) -> bool {
        let mark = Mark::new(record.last(), standing, record.published_by(), cx.now());
        let is_same = |old: Mark| (old.sequence, old.standing) == (mark.sequence, standing);
        mark.sequence == 0 || self.get((mark.id, mark.boot)).is_some_and(is_same) || self.keep(cx, mark)
    }

    /// Returns whether an end was added since the last call.
    pub const fn take_news(&mut self) -> bool {
        core::mem::replace(&mut self.has_news, false)
    }

    /// Checks the marks of a member that has come up, has gone down or has begun another generation.
    pub fn check_member(&mut self, cx: &mut Context, members: &Members, origins: &Origins, id: NodeId) {
        // Only one instance of a member is up at a time.
        let was_up = self.counted((id, 0), id).find(|mark| mark.standing == Standing::Up).copied();
        if let Some(mark) = was_up {
            self.check(cx, members, origins, mark);
        }
        let boot = members.table.find(id).map(|slot| members.table.get(slot).boot.tag());
        if let Some(mark) = boot.and_then(|boot| self.get((id, boot))) {
            self.check(cx, members, origins, mark);
        }
    }

    /// Returns the time at which [`Self::check_recent`] has work.
    pub fn due(&self) -> Option<Instant> {
        self.pass.map(|(_, due)| due)
    }

    /// Takes a step of turning the recent marks whose rumors have expired into ends, if one is due.
    pub fn check_recent(&mut self, cx: &mut Context, members: &Members, origins: &Origins) {
        let Some((mut from, _)) = self.pass.filter(|(_, due)| *due <= cx.now()) else { return };
        for _ in 0..LOOKS_MAX {
            let Some(slot) = self.recent.first_from(from) else {
                from = 0;
                break;
            };
            from = slot + 1;
            self.check(cx, members, origins, *self.at(slot));
        }
        self.pass = (!self.recent.is_empty()).then(|| (from, cx.now() + cx.params.gossip_interval));
    }

    /// Gives a mark the standing that it should have now.
    fn check(&mut self, cx: &mut Context, members: &Members, origins: &Origins, mark: Mark) {
        let (now, is_up) = (cx.now(), is_instance_up(cx, members, mark.id, mark.boot));
        let standing = match mark.standing {
            Standing::Inherited => return,
            Standing::Ended if is_up && origins.find(mark.id, mark.boot).is_some() => {
                return self.remove((mark.id, mark.boot));
            }
            Standing::Up | Standing::Recent | Standing::Ended if is_up => Standing::Up,
            Standing::Up | Standing::Recent if now < mark.published_by + cx.params.rumor_retention => Standing::Recent,
            Standing::Up | Standing::Recent | Standing::Ended => Standing::Ended,
        };
        if standing != mark.standing {
            let is_replaced = self.keep(cx, Mark { standing, since: now, ..mark });
            debug_assert!(is_replaced, "a mark keeps its place");
        }
    }
}

/// Returns an origin's term in the fingerprint: a hash of its id, boot id and watermark. It is never 0.
pub fn settled_sum(last: RumorId) -> u64 {
    let mut bytes = [0; 20];
    bytes[..8].copy_from_slice(&last.origin.as_u64().to_le_bytes());
    bytes[8..12].copy_from_slice(&last.boot.to_le_bytes());
    bytes[12..].copy_from_slice(&last.sequence.to_le_bytes());
    xxhash_rust::xxh3::xxh3_64(&bytes).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Standing::{Ended, Inherited, Recent, Up};

    fn mark(id: u64, standing: Standing, since: u64) -> Mark {
        let at = Instant::from_nanos(since);
        Mark::new(RumorId { origin: NodeId::from_u64(id), boot: 1, sequence: 7 }, standing, at, at)
    }

    #[test]
    fn only_an_old_end_makes_room() {
        for (standing, since, new_since, makes_room, is_dropped, reason) in [
            (Up, 1, 9, false, false, "the origin may publish again"),
            (Recent, 1, 9, false, false, "its rumors may still arrive"),
            (Ended, 6, 9, false, false, "a late copy may still arrive"),
            (Ended, 5, 9, true, true, "it is old enough"),
            (Ended, 5, 4, false, false, "the new mark is older still"),
            (Inherited, 6, 9, true, false, "this node has delivered none of the rumors"),
        ] {
            let (mut marks, old_by) = (Marks::new(1), Instant::from_nanos(5));
            assert!(marks.put(mark(1, standing, since), old_by));
            assert_eq!(marks.put(mark(2, Inherited, new_since), old_by), makes_room, "{reason}");
            assert_eq!(marks.get((NodeId::from_u64(1), 1)).is_none(), makes_room, "{reason}");
            assert_eq!(marks.may_have_dropped(Instant::from_nanos(since)), is_dropped, "{reason}");
        }
    }

    #[test]
    fn ends_come_newest_first_and_only_the_others_count() {
        let (mut marks, id) = (Marks::new(8), NodeId::from_u64);
        for (n, standing, since) in [(1, Ended, 3), (2, Up, 9), (3, Inherited, 1), (4, Ended, 5), (5, Recent, 2)] {
            assert!(marks.put(mark(n, standing, since), Instant::ZERO));
        }
        let ends = |first| marks.ends_from(first).map(|mark| mark.id.as_u64()).collect::<Vec<_>>();
        assert_eq!((ends(None), ends(Some((id(1), 1)))), (vec![4, 1, 3], vec![1, 3]));
        assert!(marks.counted((id(0), 0), id(9)).map(|mark| mark.id).eq([id(2), id(5)]));
        assert!(marks.put(mark(5, Ended, 6), Instant::ZERO));
        assert_eq!(marks.sum(), settled_sum(mark(2, Up, 9).last()));
    }
}
