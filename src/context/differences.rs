//! Exponential backoff for anti-entropy: decides when to compare data again with a peer whose fingerprint differs.
//!
//! The header of each datagram contains fingerprints of the sender's data, one for each [kind](FingerprintKind). If a
//! fingerprint differs from this node's, the two nodes compare the data themselves, and exchange the parts that one of
//! them lacks.
//!
//! Two nodes may differ permanently, for instance because one has room for fewer keys or forgets removals sooner. So as
//! long as the comparisons with a peer do not end the difference, the wait before the next comparison doubles each time
//! (rule R27 in `CONTRIBUTING.md`).
//!
//! Each peer has its own wait. While neither of the two fingerprints changes, another comparison would have the same
//! result, unless datagrams were lost. So the wait then grows up to an hour. After either fingerprint has changed,
//! there may be something new to learn, so the wait is at most 64 times the first wait.

use crate::bounded::MemberSlot;
use crate::types::{BootId, Instant, Span};

/// The maximum number of [`Comparison`]s, one for each peer and kind. In a full list, a new one replaces the oldest.
const COMPARISONS_MAX: usize = 96;
/// The wait between comparisons with a peer doubles at most this often, if its or this node's data have changed.
const DOUBLINGS_AFTER_CHANGE: u8 = 6;
/// The wait between comparisons with a peer doubles at most this often, if neither node's data have changed.
const DOUBLINGS_UNCHANGED: u8 = 14;
/// The maximum backoff between two comparisons with the same peer.
const LONGEST_WAIT: Span = Span::secs(3_600);

const _: () = assert!(DOUBLINGS_AFTER_CHANGE < DOUBLINGS_UNCHANGED && (DOUBLINGS_UNCHANGED as u32) < u32::BITS);

/// The kind of data that a fingerprint covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FingerprintKind {
    /// The members that are up.
    Members,
    /// The rumors that the node has received.
    Rumors,
    /// The keys and values that the node holds.
    State,
}

/// This node's fingerprint (a hash of its data; the lower 32 bits), and the known bits of a peer's that differs from
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FingerprintPair {
    ours: u32,
    /// Bits 0 to 15 and bits 16 to 31 of the peer's fingerprint; `None` if unknown.
    theirs: [Option<u16>; 2],
}

impl FingerprintPair {
    /// Creates a pair from this node's fingerprint and the 32 bits of the peer's that a datagram contains.
    pub const fn from_32_bits(ours: u64, theirs: u32) -> Self {
        Self { ours: ours as u32, theirs: [Some(theirs as u16), Some((theirs >> 16) as u16)] }
    }

    /// Creates a pair from this node's fingerprint and the 16 bits of the peer's that a datagram contains. These are
    /// bits 16 to 31 if the packet counter of the datagram is odd, otherwise bits 0 to 15.
    pub const fn from_16_bits(ours: u64, theirs: u16, counter: u32) -> Self {
        let theirs = if counter % 2 == 1 { [None, Some(theirs)] } else { [Some(theirs), None] };
        Self { ours: ours as u32, theirs }
    }

    /// Copies from `other` the bits of the peer's fingerprint that `self` lacks (a datagram may carry only 16 of the
    /// 32). Returns whether `self` and `other` agree in all bits that are known in both.
    fn merge(&mut self, other: &Self) -> bool {
        let mut same = self.ours == other.ours;
        for (known, new) in self.theirs.iter_mut().zip(other.theirs) {
            same &= known.is_none() || new.is_none() || *known == new;
            *known = known.or(new);
        }
        same
    }
}

/// The last comparison of this node's data with those of a peer whose fingerprint still differs.
#[derive(Clone, Copy, Debug)]
struct Comparison {
    kind: FingerprintKind,
    /// The slot of the peer, and a part of its boot id.
    peer: (MemberSlot, u32),
    fingerprints: FingerprintPair,
    compared_at: Instant,
    /// The wait after the first comparison with the peer. Later waits are multiples of it.
    pause: Span,
    /// The number of comparisons since the peer last sent anything that this node lacked; at least 1.
    fruitless: u8,
}

/// The peers whose data still differ from this node's after a comparison.
#[derive(Debug)]
pub struct Differences(Vec<Comparison>);

impl Differences {
    /// Creates an empty list with room for [`COMPARISONS_MAX`] comparisons.
    #[must_use]
    pub fn new() -> Self {
        Self(Vec::with_capacity(COMPARISONS_MAX))
    }

    /// Returns the number of bytes that [`Differences::new`] allocates.
    #[must_use]
    pub const fn memory_bytes() -> usize {
        COMPARISONS_MAX * size_of::<Comparison>()
    }

    /// Returns whether this node should compare its data with those of a peer now, given that their fingerprints
    /// differ. A peer is identified by its slot and its boot id. Also remembers the bits of the peer's fingerprint that
    /// were not known yet.
    pub fn check_due(
        &mut self,
        now: Instant,
        kind: FingerprintKind,
        peer: (MemberSlot, BootId),
        fingerprints: &FingerprintPair,
    ) -> bool {
        let Some(at) = self.find(kind, peer) else { return true };
        let comparison = &mut self.0[at];
        let doublings =
            if comparison.fingerprints.merge(fingerprints) { DOUBLINGS_UNCHANGED } else { DOUBLINGS_AFTER_CHANGE };
        let wait = comparison.pause * (1 << (comparison.fruitless - 1).min(doublings));
        now.since(comparison.compared_at) >= wait.min(LONGEST_WAIT)
    }

    /// Whether this node has compared its data with those of any peer since the time `since`, and they still differ.
    #[must_use]
    pub fn any_since(&self, since: Instant) -> bool {
        self.0.iter().any(|comparison| comparison.compared_at >= since)
    }

    /// Returns how often this node has compared its data with those of a peer since that peer last sent anything new.
    #[must_use]
    pub fn fruitless_comparisons(&self, kind: FingerprintKind, peer: (MemberSlot, BootId)) -> u8 {
        self.find(kind, peer).map_or(0, |at| self.0[at].fruitless)
    }

    /// Restarts the backoff timer for a peer, because the peer itself has begun a comparison.
    pub fn note_comparison_by_peer(&mut self, now: Instant, kind: FingerprintKind, peer: (MemberSlot, BootId)) {
        if let Some(at) = self.find(kind, peer) {
            self.0[at].compared_at = now;
        }
    }

    /// Notes that this node begins to compare its data with those of a peer. If the two still differ afterwards, they
    /// are compared again after `pause`, and the wait doubles each time.
    pub fn note_comparison(
        &mut self,
        now: Instant,
        kind: FingerprintKind,
        peer: (MemberSlot, BootId),
        fingerprints: FingerprintPair,
        pause: Span,
    ) {
        let at = self.find(kind, peer);
        let fruitless_before = match at.map(|at| self.0[at]) {
            None => 0,
            Some(mut last) => {
                let is_unchanged = last.fingerprints.merge(&fingerprints);
                // After a change, the wait goes on doubling from its bound. Otherwise one lost comparison could cost an
                // hour.
                if is_unchanged { last.fruitless } else { last.fruitless.min(DOUBLINGS_AFTER_CHANGE) }
            }
        };
        let comparison = Comparison {
            kind,
            peer: (peer.0, peer.1.tag()),
            fingerprints,
            compared_at: now,
            pause: pause.max(Span::nanos(1)),
            fruitless: fruitless_before.saturating_add(1),
        };
        match at {
            Some(at) => self.0[at] = comparison,
            None if self.0.len() < COMPARISONS_MAX => self.0.push(comparison),
            None => {
                if let Some(oldest) = self.0.iter_mut().min_by_key(|comparison| comparison.compared_at) {
                    *oldest = comparison;
                }
            }
        }
    }

    /// Resets the backoff for a peer, because its fingerprint matches or it has sent new data.
    ///
    /// `peer` is only called if the list is not empty.
    pub fn forget(&mut self, kind: FingerprintKind, peer: impl FnOnce() -> (MemberSlot, BootId)) {
        if !self.0.is_empty() {
            self.forget_peer(kind, peer());
        }
    }

    fn forget_peer(&mut self, kind: FingerprintKind, peer: (MemberSlot, BootId)) {
        if let Some(at) = self.find(kind, peer) {
            self.0.swap_remove(at);
            debug_assert_eq!(
                self.find(kind, peer),
                None,
                "only the last comparison with a peer is kept, for each kind"
            );
        }
    }

    fn find(&self, kind: FingerprintKind, (slot, boot): (MemberSlot, BootId)) -> Option<usize> {
        self.0.iter().position(|comparison| comparison.kind == kind && comparison.peer == (slot, boot.tag()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Span = Span::secs(1);

    fn peer(slot: MemberSlot) -> (MemberSlot, BootId) {
        (slot, BootId::from_u64(7))
    }

    fn waits(comparisons: usize, mut fingerprints: impl FnMut(usize) -> FingerprintPair) -> Vec<u64> {
        let (mut differences, mut now) = (Differences::new(), Instant::ZERO);
        (0..comparisons)
            .map(|nth| {
                differences.note_comparison(
                    now,
                    FingerprintKind::State,
                    peer(MemberSlot::new(1)),
                    fingerprints(nth),
                    PAUSE,
                );
                let began = now;
                while !differences.check_due(
                    now,
                    FingerprintKind::State,
                    peer(MemberSlot::new(1)),
                    &fingerprints(nth + 1),
                ) {
                    now += PAUSE;
                }
                now.since(began).as_millis() / 1_000
            })
            .collect()
    }

    #[test]
    fn waits_double_up_to_a_bound() {
        assert_eq!(waits(9, |nth| FingerprintPair::from_32_bits(nth as u64, 0)), [1, 2, 4, 8, 16, 32, 64, 64, 64]);
        let unchanged = waits(14, |nth| FingerprintPair::from_16_bits(5, [8, 9][nth % 2], nth as u32));
        assert_eq!(unchanged[..9], [1, 2, 4, 8, 16, 32, 64, 128, 256], "each header shows one half");
        assert_eq!(unchanged[13], 3_600);
        let after_changes = waits(20, |nth| FingerprintPair::from_32_bits(nth.min(16) as u64, 0));
        assert_eq!(after_changes[15..], [64, 64, 128, 256, 512]);
    }

    #[test]
    fn waits_are_separate_for_each_peer() {
        let mut differences = Differences::new();
        let (now, fingerprints) = (Instant::ZERO, FingerprintPair::from_32_bits(1, 2));
        differences.note_comparison(now, FingerprintKind::State, peer(MemberSlot::new(1)), fingerprints, PAUSE);
        let mut due = |kind, peer| differences.check_due(now, kind, peer, &fingerprints);
        assert!(!due(FingerprintKind::State, peer(MemberSlot::new(1))));
        assert!(
            due(FingerprintKind::Members, peer(MemberSlot::new(1)))
                && due(FingerprintKind::State, peer(MemberSlot::new(2)))
        );
        assert!(
            due(FingerprintKind::State, (MemberSlot::new(1), BootId::from_u64(8))),
            "another instance is another peer"
        );
        differences.forget(FingerprintKind::State, || peer(MemberSlot::new(1)));
        assert!(differences.check_due(now, FingerprintKind::State, peer(MemberSlot::new(1)), &fingerprints));
    }

    #[test]
    fn comparisons_by_the_peer_postpone_ours() {
        let (mut differences, fingerprints) = (Differences::new(), FingerprintPair::from_32_bits(1, 2));
        let at = |s| Instant::ZERO + Span::secs(s);
        (0..3).for_each(|_| {
            differences.note_comparison(at(0), FingerprintKind::State, peer(MemberSlot::new(1)), fingerprints, PAUSE)
        });
        assert_eq!(differences.fruitless_comparisons(FingerprintKind::State, peer(MemberSlot::new(1))), 3);
        assert!(differences.check_due(at(4), FingerprintKind::State, peer(MemberSlot::new(1)), &fingerprints));
        differences.note_comparison_by_peer(at(3), FingerprintKind::State, peer(MemberSlot::new(1)));
        assert!(!differences.check_due(at(6), FingerprintKind::State, peer(MemberSlot::new(1)), &fingerprints));
        assert!(differences.check_due(at(7), FingerprintKind::State, peer(MemberSlot::new(1)), &fingerprints));
    }

    #[test]
    fn the_oldest_comparison_is_forgotten_first() {
        let mut differences = Differences::new();
        let fingerprints = FingerprintPair::from_32_bits(1, 2);
        let at = |n: usize| Instant::from_nanos(n as u64);
        for n in 0..=COMPARISONS_MAX {
            differences.note_comparison(
                at(n),
                FingerprintKind::State,
                peer(MemberSlot::new(n as u32)),
                fingerprints,
                PAUSE,
            );
        }
        let now = at(COMPARISONS_MAX);
        assert!(differences.check_due(now, FingerprintKind::State, peer(MemberSlot::new(0)), &fingerprints));
        assert!(!differences.check_due(now, FingerprintKind::State, peer(MemberSlot::new(1)), &fingerprints));
        assert_eq!(differences.0.len(), COMPARISONS_MAX);
    }
}
