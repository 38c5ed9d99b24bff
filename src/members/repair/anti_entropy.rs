//! Compares the member table of this node with those of others, and repairs the differences.
//!
//! The header of every datagram contains a fingerprint of the sender's table. The ids of members are divided into
//! ranges, called buckets, and each bucket has a sum over its members. If two fingerprints differ for long, one node
//! sends the sums of all buckets. The other node answers with listings of the buckets whose sums differ. A listing
//! contains a claim about each member in a range of ids. Then each node sends the profiles that the other one lacks.
//!
//! This file decides when to compare. [`super::listings`] has the exchange that follows.

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Timer};
use crate::members::probes::phase::ProbePhase;
use crate::members::table::{Roster, Table};
use crate::members::zones::repair_lottery::{RepairKind, RepairLottery};
use crate::members::zones::table::Zones;
use crate::types::{BootId, Instant, Phase, Span};

/// In a *surge*, many members begin a new generation in a short time, for instance because a cluster starts. This node
/// then compares tables without waiting for a lasting difference. A surge has more than this many new generations.
const SURGE_MIN: u32 = 4;
/// Member tables are compared early only if more than one in this many up members has just joined or restarted.
const SURGE_SHARE: u32 = 8;
/// The early comparisons of member tables end when at most one in this many up members has joined or restarted since
/// the last comparison. That rate is normal in a large cluster, and gossip alone handles it.
const CALM_SHARE: u32 = 64;
/// The number of comparisons with random peers after a wave of joins or restarts. One is not enough, because that peer
/// may lack the same updates as this node.
const CALM_COMPARISONS: u32 = 2;

const _: () = assert!(SURGE_SHARE < CALM_SHARE, "the comparisons end at a lower rate than they begin");

/// A peer whose differences are tracked separately. A group that lacks the same update agrees internally, but at least
/// one of its members hears from such a peer outside the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Witness {
    /// The predecessor in the ring.
    Predecessor = 0,
    /// Any member of another large zone.
    Far = 1,
}

impl Witness {
    /// Returns the kind of witness that the member at a slot is, if any.
    pub(super) fn at(zones: &Zones, phase: &ProbePhase, slot: MemberSlot) -> Option<Self> {
        if zones.is_far(slot) { Some(Self::Far) } else { phase.is_predecessor(slot).then_some(Self::Predecessor) }
    }
}

/// The progress of comparing this node's member table with those of others, and of repairing the differences.
#[derive(Debug)]
pub(crate) struct Repair {
    /// The time since which the fingerprints of peers have differed from this node's. `None` if the last peer agreed,
    /// or if this node's fingerprint is not stable.
    differs_since: Option<Instant>,
    /// The last pair of fingerprints that differed, and the time at which this node first saw this pair.
    last_difference: Option<(FingerprintPair, Instant)>,
    /// The last time at which a peer had the same fingerprint as this node.
    agreed_at: Instant,
    /// Since when the fingerprint of each [`Witness`] has differed without a comparison of the tables.
    witness_differs_since: [Option<Instant>; 2],
    /// The time before which this node does not begin another repair of its member table.
    not_before: Instant,
    /// The number of members that have begun a new generation since the last comparison by
    /// [`Self::on_catch_up_timer`].
    new_generations: u32,
    /// The number of comparisons of member tables that remain after a wave of joins or restarts.
    calm_comparisons: u32,
    lottery: RepairLottery,
}

impl Repair {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            differs_since: None,
            last_difference: None,
            agreed_at: now,
            witness_differs_since: [None; 2],
            not_before: now,
            new_generations: 0,
            calm_comparisons: 0,
            lottery: RepairLottery::new(),
        }
    }

    /// Notes that a peer's fingerprint differs from this node's, and returns since when the difference has lasted.
    ///
    /// A difference lasts while all peers differ, or while the same differing fingerprint recurs, even if other peers
    /// agree in between. A quiet node hears little but its two ring neighbours, and one may lack the same update.
    fn note_difference(&mut self, now: Instant, fingerprints: FingerprintPair) -> Instant {
        let same = self.last_difference.filter(|(last, _)| *last == fingerprints);
        let (_, first_seen) = *self.last_difference.insert(same.unwrap_or((fingerprints, now)));
        first_seen.min(*self.differs_since.get_or_insert(now))
    }

    /// Notes that a peer has the same fingerprint as this node.
    pub(super) fn note_agreement(&mut self, now: Instant, witness: impl FnOnce() -> Option<Witness>) {
        (self.agreed_at, self.differs_since) = (now, None);
        if self.witness_differs_since != [None; 2] {
            self.forget_difference_of(witness());
        }
    }

    fn forget_difference_of(&mut self, witness: Option<Witness>) {
        if let Some(witness) = witness {
            self.witness_differs_since[witness as usize] = None;
        }
    }

    /// Notes that a peer has another fingerprint than this node. Returns whether a comparison of the tables is due.
    ///
    /// Updates that are still spreading make healthy nodes differ too. So a repair usually begins only if this node's
    /// fingerprint has been stable, and different from the peers', for the settle time.
    pub(super) fn is_due(
        &mut self,
        now: Instant,
        settle: Span,
        stable_since: Option<Instant>,
        fingerprints: FingerprintPair,
        witness: Option<Witness>,
    ) -> bool {
        // Under constant churn the fingerprint is never stable. So compare anyway if no peer has agreed for long, or if
        // the ring predecessor or a far member has differed for as long.
        let witness_since = witness.map_or(now, |kind| *self.witness_differs_since[kind as usize].get_or_insert(now));
        let is_overdue = now.since(witness_since) > settle * 10;
        let has_not_agreed_for_long = is_overdue || now.since(self.agreed_at) > settle * 10;
        let is_stable = stable_since.is_some_and(|since| now.since(since) >= settle);
        if !is_stable {
            self.last_difference = None;
        }
        if !is_stable && !has_not_agreed_for_long {
            self.differs_since = None;
            return false;
        }
        // Datagrams from another zone are rare, so a difference from a member there need not last before it is
        // repaired.
        let since = if witness == Some(Witness::Far) { now - settle } else { self.note_difference(now, fingerprints) };
        (now.since(since) >= settle || is_overdue) && now >= self.not_before
    }

    /// Begins a comparison that is due, unless the backoff for the peer, the lottery or the budget forbids it.
    pub(super) fn try_begin(
        &mut self,
        cx: &mut Context,
        zones: &Zones,
        settle: Span,
        peer: (MemberSlot, BootId),
        fingerprints: FingerprintPair,
        witness: Option<Witness>,
    ) -> bool {
        let (now, (slot, _)) = (cx.now(), peer);
        debug_assert!(now >= self.not_before, "comparisons are a settle time apart");
        let begins = cx.differences.check_due(now, FingerprintKind::Members, peer, &fingerprints)
            && self.lottery.draw(now, &mut cx.rng, zones, slot, RepairKind::Members)
            && cx.budgets.repair.spend(now, 1);
        if begins {
            self.not_before = now + settle;
            self.forget_difference_of(witness);
            cx.differences.note_comparison(now, FingerprintKind::Members, peer, fingerprints, settle);
            cx.counters.repairs_begun += 1;
        }
        begins
    }

    /// Notes that a member has begun a new generation. If many do so at once, schedules comparisons with other members.
    ///
    /// This happens when a cluster starts or a partition heals. Some updates may then be sent for the last time before
    /// all members can receive them. The comparisons find those that this node lacks.
    pub(in crate::members) fn note_new_generation(&mut self, cx: &mut Context, roster: &Roster, settle: Span) {
        self.new_generations += 1;
        if self.new_generations > SURGE_MIN.max(roster.up_count() / SURGE_SHARE) && cx.phase() == Phase::Joined {
            self.compare_tables_soon(cx, settle);
        }
    }

    /// Compares the member table with those of a few peers, without waiting for a lasting difference.
    pub(crate) fn compare_tables_soon(&mut self, cx: &mut Context, settle: Span) {
        self.calm_comparisons = CALM_COMPARISONS;
        cx.arm_earlier(Timer::CatchUp, cx.now() + settle / 2);
    }

    /// Compares the member table with a random peer's. Repeats while many members join or restart, and a few times
    /// after.
    pub(crate) fn on_catch_up_timer(&mut self, cx: &mut Context, table: &Table, roster: &Roster, settle: Span) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        if self.new_generations <= roster.up_count() / CALM_SHARE {
            let Some(left) = self.calm_comparisons.checked_sub(1) else { return };
            self.calm_comparisons = left;
        }
        self.new_generations = 0;
        let again = now + settle / 2;
        cx.arm(Timer::CatchUp, again);
        let mut peer = [MemberSlot::NONE];
        if roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 && cx.budgets.repair.spend(now, 1) {
            cx.counters.repairs_begun += 1;
            cx.push(table.outgoing(peer[0], Message::Sums));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::at;

    #[test]
    fn only_a_lasting_difference_is_repaired() {
        let (stable, predecessor) = (Some(at(0)), Some(Witness::Predecessor));
        let cases = [
            (stable, None, 1_099, false, "the update may still be spreading"),
            (stable, None, 1_100, true, "the difference has lasted for the settle time"),
            (stable, Some(Witness::Far), 1_000, true, "datagrams from another zone are rare"),
            (None, None, 2_001, false, "this node is changing, and other peers agree"),
            (None, predecessor, 2_000, false, "the predecessor has not differed for long enough"),
            (None, predecessor, 2_001, true, "the predecessor has differed for ten settle times"),
        ];
        for (stable_since, witness, ms, is_due, why) in cases {
            let (mut repair, pair) = (Repair::new(at(1_000)), FingerprintPair::from_32_bits(1, 2));
            repair.is_due(at(1_000), Span::millis(100), stable_since, pair, witness);
            repair.note_agreement(at(ms), || None);
            assert_eq!(repair.is_due(at(ms), Span::millis(100), stable_since, pair, witness), is_due, "{why}");
        }
    }
}
