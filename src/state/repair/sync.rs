//! Detects that this node's state differs from a peer's. Each datagram header carries the sender's
//! [fingerprint](crate::state). If it differs from this node's for a while, the nodes begin a *comparison* (an
//! anti-entropy session) with their bucket sums.

use crate::bounded::MemberSlot;
use crate::events::Event;
use crate::types::{Instant, NodeId, Span};
use crate::wire::StateBuckets;

/// [`Event::Diverged`] is emitted each time that this many comparisons in succession have brought nothing new.
const REPORT_AFTER: u32 = 5;
/// The wait before the next comparison doubles after each comparison that has brought nothing new, but at most this
/// many times (rule R27 in `docs/rules.md`).
const DOUBLINGS_MAX: u32 = 6;

/// The differences between this node's state and that of its peers, and the time of the next comparison.
#[derive(Debug)]
pub(crate) struct SyncStatus {
    /// The time since which the fingerprints of all peers have differed from this node's. `None` if the last
    /// fingerprint that arrived was equal.
    differs_since: Option<Instant>,
    /// Like `differs_since`, but only for the predecessor in the probe ring.
    predecessor_differs_since: Option<Instant>,
    /// Like `differs_since`, but only for members in distant zones, and reset by each comparison with one of them.
    far_differs_since: Option<Instant>,
    /// The time at which a peer last had the same fingerprint as this node.
    agreed_at: Instant,
    /// The time at which the last entry arrived that was already [settled](crate::state).
    repaired_at: Instant,
    /// The number of comparisons in succession that have brought no new entry.
    fruitless: u32,
    /// A peer whose listing may have writes of another process with this node's name. This node has requested these
    /// writes from the peer, to find out whether they exist.
    namesake_witness: Option<MemberSlot>,
    /// The earliest time at which this node begins another comparison.
    next_comparison_at: Instant,
    /// The owner of a log that differed in the last comparison although both sides held it up to the same version.
    diverged_owner: Option<NodeId>,
    /// The [buckets](crate::state) that differ from those of the last peer that has sent its sums. This node lists
    /// their logs for it.
    differing_buckets: StateBuckets,
    /// The time at which this node's fingerprint last changed.
    changed_at: Instant,
}

/// The position of a peer, which decides how long a difference from it must last.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    /// Whether the peer is the predecessor in the probe ring.
    pub is_predecessor: bool,
    /// Whether the peer is in a distant zone.
    pub is_far: bool,
}

impl SyncStatus {
    pub fn new(now: Instant) -> Self {
        Self {
            differs_since: None,
            predecessor_differs_since: None,
            far_differs_since: None,
            agreed_at: now,
            repaired_at: now,
            next_comparison_at: now,
            fruitless: 0,
            namesake_witness: None,
            diverged_owner: None,
            differing_buckets: StateBuckets::default(),
            changed_at: now,
        }
    }

    /// Resets the backoff between comparisons, because new entries have arrived or a peer has the same fingerprint.
    pub const fn reset_wait(&mut self) {
        self.fruitless = 0;
        self.diverged_owner = None;
    }

    /// Whether the last comparison has brought nothing new, and no peer has agreed since.
    pub(super) const fn was_fruitless(&self) -> bool {
        self.fruitless > 0
    }

    /// Whether `peer` was asked for writes that another process may have made under this node's name. If so, forgets
    /// the request, so that only one answer is accepted.
    pub fn take_namesake_witness(&mut self, peer: Option<MemberSlot>) -> bool {
        self.namesake_witness.take_if(|slot| Some(*slot) == peer).is_some()
    }

    /// Notes that `peer` is asked for writes that another process may have made under this node's name.
    pub(super) const fn ask_namesake_witness(&mut self, peer: MemberSlot) {
        self.namesake_witness = Some(peer);
    }

    /// Notes the owner of a log that differs although both sides hold it up to the same version.
    pub(super) const fn note_diverged(&mut self, owner: NodeId) {
        self.diverged_owner = Some(owner);
    }

    /// Notes that this node's fingerprint has changed.
    pub const fn note_change(&mut self, now: Instant) {
        self.changed_at = now;
    }

    /// Notes that an entry has arrived that was already settled.
    pub const fn note_repair(&mut self, now: Instant) {
        self.repaired_at = now;
    }

    /// Returns the time at which this node last got an old entry that it had lacked.
    pub const fn repaired_at(&self) -> Instant {
        self.repaired_at
    }

    /// Returns the last time at which a member had the same fingerprint as this node.
    pub const fn agreed_at(&self) -> Instant {
        self.agreed_at
    }

    /// Notes that a peer has the same fingerprint.
    pub(super) fn on_equal(&mut self, now: Instant, peer: MemberSlot, position: Position) {
        (self.agreed_at, self.differs_since) = (now, None);
        if position.is_predecessor {
            self.predecessor_differs_since = None;
        }
        if position.is_far {
            self.far_differs_since = None;
        }
        self.reset_wait();
        let _no_namesake = self.take_namesake_witness(Some(peer));
    }

    /// Notes that a peer has another fingerprint, and returns whether a comparison is due. An entry
    /// [settles](crate::state) at the same age everywhere, so the fingerprints of healthy nodes differ only for
    /// moments. A difference has to last for an eighth of the settle time.
    pub(super) fn on_different(
        &mut self,
        now: Instant,
        position: Position,
        settle: Span,
        probe_interval: Span,
    ) -> bool {
        let stable = now.since(self.changed_at) >= settle / 2;
        let since = *self.differs_since.get_or_insert(now);
        // Under constant writes the fingerprint is never stable. So also compare if no peer has agreed for a long time.
        // Members that lack the same entries agree with each other, so long disagreement with the predecessor or with
        // other zones is enough.
        let witness_differs_since = if position.is_far {
            *self.far_differs_since.get_or_insert(now)
        } else if position.is_predecessor {
            *self.predecessor_differs_since.get_or_insert(now)
        } else {
            now
        };
        let restless = now.since(self.agreed_at.min(witness_differs_since)) >= settle * 4;
        // Datagrams from other zones are rare. Between two of them, this node receives equal fingerprints from members
        // of its own zone, and `differs_since` is reset. So do not wait until a difference from a member of another
        // zone has lasted.
        let lasts = position.is_far || now.since(since) >= settle / 8;
        // If only one of the two neighbours differs, the datagrams of the other one keep resetting `differs_since`. So
        // it is also enough if three successive pings from the predecessor differ.
        let predecessor_differs = position.is_predecessor
            && now.since(*self.predecessor_differs_since.get_or_insert(now)) >= probe_interval * 3 / 2;
        (stable || restless) && (lasts || predecessor_differs) && now >= self.next_comparison_at
    }

    /// Notes that this node begins a comparison with `peer`. Returns an event if the last ones have brought nothing
    /// new.
    pub(super) fn on_comparison(
        &mut self,
        now: Instant,
        peer: NodeId,
        position: Position,
        settle: Span,
    ) -> Option<Event> {
        debug_assert!(now >= self.next_comparison_at, "the comparison is due");
        self.next_comparison_at = now + (settle / 2) * (1 << self.fruitless.min(DOUBLINGS_MAX));
        self.fruitless += 1;
        if position.is_far {
            self.far_differs_since = None;
        }
        let (comparisons, owner) = (self.fruitless, self.diverged_owner);
        (comparisons % REPORT_AFTER == 0).then_some(Event::Diverged { peer, owner, comparisons })
    }

    /// Postpones this node's next comparison, because it is comparing its state with that of a peer now.
    pub(super) fn postpone(&mut self, now: Instant, settle: Span) {
        self.next_comparison_at = self.next_comparison_at.max(now + settle / 2);
    }

    /// Selects the buckets for the next listing. Those of a listing that is still queued stay selected, because its
    /// receiver takes all other buckets for equal.
    pub(super) fn select_buckets(&mut self, mut buckets: StateBuckets, is_listing_queued: bool) {
        if is_listing_queued {
            self.differing_buckets.from(0).for_each(|bucket| buckets.add(bucket));
        }
        self.differing_buckets = buckets;
    }

    /// Returns the buckets for the next listing.
    pub(super) const fn selected_buckets(&self) -> &StateBuckets {
        &self.differing_buckets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant::from_nanos(1_000);
    const SETTLE: Span = Span::millis(800);
    const PROBE: Span = Span::secs(1);

    #[test]
    fn a_difference_must_last_while_the_fingerprint_is_stable() {
        let cases = [
            // The peer, and the milliseconds of the last change, the first difference and the present one.
            (false, 0, 400, 500, true, "it has lasted for an eighth of the settle time"),
            (false, 0, 400, 499, false, "it may be a moment"),
            (true, 0, 400, 400, true, "datagrams from other zones are rare"),
            (true, 1, 400, 400, false, "the fingerprint has just changed"),
            (false, 3_100, 3_000, 3_200, true, "no peer has agreed for four settle times"),
            (false, 3_100, 3_000, 3_199, false, "a peer has agreed lately"),
        ];
        for (is_far, changed, first, now, is_due, reason) in cases {
            let (mut sync, position) = (SyncStatus::new(START), Position { is_far, is_predecessor: false });
            sync.note_change(START + Span::millis(changed));
            sync.on_different(START + Span::millis(first), position, SETTLE, PROBE);
            assert_eq!(sync.on_different(START + Span::millis(now), position, SETTLE, PROBE), is_due, "{reason}");
        }
    }

    #[test]
    fn fruitless_comparisons_become_rare_and_are_reported() {
        let (mut sync, mut now) = (SyncStatus::new(START), START);
        for (nth, halves) in (1..).zip([1, 2, 4, 8, 16, 32, 64, 64]) {
            let event = sync.on_comparison(now, NodeId::from_u64(1), Position::default(), SETTLE);
            assert_eq!(
                (event.is_some(), sync.next_comparison_at.since(now)),
                (nth == REPORT_AFTER, SETTLE / 2 * halves)
            );
            now = sync.next_comparison_at;
        }
    }
}
