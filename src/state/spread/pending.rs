//! Tracks the changes that wait to be spread, and decides when to push or to pull them.
//!
//! [`Config::state_mode`](crate::Config::state_mode) says which of two nodes starts the transfer of a change: the
//! one that has it (push), or the one that lacks it (pull) (Demers et al., PODC 1987 §1.3 and §1.4).
//!
//! A node that pushes sends changes in its gossip rounds. A node that only pulls asks for them in its rounds, once its
//! fingerprint differs from that of another member. The request is a ping, because the ack has room for changes, and
//! its header shows whether the fingerprints are equal now. This ping does not serve failure detection: if no ack
//! comes, nobody is suspected.

use crate::bounded::{LogSlot, MemberSlot, TransmitQueue};
use crate::config::Sends;
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::state::store::{ENTRIES_MAX, STATE_PAGE_HEAD, Store};
use crate::types::{Class, Instant, Phase};
use crate::wire::{MAX_MAX_DATAGRAM, Mode, RawStatePage, STATE_ENTRY_MAX};

/// While the budget for eager pushes is spent, this node tries this many times per gossip interval to push urgent
/// changes.
const PUSH_TRIES_PER_INTERVAL: u32 = 16;

/// Urgent changes that wait to be pushed, and the member that they came from.
#[derive(Clone, Copy, Debug)]
struct UrgentPush {
    /// The member that sent all of the changes. `None` if there is no such member: this node wrote some of them, or
    /// they came from several members.
    from: Option<MemberSlot>,
}

/// The maximum number of logs with entries in one datagram. Each log needs a page of its own.
const LOGS_IN_A_DATAGRAM: usize = MAX_MAX_DATAGRAM / size_of::<RawStatePage>();

/// The changes that wait for gossip rounds or for the eager push.
#[derive(Debug)]
pub(crate) struct Gossip {
    /// The logs with entries that gossip rounds still have to send. Each log waits in the urgency class of the most
    /// urgent entry that was added since it began to wait.
    pub(super) queue: TransmitQueue<{ Class::ALL.len() }, LogSlot>,
    /// The number of the current burst. A burst is one datagram, or several that are sent in succession to the same
    /// peer.
    pub(super) burst: u32,
    /// `Some` while urgent changes wait for the eager push.
    urgent_push: Option<UrgentPush>,
    /// The time since which a rate limit has kept this node from pushing its urgent changes.
    push_held_since: Option<Instant>,
    /// The number of further gossip rounds in which this node asks other members for changes. Used only if this node
    /// pulls changes and does not push any.
    pull_rounds_left: u32,
    /// Whether a long entry has not fitted beside the other content of a datagram since the last gossip round.
    pub(super) needs_own_datagram: bool,
}

impl Gossip {
    pub fn new(logs: usize) -> Self {
        let queue = TransmitQueue::new(logs, LOGS_IN_A_DATAGRAM);
        Self {
            queue,
            burst: 0,
            urgent_push: None,
            push_held_since: None,
            pull_rounds_left: 0,
            needs_own_datagram: false,
        }
    }

    pub fn memory_bytes(logs: usize) -> usize {
        TransmitQueue::<{ Class::ALL.len() }>::memory_bytes(logs, LOGS_IN_A_DATAGRAM)
    }

    /// Stops sending a log.
    pub fn remove(&mut self, log: LogSlot) {
        self.queue.remove(log);
    }

    /// Notes an urgent change for the eager push. `from` is the member that has sent it, if any.
    pub(super) fn note_urgent(&mut self, from: Option<MemberSlot>) {
        let has_others = self.urgent_push.is_some_and(|push| push.from != from);
        self.urgent_push = Some(UrgentPush { from: if has_others { None } else { from } });
    }

    /// Whether urgent changes wait for the eager push.
    pub(super) const fn has_urgent(&self) -> bool {
        self.urgent_push.is_some()
    }

    /// Queues a log for gossip rounds, as if it had not been sent before. If the log already waits in a more urgent
    /// class, it stays in that class.
    pub fn add(&mut self, log: LogSlot, class: Class) {
        let class = class as usize;
        let class = self.queue.status(log).map_or(class, |(other, _)| other.min(class));
        self.queue.put(log, class, 0);
    }

    /// Whether there are changes to send in gossip rounds, and this node sends changes unasked.
    pub fn has_any(&self, cx: &Context) -> bool {
        cx.params.state_mode.pushes() && !self.queue.is_empty()
    }

    /// Whether there are changes to send that are not yet in the datagrams to the current peer (the burst).
    pub fn has_more(&self, cx: &Context) -> bool {
        cx.params.state_mode.pushes() && Class::ALL.iter().any(|class| self.queue.least_sent(*class as usize).is_some())
    }

    /// Begins a burst: one datagram, or several in succession to the same peer.
    pub fn begin_burst(&mut self) {
        self.queue.begin_burst();
        self.burst = self.burst.wrapping_add(1);
    }

    /// Returns the number of datagrams that the next round needs for long entries, beyond [`Self::bytes_to_send`].
    pub fn take_extra_datagrams(&mut self) -> usize {
        core::mem::take(&mut self.needs_own_datagram).into()
    }

    /// Estimates the bytes that gossip rounds have to send: all unsettled entries, and a page head for each queued log.
    pub fn bytes_to_send(&self, cx: &Context, store: &Store) -> usize {
        if !self.has_any(cx) {
            return 0;
        }
        let mean_len = store.bytes_used().div_ceil(store.len().max(1) as usize);
        let logs: u32 = Class::ALL.iter().map(|class| self.queue.waiting(*class as usize)).sum();
        let heads = logs as usize * STATE_PAGE_HEAD;
        heads + store.settling_count().max(logs) as usize * (STATE_ENTRY_MAX + mean_len)
    }

    /// Whether there are changes to send, and a datagram with this message may contain them. A node that only pulls
    /// adds changes only to its answers.
    pub fn may_add_to(&self, cx: &Context, message: Message) -> bool {
        (cx.params.state_mode.pushes() || message.is_answer()) && !self.queue.is_empty()
    }

    /// Whether this node asks for changes in its gossip rounds. With [`Sends::Endless`], it does so even if no
    /// fingerprint differs.
    pub fn pulls(&self, cx: &Context) -> bool {
        let endless = cx.params.sends == Sends::Endless;
        cx.phase() == Phase::Joined && cx.params.state_mode.pulls() && (endless || self.pull_rounds_left > 0)
    }

    /// Asks some members for changes in a gossip round.
    pub fn pull_from(&mut self, cx: &mut Context, members: &Members, peers: &[MemberSlot]) {
        self.pull_rounds_left = self.pull_rounds_left.saturating_sub(1);
        for slot in peers {
            cx.counters.state_asks += 1;
            cx.push(members.table.outgoing(*slot, Message::PingForUpdates));
        }
    }

    /// If this node only pulls, makes it ask for changes in its next gossip rounds, because its fingerprint differs
    /// from that of a peer. It asks in `sends` rounds, as many as a node that pushes would use to send a change.
    pub fn begin_pulling(&mut self, cx: &mut Context, sends: u32) {
        if cx.params.state_mode == Mode::Pull {
            self.pull_rounds_left = sends;
            cx.arm_gossip_round();
        }
    }

    /// Stops asking for changes, because a peer has the same fingerprint.
    pub const fn end_pulling(&mut self) {
        self.pull_rounds_left = 0;
    }

    /// Sends urgent changes at once to a few selected peers (eager push), but not back to the member that they came
    /// from. If the budget for eager pushes does not suffice, the changes wait, together with those that arrive
    /// meanwhile. So if a key is written again and again, only its latest value is sent. Changes that have waited for
    /// one gossip interval are pushed to as many peers as the budget permits. The other peers get them by gossip
    /// rounds.
    pub fn push_urgent(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let Some(UrgentPush { from }) = self.urgent_push.take() else { return };
        if !cx.is_member() || !cx.params.state_mode.pushes() {
            return;
        }
        let peers = members.eager_peers(cx);
        let since = *self.push_held_since.get_or_insert(now);
        let interval = cx.params.gossip_interval;
        let waits = cx.params.eager_per_second > 0 && now.since(since) < interval;
        if waits && !cx.budgets.eager.covers(now, peers.len() as u32) {
            self.urgent_push = Some(UrgentPush { from });
            cx.arm_earlier(Timer::StatePush, now + interval / PUSH_TRIES_PER_INTERVAL);
            return;
        }
        self.push_held_since = None;
        for slot in peers {
            if Some(slot) == from {
                continue;
            }
            if cx.budgets.eager.spend(now, 1) {
                cx.counters.state_pushed += 1;
                cx.push(members.table.outgoing(slot, Message::UrgentState));
            } else {
                cx.counters.eager_held += 1;
            }
        }
    }

    /// Makes gossip rounds send the last page of a log, as if it had not been sent before. Its receivers request the rest.
    pub fn add_again(&mut self, store: &mut Store, log: LogSlot) {
        let mut next = store.entries_back_from(store.last_up_to(log, u64::MAX)).take(ENTRIES_MAX).last();
        while let Some(slot) = next {
            next = store.next_in_log(slot);
            store.get_mut(slot).sends = 0;
            store.gossip_from(slot);
            self.add(log, store.get(slot).nature().class);
        }
    }

    /// Queues the changes of a log for gossip rounds. While versions of the log were missing here, gossip rounds sent
    /// nothing of it.
    pub fn resume(&mut self, store: &Store, log: LogSlot) {
        if let (Some(slot), None) = (store.entries_to_gossip(log).next(), self.queue.status(log)) {
            let class = store.get(slot).nature().class;
            self.queue.put(log, class as usize, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_skips_a_member_only_if_it_has_sent_all_changes() {
        let (one, other) = (Some(MemberSlot::new(1)), Some(MemberSlot::new(2)));
        let cases =
            [(one, one, "it has sent both"), (other, None, "it lacks the second"), (None, None, "this node wrote")];
        for (second, skipped, reason) in cases {
            let mut gossip = Gossip::new(4);
            gossip.note_urgent(one);
            gossip.note_urgent(second);
            assert_eq!(gossip.urgent_push.map(|push| push.from), Some(skipped), "{reason}");
        }
    }
}
