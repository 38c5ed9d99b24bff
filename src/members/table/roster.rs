//! Keeps two lists of slots: the members that are up, which are probed in shuffled round-robin order, and the members
//! that are down, to which this node tries to reconnect.
//!
//! One array holds both lists: the up list grows from the front, the down list from the back. The down list is a binary
//! min-heap, ordered by the time at which the members went down. All down members are retained for the same time, so
//! only the top of the heap needs a timer.
//!
//! The members that are up are divided into near and far ones (see [`zones`](crate::members::zones)). The near
//! ones come first in the list. Only they are probed in turn and drawn at random. Without zones, all members are near.

use super::{Member, Table};
use crate::bounded::{Marks, MemberSlot, NONE, SlotSet, boxed_slice};
use crate::types::{Instant, Rng};
use crate::wire::State;

/// A partition is considered possible if at least one member is down for this many that are up.
const HALF_FROM_ONE_IN: u32 = 8;
/// After so many members that have left, [`Roster::next_dead`] returns a dead one out of turn.
const SKIPPED_MAX: u32 = 256;

/// The slots of members that are up and of those that are down.
#[derive(Debug)]
pub struct Roster {
    listed: Box<[MemberSlot]>,
    up_len: u32,
    /// The members at `up()[..near_len]` are probed regularly (near). The others are in other large zones (far).
    near_len: u32,
    /// The members at `up()[..probed_len]` have been probed in this round, the others have not.
    probed_len: u32,
    down_len: u32,
    /// The index of the member that `next_down` has returned last, in the heap of members that are down.
    down_cursor: u32,
    /// The index in `listed` of each slot, or `NONE` if the slot is not listed.
    index_of: Box<[u32]>,
    /// The members that are up.
    up_marks: Marks<MemberSlot>,
    /// The members that are down and have not left.
    dead: SlotSet<MemberSlot>,
    dead_len: u32,
    texts_up: u32,
}

impl Roster {
    /// Creates an empty roster for a member table with `members` slots.
    #[must_use]
    pub fn new(members: usize) -> Self {
        Self {
            listed: boxed_slice(members, MemberSlot::NONE),
            up_len: 0,
            near_len: 0,
            probed_len: 0,
            down_len: 0,
            down_cursor: 0,
            index_of: boxed_slice(members, NONE),
            up_marks: Marks::new(members),
            dead: SlotSet::new(members),
            dead_len: 0,
            texts_up: 0,
        }
    }

    /// Returns the number of bytes that [`Roster::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        2 * members * size_of::<u32>() + SlotSet::memory_bytes(members) + Marks::memory_bytes(members)
    }

    /// Returns the number of members that are up.
    #[must_use]
    pub const fn up_len(&self) -> u32 {
        self.up_len
    }

    /// Returns the number of members that are down.
    #[must_use]
    pub const fn down_len(&self) -> u32 {
        self.down_len
    }

    /// Whether the member at a slot is listed as up.
    #[must_use]
    pub fn is_up(&self, slot: MemberSlot) -> bool {
        self.index_of[slot.index()] < self.up_len
    }

    /// Whether the member at a slot is listed as down.
    #[must_use]
    pub fn is_down(&self, slot: MemberSlot) -> bool {
        (self.up_len..NONE).contains(&self.index_of[slot.index()])
    }

    /// Returns the length of the names, zones and tags of the members that are up.
    #[must_use]
    pub const fn texts_up(&self) -> u32 {
        self.texts_up
    }

    /// Updates that sum for the member at a slot.
    pub fn count_texts(&mut self, table: &Table, slot: MemberSlot, was_up: bool, is_up: bool) {
        let len = table.text_len(slot);
        self.texts_up = self.texts_up + len * u32::from(is_up) - len * u32::from(was_up);
    }

    /// Returns the slots of the up members, except those in distant (far) zones. Their order has no meaning.
    #[must_use]
    pub fn near(&self) -> &[MemberSlot] {
        &self.listed[..self.near_len as usize]
    }

    /// Returns the slots of all members that are up. Their order has no meaning.
    #[must_use]
    pub fn up(&self) -> &[MemberSlot] {
        &self.listed[..self.up_len as usize]
    }

    /// Returns the members that are up, with one bit for each slot.
    #[must_use]
    pub const fn up_marks(&self) -> &Marks<MemberSlot> {
        &self.up_marks
    }

    /// Returns the slots of all members that are down. Their order has no meaning.
    #[cfg(any(test, feature = "sim-hooks"))]
    #[must_use]
    pub fn down(&self) -> &[MemberSlot] {
        &self.listed[self.listed.len() - self.down_len as usize..]
    }

    /// Returns the slot of the member that went down first. Ties go to the lowest slot.
    #[must_use]
    pub fn first_down(&self) -> Option<MemberSlot> {
        (self.down_len > 0).then(|| self.heap_slot(0))
    }

    /// Returns a few members that are down, among them the two that went down first.
    pub fn earliest_down(&self) -> impl Iterator<Item = MemberSlot> {
        (0..self.down_len.min(3)).map(|node| self.heap_slot(node))
    }

    /// Lists the member at a slot as up and near, and removes it from the members that are down. The present round of
    /// probes will include the member. `down_since` returns the time at which the member at a slot went down.
    pub fn set_up(&mut self, slot: MemberSlot, down_since: impl Fn(MemberSlot) -> Instant) {
        self.remove(slot, down_since);
        self.put(self.up_len, slot);
        self.up_len += 1;
        self.up_marks.insert(slot);
        self.set_near(slot, true);
        debug_assert!(self.is_up(slot) && self.up_len as usize + self.down_len as usize <= self.listed.len());
    }

    /// Sets whether a member that is up is near (probed regularly) or far (in another large zone).
    pub fn set_near(&mut self, slot: MemberSlot, near: bool) {
        let index = self.index_of[slot.index()];
        debug_assert!(index < self.up_len, "only members that are up are near or far");
        match (index < self.near_len, near) {
            (true, false) => {
                self.make_far(index);
            }
            (false, true) => {
                self.swap_up(index, self.near_len);
                self.near_len += 1;
            }
            (true, true) | (false, false) => {}
        }
    }

    /// Lists the member at a slot as down, and removes it from the members that are up. `down_since` returns the time
    /// at which the member at a slot went down.
    pub fn set_down(&mut self, slot: MemberSlot, down_since: impl Fn(MemberSlot) -> Instant) {
        self.remove(slot, &down_since);
        self.down_len += 1;
        self.put_down(self.down_len - 1, slot);
        self.sift_up(self.down_len - 1, &down_since);
        let first = self.heap_slot(0);
        debug_assert!((down_since(first), first) <= (down_since(slot), slot), "the first to go down is at the front");
        debug_assert!(!self.is_up(slot) && self.up_len as usize + self.down_len as usize <= self.listed.len());
    }

    /// Notes the state of a member that was just listed.
    pub fn describe(&mut self, slot: MemberSlot, member: &Member) {
        if member.state == State::Dead {
            self.dead.insert(slot);
            self.dead_len += 1;
        }
    }

    /// Returns the members that are down and have not left.
    #[must_use]
    pub const fn dead(&self) -> &SlotSet<MemberSlot> {
        &self.dead
    }

    #[must_use]
    pub const fn dead_len(&self) -> u32 {
        self.dead_len
    }

    /// Removes a slot from the list of members that are up or from that of members that are down.
    pub fn remove(&mut self, slot: MemberSlot, down_since: impl Fn(MemberSlot) -> Instant) {
        let index = self.index_of[slot.index()];
        if index == NONE {
            return;
        }
        if index < self.up_len {
            self.remove_up(index);
            self.up_marks.remove(slot);
        } else {
            let node = self.listed.len() as u32 - 1 - index;
            debug_assert!(node < self.down_len, "each listed slot is up or down");
            self.remove_down(node, down_since);
            self.dead_len -= u32::from(self.dead.contains(slot));
            self.dead.remove(slot);
        }
        self.index_of[slot.index()] = NONE;
        debug_assert!(
            self.probed_len <= self.near_len && self.near_len <= self.up_len,
            "each round probes the near members"
        );
    }

    fn put(&mut self, index: u32, slot: MemberSlot) {
        self.listed[index as usize] = slot;
        self.index_of[slot.index()] = index;
    }

    fn remove_up(&mut self, mut index: u32) {
        if index < self.near_len {
            index = self.make_far(index);
        }
        self.up_len -= 1;
        self.swap_up(index, self.up_len);
    }

    /// Marks the member at an index of `up()` as far (in another large zone) instead of near. Returns its new index.
    fn make_far(&mut self, mut index: u32) -> u32 {
        if index < self.probed_len {
            self.probed_len -= 1;
            self.swap_up(index, self.probed_len);
            index = self.probed_len;
        }
        self.near_len -= 1;
        self.swap_up(index, self.near_len);
        self.near_len
    }

    fn swap_up(&mut self, a: u32, b: u32) {
        let (x, y) = (self.listed[a as usize], self.listed[b as usize]);
        self.put(a, y);
        self.put(b, x);
    }

    /// Returns the slot at an index of the heap of down members. Index 0 is the top.
    fn heap_slot(&self, node: u32) -> MemberSlot {
        self.listed[self.listed.len() - 1 - node as usize]
    }

    fn put_down(&mut self, node: u32, slot: MemberSlot) {
        self.put(self.listed.len() as u32 - 1 - node, slot);
    }

    fn remove_down(&mut self, node: u32, down_since: impl Fn(MemberSlot) -> Instant) {
        self.down_len -= 1;
        if node < self.down_len {
            self.put_down(node, self.heap_slot(self.down_len));
            self.sift_up(node, &down_since);
            self.sift_down(node, &down_since);
        }
    }

    fn sift_up(&mut self, mut node: u32, down_since: impl Fn(MemberSlot) -> Instant) {
        while node > 0 {
            let parent = (node - 1) / 2;
            let (above, here) = (self.heap_slot(parent), self.heap_slot(node));
            if (down_since(above), above) <= (down_since(here), here) {
                return;
            }
            self.put_down(parent, here);
            self.put_down(node, above);
            node = parent;
        }
    }

    fn sift_down(&mut self, mut node: u32, down_since: impl Fn(MemberSlot) -> Instant) {
        loop {
            let below = (2 * node + 1..2 * node + 3).filter(|child| *child < self.down_len);
            let Some(child) = below.min_by_key(|child| {
                let slot = self.heap_slot(*child);
                (down_since(slot), slot)
            }) else {
                return;
            };
            let (here, first) = (self.heap_slot(node), self.heap_slot(child));
            if (down_since(here), here) <= (down_since(first), first) {
                return;
            }
            self.put_down(node, first);
            self.put_down(child, here);
            node = child;
        }
    }

    /// Returns the next slot to probe. Each round visits every near member once, in a new random order (SWIM §4.3).
    /// Each call makes one step of a Fisher-Yates shuffle, so all calls cost the same.
    pub fn next_to_probe(&mut self, rng: &mut Rng) -> Option<MemberSlot> {
        if self.near_len == 0 {
            return None;
        }
        let (next, drawn) = self.draw_next(rng);
        self.swap_up(next, drawn);
        self.probed_len = next + 1;
        Some(self.listed[next as usize])
    }

    /// Draws the next slot to probe from those that have not been probed in this round. Returns the index in `up()` to
    /// which the drawn slot moves, and its present index.
    fn draw_next(&self, rng: &mut Rng) -> (u32, u32) {
        let next = if self.probed_len >= self.near_len { 0 } else { self.probed_len };
        (next, next + rng.below(self.near_len - next))
    }

    /// Returns the slot of the next member that is down. As long as no member comes up or goes down, successive calls
    /// return all of them in turn.
    pub fn next_down(&mut self) -> Option<MemberSlot> {
        if self.down_len == 0 {
            return None;
        }
        self.down_cursor = (self.down_cursor + 1) % self.down_len;
        Some(self.heap_slot(self.down_cursor))
    }

    /// Like [`Roster::next_down`], but skips the members that have left.
    pub fn next_dead(&mut self) -> Option<MemberSlot> {
        let tries = if self.dead_len == 0 { 0 } else { self.down_len.min(SKIPPED_MAX) };
        let next = (0..tries).find_map(|_| self.next_down().filter(|slot| self.dead.contains(*slot)));
        next.or_else(|| self.dead.first_around(MemberSlot::new(self.down_cursor)))
    }

    /// Fills `chosen` with distinct random near members for which `wanted` holds, and returns their number. With more
    /// than 32 near members the number of draws is bounded, so some matching members may be missed.
    pub fn sample(&self, rng: &mut Rng, chosen: &mut [MemberSlot], wanted: impl Fn(MemberSlot) -> bool) -> usize {
        self.sample_from(self.near_len, rng, chosen, wanted)
    }

    /// Does the same as [`Roster::sample`] with all members that are up, near or far.
    pub fn sample_all(&self, rng: &mut Rng, chosen: &mut [MemberSlot], wanted: impl Fn(MemberSlot) -> bool) -> usize {
        self.sample_from(self.up_len, rng, chosen, wanted)
    }

    /// Does the same as [`Roster::sample`] with the members at `up()[..len]`.
    fn sample_from(
        &self,
        len: u32,
        rng: &mut Rng,
        chosen: &mut [MemberSlot],
        wanted: impl Fn(MemberSlot) -> bool,
    ) -> usize {
        const FEW: usize = 32;
        let mut found = 0;
        let candidates = &self.listed[..len as usize];
        if candidates.len() <= FEW {
            // With so few members, draws with replacement would mostly repeat. So draw from a copy without replacement.
            let mut rest = [MemberSlot::NONE; FEW];
            rest[..candidates.len()].copy_from_slice(candidates);
            let mut left = len;
            while left > 0 && found < chosen.len() {
                let drawn = rng.below(left) as usize;
                left -= 1;
                let slot = rest[drawn];
                rest[drawn] = rest[left as usize];
                if wanted(slot) {
                    chosen[found] = slot;
                    found += 1;
                }
            }
            return found;
        }
        for _ in 0..4 * chosen.len() + 8 {
            if found == chosen.len() {
                break;
            }
            let slot = candidates[rng.below(len) as usize];
            if wanted(slot) && !chosen[..found].contains(&slot) {
                chosen[found] = slot;
                found += 1;
            }
        }
        found
    }

    /// Checks that `index_of` agrees with `listed`, and that no member went down before its parent in the heap.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self, down_since: impl Fn(MemberSlot) -> Instant) {
        for slot in self.up().iter().chain(self.down()) {
            assert_eq!(self.listed[self.index_of[slot.index()] as usize], *slot);
        }
        assert!(self.up_marks.iter().count() == self.up().len() && self.up_marks.iter().all(|slot| self.is_up(slot)));
        assert_eq!(self.dead.iter().count(), self.dead_len as usize);
        let listed = self.index_of.iter().filter(|index| **index != NONE).count();
        assert_eq!(listed, self.up().len() + self.down().len());
        for node in 1..self.down_len {
            let (above, here) = (self.heap_slot((node - 1) / 2), self.heap_slot(node));
            assert!((down_since(above), above) < (down_since(here), here), "the heap is not in order at {node}");
        }
    }

    /// Returns the number of members that are up, including this node.
    pub(crate) fn up_count(&self) -> u32 {
        self.up_len() + 1
    }

    /// Returns the number of members that the roster lists as up or down.
    pub(crate) fn listed_count(&self) -> u32 {
        self.up_len() + self.down_len()
    }

    /// Whether so many members are down that they may be the other half of a partitioned cluster.
    pub(crate) fn may_be_half_of_a_cluster(&self) -> bool {
        self.down_len() * HALF_FROM_ONE_IN >= self.up_count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn same_time(_: MemberSlot) -> Instant {
        Instant::ZERO
    }

    #[test]
    fn each_round_probes_every_member_once() {
        let mut rng = Rng::from_seed(1);
        let mut roster = Roster::new(50);
        (0..50).for_each(|slot| roster.set_up(MemberSlot::new(slot), same_time));
        let mut orders = Vec::new();
        for _ in 0..3 {
            let order: Vec<MemberSlot> = (0..50).filter_map(|_| roster.next_to_probe(&mut rng)).collect();
            let mut sorted = order.clone();
            sorted.sort_unstable();
            assert_eq!(sorted, (0..50).map(MemberSlot::new).collect::<Vec<_>>());
            orders.push(order);
        }
        assert!(orders[0] != orders[1] && orders[1] != orders[2]);
    }

    #[test]
    fn membership_changes_skip_no_probe() {
        let mut rng = Rng::from_seed(2);
        let mut roster = Roster::new(100);
        (0..40).for_each(|slot| roster.set_up(MemberSlot::new(slot), same_time));
        let mut seen = Vec::new();
        for _ in 0..20 {
            seen.extend(roster.next_to_probe(&mut rng));
        }
        let (gone, stays) = (seen[3], seen[4]);
        roster.set_down(gone, same_time);
        roster.set_up(MemberSlot::new(77), same_time);
        for _ in 0..20 {
            seen.extend(roster.next_to_probe(&mut rng));
        }
        assert!(!seen[20..].contains(&stays), "probed in this round already");
        assert!(seen[20..].contains(&MemberSlot::new(77)), "a newcomer is probed in this round");
        assert_eq!((roster.up_len(), roster.next_down()), (40, Some(gone)));
    }

    #[test]
    fn samples_are_distinct_and_filtered() {
        let mut rng = Rng::from_seed(3);
        for n in [0, 1, 3, 10, 17, 80] {
            let mut roster = Roster::new(100);
            (0..n).for_each(|slot| roster.set_up(MemberSlot::new(slot), same_time));
            let mut chosen = [MemberSlot::NONE; 4];
            let found = roster.sample(&mut rng, &mut chosen, |slot| slot != MemberSlot::new(2));
            let expected = (u32::saturating_sub(n, u32::from(n > 2)) as usize).min(4);
            assert_eq!(found, expected, "of {n}");
            assert!(!chosen[..found].contains(&MemberSlot::new(2)));
            let mut sorted = chosen[..found].to_vec();
            sorted.sort_unstable();
            sorted.dedup();
            assert_eq!(sorted.len(), found);
        }
    }

    #[test]
    fn the_longest_down_member_is_first() {
        let mut rng = Rng::from_seed(4);
        let mut roster = Roster::new(60);
        let mut went = [None; 60];
        for time in 0..20_000_u64 {
            let (slot, at) =
                (rng.below(60), |times: &[Option<Instant>; 60], s: MemberSlot| times[s.index()].unwrap_or_default());
            match rng.below(4) {
                0 => {
                    went[slot as usize] = None;
                    roster.set_up(MemberSlot::new(slot), |s| at(&went, s));
                }
                1 => {
                    went[slot as usize] = None;
                    roster.remove(MemberSlot::new(slot), |s| at(&went, s));
                }
                2.. => {
                    // Several members go down at the same time, and some are down already.
                    went[slot as usize] = Some(Instant::from_nanos(1 + time / 3));
                    roster.set_down(MemberSlot::new(slot), |s| at(&went, s));
                }
            }
            let mut down: Vec<MemberSlot> =
                (0..60).filter(|s| went[*s as usize].is_some()).map(MemberSlot::new).collect();
            assert_eq!(roster.first_down(), down.iter().copied().min_by_key(|s| (went[s.index()], *s)));
            let mut listed = roster.down().to_vec();
            listed.sort_unstable();
            assert_eq!(listed, down);
            down.extend(roster.up());
            let distinct: std::collections::BTreeSet<MemberSlot> = down.iter().copied().collect();
            assert_eq!(distinct.len(), down.len(), "up or down, and never both");
        }
    }
}
