//! Sends this node's own writes to the other zones. (`rumors/spread/eager_push.rs` does the same for its rumors.)
//!
//! A *bridge* is a member of another zone that spreads this node's writes there. A node has two in each other zone. It
//! replaces a bridge that does not answer, and sends the new one a digest of its own rumors. It also resends its latest
//! writes, if its share of the link permits that.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Message, Timer};
use crate::node::Node;
use crate::state::Stamp;
use crate::types::Span;
use crate::wire::StateWant;

/// Writes are sent to other zones at most this many times in a gossip interval. Writes in between are batched.
const SENDS_IN_INTERVAL: u32 = 16;
/// With many zones, batches are rarer, so that they take at most `datagrams_per_second` divided by this number.
/// There is still one in each gossip interval.
const BUDGET_PART: u32 = 4;
/// When a member that relays writes into another zone has failed, this node resends at least this many of its last
/// writes to that zone.
const LAST_WRITES: u64 = 8;
/// The number of write logs from which [`LAST_WRITES`] are resent: that of this node's own keys, and its latest two for
/// shared keys.
const LAST_LOGS: usize = 3;

impl Node {
    /// Sends this node's new writes to the members that relay them into other zones (its *bridges*). If the last batch
    /// was too recent, arms a timer instead.
    pub(super) fn send_writes_to_bridges(&mut self) {
        let now = self.cx.now();
        if !self.members.zones.uses_bridges() || !self.cx.is_member() {
            self.states.own_writes.unsent.clear();
            return;
        }
        if now < self.states.own_writes.send_at {
            self.cx.arm_earlier(Timer::StatePush, self.states.own_writes.send_at);
            return;
        }
        let mut bridges = self.members.bridges(&self.cx);
        if bridges.len() as u32 >= self.cx.params.limits.probes {
            // Not all can be checked at once, so they take turns.
            let first = self.cx.rng.below(bridges.len() as u32);
            bridges.rotate_left(first as usize);
        }
        let datagrams = (bridges.len() * self.states.own_writes.unsent.len()) as u32;
        let within_budget = Span::secs(1) * (datagrams * BUDGET_PART) / self.cx.params.datagrams_per_second;
        let interval = self.cx.params.gossip_interval;
        self.states.own_writes.send_at = now + within_budget.clamp(interval / SENDS_IN_INTERVAL, interval);
        for want in core::mem::take(&mut self.states.own_writes.unsent) {
            self.send_writes(&bridges, want);
        }
    }

    /// Sends the writes that `want` selects to the given members, which relay them into their zones.
    fn send_writes(&mut self, bridges: &[MemberSlot], want: StateWant) {
        for slot in bridges.iter().copied() {
            self.cx.push(self.members.table.outgoing(slot, Message::OwnWrites { want }));
            self.members.check_bridge(&mut self.cx, slot);
        }
    }

    /// Chooses anew the members that relay this node's data into a zone, after one did not answer. Sends them a digest
    /// of this node's own rumors. Also sends its last writes, unless this node has used up its share of the link.
    pub(crate) fn replace_lost_bridges(&mut self) {
        let mut bridges = self.members.bridges_after_a_loss(&self.cx);
        if bridges.is_empty() || !self.cx.is_member() {
            return;
        }
        for slot in bridges.iter().copied() {
            self.cx.push(self.members.table.outgoing(slot, Message::OwnDigest));
        }
        // A relay behind a slow link is often silent because the link is full, and more copies would add to the load.
        // If the relay has died, the zone's other relay or anti-entropy delivers the writes.
        bridges.retain(|slot| self.members.zones.is_idle(self.cx.now(), *slot));
        let logs: ArrayVec<Stamp, LAST_LOGS> =
            self.states.writers.last_writes(&self.cx, &self.members, &self.states.store).take(LAST_LOGS).collect();
        for Stamp { owner, life: generation, version } in logs {
            self.send_writes(
                &bridges,
                StateWant { owner, life: generation, after: version.saturating_sub(LAST_WRITES) },
            );
        }
    }
}
