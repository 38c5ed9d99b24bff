//! Computes the fingerprint of the membership: sums of hashes that are updated with each change.
//!
//! Each member that is up contributes a hash of its id and incarnation. A suspect counts as up, because a suspicion is
//! over before a repair would pay off. Members that are down contribute nothing.
//!
//! The *root* is the sum over all members whose last change has *settled*: it is older than the settle time. If the
//! root included newer changes, healthy nodes would differ all the time. Each header carries 32 bits of the root. More
//! would cost bytes in every datagram, and any later change reveals a difference that a collision has hidden.
//!
//! The id space is divided into ranges, the *buckets*. Each has a sum of its own, which includes unsettled changes too,
//! and is only sent to repair a difference.
//!
//! The sums do not depend on the order of the changes, and each change costs O(1). The hashes have no secret key, so
//! the sums reveal accidental differences, but no forgeries.

use xxhash_rust::xxh3::xxh3_64;

use crate::bounded::{MemberSlot, SetQueue};
use crate::types::{Incarnation, Instant, NodeId};
use crate::wire::{BUCKETS, bucket_of};

/// Which sums of the [`Fingerprint`] include a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inclusion {
    /// No sum includes the member, for instance because the member is dead.
    No,
    /// Only the sum of the member's id range includes it. The overall sum follows once all should know its last change.
    Settling,
    /// Both the sum of the member's id range and the overall sum include the member.
    Settled,
}

/// Sums of hashes over the member table, by which two nodes detect that their tables differ. See the [module](self).
#[derive(Debug)]
pub struct Fingerprint {
    /// For each bucket, the sum of the hashes of its members that are up.
    sums: [u64; BUCKETS],
    /// The slots of the members whose last change may not have reached all members yet.
    settling: SetQueue<MemberSlot>,
    /// The time at which the overall sum (`root`) last changed.
    changed_at: Instant,
    root: u64,
}

impl Fingerprint {
    /// Creates the fingerprint of an empty table with `members` slots.
    #[must_use]
    pub fn new(members: usize) -> Self {
        Self { sums: [0; BUCKETS], root: 0, changed_at: Instant::ZERO, settling: SetQueue::new(members) }
    }

    /// Returns the number of bytes that [`Fingerprint::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        SetQueue::memory_bytes(members)
    }

    /// Returns the sum of the hashes of all members that are up and whose last change should have reached everybody.
    #[must_use]
    pub const fn root(&self) -> u64 {
        self.root
    }

    /// Returns the sum of the hashes of the members that are up in one bucket.
    #[must_use]
    pub const fn bucket(&self, bucket: usize) -> u64 {
        self.sums[bucket]
    }

    /// Returns when the overall sum last changed, or `None` while any change may not have reached all members yet.
    #[must_use]
    pub fn stable_since(&self) -> Option<Instant> {
        if self.settling.is_empty() { Some(self.changed_at) } else { None }
    }

    /// Removes a member from all sums that include it. `incarnation` must be the one with which the member was added.
    pub fn remove(&mut self, id: NodeId, incarnation: Incarnation, inclusion: &mut Inclusion, now: Instant) {
        let was = core::mem::replace(inclusion, Inclusion::No);
        if was == Inclusion::No {
            return;
        }
        let entry = entry_hash(id, incarnation);
        let sum = &mut self.sums[bucket_of(id)];
        *sum = sum.wrapping_sub(entry);
        if was == Inclusion::Settled {
            self.root = self.root.wrapping_sub(entry);
            self.changed_at = now;
        }
    }

    /// Adds a member that is up, and in no sum, to its id range. [`Fingerprint::settle`] adds it to the overall sum.
    pub fn add(&mut self, slot: MemberSlot, id: NodeId, incarnation: Incarnation, inclusion: &mut Inclusion) {
        debug_assert_eq!(*inclusion, Inclusion::No, "the member was removed with its former incarnation");
        let sum = &mut self.sums[bucket_of(id)];
        *sum = sum.wrapping_add(entry_hash(id, incarnation));
        *inclusion = Inclusion::Settling;
        self.settling.push(slot);
    }

    /// Queues a member that has gone down, after [`Fingerprint::remove`]. The fingerprint then does not count as
    /// [stable](Fingerprint::stable_since) until this change should have reached all members.
    pub fn queue_removal(&mut self, slot: MemberSlot) {
        self.settling.push(slot);
    }

    /// Returns the slot at position `nth` in the queue of recent changes. The queue is only roughly in order of time,
    /// because a member that changes again keeps its position.
    #[must_use]
    pub fn settling_slot(&self, nth: usize) -> Option<MemberSlot> {
        self.settling.nth(nth)
    }

    /// Moves the first member in the queue of recent changes to the back. It has changed again, and would delay the
    /// rest.
    pub fn settle_later(&mut self) {
        if let Some(front) = self.settling.pop() {
            self.settling.push(front);
        }
    }

    /// Pops the first member from the queue of recent changes, and adds it to the overall sum if it is up.
    pub fn settle(&mut self, id: NodeId, incarnation: Incarnation, inclusion: &mut Inclusion, now: Instant) {
        let first = self.settling.pop();
        debug_assert!(first.is_some(), "each change waits in the queue until it settles");
        if *inclusion == Inclusion::Settling {
            *inclusion = Inclusion::Settled;
            self.root = self.root.wrapping_add(entry_hash(id, incarnation));
            self.changed_at = now;
        }
        debug_assert!(
            !self.settling.is_empty() || self.root == self.sums.iter().copied().fold(0, u64::wrapping_add),
            "once all changes have settled, the root is the sum of all buckets"
        );
    }

    /// Checks the sums against the members that they include.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self, members: impl Iterator<Item = (NodeId, Incarnation, Inclusion)>) {
        let (mut root, mut sums) = (0_u64, [0_u64; BUCKETS]);
        for (id, incarnation, inclusion) in members {
            let entry = entry_hash(id, incarnation);
            root = root.wrapping_add(if inclusion == Inclusion::Settled { entry } else { 0 });
            let sum = &mut sums[bucket_of(id)];
            *sum = sum.wrapping_add(if inclusion == Inclusion::No { 0 } else { entry });
        }
        assert_eq!((self.root, self.sums), (root, sums), "a member changed without its sums");
    }
}

/// Returns the hash that a member contributes to the sums: XXH3-64 of its id and its incarnation, 8 bytes each,
/// little-endian.
#[must_use]
pub fn entry_hash(id: NodeId, incarnation: Incarnation) -> u64 {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&id.as_u64().to_le_bytes());
    bytes[8..].copy_from_slice(&incarnation.as_u64().to_le_bytes());
    xxh3_64(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Instant = Instant::from_nanos(1);
    const LATER: Instant = Instant::from_nanos(100);

    /// A fingerprint, and the fields that the table would hold for each member.
    struct Sums(Fingerprint, [(Incarnation, Inclusion); 10]);

    impl Sums {
        fn new() -> Self {
            Self(Fingerprint::new(10), [(Incarnation::default(), Inclusion::No); 10])
        }

        fn enter(&mut self, slot: MemberSlot, id: NodeId, up: Option<Incarnation>) {
            self.forget(slot, id);
            let (incarnation, inclusion) = &mut self.1[slot.index()];
            match up {
                Some(now) => {
                    *incarnation = now;
                    self.0.add(slot, id, now, inclusion);
                }
                None => self.0.queue_removal(slot),
            }
            self.0.settle(id, *incarnation, inclusion, LATER);
        }

        fn forget(&mut self, slot: MemberSlot, id: NodeId) {
            let (incarnation, inclusion) = &mut self.1[slot.index()];
            self.0.remove(id, *incarnation, inclusion, AT);
        }

        fn state(&self) -> (u64, [u64; BUCKETS]) {
            (self.0.root, self.0.sums)
        }
    }

    #[test]
    fn order_does_not_change_the_sums() {
        let ids: Vec<NodeId> = (0..10).map(|i| NodeId::from_name(&format!("node-{i}"))).collect();
        let (mut a, mut b) = (Sums::new(), Sums::new());
        for i in 0..10 {
            a.enter(MemberSlot::new(i), ids[i as usize], Some(Incarnation::FIRST));
            b.enter(MemberSlot::new(9 - i), ids[9 - i as usize], Some(Incarnation::FIRST));
        }
        assert_eq!(a.state(), b.state());
        a.enter(MemberSlot::new(3), ids[3], Some(Incarnation::new(1, 1)));
        assert_ne!(a.0.root(), b.0.root(), "a higher incarnation is another membership");
        a.enter(MemberSlot::new(3), ids[3], None);
        b.forget(MemberSlot::new(3), ids[3]);
        b.forget(MemberSlot::new(6), ids[6]);
        b.enter(MemberSlot::new(6), ids[6], Some(Incarnation::FIRST));
        assert_eq!(a.state(), b.state(), "a member that is down counts like an unknown one");
    }

    #[test]
    fn the_root_counts_only_settled_members() {
        let (mut f, mut inclusion) = (Fingerprint::new(2), Inclusion::No);
        let (id, number) = (NodeId::from_name("a"), Incarnation::FIRST);
        let entry = entry_hash(id, number);
        f.add(MemberSlot::new(0), id, number, &mut inclusion);
        assert_eq!((f.root(), f.stable_since(), f.settling_slot(0)), (0, None, Some(MemberSlot::new(0))));
        assert_eq!((f.bucket(bucket_of(id)), inclusion), (entry, Inclusion::Settling));
        f.settle(id, number, &mut inclusion, LATER);
        assert_eq!((f.root(), f.stable_since()), (entry, Some(LATER)));
        f.remove(id, number, &mut inclusion, LATER);
        f.queue_removal(MemberSlot::new(0));
        assert_eq!((f.root(), f.bucket(bucket_of(id)), f.stable_since()), (0, 0, None));
    }
}
