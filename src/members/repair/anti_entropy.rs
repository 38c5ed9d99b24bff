//! Compares the member table of this node with those of others, and repairs the differences.
//!
//! The header of every datagram contains a fingerprint of the sender's table. The ids of members are divided into
//! ranges, called buckets, and each bucket has a sum over its members. If two fingerprints differ for long, one node
//! sends the sums of all buckets. The other node answers with listings of the buckets whose sums differ. A listing
//! contains a claim about each member in a range of ids. Then each node sends the profiles that the other one lacks.
//!
//! [`Repair`] decides when to compare, and [`ProfileExchange`] carries out the exchange that follows.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Outgoing, Sender, Timer};
use crate::members::probes::timing::ProbePhase;
use crate::members::suspicion::records::Suspicions;
use crate::members::table::{Fingerprint, Groups, Roster, Table};
use crate::members::zones::Zones;
use crate::members::zones::link_budget::{RepairKind, RepairLottery};
use crate::types::{BootId, Instant, NodeId, Phase, Span};
use crate::wire::{BUCKETS, Kind, Listing, RawSums, RawWant, SECTION_HEADER, Writer, bucket_range};

/// In a *surge*, many members begin a new generation in a short time, for instance because a cluster starts. This node
/// then compares tables without waiting for a lasting difference. A surge has more than this many new generations.
const SURGE_MIN: u32 = 4;
/// Member tables are compared early only if more than one in this many up members has just joined or restarted.
const SURGE_SHARE: u32 = 8;
/// The early comparisons of member tables end when at most one in this many up members has joined or restarted since
/// the last comparison. That rate is normal in a large cluster, and gossip alone handles it.
const CALM_SHARE: u32 = 64;
/// The number of comparisons with random peers after a wave of joins or restarts. One is not enough, because that peer
/// may lack the same updates as this node.
const CALM_COMPARISONS: u32 = 2;

const _: () = assert!(SURGE_SHARE < CALM_SHARE, "the comparisons end at a lower rate than they begin");

/// A peer whose differences are tracked separately. A group that lacks the same update agrees internally, but at least
/// one of its members hears from such a peer outside the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Witness {
    /// The predecessor in the ring.
    Predecessor = 0,
    /// Any member of another large zone.
    Far = 1,
}

impl Witness {
    /// Returns the kind of witness that the member at a slot is, if any.
    pub(super) fn at(zones: &Zones, phase: &ProbePhase, slot: MemberSlot) -> Option<Self> {
        if zones.is_far(slot) { Some(Self::Far) } else { phase.is_predecessor(slot).then_some(Self::Predecessor) }
    }
}

/// The progress of comparing this node's member table with those of others, and of repairing the differences.
#[derive(Debug)]
pub(crate) struct Repair {
    /// The time since which the fingerprints of peers have differed from this node's. `None` if the last peer agreed,
    /// or if this node's fingerprint is not stable.
    differs_since: Option<Instant>,
    /// The last pair of fingerprints that differed, and the time at which this node first saw this pair.
    last_difference: Option<(FingerprintPair, Instant)>,
    /// The last time at which a peer had the same fingerprint as this node.
    agreed_at: Instant,
    /// Since when the fingerprint of each [`Witness`] has differed without a comparison of the tables.
    witness_differs_since: [Option<Instant>; 2],
    /// The time before which this node does not begin another repair of its member table.
    not_before: Instant,
    /// The number of members that have begun a new generation since the last comparison by
    /// [`Self::on_catch_up_timer`].
    new_generations: u32,
    /// The number of comparisons of member tables that remain after a wave of joins or restarts.
    calm_comparisons: u32,
    lottery: RepairLottery,
}

impl Repair {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            differs_since: None,
            last_difference: None,
            agreed_at: now,
            witness_differs_since: [None; 2],
            not_before: now,
            new_generations: 0,
            calm_comparisons: 0,
            lottery: RepairLottery::new(),
        }
    }

    /// Notes that a peer's fingerprint differs from this node's, and returns since when the difference has lasted.
    ///
    /// A difference lasts while all peers differ, or while the same differing fingerprint recurs, even if other peers
    /// agree in between. A quiet node hears little but its two ring neighbours, and one may lack the same update.
    fn note_difference(&mut self, now: Instant, fingerprints: FingerprintPair) -> Instant {
        let same = self.last_difference.filter(|(last, _)| *last == fingerprints);
        let (_, first_seen) = *self.last_difference.insert(same.unwrap_or((fingerprints, now)));
        first_seen.min(*self.differs_since.get_or_insert(now))
    }

    /// Notes that a peer has the same fingerprint as this node.
    pub(super) fn note_agreement(&mut self, now: Instant, witness: impl FnOnce() -> Option<Witness>) {
        (self.agreed_at, self.differs_since) = (now, None);
        if self.witness_differs_since != [None; 2] {
            self.forget_difference_of(witness());
        }
    }

    fn forget_difference_of(&mut self, witness: Option<Witness>) {
        if let Some(witness) = witness {
            self.witness_differs_since[witness as usize] = None;
        }
    }

    /// Notes that a peer has another fingerprint than this node. Returns whether a comparison of the tables is due.
    ///
    /// Updates that are still spreading make healthy nodes differ too. So a repair usually begins only if this node's
    /// fingerprint has been stable, and different from the peers', for the settle time.
    pub(super) fn is_due(
        &mut self,
        now: Instant,
        settle: Span,
        stable_since: Option<Instant>,
        fingerprints: FingerprintPair,
        witness: Option<Witness>,
    ) -> bool {
        // Under constant churn the fingerprint is never stable. So compare anyway if no peer has agreed for long, or if
        // the ring predecessor or a far member has differed for as long.
        let witness_since = witness.map_or(now, |kind| *self.witness_differs_since[kind as usize].get_or_insert(now));
        let is_overdue = now.since(witness_since) > settle * 10;
        let has_not_agreed_for_long = is_overdue || now.since(self.agreed_at) > settle * 10;
        let is_stable = stable_since.is_some_and(|since| now.since(since) >= settle);
        if !is_stable {
            self.last_difference = None;
        }
        if !is_stable && !has_not_agreed_for_long {
            self.differs_since = None;
            return false;
        }
        // Datagrams from another zone are rare, so a difference from a member there need not last before it is
        // repaired.
        let since = if witness == Some(Witness::Far) { now - settle } else { self.note_difference(now, fingerprints) };
        (now.since(since) >= settle || is_overdue) && now >= self.not_before
    }

    /// Begins a comparison that is due, unless the backoff for the peer, the lottery or the budget forbids it.
    pub(super) fn try_begin(
        &mut self,
        cx: &mut Context,
        zones: &Zones,
        settle: Span,
        peer: (MemberSlot, BootId),
        fingerprints: FingerprintPair,
        witness: Option<Witness>,
    ) -> bool {
        let (now, (slot, _)) = (cx.now(), peer);
        debug_assert!(now >= self.not_before, "comparisons are a settle time apart");
        let begins = cx.differences.check_due(now, FingerprintKind::Members, peer, &fingerprints)
            && self.lottery.draw(now, &mut cx.rng, zones, slot, RepairKind::Members)
            && cx.budgets.repair.spend(now, 1);
        if begins {
            self.not_before = now + settle;
            self.forget_difference_of(witness);
            cx.differences.note_comparison(now, FingerprintKind::Members, peer, fingerprints, settle);
            cx.counters.repairs_begun += 1;
        }
        begins
    }

    /// Notes that a member has begun a new generation. If many do so at once, schedules comparisons with other members.
    ///
    /// This happens when a cluster starts or a partition heals. Some updates may then be sent for the last time before
    /// all members can receive them. The comparisons find those that this node lacks.
    pub(crate) fn note_new_generation(&mut self, cx: &mut Context, roster: &Roster, settle: Span) {
        self.new_generations += 1;
        if self.new_generations > SURGE_MIN.max(roster.up_count() / SURGE_SHARE) && cx.phase() == Phase::Joined {
            self.compare_tables_soon(cx, settle);
        }
    }

    /// Compares the member table with those of a few peers, without waiting for a lasting difference.
    pub(crate) fn compare_tables_soon(&mut self, cx: &mut Context, settle: Span) {
        self.calm_comparisons = CALM_COMPARISONS;
        cx.arm_earlier(Timer::CatchUp, cx.now() + settle / 2);
    }

    /// Compares the member table with a random peer's. Repeats while many members join or restart, and a few times
    /// after.
    pub(crate) fn on_catch_up_timer(&mut self, cx: &mut Context, table: &Table, roster: &Roster, settle: Span) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        if self.new_generations <= roster.up_count() / CALM_SHARE {
            let Some(left) = self.calm_comparisons.checked_sub(1) else { return };
            self.calm_comparisons = left;
        }
        self.new_generations = 0;
        let again = now + settle / 2;
        cx.arm(Timer::CatchUp, again);
        let mut peer = [MemberSlot::NONE];
        if roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 && cx.budgets.repair.spend(now, 1) {
            cx.counters.repairs_begun += 1;
            cx.push(table.outgoing(peer[0], Message::Sums));
        }
    }
}

/// The maximum number of ranges of buckets that are listed in the answer to one message with sums.
const RANGES_MAX: usize = 32;
/// The maximum number of profiles to request at once, and to send at once.
const PROFILES_MAX: usize = 128;

/// The profiles that this node is about to request from a peer, and to send to it.
#[derive(Debug)]
pub(crate) struct ProfileExchange {
    /// The ids of the members whose profiles are to be requested from the sender of the current datagram.
    wanted: Vec<NodeId>,
    /// Whether the current datagram has claims about unknown members. Their ids are in `wanted`.
    lacks_subject: bool,
    /// The slots of members whose profiles are to be sent to the peer that lacks them.
    to_send: Vec<MemberSlot>,
}

impl ProfileExchange {
    pub const MEMORY_BYTES: usize = PROFILES_MAX * (size_of::<NodeId>() + size_of::<MemberSlot>());

    pub(crate) fn new() -> Self {
        Self {
            wanted: Vec::with_capacity(PROFILES_MAX),
            lacks_subject: false,
            to_send: Vec::with_capacity(PROFILES_MAX),
        }
    }

    /// Notes that the profile of a member is to be requested.
    pub(super) fn add_wanted(&mut self, id: NodeId) {
        if self.wanted.len() < PROFILES_MAX {
            self.wanted.push(id);
        }
    }

    /// Notes that a claim about the member `id` has arrived, and that this node lacks the profile of this member.
    pub(crate) fn want_unknown(&mut self, id: NodeId) {
        self.lacks_subject = true;
        self.add_wanted(id);
    }

    /// Notes that the profile of the member at a slot is to be sent.
    fn add_to_send(&mut self, slot: MemberSlot) {
        if self.to_send.len() < PROFILES_MAX {
            self.to_send.push(slot);
        }
    }

    /// Requests the profiles that a listing has shown to be missing here, and sends those that its sender lacks.
    pub(super) fn answer_listing(&self, cx: &mut Context, table: &Table, slot: MemberSlot) {
        // Member listings are rate-limited, and each causes a bounded number of datagrams. So these need no limit.
        if !self.wanted.is_empty() {
            cx.push(table.outgoing(slot, Message::Want));
        }
        if !self.to_send.is_empty() {
            cx.push(table.outgoing(slot, Message::ProfileReply));
        }
    }

    /// Counts a listing, and clears the profiles to request and to send that the previous listing left.
    pub(crate) fn begin_listing(&mut self, cx: &mut Context) {
        cx.counters.listings_received += 1;
        self.wanted.clear();
        self.to_send.clear();
    }

    /// Requests from the sender the profiles of the unknown members that the current datagram had claims about.
    ///
    /// Most members receive a profile by gossip. Only those that the first few transmissions have missed need to ask
    /// for it.
    pub(crate) fn ask_for_unknown(&mut self, cx: &mut Context, table: &Table, sender: Sender) {
        if !core::mem::take(&mut self.lacks_subject) {
            return;
        }
        let now = cx.now();
        match sender.slot {
            Some(slot) if cx.budgets.eager.spend(now, 1) => {
                cx.counters.profiles_wanted += self.wanted.len() as u64;
                cx.push(table.outgoing(slot, Message::Want));
            }
            Some(_) | None => self.wanted.clear(),
        }
    }

    /// Selects the profiles that the sender of a listing lacks: the up members in its range that it omits, or lists
    /// with an older incarnation.
    ///
    /// Returns a far member whose death this node may have missed: the listing omits it, or has a later generation of
    /// it that is down.
    pub(super) fn find_profiles_to_send(
        &mut self,
        table: &Table,
        zones: &Zones,
        listing: &Listing<'_>,
    ) -> Option<MemberSlot> {
        let mut unknown_far = None;
        let up = zones.ring().between(table, listing.first(), listing.last(), Groups::ALL);
        // This node stays in the ring while it leaves.
        let up = up.filter(|slot| table.get(*slot).state.is_up());
        // A peer with a small table lists a wide range. So many members of it are sure to fill the answer.
        for slot in up.take(listing.claims.len() + PROFILES_MAX) {
            let member = table.get(slot);
            let listed = listing.claims.iter().filter_map(crate::wire::RawClaim::get).find(|c| c.subject == member.id);
            if listed.is_none_or(|c| !c.state.is_up() && c.incarnation.generation() > member.incarnation.generation()) {
                unknown_far = unknown_far.or_else(|| Some(slot).filter(|slot| zones.is_far(*slot)));
            }
            if listed.is_none_or(|c| c.incarnation < member.incarnation) {
                self.add_to_send(slot);
            }
        }
        unknown_far
    }

    /// Sends the profiles that a peer has asked for.
    pub(crate) fn on_want(&mut self, cx: &mut Context, table: &Table, sender: Sender, wants: &[RawWant]) {
        if sender.slot.is_none() || cx.phase() != Phase::Joined {
            return;
        }
        self.to_send.clear();
        for want in wants.iter().take(PROFILES_MAX) {
            if let Some(slot) = table.find(want.get()) {
                self.add_to_send(slot);
            }
        }
        if !self.to_send.is_empty() {
            let to = Outgoing { to: sender.addr, receiver: sender.receiver(), message: Message::ProfileReply };
            let queued = cx.push_answer(to);
            cx.counters.budget_held += u64::from(!queued);
        }
    }

    /// Writes requests for the profiles that this node lacks.
    pub(crate) fn write_wants(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        for id in self.wanted.drain(..) {
            cx.put(writer, Kind::Want, &RawWant::new(id));
        }
    }

    /// Writes the profiles that the receiver has requested. If some do not fit, the message is queued again for them.
    pub(crate) fn write_profile_reply(
        &mut self,
        cx: &mut Context,
        table: &Table,
        suspicions: &Suspicions,
        outgoing: &Outgoing,
        writer: &mut Writer<'_>,
    ) {
        while let Some(&slot) = self.to_send.last() {
            if table.at(slot).is_some() {
                let claim = suspicions.claim_about(table.get(slot), 0);
                if !table.profile(slot, claim).write(writer) {
                    break;
                }
                cx.counters.sent_one(Kind::Profiles);
            }
            self.to_send.pop();
        }
        if !self.to_send.is_empty() {
            let queued = cx.push_answer(*outgoing);
            cx.counters.budget_held += u64::from(!queued);
        }
    }
}

/// Returns the number of claims that fit into a listing, if it is sent in an unencrypted datagram of `datagram` bytes.
pub(crate) fn listing_room(datagram: usize) -> usize {
    let fixed = crate::wire::OVERHEAD_INTRO + SECTION_HEADER + size_of::<crate::wire::RawListing>();
    ((datagram - fixed) / size_of::<crate::wire::RawClaim>()).min(usize::from(u8::MAX) - 1)
}

/// Returns the lower and the upper half of a range of at least two ids.
pub(crate) fn halves(first: NodeId, last: NodeId) -> [(NodeId, NodeId); 2] {
    let middle = first.as_u64() + (last.as_u64() - first.as_u64()) / 2;
    [(first, NodeId::from_u64(middle)), (NodeId::from_u64(middle + 1), last)]
}

/// Answers a peer's bucket sums with listings of at most `room` members each.
///
/// In a large cluster, the budget pays for only a part of them. So the answer begins at a random range, and lists
/// each range in full before the next. Then no difference is left out for ever.
pub(super) fn answer_sums(
    cx: &mut Context,
    table: &Table,
    fingerprint: &Fingerprint,
    sender: Sender,
    raw: &RawSums,
    room: usize,
) {
    let mut ranges = ranges_that_differ(table, fingerprint, raw, room);
    if ranges.len() > 1 {
        let start = cx.rng.below(ranges.len() as u32);
        ranges.rotate_left(start as usize);
    }
    let is_queued =
        ranges.iter().take(RANGES_MAX).all(|&(first, last)| queue_listings(cx, table, sender, first, last, room));
    cx.counters.budget_held += u64::from(!is_queued);
}

/// Returns the ranges of ids of the buckets whose sums differ from `theirs`.
///
/// One range covers several such buckets, and the equal ones between them, if it has at most `room` members. This
/// saves datagrams, because usually many buckets differ, but only in a few members.
fn ranges_that_differ(
    table: &Table,
    fingerprint: &Fingerprint,
    theirs: &RawSums,
    room: usize,
) -> ArrayVec<(NodeId, NodeId), BUCKETS> {
    let differs = |bucket: &usize| theirs.sums[*bucket].get() != fingerprint.bucket(*bucket);
    let mut ranges = ArrayVec::<_, BUCKETS>::new();
    for (first, last) in (0..BUCKETS).filter(differs).map(bucket_range) {
        match ranges.last_mut() {
            Some((begin, end)) if table.len_of_buckets(*begin, last) as usize <= room => *end = last,
            _ => ranges.push((first, last)),
        }
    }
    ranges
}

/// Whether a range of ids has at most `room` members.
pub(crate) fn fits_listing(table: &Table, first: NodeId, last: NodeId, room: usize) -> bool {
    first == last || table.range(first, last).nth(room).is_none()
}

/// Queues the listings of a range of ids. Returns `false` if the budget or the outbox ends before the range does.
///
/// A range with more than `room` members is halved, and a random half comes first.
fn queue_listings(cx: &mut Context, table: &Table, to: Sender, first: NodeId, last: NodeId, room: usize) -> bool {
    if fits_listing(table, first, last, room) {
        return cx.budgets.repair.spend(cx.now(), 1) && cx.answer(to, Message::Listing { first, last }).is_ok();
    }
    let mut halves = halves(first, last);
    halves.rotate_left(cx.rng.below(2) as usize);
    halves.into_iter().all(|(first, last)| queue_listings(cx, table, to, first, last, room))
}

#[cfg(test)]
mod tests {
    use zerocopy::IntoBytes;

    use super::*;
    use crate::members::tests::{Crowd, Fixture, at, id};
    use crate::wire::{Body, Claim, RawListing, State};

    #[test]
    fn only_a_lasting_difference_is_repaired() {
        let (stable, predecessor) = (Some(at(0)), Some(Witness::Predecessor));
        let cases = [
            (stable, None, 1_099, false, "the update may still be spreading"),
            (stable, None, 1_100, true, "the difference has lasted for the settle time"),
            (stable, Some(Witness::Far), 1_000, true, "datagrams from another zone are rare"),
            (None, None, 2_001, false, "this node is changing, and other peers agree"),
            (None, predecessor, 2_000, false, "the predecessor has not differed for long enough"),
            (None, predecessor, 2_001, true, "the predecessor has differed for ten settle times"),
        ];
        for (stable_since, witness, ms, is_due, why) in cases {
            let (mut repair, pair) = (Repair::new(at(1_000)), FingerprintPair::from_32_bits(1, 2));
            repair.is_due(at(1_000), Span::millis(100), stable_since, pair, witness);
            repair.note_agreement(at(ms), || None);
            assert_eq!(repair.is_due(at(ms), Span::millis(100), stable_since, pair, witness), is_due, "{why}");
        }
    }

    #[test]
    fn a_range_is_split_until_each_listing_fits() {
        for (room, listings) in [(4, 1), (3, 2), (1, 4)] {
            let mut fx = Fixture::new(Phase::Joined, 3);
            let to = fx.sender(1);
            assert!(queue_listings(&mut fx.cx, &fx.table, to, id(0), id(3), room));
            assert_eq!(fx.sent().len(), listings, "four members, and room for {room}");
        }
    }

    #[test]
    fn unknown_profiles_are_requested_once_and_only_from_members() {
        for (sender, requests) in [(1, 1), (9, 0)] {
            let (mut fx, mut exchange) = (Fixture::new(Phase::Joined, 1), ProfileExchange::new());
            (0..=PROFILES_MAX as u32).for_each(|n| exchange.want_unknown(id(n)));
            let sender = fx.sender(sender);
            (0..2).for_each(|_| exchange.ask_for_unknown(&mut fx.cx, &fx.table, sender));
            assert_eq!((fx.sent().len(), exchange.wanted.len()), (requests, requests * PROFILES_MAX));
        }
    }

    #[test]
    fn a_wide_listing_passes_no_members_that_are_down() {
        let mut crowd = Crowd::new(|_, _| {});
        let Crowd { cx, members } = &mut crowd;
        for slot in (3..=Crowd::LEN).map(MemberSlot::new) {
            let claim = Claim { state: State::Left, ..members.table.get(slot).claim() };
            members.apply_member_state(cx, slot, &claim, cx.now());
            members.changes.clear();
        }
        let range = RawListing::new(NodeId::from_u64(0), NodeId::from_u64(u64::MAX));
        let listing = Listing::read(1, range.as_bytes()).expect("it lists nobody");
        crowd.briefly(|it, _| it.exchange.find_profiles_to_send(&it.table, &it.zones, &listing));
        assert_eq!(crowd.members.exchange.to_send.len(), 3);
    }
}
