//! Finds the members that this node watches besides its two neighbours, so that every member has two watchers.
//!
//! If there are several large zones, each has a ring of its own. Members in no large zone (*outsiders*) are watched by
//! their neighbours in the ring of all members, in whatever zone. So all nodes compute the same watchers.
//!
//! *Older* members, those below protocol version 4, leave gaps. Version 1 watches nobody. Version 3 includes outsiders
//! in its zone's ring, and so misses the member of its zone that follows an outsider. The nearest member of version 4
//! fills the gap.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::table::{Direction, Groups, Table};
use crate::members::zones::topology::Topology;
use crate::wire::{RING_VERSION, ZONE_RINGS_VERSION};

/// A node also probes the members that ring neighbours below protocol version 4 leave unwatched. It looks past at most
/// this many such neighbours in each direction.
pub(crate) const OLDER_PASSED_MAX: usize = 8;

/// The slots of the members that a node probes regularly in one direction of the ring, besides its neighbour.
pub(in crate::members) type Watched = ArrayVec<MemberSlot, { 2 * OLDER_PASSED_MAX + 1 }>;

impl Table {
    fn is_older(&self, slot: MemberSlot) -> bool {
        self.get(slot).protocol.1 < ZONE_RINGS_VERSION
    }
}

impl Topology<'_> {
    /// Whether this node's zone has a probe ring of its own, which omits the members that are in no large zone.
    pub(super) fn has_own_ring(&self, cx: &Context) -> bool {
        let near = self.roster.near().len();
        let has_outsiders_and_far = near >= self.zones.own_len() as usize && near < self.roster.up().len();
        has_outsiders_and_far && cx.params.newest_protocol >= ZONE_RINGS_VERSION
    }

    /// Returns the members that this node probes regularly in one direction of the ring, besides its neighbour `first`.
    pub(super) fn further_watched(&self, cx: &Context, first: Option<MemberSlot>, direction: Direction) -> Watched {
        let mut watched = Watched::new();
        if self.has_own_ring(cx) || first.is_some_and(|slot| self.table.is_older(slot)) {
            self.find_further_watched(cx, first, direction, &mut watched);
        }
        watched
    }

    fn find_further_watched(
        &self,
        cx: &Context,
        first: Option<MemberSlot>,
        direction: Direction,
        watched: &mut Watched,
    ) {
        if cx.params.newest_protocol < ZONE_RINGS_VERSION {
            return;
        }
        let next_in = |groups: Groups, slot: MemberSlot| {
            let can_watch = |slot: MemberSlot| self.table.can_watch(slot);
            self.zones.ring().neighbour(self.table, self.table.get(slot).id, direction, groups.alive(), can_watch)
        };
        let watches_nobody = |slot: MemberSlot| self.table.get(slot).protocol.1 < RING_VERSION;
        let near = self.zones.near_groups();
        if !self.has_own_ring(cx) {
            let pairs = self.behind_older(first, |slot| next_in(near, slot));
            return watched.extend(pairs.filter(|(older, _)| watches_nobody(*older)).map(|(_, next)| next));
        }
        let pairs = self.behind_older(first, |slot| next_in(self.zones.own_groups(), slot));
        watched.extend(pairs.filter(|(older, next)| next_in(near, *older) != Some(*next)).map(|(_, next)| next));

        let reachable = self.zones.reachable_groups();
        let first = next_in(reachable, crate::members::table::LOCAL_SLOT);
        let pairs = self.behind_older(first, |slot| next_in(reachable, slot));
        let unwatched = pairs.filter(|(older, _)| watches_nobody(*older)).map(|(_, next)| next);
        watched.extend(first.into_iter().chain(unwatched).filter(|slot| self.zones.is_near_outsider(*slot)));
    }

    /// Walks a ring from `first` while the members are below protocol version 4. Yields each with its next neighbour.
    fn behind_older(
        &self,
        first: Option<MemberSlot>,
        next: impl Fn(MemberSlot) -> Option<MemberSlot>,
    ) -> impl Iterator<Item = (MemberSlot, MemberSlot)> {
        let step = move |slot: MemberSlot| {
            let after = self.table.is_older(slot).then(|| next(slot)).flatten()?;
            (Some(after) != first).then_some((slot, after))
        };
        core::iter::successors(first.and_then(&step), move |(_, slot)| step(*slot)).take(OLDER_PASSED_MAX)
    }
}
