//! Sorts the members that are up into the groups of the [ring](MemberRing), and names the groups that searches want.

use super::table::{ZONES_MAX, Zones};
use crate::bounded::MemberSlot;
use crate::members::table::{Group, Groups, LOCAL_SLOT, MemberRing, SITES, Table};
use crate::wire::State;

/// The [site](super::zone::Zone::site) of the members that have no zone.
pub(in crate::members) const NO_SITE: u8 = 0;

const _: () = assert!(ZONES_MAX == SITES as usize);

impl Zones {
    pub const fn ring(&self) -> &MemberRing {
        &self.ring
    }

    /// Updates the ring after the state or the zone of a member has changed.
    pub(in crate::members) fn update_ring(&mut self, table: &Table, slot: MemberSlot) {
        let group = self.group_for(table, slot);
        self.ring.set(table, slot, group);
        // The choice of bridges depends on who is suspected.
        self.version = self.version.wrapping_add(1);
        if let (Some(zone), State::Alive) = (self.get_mut(slot), table.get(slot).state) {
            zone.last_alive = slot;
        }
    }

    /// Returns the group to which a member should belong.
    pub(in crate::members) fn group_for(&self, table: &Table, slot: MemberSlot) -> Group {
        if self.is_entered(slot) {
            Group::new(self.site_of(slot), table.get(slot).state == State::Suspect)
        } else {
            Group::NONE
        }
    }

    /// Checks the counts of the zones.
    #[cfg(feature = "sim-hooks")]
    pub(in crate::members) fn check_invariants(&self, table: &Table) {
        let mut unaccused = [0; ZONES_MAX];
        for slot in table.slots() {
            unaccused[usize::from(self.site_of(slot))] += u32::from(!self.is_accused(slot));
        }
        assert!(self.known.iter().all(|zone| zone.unaccused_count() == unaccused[usize::from(zone.site)]));
    }

    fn site_of(&self, slot: MemberSlot) -> u8 {
        if self.takes_part(slot) { self.get(slot).map_or(NO_SITE, |zone| zone.site) } else { NO_SITE }
    }

    /// Returns the members that [take part](Zones::takes_part) in the zone at index `at` of [`Zones::all`].
    pub fn groups_at(&self, at: usize) -> Groups {
        Groups::at(self.known[at].site)
    }

    /// Returns the members of this node's zone, or those without a zone if it has none.
    pub fn own_groups(&self) -> Groups {
        Groups::at(self.site_of(LOCAL_SLOT))
    }

    /// Returns the members that are not [far](Zones::is_far).
    pub fn near_groups(&self) -> Groups {
        self.groups_where(|at| !self.is_far_zone(at))
    }

    /// Returns all members but those of far zones that are unreachable.
    pub fn reachable_groups(&self) -> Groups {
        self.groups_where(|at| !self.is_far_zone(at) || self.known[at].reach.unreachable_since().is_none())
    }

    /// Returns the members without a zone, and those of the zones for whose index `wanted` holds.
    fn groups_where(&self, wanted: impl Fn(usize) -> bool) -> Groups {
        (0..self.known.len())
            .filter(|at| wanted(*at))
            .fold(Groups::at(NO_SITE), |groups, at| groups | self.groups_at(at))
    }
}
