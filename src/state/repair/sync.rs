//! Detects that this node's state differs from a peer's. Each datagram header carries the sender's
//! [fingerprint](crate::state). If it differs from this node's for a while, the nodes begin a *comparison* (an
//! anti-entropy session) with their bucket sums.

use core::net::SocketAddr;

use super::forgotten_gaps::GapSearch;
use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Outgoing, Receiver, Sender};
use crate::events::Event;
use crate::members::Members;
use crate::members::zones::repair_lottery::RepairKind;
use crate::state::States;
use crate::types::{Instant, NodeId, Phase};
use crate::wire::{Header, RawStateSums, STATE_BUCKETS, StateBuckets, salted};

/// [`Event::Diverged`] is emitted each time that this many comparisons in succession have brought nothing new.
const REPORT_AFTER: u32 = 5;
/// The burst size of the repair budget is `repair_per_second` divided by this number.
const SAVED_PART: u32 = 10;
/// The wait before the next comparison doubles after each comparison that has brought nothing new, but at most this
/// many times (rule R27 in `docs/rules.md`).
const DOUBLINGS_MAX: u32 = 6;

/// The differences between this node's state and that of its peers, and the time of the next comparison.
#[derive(Debug)]
pub(in crate::state) struct SyncStatus {
    /// The time since which the fingerprints of all peers have differed from this node's. `None` if the last
    /// fingerprint that arrived was equal.
    differs_since: Option<Instant>,
    /// Like `differs_since`, but only for the predecessor in the probe ring.
    predecessor_differs_since: Option<Instant>,
    /// Like `differs_since`, but only for members in distant zones, and reset by each comparison with one of them.
    far_differs_since: Option<Instant>,
    /// The time at which a peer last had the same fingerprint as this node.
    pub(in crate::state) agreed_at: Instant,
    /// The time at which the last entry arrived that was already [settled](crate::state).
    pub(in crate::state) repaired_at: Instant,
    /// The number of comparisons in succession that have brought no new entry.
    fruitless: u32,
    /// A peer whose listing may have writes of another process with this node's name. This node has requested these
    /// writes from the peer, to find out whether they exist.
    pub namesake_witness: Option<MemberSlot>,
    /// The earliest time at which this node begins another comparison.
    next_comparison_at: Instant,
    /// The owner of a log that differed in the last comparison although both sides held it up to the same version.
    pub diverged_owner: Option<NodeId>,
    /// The [buckets](crate::state) that differ from those of the last peer that has sent its sums. This node lists
    /// their logs for it.
    pub differing_buckets: StateBuckets,
    gap_search: GapSearch,
}

impl SyncStatus {
    pub(in crate::state) fn new(now: Instant) -> Self {
        Self {
            differs_since: None,
            predecessor_differs_since: None,
            far_differs_since: None,
            agreed_at: now,
            repaired_at: now,
            next_comparison_at: now,
            fruitless: 0,
            namesake_witness: None,
            diverged_owner: None,
            differing_buckets: StateBuckets::default(),
            gap_search: GapSearch::new(now),
        }
    }

    /// Resets the backoff between comparisons, because new entries have arrived or a peer has the same fingerprint.
    pub(in crate::state) const fn reset_wait(&mut self) {
        self.fruitless = 0;
        self.diverged_owner = None;
    }

    /// Whether `peer` was asked for writes that another process may have made under this node's name. If so, forgets
    /// the request, so that only one answer is accepted.
    pub(in crate::state) fn take_namesake_witness(&mut self, peer: Option<MemberSlot>) -> bool {
        self.namesake_witness.take_if(|slot| Some(*slot) == peer).is_some()
    }
}

impl States {
    /// Compares the fingerprint in a peer's header with this node's. An entry [settles](crate::state) at the same age
    /// everywhere, so the fingerprints of healthy nodes differ only for moments. If a difference lasts for an eighth of
    /// the settle time, this node begins a comparison.
    ///
    /// An ack (`is_ack`) does not lead to a comparison. Otherwise both nodes would begin one at the same time.
    pub(crate) fn compare_state(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        header: &Header,
        is_ack: bool,
    ) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        if header.state == Header::part(self.root(), header.counter) {
            cx.differences.forget(FingerprintKind::State, || members.peer_at(slot));
            (self.sync.agreed_at, self.sync.differs_since) = (now, None);
            if members.probe_phase.is_predecessor(slot) {
                self.sync.predecessor_differs_since = None;
            }
            if self.sync.far_differs_since.is_some() && members.is_far(slot) {
                self.sync.far_differs_since = None;
            }
            self.end_pulling();
            self.sync.reset_wait();
            let _no_namesake = self.sync.take_namesake_witness(Some(slot));
            self.on_equal_fingerprint(cx, slot);
            if self.sync.gap_search.is_due(now) {
                let (times, gaps) = ((now, cx.params.probe_interval), &mut self.fetching.gaps);
                if self.sync.gap_search.step(times, &self.store, cx.me.id, slot, gaps) {
                    self.continue_fetching(cx, members);
                }
            }
        } else {
            self.on_other_fingerprint(cx, members, slot, (header.state, header.counter), is_ack);
        }
    }

    /// Does the work of [`Self::compare_state`] if the fingerprints differ. `theirs` and `counter` are from the header.
    fn on_other_fingerprint(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        (theirs, counter): (u16, u32),
        is_ack: bool,
    ) {
        let (now, peer) = (cx.now(), members.peer_at(slot));
        if is_ack {
            self.on_differing_ack(cx, members, slot);
        }
        let settle = members.settle_time();
        let stable = now.since(self.root_changed_at) >= settle / 2;
        let sync = &mut self.sync;
        let since = *sync.differs_since.get_or_insert(now);
        // Under constant writes the fingerprint is never stable. So also compare if no peer has agreed for a long time.
        // Members that lack the same entries agree with each other, so long disagreement with the predecessor or with
        // other zones is enough.
        let witness_differs_since = if members.is_far(slot) {
            *sync.far_differs_since.get_or_insert(now)
        } else if members.probe_phase.is_predecessor(slot) {
            *sync.predecessor_differs_since.get_or_insert(now)
        } else {
            now
        };
        let restless = now.since(sync.agreed_at.min(witness_differs_since)) >= settle * 4;
        // Datagrams from other zones are rare. Between two of them, this node receives equal fingerprints from members
        // of its own zone, and `differs_since` is reset. So do not wait until a difference from a member of another
        // zone has lasted.
        let lasts = members.is_far(slot) || now.since(since) >= settle / 8;
        // If only one of the two neighbours differs, the datagrams of the other one keep resetting `differs_since`. So
        // it is also enough if three successive pings from the predecessor differ.
        let predecessor_differs = members.probe_phase.is_predecessor(slot)
            && now.since(*sync.predecessor_differs_since.get_or_insert(now)) >= cx.params.probe_interval * 3 / 2;
        if !(stable || restless) || !(lasts || predecessor_differs) || now < sync.next_comparison_at {
            return;
        }
        let prints = FingerprintPair::from_16_bits(self.root(), theirs, counter);
        if !cx.differences.check_due(now, FingerprintKind::State, peer, &prints) {
            return;
        }
        self.begin_pulling(cx, members);
        if is_ack {
            return;
        }
        if !self.lottery.draw(cx.now(), &mut cx.rng, &members.zones, slot, RepairKind::State)
            || !cx.budgets.repair.spend(now, 1)
        {
            return;
        }
        cx.differences.note_comparison(now, FingerprintKind::State, peer, prints, settle / 2);
        let sync = &mut self.sync;
        sync.next_comparison_at = now + (settle / 2) * (1 << sync.fruitless.min(DOUBLINGS_MAX));
        sync.fruitless += 1;
        if members.is_far(slot) {
            sync.far_differs_since = None;
        }
        let (comparisons, owner) = (sync.fruitless, sync.diverged_owner);
        if comparisons % REPORT_AFTER == 0 {
            cx.emit(Event::Diverged { peer: members.table.get(slot).id, owner, comparisons });
        }
        self.begin_comparison(cx, members, slot);
    }

    /// Returns a short salted hash of the sum of each [bucket](crate::state). The salt is new each time, so a collision
    /// is unlikely to repeat.
    pub(crate) fn state_sums(&mut self, cx: &mut Context) -> RawStateSums {
        let salt = cx.rng.next_u32();
        let hash = |bucket| salted(self.store.bucket_sum(bucket), salt).into();
        RawStateSums { salt: salt.into(), marks: core::array::from_fn(hash) }
    }

    /// Answers a peer that has sent the sums of all its buckets. The answer lists this node's logs in those buckets
    /// whose sums differ.
    pub(crate) fn on_state_sums(&mut self, cx: &mut Context, members: &Members, sender: Sender, raw: &RawStateSums) {
        let now = cx.now();
        let Some(slot) = sender.slot.filter(|_| cx.phase() == Phase::Joined) else { return };
        self.postpone_comparison(members, now);
        cx.differences.note_comparison_by_peer(now, FingerprintKind::State, members.peer_at(slot));
        self.request_gap_from_owner(members, sender);
        let salt = raw.salt.get();
        let differs = |bucket: &usize| raw.marks[*bucket].get() != salted(self.store.bucket_sum(*bucket), salt);
        let mut differing = StateBuckets::default();
        (0..STATE_BUCKETS).filter(differs).for_each(|bucket| differing.add(bucket));
        if differing.count() > 0 {
            self.select_buckets(cx, differing);
            let message = Message::StateListing { first: NodeId::from_u64(0), back: false };
            self.push_listing(cx, sender.addr, sender.receiver(), message);
        }
    }

    /// Selects the buckets for the next listing. Those of a listing that is still queued stay selected, because its
    /// receiver takes all other buckets for equal.
    pub(super) fn select_buckets(&mut self, cx: &Context, mut buckets: StateBuckets) {
        let mut queued = (0..cx.outbox.len()).filter_map(|nth| cx.outbox.nth(nth));
        if queued.any(|outgoing| matches!(outgoing.message, Message::StateListing { .. })) {
            self.sync.differing_buckets.from(0).for_each(|bucket| buckets.add(bucket));
        }
        self.sync.differing_buckets = buckets;
    }

    /// Postpones this node's next comparison, because it is comparing its state with that of a peer now.
    pub(super) fn postpone_comparison(&mut self, members: &Members, now: Instant) {
        let pause = members.settle_time() / 2;
        let sync = &mut self.sync;
        sync.next_comparison_at = sync.next_comparison_at.max(now + pause);
    }

    /// Returns the part of the repair budget that a listing must leave for the pages after it: half of the burst size.
    pub(super) fn budget_for_pages(&self, cx: &Context) -> u32 {
        cx.params.repair_per_second / SAVED_PART / 2
    }

    /// Queues a message that lists logs of this node, if the repair budget permits it.
    pub(super) fn push_listing(&mut self, cx: &mut Context, to: SocketAddr, receiver: Receiver, message: Message) {
        let now = cx.now();
        let outgoing = Outgoing { to, receiver, message };
        let queued = cx.budgets.repair.spend(now, 1) && cx.push_answer(outgoing);
        cx.counters.budget_held += u64::from(!queued);
    }
}
