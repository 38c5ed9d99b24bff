//! Connects leaving and absences to the rest of [`Members`].

use super::farewell::Farewell;
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::members::sweeps::Sweep;
use crate::members::table::LOCAL_SLOT;
use crate::members::table::missing::Departure;
use crate::members::updates::queue::Form;
use crate::types::{DropReason, Instant, NodeId, Phase, Refusal};
use crate::wire::{Claim, RawLeave, State};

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
    pub(in crate::members) fn on_leave_ack(&mut self, cx: &mut Context, slot: MemberSlot, nonce: u32) -> bool {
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
        // this instance of this node (rule R3 in `docs/rules.md`). A leave message from another generation of the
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

    /// Stops waiting for a member that an operator has removed, also if the table still holds it as dead.
    pub(crate) fn give_up_absent(&mut self, cx: &Context, id: NodeId) {
        self.absences.remove(cx.now(), id);
        self.missing.remove(cx.now(), id);
    }

    /// Stops waiting for all processes outside the member table, and counting missing members: an operator has removed them.
    pub(crate) fn give_up_all_absent(&mut self, at: Instant) {
        self.absences.remove_all(at);
        self.missing.remove_all(at);
    }

    /// Updates the missing members after the entry at `slot` has changed.
    pub(in crate::members) fn note_presence(&mut self, cx: &Context, slot: MemberSlot, was_reachable: bool) {
        let member = self.table.get(slot);
        let departure = match member.state {
            State::Left => Departure::left(member.id, member.incarnation),
            State::Alive | State::Suspect | State::Dead => Departure::missing(member.id, member.incarnation),
        };
        match (was_reachable, self.topology().is_reachable(slot)) {
            (false, true) => self.missing.note_up(departure.id),
            (true, false) => self.missing.note_down(cx.now(), departure),
            (false, false) => self.missing.note_still_down(cx.now(), departure),
            (true, true) => {}
        }
    }

    /// Writes off the missing members that a majority has outlived, and notes if this node sees no majority.
    pub(crate) fn call_roll(&mut self, cx: &mut Context) {
        let (up, times) = (self.topology().reachable_count(), (cx.now(), cx.params.down_retention));
        if self.missing.outnumber(up) {
            self.join.names.rank.note_minority(cx.now());
        }
        if let Some((since, _)) = self.missing.open_roll_call(times, up, |id| self.table.find(id).is_some()) {
            Sweep::RollCall { since, heard: 1, up_before: up }.begin(cx, self);
        }
    }

    /// Returns a process that has been absent since `cutoff` or earlier, but for less than `down_retention`.
    pub(crate) fn absent_before(&self, cx: &Context, cutoff: Instant) -> Option<NodeId> {
        self.absences.before(cx, &self.table, &self.roster, cutoff)
    }

    /// See `Absences::oldest`. The members of an unreachable zone count as absent for all of `down_retention`.
    pub(crate) fn oldest_absence(&self, cx: &Context) -> Option<(Instant, Option<NodeId>)> {
        let oldest = self.absences.oldest(cx, &self.table, &self.roster);
        if self.zones.unreachable_len() == 0 {
            return oldest;
        }
        let member = oldest.and_then(|(_, member)| member).or_else(|| self.missing.named().next().map(|it| it.id));
        Some((cx.now() - cx.params.down_retention, member))
    }
}
