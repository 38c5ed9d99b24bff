//! Compares the member table of this node with those of others, and repairs the differences.
//!
//! The header of every datagram contains a fingerprint of the sender's table. The ids of members are divided into
//! ranges, called buckets, and each bucket has a sum over its members. If two fingerprints differ for long, one node
//! sends the sums of all buckets. The other node answers with listings of the buckets whose sums differ. A listing
//! contains a claim about each member in a range of ids. Then each node sends the profiles that the other one lacks.

use arrayvec::ArrayVec;
use zerocopy::little_endian::U64;

use crate::bounded::{MemberSlot, boxed_slice};
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Outgoing, Sender, Timer};
use crate::members::Members;
use crate::members::updates::apply::UpdateSource;
use crate::members::zones::repair_lottery::RepairKind;
use crate::types::{Instant, NodeId, Phase};
use crate::wire::{BUCKETS, Claim, Listing, RawSums, RawWant, SECTION_HEADER, bucket_range};

/// The maximum number of ranges of buckets that are listed in the answer to one message with sums.
const RANGES_MAX: usize = 32;
/// The maximum number of profiles to request at once, and to send at once.
const PROFILES_MAX: usize = 128;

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
    /// Since when this node's fingerprint has differed without a comparison of the tables: `[from the ring
    /// predecessor's, from those of members in other large zones]`.
    witness_differs_since: [Option<Instant>; 2],
    /// Whether the current datagram has claims about unknown members. Their ids are in `profiles_wanted`.
    lacks_subject: bool,
    /// The time before which this node does not begin another repair of its member table.
    not_before: Instant,
    /// The number of members that have begun a new generation since the last comparison by
    /// [`Members::on_catch_up_timer`].
    new_generations: u32,
    /// The number of comparisons of member tables that remain after a wave of joins or restarts.
    calm_comparisons: u32,
    /// The ids of the members whose profiles are to be requested from the sender of the current datagram.
    pub profiles_wanted: Box<[NodeId]>,
    /// The number of entries of `profiles_wanted` that are in use.
    pub wanted_len: usize,
    /// The slots of members whose profiles are to be sent to the peer that lacks them.
    pub profiles_to_send: Box<[MemberSlot]>,
    /// The number of entries of `profiles_to_send` that are in use.
    pub to_send_len: usize,
}

impl Repair {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            differs_since: None,
            last_difference: None,
            agreed_at: now,
            witness_differs_since: [None; 2],
            not_before: now,
            new_generations: 0,
            calm_comparisons: 0,
            profiles_wanted: boxed_slice(PROFILES_MAX, NodeId::from_u64(0)),
            wanted_len: 0,
            lacks_subject: false,
            profiles_to_send: boxed_slice(PROFILES_MAX, MemberSlot::NONE),
            to_send_len: 0,
        }
    }

    pub(crate) const fn memory_bytes() -> usize {
        PROFILES_MAX * (size_of::<NodeId>() + size_of::<u32>())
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

    /// Notes that the profile of a member is to be requested.
    fn add_wanted(&mut self, id: NodeId) {
        if self.wanted_len < PROFILES_MAX {
            self.profiles_wanted[self.wanted_len] = id;
            self.wanted_len += 1;
        }
    }

    /// Notes that a claim about the member `id` has arrived, and that this node lacks the profile of this member.
    pub(in crate::members) fn want_unknown(&mut self, id: NodeId) {
        self.lacks_subject = true;
        self.add_wanted(id);
    }

    /// Notes that the profile of the member at a slot is to be sent.
    fn add_to_send(&mut self, slot: MemberSlot) {
        if self.to_send_len < PROFILES_MAX {
            self.profiles_to_send[self.to_send_len] = slot;
            self.to_send_len += 1;
        }
    }
}

/// Returns the number of claims that fit into a listing, if it is sent in an unencrypted datagram of `datagram` bytes.
pub(in crate::members) fn listing_room(datagram: usize) -> usize {
    let fixed = crate::wire::OVERHEAD_INTRO + SECTION_HEADER + size_of::<crate::wire::RawListing>();
    ((datagram - fixed) / size_of::<crate::wire::RawClaim>()).min(usize::from(u8::MAX) - 1)
}

/// Returns the lower and the upper half of a range of at least two ids.
pub(in crate::members) fn halves((first, last): (NodeId, NodeId)) -> [(NodeId, NodeId); 2] {
    let middle = first.as_u64() + (last.as_u64() - first.as_u64()) / 2;
    [(first, NodeId::from_u64(middle)), (NodeId::from_u64(middle + 1), last)]
}

impl Members {
    /// Compares a peer's fingerprint with this node's. If a repair is needed, sends the peer the sums of all buckets.
    ///
    /// Updates that are still spreading make healthy nodes differ too. So a repair usually begins only if this node's
    /// fingerprint has been stable, and different from the peers', for the settle time.
    pub(crate) fn compare_members(&mut self, cx: &mut Context, slot: MemberSlot, theirs: u32) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        if self.fingerprint.root() as u32 == theirs {
            self.repair.agreed_at = now;
            self.repair.differs_since = None;
            if self.repair.witness_differs_since != [None; 2] {
                self.forget_difference_of_witness(slot);
            }
            cx.differences.forget(FingerprintKind::Members, || self.table.peer_at(slot));
        } else {
            self.on_other_fingerprint(cx, slot, theirs);
        }
    }

    /// Returns since when the fingerprint of the member at `slot` has differed, if it is the ring predecessor or in a
    /// far zone. These are tracked because a group that lacks the same update agrees internally, but at least one of
    /// its members hears from such a peer outside the group.
    fn witness_differs_since(&mut self, slot: MemberSlot) -> Option<&mut Option<Instant>> {
        let is_far = self.zones.is_far(slot);
        let is_witness = is_far || self.probe_phase.is_predecessor(slot);
        is_witness.then(|| &mut self.repair.witness_differs_since[usize::from(is_far)])
    }

    fn forget_difference_of_witness(&mut self, slot: MemberSlot) {
        if let Some(since) = self.witness_differs_since(slot) {
            *since = None;
        }
    }

    /// Does the work of [`Self::compare_members`] if the fingerprints differ.
    fn on_other_fingerprint(&mut self, cx: &mut Context, slot: MemberSlot, theirs: u32) {
        let (now, peer, settle) = (cx.now(), self.table.peer_at(slot), self.settle_time());
        // Under constant churn the fingerprint is never stable. So compare anyway if no peer has agreed for long, or if
        // the ring predecessor or a far member has differed for as long.
        let witness_since = self.witness_differs_since(slot).map_or(now, |since| *since.get_or_insert(now));
        let is_overdue = now.since(witness_since) > settle * 10;
        let has_not_agreed_for_long = is_overdue || now.since(self.repair.agreed_at) > settle * 10;
        let is_stable = self.fingerprint.stable_since().is_some_and(|since| now.since(since) >= settle);
        if !is_stable {
            self.repair.last_difference = None;
        }
        if !is_stable && !has_not_agreed_for_long {
            self.repair.differs_since = None;
            return;
        }
        // Datagrams from another zone are rare, so a difference from a member there need not last before it is
        // repaired.
        let fingerprints = FingerprintPair::from_32_bits(self.fingerprint.root(), theirs);
        let since = if self.zones.is_far(slot) { now - settle } else { self.repair.note_difference(now, fingerprints) };
        if now.since(since) < settle && !is_overdue
            || now < self.repair.not_before
            || !cx.differences.check_due(now, FingerprintKind::Members, peer, &fingerprints)
            || !self.lottery.draw(now, &mut cx.rng, &self.zones, slot, RepairKind::Members)
            || !cx.budgets.repair.spend(now, 1)
        {
            return;
        }
        self.repair.not_before = now + settle;
        self.forget_difference_of_witness(slot);
        cx.differences.note_comparison(now, FingerprintKind::Members, peer, fingerprints, settle);
        cx.counters.repairs_begun += 1;
        cx.push(self.table.outgoing(slot, Message::Sums));
    }

    /// Notes that a member has begun a new generation. If many do so at once, schedules comparisons with other members.
    ///
    /// This happens when a cluster starts or a partition heals. Some updates may then be sent for the last time before
    /// all members can receive them. The comparisons find those that this node lacks.
    pub(in crate::members) fn note_new_generation(&mut self, cx: &mut Context) {
        self.repair.new_generations += 1;
        if self.repair.new_generations > SURGE_MIN.max(self.roster.up_count() / SURGE_SHARE)
            && cx.phase() == Phase::Joined
        {
            self.compare_tables_soon(cx);
        }
    }

    /// Compares the member table with those of a few peers, without waiting for a lasting difference.
    pub(crate) fn compare_tables_soon(&mut self, cx: &mut Context) {
        self.repair.calm_comparisons = CALM_COMPARISONS;
        cx.arm_earlier(Timer::CatchUp, cx.now() + self.settle_time() / 2);
    }

    /// Compares the member table with a random peer's. Repeats while many members join or restart, and a few times
    /// after.
    pub(crate) fn on_catch_up_timer(&mut self, cx: &mut Context) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        if self.repair.new_generations <= self.roster.up_count() / CALM_SHARE {
            let Some(left) = self.repair.calm_comparisons.checked_sub(1) else { return };
            self.repair.calm_comparisons = left;
        }
        self.repair.new_generations = 0;
        let again = now + self.settle_time() / 2;
        cx.arm(Timer::CatchUp, again);
        let mut peer = [MemberSlot::NONE];
        if self.roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 && cx.budgets.repair.spend(now, 1) {
            cx.counters.repairs_begun += 1;
            cx.push(self.table.outgoing(peer[0], Message::Sums));
        }
    }

    /// Returns the sums of all buckets of the member table.
    pub(crate) fn sums(&self) -> RawSums {
        let mut sums = [U64::ZERO; BUCKETS];
        for (bucket, sum) in sums.iter_mut().enumerate() {
            *sum = self.fingerprint.bucket(bucket).into();
        }
        RawSums { sums }
    }

    /// Handles a peer's bucket sums. Answers with listings of the buckets that differ.
    ///
    /// In a large cluster, the budget pays for only a part of them. So the answer begins at a random range, and lists
    /// each range in full before the next. Then no difference is left out for ever.
    pub(crate) fn on_sums(&mut self, cx: &mut Context, sender: Sender, raw: &RawSums) {
        let Some(slot) = sender.slot.filter(|_| cx.phase() == Phase::Joined) else { return };
        let room = listing_room(self.paths.datagram_max(cx, &self.table, slot) - self.seal_len());
        let mut ranges = self.ranges_that_differ(raw, room);
        if ranges.len() > 1 {
            let start = cx.rng.below(ranges.len() as u32);
            ranges.rotate_left(start as usize);
        }
        let is_queued = ranges.iter().take(RANGES_MAX).all(|range| self.queue_listings(cx, sender, *range, room));
        cx.counters.budget_held += u64::from(!is_queued);
    }

    /// Returns the ranges of ids of the buckets whose sums differ from `theirs`.
    ///
    /// One range covers several such buckets, and the equal ones between them, if it has at most `room` members. This
    /// saves datagrams, because usually many buckets differ, but only in a few members.
    fn ranges_that_differ(&self, theirs: &RawSums, room: usize) -> ArrayVec<(NodeId, NodeId), BUCKETS> {
        let differs = |bucket: &usize| theirs.sums[*bucket].get() != self.fingerprint.bucket(*bucket);
        let mut ranges = ArrayVec::<_, BUCKETS>::new();
        for (first, last) in (0..BUCKETS).filter(differs).map(bucket_range) {
            match ranges.last_mut() {
                Some((begin, end)) if self.fits_listing((*begin, last), room) => *end = last,
                _ => ranges.push((first, last)),
            }
        }
        ranges
    }

    /// Whether a range of ids has at most `room` members.
    pub(in crate::members) fn fits_listing(&self, (first, last): (NodeId, NodeId), room: usize) -> bool {
        first == last || self.table.range(first, last).nth(room).is_none()
    }

    /// Queues the listings of a range of ids. Returns `false` if the budget or the outbox ends before the range does.
    ///
    /// A range with more than `room` members is halved, and a random half comes first.
    fn queue_listings(&self, cx: &mut Context, to: Sender, range: (NodeId, NodeId), room: usize) -> bool {
        if self.fits_listing(range, room) {
            let (first, last) = range;
            return cx.budgets.repair.spend(cx.now(), 1) && cx.answer(to, Message::Listing { first, last }).is_ok();
        }
        let mut halves = halves(range);
        halves.rotate_left(cx.rng.below(2) as usize);
        halves.into_iter().all(|half| self.queue_listings(cx, to, half, room))
    }

    /// Requests from the sender the profiles of the unknown members that the current datagram had claims about.
    ///
    /// Most members receive a profile by gossip. Only those that the first few transmissions have missed need to ask
    /// for it.
    pub(crate) fn ask_for_unknown(&mut self, cx: &mut Context, sender: Sender) {
        if core::mem::take(&mut self.repair.lacks_subject) {
            self.request_profiles(cx, sender);
        }
    }

    fn request_profiles(&mut self, cx: &mut Context, sender: Sender) {
        let now = cx.now();
        match sender.slot.filter(|_| cx.budgets.eager.spend(now, 1)) {
            Some(slot) => {
                cx.counters.profiles_wanted += self.repair.wanted_len as u64;
                cx.push(self.table.outgoing(slot, Message::Want));
            }
            None => self.repair.wanted_len = 0,
        }
    }

    /// Selects the profiles that the sender of a listing lacks: the up members in its range that it omits, or lists
    /// with an older incarnation.
    ///
    /// Returns a far member whose death this node may have missed: the listing omits it, or has a later generation of
    /// it that is down.
    fn find_profiles_to_send(&mut self, listing: &Listing<'_>) -> Option<MemberSlot> {
        let mut unknown_far = None;
        for slot in self.table.range(listing.first(), listing.last()) {
            let member = self.table.get(slot);
            let listed = listing.claims.iter().filter_map(crate::wire::RawClaim::get).find(|c| c.subject == member.id);
            if !member.state.is_up() {
                continue;
            }
            if listed.is_none_or(|c| !c.state.is_up() && c.incarnation.generation() > member.incarnation.generation()) {
                unknown_far = unknown_far.or_else(|| Some(slot).filter(|slot| self.zones.is_far(*slot)));
            }
            if listed.is_none_or(|c| c.incarnation < member.incarnation) {
                self.repair.add_to_send(slot);
            }
        }
        unknown_far
    }

    /// Sends the profiles that a peer has asked for.
    pub(crate) fn on_want(&mut self, cx: &mut Context, sender: Sender, wants: &[RawWant]) {
        let Some(_) = sender.slot.filter(|_| cx.phase() == Phase::Joined) else { return };
        self.repair.to_send_len = 0;
        for want in wants.iter().take(PROFILES_MAX) {
            if let Some(slot) = self.table.find(want.get()) {
                self.repair.add_to_send(slot);
            }
        }
        if self.repair.to_send_len > 0 {
            let to = Outgoing { to: sender.addr, receiver: sender.receiver(), message: Message::ProfileReply };
            let queued = cx.push_answer(to);
            cx.counters.budget_held += u64::from(!queued);
        }
    }

    /// Requests the profiles that a listing has shown to be missing here, and sends those that its sender lacks.
    pub(crate) fn answer_listing(&mut self, cx: &mut Context, slot: MemberSlot, listing: &Listing<'_>) {
        if let Some(slot) = self.find_profiles_to_send(listing) {
            self.probe_to_accuse(cx, slot);
        }
        // Member listings are rate-limited, and each causes a bounded number of datagrams. So these need no limit.
        if self.repair.wanted_len > 0 {
            cx.push(self.table.outgoing(slot, Message::Want));
        }
        if self.repair.to_send_len > 0 {
            cx.push(self.table.outgoing(slot, Message::ProfileReply));
        }
    }

    /// Counts a listing, and clears the profiles to request and to send that the previous listing left.
    pub(crate) fn begin_listing(&mut self, cx: &mut Context) {
        cx.counters.listings_received += 1;
        self.repair.wanted_len = 0;
        self.repair.to_send_len = 0;
    }

    /// Applies a claim of a listing, or notes that the profile of its subject is needed.
    pub(crate) fn apply_listed_claim(&mut self, cx: &mut Context, claim: Claim, source: UpdateSource) {
        let table = &self.table;
        let held = table.find(claim.subject);
        let is_newer_generation =
            held.is_none_or(|held| claim.incarnation.generation() > table.get(held).incarnation.generation());
        let lacks_profile =
            is_newer_generation || held.is_some_and(|held| self.table.is_namesake_in_generation(held, &claim));
        if lacks_profile && claim.state.is_up() && claim.subject != cx.me.id {
            self.repair.add_wanted(claim.subject);
        } else if !is_newer_generation || claim.subject == cx.me.id {
            let before = cx.counters.claims_news;
            self.apply_claim(cx, &claim, source);
            cx.counters.repaired += cx.counters.claims_news - before;
        }
    }
}
