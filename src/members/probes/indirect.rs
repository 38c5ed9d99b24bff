//! Sends pings for other members: the indirect probes of SWIM.
//!
//! If the target acks the ping, this node sends an ack to the member that requested the ping. Otherwise it sends a
//! nack, early enough to arrive while that member still waits (M1 in `docs/rules.md`).

use super::relays::{RelayRequest, RelayStage, Relays};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{DropReason, Instant};
use crate::wire::{NackReason, RawPingRequest};

/// The time at which a helper sends its nack, in thousandths of the requester's timeout. Lifeguard uses 80 %, but the
/// nack also needs time to travel back. memberlist sends its nacks at 100 %, and they arrive too late to count.
const NACK_AT_PERMILLE: u64 = 700;
/// The time at which the target is pinged again, in thousandths of the time for which the requester waits.
const SECOND_PING_AT_PERMILLE: u64 = 350;
/// The greatest number of relays that one error of the socket ends.
const NACKS_IN_CALL: u32 = 64;

const _: () = assert!(SECOND_PING_AT_PERMILLE < NACK_AT_PERMILLE && NACK_AT_PERMILLE < 1_000);

impl Relays {
    /// Begins a relay: pings the member at the slot `target` for the member at the slot `requester`.
    pub(super) fn begin_relay(
        &mut self,
        cx: &mut Context,
        table: &Table,
        sender: Sender,
        requester: MemberSlot,
        target: MemberSlot,
        raw: &RawPingRequest,
    ) -> Result<(), DropReason> {
        debug_assert_ne!(target, LOCAL_SLOT, "a node pings others only");
        let now = cx.now();
        let budget = raw.budget().min(cx.params.ack_ceiling * (cx.params.health_max + 1));
        let request = RelayRequest {
            requester: (requester, sender.boot),
            reply_to: sender.addr,
            request_nonce: raw.nonce.get(),
            target: (target, table.get(target).boot),
            began_at: now,
            budget,
        };
        let Some((index, nonce)) = self.begin(request) else {
            cx.counters.relays_refused += 1;
            return Err(DropReason::NoRoom);
        };
        cx.counters.relays += 1;
        if cx.params.direct_pings > 1 {
            cx.arm(Timer::Relay(index), now + budget.permille(SECOND_PING_AT_PERMILLE));
        } else {
            self.set_relay_stage(cx, index, RelayStage::LastPing, now + budget.permille(NACK_AT_PERMILLE));
        }
        cx.push(table.outgoing(target, Message::Ping { nonce }));
        Ok(())
    }

    /// Sends an ack or a nack to the member that asked for an indirect ping. `message` builds it from the request's
    /// nonce.
    fn answer_requester(&mut self, cx: &mut Context, index: u32, message: impl FnOnce(u32) -> Message) {
        let Some(request) = self.get(index).map(|relay| relay.request) else { return };
        let receiver = Receiver::Member(request.requester.0, request.requester.1);
        if !cx.push_answer(Outgoing { to: request.reply_to, receiver, message: message(request.request_nonce) }) {
            cx.counters.count_drop(DropReason::NoRoom);
        }
    }

    /// Sets the stage of a relay, and arms its timer for `until`.
    fn set_relay_stage(&mut self, cx: &mut Context, index: u32, stage: RelayStage, until: Instant) {
        if let Some(relay) = self.get_mut(index) {
            relay.stage = stage;
        }
        cx.arm(Timer::Relay(index), until);
    }

    /// Sends an early nack to the members that asked to ping the target at `slot`, after an ICMP port unreachable for
    /// it. Each of their pings causes such an error, so one call need not answer all of them.
    pub(super) fn nack_relays(&mut self, cx: &mut Context, slot: MemberSlot) {
        for _ in 0..NACKS_IN_CALL {
            let Some(index) = self.first_to(slot) else { return };
            if self.get(index).is_some_and(|r| r.stage != RelayStage::Nacked) {
                self.answer_requester(cx, index, |nonce| Message::Nack { nonce, reason: NackReason::Refused });
            }
            self.end_relay(cx, index);
        }
    }

    fn end_relay(&mut self, cx: &mut Context, index: u32) {
        self.end(index);
        cx.disarm(Timer::Relay(index));
    }
}

impl Members {
    /// Handles an ack of a target that this node has pinged for another member: sends an ack to that member.
    pub(in crate::members) fn on_relay_ack(&mut self, cx: &mut Context, slot: MemberSlot, index: u32, nonce: u32) {
        let now = cx.now();
        let Some(relay) =
            self.relays.get(index).filter(|r| r.request.target.0 == slot && self.relays.has_nonce(index, nonce))
        else {
            cx.counters.late_answers += 1;
            return;
        };
        let is_only_ping = relay.stage == RelayStage::FirstPing;
        let rtt = now.since(relay.request.began_at);
        self.note_ack(cx, slot, is_only_ping.then_some(rtt));
        self.relays.answer_requester(cx, index, |nonce| Message::Ack { nonce });
        self.relays.end_relay(cx, index);
    }

    /// Advances a ping for another member: pings again, then sends the nack, and ends when the requester stops waiting.
    pub(crate) fn on_relay_timer(&mut self, cx: &mut Context, index: u32) {
        let now = cx.now();
        let Some(relay) = self.relays.get(index).copied() else { return };
        let request = relay.request;
        match relay.stage {
            RelayStage::FirstPing => {
                if let (Some(nonce), Some(_)) = (self.relays.nonce(index), self.table.at(request.target.0)) {
                    cx.push(self.table.outgoing(request.target.0, Message::Ping { nonce }));
                }
                self.relays.set_relay_stage(
                    cx,
                    index,
                    RelayStage::LastPing,
                    request.began_at + request.budget.permille(NACK_AT_PERMILLE),
                );
            }
            RelayStage::LastPing => {
                if cx.params.helper_nacks {
                    self.relays
                        .answer_requester(cx, index, |nonce| Message::Nack { nonce, reason: NackReason::Silent });
                }
                self.relays.set_relay_stage(
                    cx,
                    index,
                    RelayStage::Nacked,
                    (request.began_at + request.budget).max(now),
                );
                self.check_zone_after_relay(cx, request.target.0);
            }
            RelayStage::Nacked => self.relays.end_relay(cx, index),
        }
    }
}
