//! Exchanges what two member tables lack of each other: sums of buckets, listings of those that differ, and profiles.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::suspicion::records::Suspicions;
use crate::members::table::{Fingerprint, Groups, Table};
use crate::members::zones::table::Zones;
use crate::types::{NodeId, Phase};
use crate::wire::{BUCKETS, Kind, Listing, RawSums, RawWant, SECTION_HEADER, Writer, bucket_range};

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
    pub(in crate::members) fn want_unknown(&mut self, id: NodeId) {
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
    pub(in crate::members) fn find_profiles_to_send(
        &mut self,
        table: &Table,
        zones: &Zones,
        listing: &Listing<'_>,
    ) -> Option<MemberSlot> {
        let mut unknown_far = None;
        let up = zones.ring().between(table, (listing.first(), listing.last()), Groups::ALL);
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
pub(in crate::members) fn listing_room(datagram: usize) -> usize {
    let fixed = crate::wire::OVERHEAD_INTRO + SECTION_HEADER + size_of::<crate::wire::RawListing>();
    ((datagram - fixed) / size_of::<crate::wire::RawClaim>()).min(usize::from(u8::MAX) - 1)
}

/// Returns the lower and the upper half of a range of at least two ids.
pub(in crate::members) fn halves((first, last): (NodeId, NodeId)) -> [(NodeId, NodeId); 2] {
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
    let is_queued = ranges.iter().take(RANGES_MAX).all(|range| queue_listings(cx, table, sender, *range, room));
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
pub(in crate::members) fn fits_listing(table: &Table, (first, last): (NodeId, NodeId), room: usize) -> bool {
    first == last || table.range(first, last).nth(room).is_none()
}

/// Queues the listings of a range of ids. Returns `false` if the budget or the outbox ends before the range does.
///
/// A range with more than `room` members is halved, and a random half comes first.
fn queue_listings(cx: &mut Context, table: &Table, to: Sender, range: (NodeId, NodeId), room: usize) -> bool {
    if fits_listing(table, range, room) {
        let (first, last) = range;
        return cx.budgets.repair.spend(cx.now(), 1) && cx.answer(to, Message::Listing { first, last }).is_ok();
    }
    let mut halves = halves(range);
    halves.rotate_left(cx.rng.below(2) as usize);
    halves.into_iter().all(|half| queue_listings(cx, table, to, half, room))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Crowd, Fixture, id};
    use crate::wire::{Body, Claim, RawListing, State};
    use zerocopy::IntoBytes;

    #[test]
    fn a_range_is_split_until_each_listing_fits() {
        for (room, listings) in [(4, 1), (3, 2), (1, 4)] {
            let mut fx = Fixture::new(Phase::Joined, 3);
            let to = fx.sender(1);
            assert!(queue_listings(&mut fx.cx, &fx.table, to, (id(0), id(3)), room));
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
