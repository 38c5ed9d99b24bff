//! Accepts the rumors that the program publishes, and keeps track of them: which are not sent yet, which another member
//! holds, and when each was published.

#[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only an event loop waits"))]
pub(crate) mod pacing;

use self::pacing::OwnStream;
use super::Rumors;
use super::delivery::{Order, rumor_ref};
use super::origins::{SequenceWindow, is_own};
use super::store::evict::evict_or_renew;
use super::store::{NewRumor, Room};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::config::Limits;
use crate::context::Context;
use crate::events::RumorRef;
use crate::life::handover::Confirmation;
use crate::members::Members;
use crate::types::{Class, Instant, Phase, Refusal, RumorId, Topic, debug_with_excerpt};
use crate::wire::{Digest, RawSequence};

/// The number of unconfirmed rumors that a search looks at for each unsent one that it wants. It presumes the older ones
/// unsent, as long as any rumor is.
const SEARCHED_MAX: usize = 4_096;

/// Returns the maximum length of a payload in bytes. A payload of this length fits into the store if the store is
/// empty.
pub(super) fn payload_max(limits: &Limits) -> usize {
    limits.rumor_payload.min(limits.rumor_bytes) as usize
}

/// Returns why a node cannot publish in a phase other than [`Phase::Joined`].
pub(crate) const fn refusal_in(phase: Phase) -> Refusal {
    if matches!(phase, Phase::Idle | Phase::Joining) { Refusal::NotJoined } else { Refusal::NotRunning }
}

impl Rumors {
    /// Publishes a rumor of this node. Refuses it if the payload is too long, or if there is no room for it.
    pub(crate) fn on_publish(
        &mut self,
        cx: &mut Context,
        members: &Members,
        publication: &Publication<'_>,
    ) -> Result<(), Refusal> {
        let now = cx.now();
        match cx.phase() {
            Phase::Joined => {}
            phase => return Err(refusal_in(phase)),
        }
        let (got, max) = (publication.payload.len(), payload_max(&cx.params.limits));
        if got > max {
            return Err(Refusal::PayloadTooLong { got, max });
        }
        let origin = match self.origins.find(cx.me.id, cx.me.boot.tag()) {
            Some(slot) => slot,
            None => {
                // A refused publication must not leave an origin without rumors.
                self.make_room(cx, members, got, publication.class)?;
                let slot = self.origins.add(cx.me.id, cx.me.boot.tag(), SequenceWindow::default(), now);
                slot.expect("the table has a slot for this node")
            }
        };
        let sequence = self.origins.get(origin).window.complete() + 1;
        // Sequence numbers have 48 bits. Once they are used up, this instance of the node cannot publish any more.
        if sequence > RawSequence::MAX {
            return Err(Refusal::NotRunning);
        }
        let room = self.make_room(cx, members, got, publication.class)?;
        let id = RumorId { origin: cx.me.id, boot: cx.me.boot.tag(), sequence };
        let draft = NewRumor {
            sequence,
            origin,
            topic: publication.topic,
            published_at: now,
            arrived_at: now,
            sender: None,
            class: publication.class,
            hops: 0,
            payload: publication.payload,
        };
        debug_assert!(self.published.is_none_or(|last| last.sequence < sequence), "no sequence number is used twice");
        self.published = Some(id);
        cx.counters.rumors_published += 1;
        let index = room.index;
        let is_pushed = self.spread_next_rumor(cx, members, index, &draft);
        if publication.class != Class::Urgent {
            if members.zones.uses_bridges() {
                // Members of other zones get the rumor at once. If the push queue is full, they request it later.
                self.push_now |= is_pushed || self.push_queue.push(index);
            }
            cx.arm_gossip_round();
        }
        self.store.push_into(room, &draft);
        Ok(())
    }

    /// Evicts the oldest rumors until there is room for a payload of `len` bytes, and returns this room.
    ///
    /// Fails if this would evict a rumor that waits for eager push, or was sent fewer than [`Self::enough_sends`]
    /// times: with too few copies, it could be lost with one member. A bulk rumor evicts no rumor that is still queued.
    /// Never fails while no other member is up and in a reachable zone.
    pub(crate) fn make_room(
        &mut self,
        cx: &mut Context,
        members: &Members,
        len: usize,
        class: Class,
    ) -> Result<Room, Refusal> {
        match self.room_after_quick_eviction(len) {
            Some(room) => Ok(room),
            None => self.make_room_slowly(cx, members, len, class),
        }
    }

    /// The general case of [`Self::make_room`]: several rumors must be evicted, or the oldest still waits to be sent or
    /// delivered.
    fn make_room_slowly(
        &mut self,
        cx: &mut Context,
        members: &Members,
        len: usize,
        class: Class,
    ) -> Result<Room, Refusal> {
        loop {
            if let Some(room) = self.store.room_for(len) {
                return Ok(room);
            }
            let (index, _) = self.store.oldest().expect("each permitted payload fits into the empty store");
            let is_queued = class == Class::Bulk && self.gossip_queue.status(index).is_some();
            let must_stay = is_queued || self.awaits_sending(cx, members, index);
            if must_stay && members.reachable_count() > 1 {
                return Err(Refusal::RumorsWait { class, retained: self.store.len() });
            }
            evict_or_renew(cx, members, self);
        }
    }

    /// Whether the oldest rumor, at `index`, waits for eager push or was sent fewer than [`Self::enough_sends`] times.
    pub(super) fn awaits_sending(&self, cx: &Context, members: &Members, index: u32) -> bool {
        self.gossip_queue.status(index).is_some_and(|(_, sends)| sends < self.enough_sends(cx, members))
            || self.push_queue.oldest() == Some(index)
    }

    /// Returns how often a rumor must have been sent in gossip rounds before a publication may evict it.
    fn enough_sends(&self, cx: &Context, members: &Members) -> u32 {
        let peers = (cx.params.fanout as u32).min(members.roster.up_len());
        peers.min(self.rumor_sends(cx, members)).max(1)
    }

    /// Records when this node published its last rumor, unless that is recorded already. Called in each gossip round.
    pub(super) fn note_own_history(&mut self) {
        let Some(last) = self.published.filter(|last| !self.history.ends_with(last.sequence)) else { return };
        if let Some(origin) = self.origins.find(last.origin, last.boot) {
            self.history.note(self.origins.get(origin).last_published, last.sequence);
        }
    }

    pub(crate) fn on_subscribe(&mut self, cx: &mut Context, topic: Option<Topic>, order: Order) -> Result<(), Refusal> {
        let max = cx.params.limits.topics;
        if self.subscriptions.add(topic, order) { Ok(()) } else { Err(Refusal::TooManyTopics { max }) }
    }

    /// Returns the payload of a rumor, as long as it is retained.
    pub(crate) fn payload(&self, rumor: &RumorRef) -> Option<&[u8]> {
        let store = &self.store;
        let entry = store.holds(rumor.index).then(|| store.get(rumor.index))?;
        let origin = self.origins.get(entry.origin);
        // Since this rumor was delivered, its index may have been reused for another rumor, and the slot of its origin
        // for another origin.
        let is_same =
            entry.sequence == rumor.id.sequence && origin.id == rumor.id.origin && origin.boot == rumor.id.boot;
        is_same.then(|| store.payload(rumor.index))
    }

    /// Returns a retained rumor and its payload.
    pub(crate) fn retained(&self, now: Instant, id: RumorId) -> Option<(RumorRef, &[u8])> {
        let origin = self.origins.find(id.origin, id.boot)?;
        let index = self.store.find(origin, id.sequence)?;
        Some((rumor_ref(&self.origins, &self.store, now, index), self.store.payload(index)))
    }

    /// Notes the digest of another member, if it is about this node's own rumors.
    pub(super) fn note_confirmation(
        &mut self,
        cx: &Context,
        origin: OriginSlot,
        sender: Option<MemberSlot>,
        digest: &Digest,
    ) {
        if !is_own(cx, digest.origin, digest.boot) {
            return;
        }
        if let Some(sender) = sender {
            let own = OwnStream { store: &self.store, origin, last: self.last_own() };
            self.pacing.note_digest(own, sender, digest);
        }
        self.confirmed.arrived = self.confirmed.arrived.max(digest.complete);
        if digest.kept > 0 {
            self.confirmed.sequence = self.confirmed.sequence.max(digest.complete);
        }
        if digest.complete < self.last_own() {
            self.confirmed.lacked_at = cx.now();
        }
    }

    /// Returns the sequence number of this node's last rumor, or 0.
    pub(crate) fn last_own(&self) -> u64 {
        self.published.map_or(0, |last| last.sequence)
    }

    /// Returns how many of this node's rumors up to the sequence number `last` wait for their eager push or their first
    /// gossip round, but at most `max`. Those that another member has confirmed do not count, and none does if no other
    /// member is up.
    pub(crate) fn unsent_up_to(&self, cx: &Context, members: &Members, last: u64, max: usize) -> u32 {
        let own = self.origins.find(cx.me.id, cx.me.boot.tag());
        let (Some(own), 1..) = (own, members.roster.up_len()) else { return 0 };
        let after = self.confirmed.sequence.max(self.last_own().saturating_sub(self.store.len().into()));
        // The newest rumors are sent last, so the search begins with them.
        let has_any = self.gossip_queue.has_unsent();
        let for_rounds = (after + 1..=last).rev().take_while(|_| has_any).enumerate().filter(|(nth, sequence)| {
            *nth >= max.saturating_mul(SEARCHED_MAX)
                || self.store.find(own, *sequence).is_some_and(|index| awaits_first_round(self, index))
        });
        let for_push = self.push_queue.all().iter().filter(|index| {
            let rumor = self.store.get(**index);
            rumor.origin == own && (after + 1..=last).contains(&rumor.sequence) && !awaits_first_round(self, **index)
        });
        for_push.map(drop).chain(for_rounds.map(drop)).take(max).count() as u32
    }

    /// Says what is known of this node's rumors up to the sequence number `last`, all of which have been sent since `sent_at`.
    /// Also returns the member to ask for its digest, if that is due.
    pub(crate) fn confirmation(
        &mut self,
        cx: &mut Context,
        members: &Members,
        last: u64,
        sent_at: Instant,
    ) -> (Confirmation, Option<MemberSlot>) {
        let Some(own) = self.origins.find(cx.me.id, cx.me.boot.tag()) else { return (Confirmation::Held, None) };
        let (now, published_at) = (cx.now(), self.origins.get(own).last_published);
        let has_others = members.roster.up_len() > 0 || members.missing.count() > 0;
        let is_needed = cx.params.rumor_digests && has_others && now < published_at + cx.params.rumor_retention;
        if !is_needed || self.confirmed.sequence >= last {
            return (Confirmation::Held, None);
        }
        let active_at = sent_at.max(self.confirmed.lacked_at);
        if self.confirmed.arrived >= last {
            // A member that cannot supply them may have joined since, so others get the time to request them.
            let is_settled = now >= active_at.max(published_at) + members.settle_time();
            return (if is_settled { Confirmation::Held } else { Confirmation::Awaited }, None);
        }
        // A member that is silent may only pause, so the wait lasts as long as one counts as up.
        if members.roster.up_len() == 0 {
            return (Confirmation::Missing, None);
        }
        let mut peer = [MemberSlot::NONE];
        // The question begins a walk, and only one runs at a time.
        let may_ask = now >= self.confirmed.asked_at + cx.params.gossip_interval && self.walks.peer().is_none();
        if may_ask && members.roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 {
            self.confirmed.asked_at = now;
            return (Confirmation::Awaited, Some(peer[0]));
        }
        (Confirmation::Awaited, None)
    }
}

/// Whether the rumor at `index` is queued for gossip rounds, and has not been sent in any.
fn awaits_first_round(rumors: &Rumors, index: u32) -> bool {
    rumors.gossip_queue.status(index).is_some_and(|(_, sends)| sends == 0)
}

/// A rumor to be published.
#[derive(Clone, Copy)]
pub struct Publication<'a> {
    /// The topic of the rumor.
    pub topic: Topic,
    /// The priority of the rumor.
    pub class: Class,
    /// The content: at most [`Limits::rumor_payload`] bytes.
    pub payload: &'a [u8],
}

debug_with_excerpt! { Publication<'_>, "Publication" { topic, class; payload } }

/// The confirmations of this node's own rumors, from the digests of other members.
#[derive(Debug)]
pub(crate) struct Confirmed {
    /// The highest watermark of a member that can supply these rumors.
    sequence: u64,
    /// The last time at which a member still lacked some.
    lacked_at: Instant,
    /// The highest watermark of any member, even if it does not retain these rumors any more.
    arrived: u64,
    /// The last time at which a member was asked for its digest.
    asked_at: Instant,
    /// Whether the farewells of this node carry its own digest.
    pub is_in_farewell: bool,
}

impl Confirmed {
    pub(super) const NONE: Self = Self {
        sequence: 0,
        lacked_at: Instant::EARLIEST,
        arrived: 0,
        asked_at: Instant::EARLIEST,
        is_in_farewell: false,
    };
}

/// Lets the farewells of a leaving node show its last rumor, so that members report those that they never get. The program
/// has published `queued` more, which this node has not taken.
#[cfg(feature = "net")]
pub(crate) fn show_last_in_farewell(cx: &mut Context, members: &Members, rumors: &mut Rumors, queued: u32) {
    let Some(own) = rumors.origins.find(cx.me.id, cx.me.boot.tag()) else { return };
    if queued > 0 {
        rumors.skip_earlier_rumors(cx, own, rumors.last_own() + u64::from(queued));
        rumors.note_origin_change(cx, members, own);
    }
    rumors.confirmed.is_in_farewell = true;
}

/// The maximum number of marks. Each says how many rumors this node had published at some time.
const MARKS_MAX: usize = 256;
/// Thinning out a full history leaves at most this many marks (pairs of a time and a sequence number).
const MARKS_AFTER_THINNING: usize = MARKS_MAX * 3 / 4;
/// Sets the resolution of a history that is thinned out. Adjacent periods are merged if together they last at most
/// their age divided by this number. The divisor is halved until few enough periods remain.
const FINEST_PART: u32 = 64;

/// A log of checkpoints (time, sequence number) of this node's own rumors, called *marks*, the oldest first. It tells a
/// member which rumors were published before it joined, even after they have left the store.
///
/// The log has a fixed size, so older marks are thinned out. The error of an answer is a small fraction of the time
/// that it looks back. A mark before a long pause stays, so answers about a pause are exact.
#[derive(Debug)]
pub struct OwnHistory(Vec<(Instant, u64)>);

impl OwnHistory {
    /// Creates the history of a node that has published nothing.
    #[must_use]
    pub fn new() -> Self {
        Self(Vec::with_capacity(MARKS_MAX))
    }

    /// Returns the number of bytes that [`OwnHistory::new`] allocates.
    #[must_use]
    pub const fn memory_bytes() -> usize {
        MARKS_MAX * size_of::<(Instant, u64)>()
    }

    /// Whether the newest entry of the history has this sequence number.
    #[must_use]
    pub fn ends_with(&self, sequence: u64) -> bool {
        self.0.last().is_some_and(|(_, last)| *last == sequence)
    }

    /// Notes that the rumor with this sequence number was published at the time `at`.
    pub fn note(&mut self, at: Instant, sequence: u64) {
        if self.0.len() == MARKS_MAX {
            let mut part = FINEST_PART;
            while self.0.len() > MARKS_AFTER_THINNING {
                self.thin_out(at, part);
                part /= 2;
            }
        }
        self.0.push((at, sequence));
    }

    /// Removes each mark whose two neighbours are close: at most the age of the later one divided by `part` apart. If
    /// `part` is 0, keeps only the first and the last mark.
    fn thin_out(&mut self, now: Instant, part: u32) {
        let (marks, mut kept) = (&mut self.0, 1);
        for at in 1..marks.len() {
            let is_close = |(next, _): &(Instant, u64)| next.since(marks[kept - 1].0) * part <= now.since(*next);
            if !marks.get(at + 1).is_some_and(is_close) {
                marks[kept] = marks[at];
                kept += 1;
            }
        }
        marks.truncate(kept);
    }

    /// Returns the highest sequence number that is known to have been published before the time `at`, or 0.
    #[must_use]
    pub fn published_before(&self, at: Instant) -> u64 {
        let earlier = self.0.partition_point(|(published_at, _)| *published_at < at);
        self.0[..earlier].last().map_or(0, |(_, sequence)| *sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

    fn at(tenths: u64) -> Instant {
        Instant::ZERO + Span::millis(100 * tenths)
    }

    #[test]
    fn the_error_is_a_small_part_of_the_age() {
        const DAY: u64 = 864_000;
        let mut history = OwnHistory::new();
        (1..=DAY).for_each(|n| history.note(at(n), n));
        assert_eq!(history.0.capacity(), MARKS_MAX);
        for age in [0, 5, 50, 600, 36_000, DAY - 2] {
            let (known, exact) = (history.published_before(at(DAY - age)), DAY - age - 1);
            assert!(known <= exact && exact - known <= age / 8, "{known} for {exact}");
        }
    }

    #[test]
    fn answers_about_a_pause_are_exact() {
        let mut history = OwnHistory::new();
        (1..=1_000).for_each(|n| history.note(at(n), n));
        (1_001..=5_000).for_each(|n| history.note(at(n + 1_000), n));
        assert_eq!([1, 1_001, 2_001].map(|tenths| history.published_before(at(tenths))), [0, 1_000, 1_000]);
    }
}
