//! Divides the members into zones, and keeps the traffic between zones low.
//!
//! A node exchanges most data with the members of its own zone, which are *near*. The members of other zones are *far*:
//! the node rarely probes them, and exchanges little with most of them. Instead, each node sends its own rumors and
//! writes to two members of every other zone, its [bridges](Zones::bridges). The bridges forward the rumors and writes
//! within their zone.
//!
//! Zones are only used where they help. A zone counts as *large* if at least [`LARGE_MIN`] members of it are up.
//! Members are near to everybody if their zone is small, or if they have none. To a node
//! that is in no large zone itself, all members are near.
//!
//! A zone is forgotten with its last member, or earlier if none of its members is up and a new zone needs the room.

pub(crate) mod bridges;
pub(crate) mod contacts;
pub(crate) mod link_budget;
pub(crate) mod reach;
mod unreachable;
pub(crate) mod zone;

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, SlotSet, boxed_slice};
use crate::members::table::{LOCAL_SLOT, MemberRing, Roster, Rtt, SITES, Table};
use crate::types::{Instant, Name, Span};
use reach::{Reach, Route};
use zone::{BRIDGES, LARGE_MIN, Zone, ZoneLink, ZoneTraffic};

/// One more than the maximum number of zones, because 0 stands for no zone. The members of any further zone count as
/// members without a zone.
pub const ZONES_MAX: usize = 32;
/// The maximum number of remembered members that did not answer a ping.
const SILENT_MAX: usize = 16;
/// For this time after a member did not answer, it is chosen to forward data in its zone only if there is no other.
const SILENT_FOR: Span = Span::secs(30);

/// The lowest bits of an entry in `Zones::by_slot` are the [site](Zone::site) of the zone; 0 stands for no zone.
const SITE_MASK: u8 = ZONES_MAX as u8 - 1;
/// The flag in `Zones::by_slot` for a member that is up.
const UP: u8 = 1 << 7;
/// The flag in `Zones::by_slot` for a member that only this node treats as down, because its zone does not answer. With
/// `UP`, the member is marked unreachable. Without `UP`, this node has declared it dead locally (*given it up*).
const SILENT_ZONE: u8 = 1 << 5;

const _: () = assert!(ZONES_MAX.is_power_of_two() && SITE_MASK & (UP | SILENT_ZONE) == 0);

/// Which members a change may have moved between near (probed regularly) and far (in another large zone).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Regrouped {
    /// Only the member that has changed.
    OnlyMember,
    /// All members, because a zone has become large or small.
    AllMembers,
}

/// The zones of all members.
#[derive(Debug)]
pub struct Zones {
    /// The site of each slot's zone, with the flags `UP` and `SILENT_ZONE`.
    by_slot: Box<[u8]>,
    /// For each site, the index of its zone in `known` plus 1; 0 if there is none.
    sites: [u8; ZONES_MAX],
    /// The site of the zone that has to make room for a new one; 0 if there is none.
    evicted: u8,
    /// The members that this node accuses.
    accused: SlotSet<MemberSlot>,
    /// The zones that the members in the table have named.
    known: Vec<Zone>,
    /// The index of this node's own zone in `known`, plus 1; 0 if this node is in no zone.
    own: u8,
    /// Whether this node's zone is large, so that it sends data to other large zones only through a few members of
    /// each.
    uses_bridges: bool,
    /// The members that did not answer this node, each with the time of the ping.
    silent: ArrayVec<(MemberSlot, Instant), SILENT_MAX>,
    /// Incremented whenever the cached choice of the members that forward for this node may be out of date.
    version: u32,
    /// The number of members for which [`Zones::is_unreachable`] holds.
    unreachable_len: u32,
    /// The slot at which [`Zones::next_outdated_mark`] has stopped.
    last_checked: u32,
    /// The traffic with the zones that were forgotten.
    forgotten_traffic: ZoneTraffic,
    /// Whether there was no room for the zone of a member.
    has_refused: bool,
    ring: MemberRing,
}

impl Zones {
    /// Creates the table of zones for a member table with `members` slots. No zone is known yet.
    #[must_use]
    pub fn new(members: usize) -> Self {
        Self {
            by_slot: boxed_slice(members, 0),
            sites: [0; ZONES_MAX],
            evicted: 0,
            accused: SlotSet::new(members),
            known: Vec::with_capacity(ZONES_MAX - 1),
            own: 0,
            uses_bridges: false,
            silent: ArrayVec::new_const(),
            version: 1,
            unreachable_len: 0,
            last_checked: 0,
            forgotten_traffic: ZoneTraffic::default(),
            has_refused: false,
            ring: MemberRing::new(members),
        }
    }

    /// Returns the number of bytes that [`Zones::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        members
            + SlotSet::memory_bytes(members)
            + (ZONES_MAX - 1) * size_of::<Zone>()
            + MemberRing::memory_bytes(members)
    }

    /// Whether any member has named a zone.
    #[must_use]
    pub fn is_any_known(&self) -> bool {
        !self.known.is_empty()
    }

    /// Whether this node sends data to other large zones only through a few members of each. True if its zone is large.
    #[must_use]
    pub const fn uses_bridges(&self) -> bool {
        self.uses_bridges
    }

    /// Returns the index of a member's zone plus 1, or 0 if the member is in no zone.
    fn index(&self, slot: MemberSlot) -> u8 {
        self.sites[usize::from(self.by_slot[slot.index()] & SITE_MASK)]
    }

    /// Returns the zone of a member, or `None` if the member is in no zone.
    #[must_use]
    pub fn get(&self, slot: MemberSlot) -> Option<&Zone> {
        self.known.get(self.position(slot)?)
    }

    /// Returns the index of a member's zone in [`Zones::all`], or `None` if the member is in no zone.
    pub fn position(&self, slot: MemberSlot) -> Option<usize> {
        self.index(slot).checked_sub(1).map(usize::from)
    }

    /// Whether a member has no zone although this node has one. No other member then shows that the route to it works.
    pub fn is_apart(&self, slot: MemberSlot) -> bool {
        self.position(slot).is_none() && self.position(LOCAL_SLOT).is_some()
    }

    /// Returns a mutable reference to the zone of a member, or `None` if the member is in no zone.
    pub fn get_mut(&mut self, slot: MemberSlot) -> Option<&mut Zone> {
        let at = usize::from(self.index(slot).checked_sub(1)?);
        self.known.get_mut(at)
    }

    /// Returns all known zones.
    #[must_use]
    pub fn all(&self) -> &[Zone] {
        &self.known
    }

    /// Returns mutable references to all known zones.
    pub fn all_mut(&mut self) -> &mut [Zone] {
        &mut self.known
    }

    /// Whether the zone at index `at` of [`Zones::all`] is far: it is another zone, and both zones are large.
    #[must_use]
    pub fn is_far_zone(&self, at: usize) -> bool {
        self.uses_bridges && at + 1 != usize::from(self.own) && self.known[at].is_large()
    }

    /// Whether a member is far: it is in another large zone, and this node's own zone is large too.
    #[must_use]
    pub fn is_far(&self, slot: MemberSlot) -> bool {
        if !self.uses_bridges {
            return false;
        }
        let index = self.index(slot);
        index != 0 && self.is_far_zone(usize::from(index) - 1)
    }

    /// Whether a member is in this node's own zone. True for this node itself, if it is in a zone.
    #[must_use]
    pub fn is_own(&self, slot: MemberSlot) -> bool {
        self.own != 0 && self.index(slot) == self.own
    }

    /// Whether a member is outside this node's zone but treated as local (near), for instance as its zone is small.
    #[must_use]
    pub fn is_near_outsider(&self, slot: MemberSlot) -> bool {
        !self.is_own(slot) && !self.is_far(slot)
    }

    /// Returns the number of members that are up in this node's own zone, this node included.
    #[must_use]
    pub fn own_len(&self) -> u32 {
        self.own.checked_sub(1).map_or(0, |at| self.known[usize::from(at)].up_count)
    }

    /// Whether the member at a slot is between [`Zones::enter`] and [`Zones::leave`], which means that it is up.
    #[must_use]
    pub fn is_entered(&self, slot: MemberSlot) -> bool {
        self.by_slot[slot.index()] & UP != 0
    }

    /// Adds a member that has come up, and returns which members may have become near or far because of this. `zone` is
    /// the name of the member's zone, and may be empty. `link` returns the settings of the link between two zones.
    pub fn enter(
        &mut self,
        now: Instant,
        slot: MemberSlot,
        zone: &str,
        link: impl FnOnce(&str, &str) -> ZoneLink,
    ) -> Regrouped {
        debug_assert!(!self.is_entered(slot), "a member is in one zone");
        if self.get(slot).is_some_and(|before| before.name.as_str() != zone) {
            self.forget_member(slot);
        }
        let index = self.find_or_add(now, zone, link);
        if slot == LOCAL_SLOT {
            self.own = index;
        }
        if self.index(slot) != index {
            self.known[usize::from(index) - 1].listed += 1;
        }
        let site = index.checked_sub(1).map_or(0, |at| self.known[usize::from(at)].site);
        self.by_slot[slot.index()] = site | UP;
        self.change_count(slot, true)
    }

    /// Removes a member that has gone down, and returns which members may have become near or far because of this. Does
    /// nothing if the member was not added.
    pub fn leave(&mut self, slot: MemberSlot) -> Regrouped {
        if !self.is_entered(slot) {
            return Regrouped::OnlyMember;
        }
        self.set_unreachable(slot, false);
        self.by_slot[slot.index()] &= !UP;
        self.change_count(slot, false)
    }

    /// Removes a member that is not up from its zone, and forgets the zone if this was its last member.
    pub fn forget_member(&mut self, slot: MemberSlot) {
        debug_assert!(!self.is_entered(slot), "the member has left its zone");
        let at = self.position(slot);
        self.by_slot[slot.index()] = 0;
        if let Some(at) = at {
            self.known[at].listed -= 1;
            if self.known[at].listed == 0 {
                self.forget_zone(at);
            }
        }
    }

    /// Removes a member from its zone if that has to make room for a new one. A sweep does this for all members.
    pub fn continue_eviction(&mut self, slot: MemberSlot) {
        if self.get(slot).is_some_and(|zone| zone.site == self.evicted && zone.up_count == 0) {
            let flags = self.by_slot[slot.index()] & !SITE_MASK;
            self.forget_member(slot);
            self.by_slot[slot.index()] = flags;
        }
    }

    /// Forgets a zone that has no member. The last zone takes its index.
    fn forget_zone(&mut self, at: usize) {
        let forgotten = self.known.swap_remove(at);
        self.forgotten_traffic.add(&forgotten.traffic);
        self.sites[usize::from(forgotten.site)] = 0;
        if forgotten.site == self.evicted {
            // The sweep may have passed the member that waits for this room.
            (self.evicted, self.has_refused) = (0, true);
        }
        if let Some(moved) = self.known.get(at) {
            self.sites[usize::from(moved.site)] = at as u8 + 1;
        }
        if self.own != 0 {
            self.own = self.index(LOCAL_SLOT);
        }
    }

    /// Returns `true`, once, when the zone table has or can make room after it has refused a zone.
    pub fn take_new_room(&mut self) -> bool {
        let has_room = || self.known.len() < ZONES_MAX - 1 || self.known.iter().any(|zone| zone.up_count == 0);
        self.has_refused && has_room() && core::mem::take(&mut self.has_refused)
    }

    /// Whether a member is up and has a zone.
    #[must_use]
    pub fn takes_part(&self, slot: MemberSlot) -> bool {
        self.index(slot) != 0 && self.is_entered(slot)
    }

    /// Returns how this node reaches the zone of a member.
    #[must_use]
    pub fn route(&self, slot: MemberSlot) -> Route {
        self.get(slot).map_or(Route::Direct, |zone| zone.reach.route())
    }

    /// Whether any zone is unreachable.
    #[must_use]
    pub fn is_any_unreachable(&self) -> bool {
        self.known.iter().any(|zone| zone.reach.unreachable_since().is_some())
    }

    /// Returns the first time at which an unreachable zone stops waiting for a newcomer's answer.
    pub fn newcomer_awaited_until(&self, now: Instant) -> Option<Instant> {
        let waiting = self.known.iter().filter(|zone| zone.lacks_marks());
        waiting.filter_map(|zone| zone.awaited_newcomer(now)).map(|(_, until)| until).min()
    }

    /// Whether a member is marked as unreachable although its zone is not, or the reverse.
    pub fn has_outdated_marks(&self, now: Instant) -> bool {
        self.known.iter().any(|zone| zone.has_outdated_marks(now))
    }

    /// Continues the search for such a member, around the slots below `end`. Each slot takes one of `slots`.
    pub fn next_outdated_mark(&mut self, now: Instant, end: u32, slots: &mut u32) -> Option<MemberSlot> {
        loop {
            *slots = slots.checked_sub(1)?;
            self.last_checked = if self.last_checked + 1 < end { self.last_checked + 1 } else { 0 };
            let slot = MemberSlot::new(self.last_checked);
            let is_outdated = |zone: &Zone| {
                zone.reach.unreachable_since().is_some() != self.is_unreachable(slot) && zone.has_outdated_marks(now)
            };
            if self.takes_part(slot) && self.get(slot).is_some_and(is_outdated) {
                return Some(slot);
            }
        }
    }

    /// Whether a member is up, and marked as unreachable.
    #[must_use]
    pub fn is_unreachable(&self, slot: MemberSlot) -> bool {
        self.by_slot[slot.index()] & (UP | SILENT_ZONE) == UP | SILENT_ZONE
    }

    /// Returns the number of members that are marked as unreachable.
    #[must_use]
    pub const fn unreachable_len(&self) -> u32 {
        self.unreachable_len
    }

    /// Marks a member that is up as unreachable, or removes the mark.
    pub fn set_unreachable(&mut self, slot: MemberSlot, is_unreachable: bool) {
        debug_assert!(self.is_entered(slot), "only members that are up can be unreachable");
        let (new, old) = (u32::from(is_unreachable), u32::from(self.is_unreachable(slot)));
        self.unreachable_len = self.unreachable_len + new - old;
        if let Some(zone) = self.get_mut(slot) {
            zone.marked = zone.marked + new - old;
        }
        let entry = &mut self.by_slot[slot.index()];
        *entry = if is_unreachable { *entry | SILENT_ZONE } else { *entry & !SILENT_ZONE };
    }

    /// Whether this node accuses a member.
    #[must_use]
    pub fn is_accused(&self, slot: MemberSlot) -> bool {
        self.accused.contains(slot)
    }

    /// Notes whether this node accuses a member.
    pub fn set_accused(&mut self, slot: MemberSlot, is_accused: bool) {
        if is_accused == self.is_accused(slot) {
            return;
        }
        if is_accused {
            self.accused.insert(slot)
        } else {
            self.accused.remove(slot)
        }
        if self.takes_part(slot)
            && let Some(zone) = self.get_mut(slot)
        {
            zone.accused = if is_accused { zone.accused + 1 } else { zone.accused - 1 };
        }
    }

    /// Notes that a member is dead only because its zone was silent.
    pub fn note_given_up(&mut self, slot: MemberSlot) {
        debug_assert!(!self.is_entered(slot), "the member is down");
        self.by_slot[slot.index()] |= SILENT_ZONE;
    }

    /// Whether a member is dead only because its zone was silent.
    #[must_use]
    pub fn is_given_up(&self, slot: MemberSlot) -> bool {
        self.by_slot[slot.index()] & (UP | SILENT_ZONE) == SILENT_ZONE
    }

    /// Updates the number of members that are up in the zone of a member that has come up or gone down. Returns which
    /// members may have become near or far because of this.
    fn change_count(&mut self, slot: MemberSlot, is_up: bool) -> Regrouped {
        self.version = self.version.wrapping_add(1);
        let index = self.index(slot);
        if index == 0 {
            return Regrouped::OnlyMember;
        }
        let zone = &mut self.known[usize::from(index) - 1];
        let was_large = zone.is_large();
        let changed = |count: u32| if is_up { count + 1 } else { count - 1 };
        zone.up_count = changed(zone.up_count);
        if self.accused.contains(slot) {
            zone.accused = changed(zone.accused);
        }
        if zone.up_count == 0 || !zone.is_large() {
            // This node sends no regular pings to this zone as a whole, so it knows nothing about the route.
            zone.reach = Reach::default();
        }
        let has_crossed_limit = was_large != zone.is_large();
        if index == self.own {
            self.uses_bridges = zone.up_count >= LARGE_MIN;
        }
        if has_crossed_limit { Regrouped::AllMembers } else { Regrouped::OnlyMember }
    }

    /// Returns the index of a zone plus 1. Adds the zone if it is new. Returns 0 if there is no room for it, or if the
    /// name is empty or too long.
    fn find_or_add(&mut self, now: Instant, zone: &str, link: impl FnOnce(&str, &str) -> ZoneLink) -> u8 {
        if zone.is_empty() {
            return 0;
        }
        if let Some(at) = self.known.iter().position(|known| known.name.as_str() == zone) {
            return at as u8 + 1;
        }
        let Some(name) = Name::new(zone) else { return 0 };
        if self.known.len() == ZONES_MAX - 1 {
            let unused =
                self.known.iter().filter(|zone| zone.up_count == 0).min_by_key(|zone| zone.site != self.evicted);
            (self.evicted, self.has_refused) = (unused.map_or(0, |zone| zone.site), true);
            return 0;
        }
        let own = self.own.checked_sub(1).map_or("", |at| self.known[usize::from(at)].name.as_str());
        let link = link(own, zone);
        let site = (1..SITES).find(|site| self.known.iter().all(|zone| zone.site != *site));
        let site = site.expect("there are as many sites as zones");
        self.sites[usize::from(site)] = self.known.len() as u8 + 1;
        self.known.push(Zone {
            name,
            site,
            last_alive: LOCAL_SLOT,
            link,
            traffic: ZoneTraffic::default(),
            up_count: 0,
            marked: 0,
            accused: 0,
            listed: 0,
            received_at: now,
            heard_at: now,
            rtt: Rtt::UNKNOWN,
            reach: Reach::default(),
            helper: None,
            heard_by_helper_at: Instant::ZERO,
            sender_ping_from: Instant::ZERO,
            newcomer: None,
            retry_from: Instant::ZERO,
            contact_at: now,
            busy_until: now,
            bridges: (0, ArrayVec::new_const()),
            has_lost_bridge: false,
        });
        self.known.len() as u8
    }

    /// Notes that a member did not answer a ping. Until a datagram from it arrives, at most for [`SILENT_FOR`], it is
    /// chosen to forward data in its zone only if there is no other member.
    pub fn note_silent(&mut self, slot: MemberSlot, pinged_at: Instant) {
        self.silent.retain(|(silent, at)| *silent != slot && *at + SILENT_FOR > pinged_at);
        if self.silent.is_full() {
            self.silent.remove(0);
        }
        self.silent.push((slot, pinged_at));
        self.version = self.version.wrapping_add(1);
    }

    /// Removes and returns the time of a member's last unanswered ping. It may then forward for this node again.
    pub fn take_unanswered_ping(&mut self, slot: MemberSlot) -> Option<Instant> {
        let at = self.silent.iter().position(|(silent, _)| *silent == slot)?;
        Some(self.silent.remove(at).1)
    }

    /// Whether a member has no recent unanswered ping, or was heard after it. `heard_at` is the time of its last
    /// datagram.
    #[must_use]
    pub fn is_responsive(&self, now: Instant, slot: MemberSlot, heard_at: Instant) -> bool {
        !self.silent.iter().any(|(silent, at)| *silent == slot && heard_at <= *at && now < *at + SILENT_FOR)
    }

    /// Returns the cached members that forward for this node in the zone at index `at`, or `None` if out of date.
    #[must_use]
    pub fn current_bridges(&self, at: usize) -> Option<&ArrayVec<MemberSlot, BRIDGES>> {
        let (version, bridges) = &self.known[at].bridges;
        (*version == self.version).then_some(bridges)
    }

    /// Returns the members that forward for this node in the zone at index `at`. Calls `choose` if the cache is stale.
    pub fn bridges(&mut self, at: usize, choose: impl FnOnce(&Self) -> ArrayVec<MemberSlot, BRIDGES>) -> &[MemberSlot] {
        if self.known[at].bridges.0 != self.version {
            let chosen = choose(self);
            self.known[at].bridges = (self.version, chosen);
        }
        &self.known[at].bridges.1
    }

    /// Whether the member at a slot forwards this node's data within its own zone.
    #[must_use]
    pub fn is_bridge(&self, slot: MemberSlot) -> bool {
        self.get(slot).is_some_and(|zone| zone.bridges.1.contains(&slot))
    }
}

/// A read-only view of the members: who they are, which of them are up, and in which zones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Topology<'a> {
    pub table: &'a Table,
    pub roster: &'a Roster,
    pub zones: &'a Zones,
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: ZoneLink = ZoneLink { interval: Span::secs(10), fanout: 1, bytes_per_second: 8_000 };
    const NOW: Instant = Instant::ZERO;

    /// Adds one member for each of these zones, at the slots from 0 on. The first member is this node.
    fn zones(names: &[&str]) -> Zones {
        let mut zones = Zones::new(names.len());
        for (slot, name) in names.iter().enumerate() {
            zones.enter(NOW, MemberSlot::new(slot as u32), name, |_, _| LINK);
        }
        zones
    }

    fn far(zones: &Zones) -> Vec<usize> {
        (0..zones.by_slot.len()).filter(|slot| zones.is_far(MemberSlot::new(*slot as u32))).collect()
    }

    #[test]
    fn only_members_of_large_other_zones_are_far() {
        let cases: [(&[&str], &[usize], &str); 5] = [
            (&["a", "a", "a", "b", "b", "b"], &[3, 4, 5], "two large zones"),
            (&["a", "a", "b", "b", "b"], &[], "this node's zone is small"),
            (&["a", "a", "a", "b", "b", ""], &[], "the other zone is small"),
            (&["", "b", "b", "b"], &[], "this node has no zone"),
            (&["a", "a", "a", "b", "b", "b", "c", ""], &[3, 4, 5], "small ones beside a large one"),
        ];
        for (names, expected, why) in cases {
            assert_eq!(far(&zones(names)), expected, "{why}");
        }
    }

    #[test]
    fn zones_grow_and_shrink() {
        let mut zones = zones(&["a", "a", "a", "b", "b", "b"]);
        assert_eq!(
            (zones.leave(MemberSlot::new(5)), far(&zones)),
            (Regrouped::AllMembers, vec![]),
            "the other zone is small now"
        );
        assert_eq!(zones.leave(MemberSlot::new(5)), Regrouped::OnlyMember, "it has left already");
        assert_eq!(zones.enter(NOW, MemberSlot::new(5), "b", |_, _| LINK), Regrouped::AllMembers);
        assert_eq!(zones.leave(MemberSlot::new(1)), Regrouped::AllMembers);
        assert!(!zones.uses_bridges() && far(&zones).is_empty(), "this node's zone is small now");
    }

    #[test]
    fn zones_beyond_the_limit_count_as_none() {
        let names: Vec<String> = (0..ZONES_MAX + 5).flat_map(|n| [n, n, n].map(|n| n.to_string())).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let zones = zones(&names);
        assert_eq!(zones.all().len(), ZONES_MAX - 1);
        assert_eq!(far(&zones).len(), (ZONES_MAX - 2) * 3);
        assert!(zones.get(MemberSlot::new(names.len() as u32 - 1)).is_none());
    }

    #[test]
    fn zones_are_forgotten_with_their_last_member() {
        let mut zones = zones(&["a", "b", "b", "c"]);
        let names = |zones: &Zones| zones.all().iter().map(|zone| zone.name.to_string()).collect::<Vec<_>>();
        zones.note_sent(NOW, MemberSlot::new(1), 100, false);
        for (slot, left) in [(1, &["a", "b", "c"][..]), (2, &["a", "c"])] {
            zones.leave(MemberSlot::new(slot));
            zones.forget_member(MemberSlot::new(slot));
            assert_eq!(names(&zones), left);
        }
        assert_eq!((zones.position(MemberSlot::new(3)), zones.traffic().sent_bytes), (Some(1), 100));
        zones.leave(MemberSlot::new(3));
        zones.enter(NOW, MemberSlot::new(3), "d", |_, _| LINK);
        assert_eq!(names(&zones), ["a", "d"], "the last member has moved");
    }

    #[test]
    fn the_link_budget_is_shared_and_kept() {
        let mut zones = zones(&["a", "a", "a", "a", "b", "b", "b"]);
        let (mut now, mut sent) = (NOW, 0);
        while now < NOW + Span::secs(1_000) {
            if zones.has_budget(now, MemberSlot::new(4)) {
                zones.note_sent(now, MemberSlot::new(4), 1_000, true);
                sent += 1_000;
            }
            now += Span::millis(10);
        }
        // The four nodes of the zone share three quarters of 8,000 bytes a second. So this node may send 1,500 of them.
        assert!((1_500_000..1_510_000).contains(&sent), "{sent}");
        assert!(zones.has_budget(now, MemberSlot::new(1)), "the own zone has no budget");
        assert_eq!(zones.get(MemberSlot::new(4)).map(|zone| zone.traffic.sent_bytes), Some(sent));
    }

    #[test]
    fn silent_members_are_no_bridges() {
        let mut zones = zones(&["a", "a", "a", "b", "b", "b"]);
        assert!(zones.is_responsive(NOW, MemberSlot::new(4), NOW));
        zones.note_silent(MemberSlot::new(4), NOW + Span::secs(1));
        let later = NOW + Span::secs(2);
        assert!(
            !zones.is_responsive(later, MemberSlot::new(4), NOW) && zones.is_responsive(later, MemberSlot::new(5), NOW)
        );
        assert!(zones.is_responsive(later, MemberSlot::new(4), later), "a datagram has arrived since");
        assert!(zones.is_responsive(later + SILENT_FOR, MemberSlot::new(4), NOW), "it is tried again after a while");
    }

    #[test]
    fn a_forgotten_zone_changes_no_other_entry() {
        let mut names: Vec<String> = (1..ZONES_MAX).flat_map(|n| vec![n.to_string(); 10]).collect();
        names.push(String::new());
        let mut zones = zones(&names.iter().map(String::as_str).collect::<Vec<_>>());
        let name = |zones: &Zones, slot| zones.get(MemberSlot::new(slot)).map(|zone| zone.name.to_string());
        for slot in (10..20).chain([310]) {
            zones.leave(MemberSlot::new(slot));
        }
        let before = zones.by_slot.clone();
        zones.enter(NOW, MemberSlot::new(310), "new", |_, _| LINK);
        assert_eq!(before.iter().zip(&zones.by_slot).filter(|(a, b)| a != b).count(), 1);
        assert!(name(&zones, 310).is_none() && zones.take_new_room());
        (0..311).for_each(|slot| zones.continue_eviction(MemberSlot::new(slot)));
        assert!(zones.take_new_room() && zones.by_slot[20..310] == before[20..310]);
        zones.leave(MemberSlot::new(310));
        zones.enter(NOW, MemberSlot::new(310), "new", |_, _| LINK);
        assert_eq!([10, 300, 310].map(|slot| name(&zones, slot)), [None, Some("31".into()), Some("new".into())]);
    }
}
