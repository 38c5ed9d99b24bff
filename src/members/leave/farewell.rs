//! Leaves the cluster.
//!
//! A leaving node sends a leave message (its *farewell*) to a few peers, until enough have acked it or three gossip
//! intervals are over. Then it stops. The peers spread the update about its departure (M7 in `docs/rules.md`).

use crate::bounded::MemberSlot;
use crate::config::FANOUT_MAX;
use crate::context::{Context, Message, Sender, Timer};
use crate::events::Event;
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::members::updates::queue::Form;
use crate::types::{DropReason, Phase, Refusal};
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
    acked: arrayvec::ArrayVec<MemberSlot, PEERS_MAX>,
}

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
        self.farewell = Farewell { nonce: cx.rng.next_u32(), ..Farewell::default() };
        self.on_leave_timer(cx);
        Ok(())
    }

    /// Sends the leave message to a few peers, until enough have acked it or the time is over.
    pub(crate) fn on_leave_timer(&mut self, cx: &mut Context) {
        debug_assert!(cx.phase() == Phase::Leaving && self.farewell.rounds <= ROUNDS_MAX);
        let now = cx.now();
        let enough = cx.params.fanout.min(self.roster.up().len());
        if self.farewell.acked.len() >= enough || self.farewell.rounds == ROUNDS_MAX {
            self.stop_after_leaving(cx);
            return;
        }
        self.farewell.rounds += 1;
        let mut peers = [MemberSlot::NONE; PEERS_MAX];
        let wanted = (2 * cx.params.fanout).min(PEERS_MAX);
        let acked = &self.farewell.acked;
        let found = self.roster.sample(&mut cx.rng, &mut peers[..wanted], |slot| !acked.contains(&slot));
        let nonce = self.farewell.nonce;
        for slot in &peers[..found] {
            cx.push(self.table.outgoing(*slot, Message::Leave { nonce }));
        }
        cx.arm(Timer::Leave, now + cx.params.gossip_interval);
    }

    /// Handles an ack. Returns whether it belongs to this node's leave message.
    pub(in crate::members) fn on_leave_ack(&mut self, cx: &mut Context, slot: MemberSlot, nonce: u32) -> bool {
        cx.phase() == Phase::Leaving && self.note_farewell_ack(cx, slot, nonce)
    }

    /// Notes an ack of this node's leave message, and stops if there are enough. Returns `false` if the ack belongs to
    /// another message.
    fn note_farewell_ack(&mut self, cx: &mut Context, slot: MemberSlot, nonce: u32) -> bool {
        let is_own = nonce == self.farewell.nonce;
        if is_own && !self.farewell.acked.contains(&slot) && !self.farewell.acked.is_full() {
            self.farewell.acked.push(slot);
        }
        if is_own && self.farewell.acked.len() >= cx.params.fanout.min(self.roster.up().len()) {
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
        cx.emit(Event::LeaveDone { told: self.farewell.acked.len() as u32 });
    }

    /// Handles the leave message of another member.
    pub(crate) fn on_leave(&mut self, cx: &mut Context, sender: Sender, raw: &RawLeave) -> Result<(), DropReason> {
        let now = cx.now();
        let Some(slot) = sender.slot else { return Err(DropReason::UnknownSender) };
        let member = self.table.get(slot);
        // The checksum has shown that the leave message comes from the known instance of the sender, and is meant for
        // this instance of this node (rule R3 in `docs/rules.md`). A leave message from another generation of the
        // sender changes nothing, and is only acked.
        if raw.incarnation().generation() == member.incarnation.generation() && member.state != State::Left {
            let claim =
                Claim { state: State::Left, incarnation: raw.incarnation().max(member.incarnation), ..member.claim() };
            cx.counters.claims_news += 1;
            self.apply_member_state(cx, slot, &claim, now);
            self.announce(cx, slot, Form::Claim, None);
        }
        cx.answer(sender, Message::Ack { nonce: raw.nonce.get() })
    }
}
