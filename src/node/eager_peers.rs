//! Selects the members to which this node forwards urgent rumors, urgent changes of keys, and single deaths and
//! departures at once (eager push).
//!
//! Every node computes its peers from the ids of the members that are up, so that the links of all nodes form one
//! connected graph. If the cluster has zones, each large zone has a graph of its own.

use arrayvec::ArrayVec;

use crate::id::NodeId;
use crate::membership::LOCAL_SLOT;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::rumor::{DEGREE_MAX, Ranks};

/// The members to which this node forwards urgent rumors, urgent changes of keys and single deaths at once (eager
/// push). After a change of the membership they are computed again when they are next needed.
#[derive(Debug)]
pub(super) struct EagerPeers {
    /// Grows whenever a member comes up, goes down or restarts.
    version: u32,
    ranks: Ranks,
    /// The slots of the peers for eager push.
    slots: ArrayVec<u32, DEGREE_MAX>,
    /// The value of `version` for which `slots` was computed.
    slots_version: u32,
}

impl EagerPeers {
    pub(super) fn new() -> Self {
        Self { version: 1, ranks: Ranks::new(), slots: ArrayVec::new_const(), slots_version: 0 }
    }

    pub(super) const fn memory_bytes() -> usize {
        Ranks::memory_bytes()
    }

    /// Notes that a member has come up, has gone down, or has restarted while it counted as up.
    pub(super) fn note_change(&mut self, id: NodeId, was_up: bool, is_up: bool) {
        match (was_up, is_up) {
            (false, true) => self.ranks.add(id),
            (true, false) => self.ranks.remove(id),
            (true, true) | (false, false) => {}
        }
        self.version = self.version.wrapping_add(1);
    }

    /// Returns a number that changes whenever the peers for eager push may change.
    pub(super) const fn version(&self) -> u32 {
        self.version
    }

    /// Whether a member was among the peers for eager push when these were last computed.
    pub(super) fn contains(&self, slot: u32) -> bool {
        // `slice::contains` is optimized for long slices, and takes more instructions for a few peers.
        self.slots.iter().copied().any(|peer| peer == slot)
    }
}

impl Context {
    /// Returns the slots of the peers for eager push. Computes them again if the membership has changed.
    pub(super) fn eager_peers(&mut self, members: &Members) -> ArrayVec<u32, DEGREE_MAX> {
        let eager = &mut self.eager;
        if eager.slots_version != eager.version {
            let mut targets = [0; DEGREE_MAX];
            let (table, roster) = (&members.table, &members.roster);
            let up = |first, last| {
                let up = table.range(first, last).filter(|slot| *slot == LOCAL_SLOT || roster.is_up(*slot));
                up.map(|slot| (table.get(slot).id, slot))
            };
            let (me, fanout, zones) = ((self.me.id, LOCAL_SLOT), self.params.fanout, &members.zones);
            let mut peers = ArrayVec::new_const();
            if zones.uses_bridges() {
                // The members of this node's zone form a graph of their own, along which urgent data is forwarded.
                let in_own_zone = |first, last| up(first, last).filter(|(_, slot)| zones.is_own(*slot));
                let found = Ranks::forward_targets_among(me, fanout, &mut targets, in_own_zone);
                peers.extend(targets[..found].iter().copied());
            }
            if !zones.uses_bridges() || roster.near().len() >= zones.own_len() as usize {
                // Members that are in no large zone are reached along the graph that all members would form without
                // zones. If this node itself is in no large zone, it reaches all members along that graph.
                let found = eager.ranks.forward_targets(me, fanout, &mut targets, up);
                let outsiders =
                    targets[..found].iter().filter(|slot| !zones.uses_bridges() || zones.is_near_outsider(**slot));
                let room = peers.remaining_capacity();
                peers.extend(outsiders.copied().take(room));
            }
            debug_assert!(!peers.contains(&LOCAL_SLOT), "a node forwards nothing to itself");
            (eager.slots, eager.slots_version) = (peers, eager.version);
        }
        eager.slots.clone()
    }
}
