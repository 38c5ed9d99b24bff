//! Leaves the cluster.
//!
//! A leaving node sends a leave message (its *farewell*) to a few peers, until enough have acked it or three gossip
//! intervals are over. Then it stops. The peers spread the update about its departure (M7 in `docs/rules.md`).

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::config::FANOUT_MAX;
use crate::context::Message;
use crate::members::table::Roster;
use crate::types::Rng;

/// The maximum number of gossip intervals during which a leaving node sends its leave message.
const ROUNDS_MAX: u32 = 3;
/// The maximum number of peers that get this node's leave message in each interval.
const PEERS_MAX: usize = 2 * FANOUT_MAX;

/// The progress of telling other members that this node leaves.
#[derive(Debug, Default)]
pub(crate) struct Farewell {
    /// The nonce of the leave message. An ack repeats it.
    nonce: u32,
    /// The number of gossip intervals in which the leave message was sent.
    rounds: u32,
    /// The slots of the peers that have acked the leave message.
    acked: ArrayVec<MemberSlot, PEERS_MAX>,
}

impl Farewell {
    /// Begins a farewell whose leave messages have this nonce.
    pub(super) fn new(nonce: u32) -> Self {
        Self { nonce, ..Self::default() }
    }

    /// Returns the leave message.
    pub(super) const fn message(&self) -> Message {
        Message::Leave { nonce: self.nonce }
    }

    /// Returns the number of peers that have acked.
    pub(crate) fn told(&self) -> u32 {
        self.acked.len() as u32
    }

    /// Whether `fanout` peers have acked, or as many as are up.
    pub(super) fn has_enough_acks(&self, roster: &Roster, fanout: usize) -> bool {
        self.acked.len() >= fanout.min(roster.up().len())
    }

    /// Returns the peers that get the leave message in this gossip interval, or `None` if the farewell is over.
    pub(super) fn next_round(
        &mut self,
        rng: &mut Rng,
        roster: &Roster,
        fanout: usize,
    ) -> Option<ArrayVec<MemberSlot, PEERS_MAX>> {
        debug_assert!(self.rounds <= ROUNDS_MAX);
        if self.has_enough_acks(roster, fanout) || self.rounds == ROUNDS_MAX {
            return None;
        }
        self.rounds += 1;
        let mut peers = ArrayVec::from([MemberSlot::NONE; PEERS_MAX]);
        let found = roster.sample(rng, &mut peers[..(2 * fanout).min(PEERS_MAX)], |slot| !self.acked.contains(&slot));
        peers.truncate(found);
        Some(peers)
    }

    /// Notes an ack. Returns `false` if it belongs to another message.
    pub(super) fn note_ack(&mut self, slot: MemberSlot, nonce: u32) -> bool {
        let is_own = nonce == self.nonce;
        if is_own && !self.acked.contains(&slot) && !self.acked.is_full() {
            self.acked.push(slot);
        }
        is_own
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::Fixture;
    use crate::types::Phase;

    #[test]
    fn the_farewell_ends_with_enough_acks_or_after_three_rounds() {
        let cases = [
            (0, &[][..], 0, "nobody is up"),
            (1, &[(1, 7)], 0, "the only peer has acked"),
            (5, &[(1, 7), (2, 7)], 0, "a fanout of peers has acked"),
            (5, &[(1, 7), (1, 7)], ROUNDS_MAX, "a peer counts once"),
            (5, &[(1, 7), (2, 8)], ROUNDS_MAX, "one ack is for another message"),
        ];
        for (others, acks, rounds, why) in cases {
            let (mut fx, mut farewell) = (Fixture::new(Phase::Leaving, others), Farewell::new(7));
            for &(n, nonce) in acks {
                assert_eq!(farewell.note_ack(MemberSlot::new(n), nonce), nonce == 7, "{why}");
            }
            let all: Vec<_> = core::iter::from_fn(|| farewell.next_round(&mut fx.cx.rng, &fx.roster, 2)).collect();
            assert_eq!(all.len() as u32, rounds, "{why}");
            assert!(all.iter().all(|peers| peers.len() == 4 && !peers.contains(&MemberSlot::new(1))), "{why}");
        }
    }
}
