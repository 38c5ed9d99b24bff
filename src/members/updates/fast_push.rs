//! Forwards suspicions and refutations at once along the [push graph](super::push_graph), if the node has
//! [fast suspicion](crate::members::probes::fast_watch).
//!
//! These datagrams come in addition to the queue of updates, and have a budget of their own. So they use up neither the
//! transmissions of an update, nor the budget that the next death needs.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, TokenBucket};
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::types::Phase;
use crate::wire::{Kind, RawClaim, Writer};

/// The most claims in one push. Further ones spread only as they do without fast suspicion.
const CLAIMS_MAX: usize = 32;
/// The number of pushes a second. Each is one datagram to each peer. Claims that exceed it wait for the next push.
const PUSHES_PER_SECOND: u32 = 20;
/// The number of pushes that may follow each other at once.
const PUSHES_AT_ONCE: u32 = 8;

/// The members whose claims this node forwards at once.
#[derive(Debug)]
pub(crate) struct FastPush {
    /// The members that have changed since the last push.
    waiting: ArrayVec<MemberSlot, CLAIMS_MAX>,
    /// The members of the last push, whose datagrams may still be in the outbox.
    pushed: ArrayVec<MemberSlot, CLAIMS_MAX>,
    budget: TokenBucket,
}

impl FastPush {
    pub(crate) fn new() -> Self {
        let budget = TokenBucket::new(PUSHES_PER_SECOND, PUSHES_AT_ONCE);
        Self { waiting: ArrayVec::new(), pushed: ArrayVec::new(), budget }
    }
}

impl Members {
    /// Notes that a member is suspected or has refuted, so that its claim is forwarded. The push is left to a timer that
    /// is due at once, so that all changes of the datagrams in the socket leave together.
    pub(in crate::members) fn push_fast(&mut self, cx: &mut Context, slot: MemberSlot) {
        if cx.params.fast.is_none() || cx.phase() != Phase::Joined || self.zones.is_far(slot) {
            return;
        }
        let waiting = &mut self.fast_push.waiting;
        if !waiting.contains(&slot) && !waiting.is_full() {
            waiting.push(slot);
        }
        cx.arm_earlier(Timer::FastWatch, cx.now());
    }

    /// Queues a datagram with the claims that wait for each peer in the graph, if the budgets permit it.
    pub(in crate::members) fn push_changed_members(&mut self, cx: &mut Context) {
        let push = &mut self.fast_push;
        if push.waiting.is_empty() || !cx.has_spare_outbox() || !cx.has_budget() || !push.budget.spend(cx.now(), 1) {
            return;
        }
        push.pushed = push.waiting.take();
        for slot in self.eager_peers(cx) {
            cx.counters.fast_pushes += 1;
            cx.push(self.table.outgoing(slot, Message::FastClaims));
        }
    }

    /// Writes the claims of the last push. A member that has gone down meanwhile is left to the queue of updates.
    pub(crate) fn write_fast_claims(&self, cx: &mut Context, writer: &mut Writer<'_>) {
        for slot in &self.fast_push.pushed {
            if self.table.at(*slot).is_some_and(|member| member.state.is_up()) {
                cx.put(writer, Kind::Claims, &RawClaim::new(&self.claim_to_send(*slot, 0)));
            }
        }
    }
}
