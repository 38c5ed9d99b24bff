//! Selects the members to which this node forwards urgent rumors, urgent changes of keys, and single deaths and
//! departures at once (eager push).
//!
//! Every node computes its peers from the ids of the members that are up, so that the links of all nodes form one
//! connected graph. If the cluster has zones, each large zone has a graph of its own.
//!
//! With [fast suspicion](crate::members::probes::fast_watch), suspicions and refutations are forwarded along the same
//! [graph](super::push_graph) ([`FastPush`]).
//!
//! These datagrams come in addition to the queue of updates, and have a budget of their own. So they use up neither the
//! transmissions of an update, nor the budget that the next death needs.

use arrayvec::ArrayVec;

use super::push_graph::Ranks;
use super::queue::Form;
use crate::bounded::{MemberSlot, TokenBucket};
use crate::config::{DEGREE_MAX, FANOUT_MAX, Params};
use crate::context::{Context, EagerPeers, Message, Timer};
use crate::members::table::LOCAL_SLOT;
use crate::members::zones::bridges::Bridges;
use crate::members::{CLAIMS_BURST, Members};
use crate::types::{Instant, NodeId, Phase};
use crate::wire::{Kind, RawClaim, Writer};

/// The graph along which urgent data is forwarded.
#[derive(Debug)]
pub(crate) struct PushGraph {
    /// Grows whenever a member comes up, goes down or restarts.
    version: u32,
    ranks: Ranks,
    /// The ranks among the members of this node's zone. These are fewer, so half of the buckets are enough.
    ranks_in_zone: Ranks,
}

impl PushGraph {
    pub(crate) fn new(members: usize) -> Self {
        Self { version: 1, ranks: Ranks::new(members), ranks_in_zone: Ranks::new(members / 2) }
    }

    pub(crate) const fn memory_bytes(members: usize) -> usize {
        Ranks::memory_bytes(members) + Ranks::memory_bytes(members / 2)
    }

    /// Notes that a member has come up, has gone down, or has restarted while it counted as up.
    pub(crate) fn note_change(&mut self, id: NodeId, was_up: bool, is_up: bool) {
        self.ranks.note_change(id, was_up, is_up);
        self.version = self.version.wrapping_add(1);
    }

    /// Notes whether a member was and is up in this node's zone.
    pub(crate) fn note_change_in_zone(&mut self, id: NodeId, was_there: bool, is_there: bool) {
        self.ranks_in_zone.note_change(id, was_there, is_there);
    }

    /// Returns a number that changes whenever the peers for eager push may change.
    pub(crate) const fn version(&self) -> u32 {
        self.version
    }
}

/// New updates that this node has not pushed to other members yet. They wait in the queue of updates.
#[derive(Clone, Copy, Debug)]
struct UnpushedUpdates {
    /// The slot of the sender, which the push skips. `None` if the updates are this node's own, or have several
    /// senders.
    from: Option<MemberSlot>,
    /// Whether one of the updates says that a member is dead or has left.
    has_down_member: bool,
}

/// The updates that wait for their eager push, and the budget for such datagrams.
#[derive(Debug)]
pub(crate) struct PendingPush {
    unpushed: Option<UnpushedUpdates>,
    /// Whether any new update that was not pushed yet must also be forwarded to other zones.
    is_for_zones: bool,
    /// Whether a budget has held such an update back. Gossip stays in the zone, so the next round must include the bridges.
    is_held_for_zones: bool,
    /// The limit on datagrams that are sent only to spread claims, for example that a member is dead.
    budget: TokenBucket,
    /// The time until which `budget` is suspended, because a member has joined, left or refuted its death.
    unlimited_until: Instant,
}

impl PendingPush {
    pub(crate) fn new(params: &Params, now: Instant) -> Self {
        let budget = TokenBucket::new(params.claims_per_second, CLAIMS_BURST.saturating_mul(params.fanout as u32));
        Self { unpushed: None, is_for_zones: false, is_held_for_zones: false, budget, unlimited_until: now }
    }

    /// Whether any updates wait for their push.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.unpushed.is_some()
    }

    /// Notes a new update that the member at `from` has sent. `is_down` says whether it is a death or a departure.
    pub(super) fn note(&mut self, from: Option<MemberSlot>, is_down: bool) {
        let earlier = self.unpushed.unwrap_or(UnpushedUpdates { from, has_down_member: false });
        let from = if earlier.from == from { from } else { None };
        self.unpushed = Some(UnpushedUpdates { from, has_down_member: earlier.has_down_member || is_down });
    }

    /// Makes the next push go to the other zones too.
    pub(crate) const fn include_zones(&mut self) {
        self.is_for_zones = true;
    }

    /// Makes the next gossip round go to the other zones too.
    pub(super) const fn hold_for_zones(&mut self) {
        self.is_held_for_zones = true;
    }

    /// Returns whether updates for other zones wait for a gossip round, which now sends them.
    pub(crate) const fn take_held_for_zones(&mut self) -> bool {
        core::mem::replace(&mut self.is_held_for_zones, false)
    }

    pub(super) const fn suspend_budget(&mut self, until: Instant) {
        self.unlimited_until = until;
    }

    /// Drops the waiting push, because this node has left its cluster.
    pub(crate) const fn cancel(&mut self) {
        self.unpushed = None;
    }
}

/// Returns the ids and slots of the members in a range of ids that are up, this node included.
fn up_between(members: &Members, first: NodeId, last: NodeId) -> impl Iterator<Item = (NodeId, MemberSlot)> {
    let up = members.table.range(first, last).filter(|slot| *slot == LOCAL_SLOT || members.roster.is_up(*slot));
    up.map(|slot| (members.table.get(slot).id, slot))
}

impl Members {
    /// Returns the slots of the peers for eager push. Computes them again if the membership has changed.
    pub(crate) fn eager_peers(&self, cx: &mut Context) -> ArrayVec<MemberSlot, DEGREE_MAX> {
        if cx.eager.version != self.graph.version {
            let mut targets = [MemberSlot::NONE; DEGREE_MAX];
            let (me, fanout, zones) = (cx.me.id, cx.params.fanout, &self.zones);
            let mut peers = ArrayVec::new_const();
            if zones.uses_bridges() {
                // The members of this node's zone form a graph of their own, along which urgent data is forwarded.
                let in_own_zone = |first, last| up_between(self, first, last).filter(|(_, slot)| zones.is_own(*slot));
                let found = self.graph.ranks_in_zone.forward_targets(me, LOCAL_SLOT, fanout, &mut targets, in_own_zone);
                peers.extend(targets[..found].iter().copied());
            }
            if !zones.uses_bridges() || zones.ring().count(zones.near_groups()) > zones.own_len() {
                // Members in no large zone are reached along the graph of all members. If this node is in no large
                // zone, it uses only that graph.
                let up = |first, last| up_between(self, first, last);
                let found = self.graph.ranks.forward_targets(me, LOCAL_SLOT, fanout, &mut targets, up);
                let outsiders =
                    targets[..found].iter().filter(|slot| !zones.uses_bridges() || zones.is_near_outsider(**slot));
                let room = peers.remaining_capacity();
                peers.extend(outsiders.copied().take(room));
            }
            debug_assert!(!peers.contains(&LOCAL_SLOT), "a node forwards nothing to itself");
            cx.eager = EagerPeers { slots: peers, version: self.graph.version };
        }
        cx.eager.slots.clone()
    }

    /// Forwards new updates at once to a few peers, but not back to the member that sent them. Updates that other zones
    /// need are also sent to the members that forward for this node there. Updates that a budget holds back wait for
    /// the next gossip round.
    pub(crate) fn push_new_updates(&mut self, cx: &mut Context) {
        let now = cx.now();
        let Some(updates) = self.push.unpushed.take() else { return };
        if !cx.is_member() {
            return;
        }
        let peers = self.peers_for_push(cx, updates);
        let bridges = if core::mem::take(&mut self.push.is_for_zones) { self.bridges(cx) } else { Bridges::new() };
        for slot in peers.iter().chain(&bridges) {
            if cx.budgets.eager.covers(now, 1) && self.spend_on_updates(cx) && cx.budgets.eager.spend(now, 1) {
                cx.counters.eager_sends += 1;
                cx.push(self.table.outgoing(*slot, Message::Gossip { continues: false }));
            } else {
                cx.counters.eager_held += 1;
                self.push.is_held_for_zones |= bridges.contains(slot);
            }
        }
    }

    /// Chooses the peers to which new updates are forwarded.
    ///
    /// A single death or departure follows the [push graph](super::push_graph), which reaches all members. Four random
    /// peers would miss 2 % of them until the next gossip round. All other pushes go to random peers, because the
    /// tables of joining members differ too much to agree on a graph.
    fn peers_for_push(&mut self, cx: &mut Context, updates: UnpushedUpdates) -> ArrayVec<MemberSlot, FANOUT_MAX> {
        let is_not_sender = |slot: MemberSlot| Some(slot) != updates.from;
        if updates.has_down_member && self.can_use_graph(cx) {
            return self.eager_peers(cx).into_iter().filter(|slot| is_not_sender(*slot)).collect();
        }
        let mut peers = ArrayVec::from([MemberSlot::NONE; FANOUT_MAX]);
        let found = self.roster.sample(&mut cx.rng, &mut peers[..cx.params.fanout], is_not_sender);
        peers.truncate(found);
        peers
    }

    /// Whether the next push may follow the push graph. With a fanout of 1, the graph falls apart into pairs.
    ///
    /// The graph is used only if no other claim is queued, because a push carries all queued claims. In a mass failure,
    /// the same few peers would use up all their transmissions, and members whose senders in the graph have died would
    /// have to wait for anti-entropy.
    fn can_use_graph(&self, cx: &Context) -> bool {
        cx.params.fanout > 1 && self.gossip.waiting(Form::Claim) <= 1
    }

    /// Takes a token from the budget for datagrams that carry only updates. Returns `false` if there is none. So in a
    /// mass failure only the first few deaths are sent at once, and the others are batched.
    ///
    /// The budget does not apply while a join, a departure or the refutation of a death spreads. Nor does it apply
    /// while the claims fill whole datagrams, since delaying those gains nothing.
    pub(crate) fn spend_on_updates(&mut self, cx: &mut Context) -> bool {
        let now = cx.now();
        now < self.push.unlimited_until
            || self.gossip.waiting(Form::Profile) > 0
            || self.gossip.claims_together().is_some()
            || self.push.budget.spend(now, 1)
    }
}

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
    pub(crate) fn push_fast(&mut self, cx: &mut Context, slot: MemberSlot) {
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
    pub(crate) fn push_changed_members(&mut self, cx: &mut Context) {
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
