//! Sends pings for other members: the indirect probes of SWIM.
//!
//! If the target acks the ping, this node sends an ack to the member that requested the ping. Otherwise it sends a
//! nack, early enough to arrive while that member still waits (M1 in `CONTRIBUTING.md`).

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::nonce;
use crate::bounded::{MemberSlot, SlotSet, Tree, boxed_slice};
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{BootId, DropReason, Instant, Span};
use crate::wire::{NackReason, RawPingRequest};

/// The time at which a helper sends its nack, in thousandths of the requester's timeout. Lifeguard uses 80 %, but the
/// nack also needs time to travel back. memberlist sends its nacks at 100 %, and they arrive too late to count.
const NACK_AT_PERMILLE: u64 = 700;
/// The time at which the target is pinged again, in thousandths of the time for which the requester waits.
const SECOND_PING_AT_PERMILLE: u64 = 350;
/// The greatest number of relays that one error of the socket ends.
const NACKS_IN_CALL: u32 = 64;

const _: () = assert!(SECOND_PING_AT_PERMILLE < NACK_AT_PERMILLE && NACK_AT_PERMILLE < 1_000);

impl Members {
    /// Handles an ack of a target that this node has pinged for another member: sends an ack to that member.
    pub(crate) fn on_relay_ack(&mut self, cx: &mut Context, slot: MemberSlot, index: u32, nonce: u32) {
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
                if let Some(nonce) = self.relays.nonce(index)
                    && self.table.at(request.target.0).is_some()
                {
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

/// A ping that another member has requested.
#[derive(Clone, Copy, Debug)]
pub struct RelayRequest {
    /// The slot and the boot id of the member that requested the ping.
    pub requester: (MemberSlot, BootId),
    /// The address from which the request came. The answer goes there.
    pub reply_to: SocketAddr,
    /// The nonce of the request.
    pub request_nonce: u32,
    /// The slot and the boot id of the target.
    pub target: (MemberSlot, BootId),
    /// The time at which the ping left.
    pub began_at: Instant,
    /// The time for which the requester waits for the result.
    pub budget: Span,
}

/// The progress of a [`Relay`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayStage {
    /// The first ping was sent. A second one follows if no ack comes.
    FirstPing,
    /// The last ping was sent. After two pings an ack is ambiguous, and gives no round-trip sample.
    LastPing,
    /// The target has not answered in time, so a nack was sent to the requester, unless `helper_nacks` is off. If an
    /// ack arrives later, this node still passes it on.
    Nacked,
}

/// A ping that this node sends on behalf of another member, and that waits for its ack.
#[derive(Clone, Copy, Debug)]
pub struct Relay {
    /// The request that this node carries out.
    pub request: RelayRequest,
    /// The progress of the ping.
    pub stage: RelayStage,
    sequence: u32,
    in_use: bool,
}

/// The pings that this node has sent for other members, and that are not acked yet.
#[derive(Debug)]
pub struct Relays {
    relays: Box<[Relay]>,
    used_count: u32,
    sequence: u32,
    free: SlotSet,
    /// The relays in use, ordered by the slot of their target and then by their index.
    by_target: Tree,
}

const FREE: Relay = Relay {
    request: RelayRequest {
        requester: (MemberSlot::FIRST, BootId::from_u64(0)),
        reply_to: SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0),
        request_nonce: 0,
        target: (MemberSlot::FIRST, BootId::from_u64(0)),
        began_at: Instant::ZERO,
        budget: Span::ZERO,
    },
    stage: RelayStage::FirstPing,
    sequence: 0,
    in_use: false,
};

impl Relays {
    /// Creates an empty list with room for `relays` pings for other members, at most 4,096.
    #[must_use]
    pub fn new(relays: usize) -> Self {
        assert!(relays <= 4_096, "a nonce has 12 bits for the index");
        let mut free = SlotSet::new(relays);
        free.insert_below(relays);
        Self { relays: boxed_slice(relays, FREE), used_count: 0, sequence: 0, free, by_target: Tree::new(relays) }
    }

    /// Returns the number of bytes that [`Relays::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(relays: usize) -> usize {
        relays * size_of::<Relay>() + SlotSet::memory_bytes(relays) + Tree::memory_bytes(relays)
    }

    /// Returns the number of pings that this node has sent for other members, and that are not acked yet.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.used_count
    }

    /// Records a ping for another member. Returns its index and the nonce of its ping, or `None` if the list is full.
    pub fn begin(&mut self, request: RelayRequest) -> Option<(u32, u32)> {
        let index = self.free.pop()?;
        self.sequence = self.sequence.wrapping_add(1) & 0x7_ffff;
        self.relays[index as usize] =
            Relay { request, sequence: self.sequence, in_use: true, stage: RelayStage::FirstPing };
        self.used_count += 1;
        let place = |index: u32| (self.relays[index as usize].request.target.0, index);
        self.by_target.insert(index, |other| place(other) < place(index));
        Some((index, nonce::relay(self.sequence, index)))
    }

    /// Returns the index of a relay whose target is at a slot.
    #[must_use]
    pub fn first_to(&self, target: MemberSlot) -> Option<u32> {
        let target_of = |index: u32| self.relays[index as usize].request.target.0;
        self.by_target.partition_point(|index| target_of(index) < target).filter(|index| target_of(*index) == target)
    }

    /// Returns the relay at an index, if one waits there for an ack.
    #[must_use]
    pub fn get(&self, index: u32) -> Option<&Relay> {
        self.relays.get(index as usize).filter(|r| r.in_use)
    }

    /// Returns a mutable reference to the relay at an index, if one waits there for an ack.
    pub fn get_mut(&mut self, index: u32) -> Option<&mut Relay> {
        self.relays.get_mut(index as usize).filter(|r| r.in_use)
    }

    /// Whether the relay at an index has this nonce.
    #[must_use]
    pub fn has_nonce(&self, index: u32, nonce: u32) -> bool {
        self.nonce(index) == Some(nonce)
    }

    /// Returns the nonce of the relay at an index.
    #[must_use]
    pub fn nonce(&self, index: u32) -> Option<u32> {
        self.get(index).map(|r| nonce::relay(r.sequence, index))
    }

    /// Ends the ping for another member that is recorded at an index.
    pub fn end(&mut self, index: u32) {
        if let Some(relay) = self.get_mut(index) {
            relay.in_use = false;
            self.used_count -= 1;
            self.free.insert(index);
            self.by_target.remove(index);
        }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_refuses_relays() {
        let mut relays = Relays::new(3);
        let indices: Vec<_> = (0..4).map(|_| relays.begin(FREE.request).map(|(p, _)| p)).collect();
        assert_eq!(indices, [Some(0), Some(1), Some(2), None]);
        relays.end(1);
        relays.end(1);
        assert_eq!(relays.len(), 2);
        let (index, nonce) = relays.begin(FREE.request).expect("the freed record");
        assert_eq!(index, 1);
        assert!(relays.has_nonce(1, nonce) && !relays.has_nonce(1, nonce ^ (1 << 20)) && !relays.has_nonce(2, nonce));
    }

    #[test]
    fn relays_are_found_by_their_target() {
        let mut relays = Relays::new(4);
        for slot in [7, 3, 7, 5].map(MemberSlot::new) {
            relays.begin(RelayRequest { target: (slot, BootId::from_u64(1)), ..FREE.request }).expect("room");
        }
        let first = |relays: &Relays| [3, 4, 5, 7].map(|slot| relays.first_to(MemberSlot::new(slot)));
        assert_eq!(first(&relays), [Some(1), None, Some(3), Some(0)]);
        [0, 3].into_iter().for_each(|index| relays.end(index));
        assert_eq!(first(&relays), [Some(1), None, None, Some(2)]);
    }
}
