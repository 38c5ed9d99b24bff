//! Ends memberships: this node leaves the cluster, or an operator removes a member.
//!
//! A leaving node sends a leave message (its *farewell*) to a few peers, until enough have acked it or three gossip
//! intervals are over. Then it stops. The peers spread the update about its departure (M7 in `CONTRIBUTING.md`).

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::config::FANOUT_MAX;
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, Roster};
use crate::members::updates::queue::Form;
use crate::types::{DropReason, NodeId, Phase, Refusal, Rng};
use crate::wire::{Claim, RawLeave, State};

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
    fn new(nonce: u32) -> Self {
        Self { nonce, ..Self::default() }
    }

    /// Returns the leave message.
    const fn message(&self) -> Message {
        Message::Leave { nonce: self.nonce }
    }

    /// Returns the number of peers that have acked.
    pub(crate) fn told(&self) -> u32 {
        self.acked.len() as u32
    }

    /// Whether `fanout` peers have acked, or as many as are up.
    fn has_enough_acks(&self, roster: &Roster, fanout: usize) -> bool {
        self.acked.len() >= fanout.min(roster.up().len())
    }

    /// Returns the peers that get the leave message in this gossip interval, or `None` if the farewell is over.
    fn next_round(&mut self, rng: &mut Rng, roster: &Roster, fanout: usize) -> Option<ArrayVec<MemberSlot, PEERS_MAX>> {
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
    fn note_ack(&mut self, slot: MemberSlot, nonce: u32) -> bool {
        let is_own = nonce == self.nonce;
        if is_own && !self.acked.contains(&slot) && !self.acked.is_full() {
            self.acked.push(slot);
        }
        is_own
    }
}

/// Connects leaving to the rest of [`Members`].
impl Members {
    /// Begins to leave the cluster. A node that is not a member stops at once.
    pub(crate) fn on_leave_command(&mut self, cx: &mut Context) -> Result<(), Refusal> {
        let now = cx.now();
        match cx.phase() {
            Phase::Joined => {}
            Phase::Idle | Phase::Joining => {
                // No member knows this node, so there is nobody to send a leave message to.
                self.stop_after_leaving(cx);
                return Ok(());
            }
            Phase::Leaving if self.admission.rejoins_after_leaving() => {
                // This node is already leaving, because the others have no room for it. The command cancels the rejoin.
                self.admission.leave_for_good();
                if cx.is_armed(Timer::Admission) {
                    // The node has finished leaving, and this timer would have begun to join again.
                    self.stop_after_leaving(cx);
                }
                return Ok(());
            }
            Phase::Leaving | Phase::Left => return Err(Refusal::NotRunning),
        }
        self.set_phase(cx, Phase::Leaving);
        for timer in [Timer::Probe, Timer::Predecessor, Timer::Reconnect, Timer::Join] {
            cx.disarm(timer);
        }
        self.remove_from_fingerprint(now, LOCAL_SLOT);
        self.table.get_mut(LOCAL_SLOT).state = State::Left;
        self.update_fingerprint(cx, LOCAL_SLOT);
        self.note_changed(LOCAL_SLOT);
        self.announce(cx, LOCAL_SLOT, Form::Claim, None);
        self.farewell = Farewell::new(cx.rng.next_u32());
        self.on_leave_timer(cx);
        Ok(())
    }

    /// Sends the leave message to a few peers, until enough have acked it or the time is over.
    pub(crate) fn on_leave_timer(&mut self, cx: &mut Context) {
        debug_assert_eq!(cx.phase(), Phase::Leaving);
        let Some(peers) = self.farewell.next_round(&mut cx.rng, &self.roster, cx.params.fanout) else {
            return self.stop_after_leaving(cx);
        };
        for slot in peers {
            cx.push(self.table.outgoing(slot, self.farewell.message()));
        }
        cx.arm(Timer::Leave, cx.now() + cx.params.gossip_interval);
    }

    /// Handles an ack, and stops if there are enough. Returns whether it belongs to this node's leave message.
    pub(super) fn on_leave_ack(&mut self, cx: &mut Context, slot: MemberSlot, nonce: u32) -> bool {
        let is_own = cx.phase() == Phase::Leaving && self.farewell.note_ack(slot, nonce);
        if is_own && self.farewell.has_enough_acks(&self.roster, cx.params.fanout) {
            self.stop_after_leaving(cx);
        }
        is_own
    }

    /// Finishes leaving. The node then stops, or joins again if it has left because there was no slot for it.
    fn stop_after_leaving(&mut self, cx: &mut Context) {
        if self.admission.rejoins_after_leaving() {
            // When this timer fires, `Node::on_admission_timer` begins to join again. This function cannot do so,
            // because joining also changes the components besides `Members`.
            let now = cx.now();
            cx.arm(Timer::Admission, now);
            return;
        }
        self.set_phase(cx, Phase::Left);
        cx.disarm_all();
    }

    /// Handles the leave message of another member.
    pub(crate) fn on_leave(&mut self, cx: &mut Context, sender: Sender, raw: &RawLeave) -> Result<(), DropReason> {
        let now = cx.now();
        let Some(slot) = sender.slot else { return Err(DropReason::UnknownSender) };
        let member = self.table.get(slot);
        // The checksum has shown that the leave message comes from the known instance of the sender, and is meant for
        // this instance of this node (rule R3 in `CONTRIBUTING.md`). A leave message from another generation of the
        // sender changes nothing, and is only acked.
        if raw.incarnation().generation() == member.incarnation.generation() && member.state != State::Left {
            let claim =
                Claim { state: State::Left, incarnation: raw.incarnation().max(member.incarnation), ..member.claim() };
            cx.counters.claims_news += 1;
            self.absences.note_farewell(&self.table, slot);
            self.apply_member_state(cx, slot, &claim, now);
            self.announce(cx, slot, Form::Claim, None);
        }
        cx.answer(sender, Message::Ack { nonce: raw.nonce.get() })
    }
}

/// Returns an error unless this node is a member.
pub(crate) const fn may_remove(phase: Phase) -> Result<(), Refusal> {
    match phase {
        Phase::Joined => Ok(()),
        Phase::Idle | Phase::Joining => Err(Refusal::NotJoined),
        Phase::Leaving | Phase::Left => Err(Refusal::NotRunning),
    }
}

/// Removes members on the operator's command: a dead one, one in an unreachable zone, or all of a lost zone.
///
/// All members receive the claim that the member has left, and no later claim about the same generation can change
/// this. A removed member that still runs comes back with a new generation.
impl Members {
    /// Removes a member that is dead or in an unreachable zone.
    pub(crate) fn on_remove_command(&mut self, cx: &mut Context, id: NodeId) -> Result<(), Refusal> {
        may_remove(cx.phase())?;
        let slot = self.table.find(id).ok_or(Refusal::UnknownMember)?;
        match self.topology().shown_state(slot) {
            State::Alive | State::Suspect => return Err(Refusal::StillAlive),
            State::Left => {}
            State::Dead => self.remove(cx, slot),
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, cx: &mut Context, slot: MemberSlot) {
        let claim = Claim { state: State::Left, accuser: cx.me.id.tag(), ..self.table.get(slot).claim() };
        self.apply_member_state(cx, slot, &claim, cx.now());
        self.announce(cx, slot, Form::Claim, None);
        // Usually the member's own zone informs the other zones, but it may be gone.
        if self.zones.uses_bridges() {
            self.push.include_zones();
            self.gossip.for_zones.keep(cx, slot, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::Fixture;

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
