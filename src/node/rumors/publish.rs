//! Accepts the rumors that the embedder publishes, and starts the dissemination of new rumors.

use crate::class::Class;
use crate::error::Refusal;
use crate::hint::cold_path;
use crate::id::{RumorId, Topic};
use crate::limits::Limits;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::rumors::Rumors;
use crate::node::timers::Timer;
use crate::node::{Node, Phase, Publication};
use crate::rumor::{NewRumor, Order, Origin, Room, RumorRef, SequenceWindow};
use crate::time::{Instant, Span};
use crate::wire::RawSequence;

/// The first gossip round after an urgent rumor comes within a gossip interval divided by this number.
const EARLY_ROUND_PART: u32 = 4;

/// Returns the maximum length of a payload in bytes. A payload of this length fits into the store if the store is
/// empty.
pub(super) fn payload_max(limits: &Limits) -> usize {
    limits.rumor_payload.min(limits.rumor_bytes) as usize
}

/// Whether the rumors of an origin are forwarded to certain peers, and not to random ones in gossip rounds.
///
/// If an origin publishes steadily (a stream), its normal rumors are forwarded like urgent ones, so that few copies are
/// sent. But the origin collects them for a gossip interval. This is not done if the configuration has a rule for
/// rumors in gossip rounds that depends on feedback.
#[inline]
pub(super) fn has_fixed_links(cx: &Context, class: Class, is_stream: bool) -> bool {
    (class == Class::Urgent) | ((class == Class::Normal) & is_stream & !cx.params.rumor_rule.feedback)
}

/// How this node forwards a new rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// Not at all: this node is a leaf of the tree along which the rumors of a stream travel.
    EndsHere,
    /// To certain peers. See [`has_fixed_links`].
    FixedLinks,
    /// To random peers, in gossip rounds.
    GossipRounds,
}

impl Route {
    /// Returns the route of a new rumor of `origin`. `sender` is the slot of the member that sent it.
    #[inline(always)]
    pub(super) fn of(cx: &Context, members: &Members, origin: &Origin, class: Class, sender: Option<u32>) -> Self {
        let links = &origin.links;
        let is_origin = |slot: u32| members.table.get(slot).id == origin.id;
        if !has_fixed_links(cx, class, links.is_stream()) {
            Self::GossipRounds
        } else if links.is_stream()
            && links.is_up_to_date(cx.eager.version())
            && links.leads_only_back(sender, is_origin)
        {
            Self::EndsHere
        } else {
            Self::FixedLinks
        }
    }
}

/// Returns why a node cannot publish in a phase other than [`Phase::Joined`].
#[cold]
const fn refusal_in(phase: Phase) -> Refusal {
    if matches!(phase, Phase::Idle | Phase::Joining) { Refusal::NotJoined } else { Refusal::NotRunning }
}

impl Context {
    /// Makes sure that the next gossip round is scheduled, because there is something to send.
    #[inline]
    pub(in crate::node) fn arm_gossip_round(&mut self) {
        let next = self.next_round();
        self.arm_earlier(Timer::Gossip, next);
    }
}

impl Rumors {
    /// Publishes a rumor of this node. Refuses it if the payload is too long, or if there is no room for it.
    #[inline(never)]
    pub(in crate::node) fn on_publish(
        &mut self,
        cx: &mut Context,
        members: &Members,
        publication: &Publication<'_>,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        match cx.phase {
            Phase::Joined => {}
            phase => return Err(refusal_in(phase)),
        }
        let (got, max) = (publication.payload.len(), payload_max(&cx.params.limits));
        if got > max {
            cold_path();
            return Err(Refusal::PayloadTooLong { got, max });
        }
        let origin = self.own_origin_or_add(cx)?;
        let sequence = self.origins.get(origin).window.complete() + 1;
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
        let index = self.store.push_into(room, &draft);
        self.origins.get_mut(origin).window.mark_next();
        debug_assert!(self.published.is_none_or(|last| last.sequence < sequence), "no sequence number is used twice");
        self.published = Some(id);
        cx.counters.rumors_published += 1;
        self.note_rumor(cx, members, &draft);
        let is_pushed = self.spread_rumor(cx, members, index, &draft);
        if publication.class != Class::Urgent && members.zones.uses_bridges() {
            // This rumor is sent to other zones at once. If there is no room in the queue, these zones request it
            // later.
            self.push_now |= is_pushed || self.push_queue.push(index);
        }
        cx.arm_gossip_round();
        Ok(())
    }

    /// Returns the slot of this node in the table of origins, which holds the nodes that publish rumors. Adds this node
    /// if it is not there.
    fn own_origin_or_add(&mut self, cx: &mut Context) -> Result<u32, Refusal> {
        let now = cx.now;
        let boot = cx.me.boot.tag();
        let max = cx.params.limits.origins;
        let origins = &mut self.origins;
        let known = origins.find(cx.me.id, boot);
        // If this node had to give up its name, it may have removed its own entry from the table of origins. Its
        // sequence numbers continue all the same.
        let window = SequenceWindow::starting_after(self.published.map_or(0, |last| last.sequence));
        let slot = match known {
            Some(slot) => slot,
            None => origins.add(cx.me.id, boot, window, now).ok_or(Refusal::TooManyOrigins { max })?,
        };
        // Sequence numbers have 48 bits. Once they are used up, this instance of the node cannot publish any more.
        if origins.get(slot).window.complete() >= RawSequence::MAX {
            cold_path();
            return Err(Refusal::NotRunning);
        }
        Ok(slot)
    }

    /// Evicts the oldest rumors until there is room for a payload of `len` bytes, and returns this room.
    ///
    /// Fails if this would evict a rumor that was sent to fewer members than one gossip round reaches. If only one
    /// other member had received it, the rumor could be lost with that member. A bulk rumor does not evict any rumor
    /// that is still being sent.
    #[inline(always)]
    fn make_room(&mut self, cx: &mut Context, members: &Members, len: usize, class: Class) -> Result<Room, Refusal> {
        loop {
            if let Some(room) = self.store.room_for(len) {
                return Ok(room);
            }
            let (index, _) = self.store.oldest().expect("each permitted payload fits into the empty store");
            let sends = self.gossip_queue.status(index).map(|(_, sends)| sends);
            let is_needed = sends.is_some_and(|sends| class == Class::Bulk || sends < self.enough_sends(cx, members));
            if is_needed || self.push_queue.oldest() == Some(index) {
                cold_path();
                return Err(Refusal::RumorsWait { class, retained: self.store.len() });
            }
            self.evict_rumor(cx, members);
        }
    }

    /// Returns how often a rumor must have been sent in gossip rounds before a publication may evict it.
    #[inline(never)]
    fn enough_sends(&self, cx: &Context, members: &Members) -> u32 {
        let peers = (cx.params.fanout as u32).min(members.roster.up_len());
        peers.min(self.rumor_sends(cx, members)).max(1)
    }

    pub(in crate::node) fn on_subscribe(
        &mut self,
        cx: &mut Context,
        topic: Option<Topic>,
        order: Order,
    ) -> Result<(), Refusal> {
        let max = cx.params.limits.topics;
        if self.subscriptions.add(topic, order) { Ok(()) } else { Err(Refusal::TooManyTopics { max }) }
    }

    /// Starts the dissemination of a rumor that is new to this node. Queues it for certain peers if it is urgent or
    /// belongs to a stream, and otherwise for random ones in gossip rounds. Returns whether it is queued for certain
    /// peers.
    #[inline(always)]
    pub(super) fn spread_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        index: u32,
        rumor: &NewRumor<'_>,
    ) -> bool {
        let route = Route::of(cx, members, self.origins.get(rumor.origin), rumor.class, rumor.sender);
        let is_pushed = self.queue_rumor(index, rumor.class, route);
        if rumor.class == Class::Urgent {
            self.hurry(cx);
        }
        is_pushed
    }

    /// Queues a new rumor for its route. Returns `false` if it waits for gossip rounds.
    #[inline(always)]
    pub(super) fn queue_rumor(&mut self, index: u32, class: Class, route: Route) -> bool {
        debug_assert!(self.gossip_queue.status(index).is_none(), "an evicted rumor has left the queue");
        let is_pushed = match route {
            Route::EndsHere => true,
            Route::FixedLinks => self.push_queue.push(index),
            Route::GossipRounds => false,
        };
        if !is_pushed {
            self.gossip_queue.put(index, class as usize, 0);
        }
        is_pushed
    }

    /// Requests an immediate push of an urgent rumor. Also schedules an early gossip round if none is scheduled.
    ///
    /// A member that the push has missed learns of the rumor only from a digest. It should not have to wait for a whole
    /// gossip interval. The round comes at a random time, so that not all nodes send at once.
    #[inline(always)]
    pub(super) fn hurry(&mut self, cx: &mut Context) {
        self.push_now = true;
        let now = cx.now;
        if cx.params.gossip_phase.is_none() && !cx.is_armed(Timer::Gossip) {
            let within = (cx.params.gossip_interval / EARLY_ROUND_PART).as_micros() as u32;
            let wait = Span::micros(u64::from(cx.rng.below(within.max(1))));
            cx.arm(Timer::Gossip, now + wait);
        }
    }
}

impl Node {
    /// Returns the id of the last rumor that this node has published.
    #[must_use]
    pub const fn published(&self) -> Option<RumorId> {
        self.rumors.published
    }

    /// Returns the order in which this node delivers the rumors of a topic, or `None` if it has not subscribed to it.
    #[must_use]
    pub fn order_of(&self, topic: Topic) -> Option<Order> {
        self.rumors.subscriptions.order(topic)
    }

    /// Whether each rumor that is published from now on reaches this node or is reported as lost. This is so once the
    /// node has joined, and has learned which rumors the other members had published before.
    #[must_use]
    pub fn hears_rumors(&self) -> bool {
        self.cx.phase == Phase::Joined && !self.rumors.starting
    }

    /// Returns the fingerprint of the rumors. It is equal at two nodes that have received the same rumors. The rumors
    /// of an origin count in it once no new one has arrived for a while.
    #[must_use]
    pub const fn rumor_root(&self) -> u64 {
        self.rumors.root()
    }

    /// Returns the payload of a rumor, as long as this node retains it.
    #[must_use]
    pub fn rumor(&self, rumor: &RumorRef) -> Option<&[u8]> {
        let index = self.rumors.store.holds(rumor.index).then_some(rumor.index)?;
        let origin = self.rumors.store.get(index).origin;
        let record = self.rumors.origins.get(origin);
        // Since this rumor was delivered, its index may have been reused for another rumor, and the slot of its origin
        // for another origin.
        let same = record.id == rumor.id.origin && record.boot == rumor.id.boot;
        self.rumors.store.at(index, origin, rumor.id.sequence).filter(|_| same)
    }

    /// Returns a retained rumor and its payload, whether the rumor was delivered or not. A program that has missed
    /// events can read the rumors again with this method.
    #[must_use]
    pub fn retained(&self, now: Instant, id: RumorId) -> Option<(RumorRef, &[u8])> {
        let origin = self.rumors.origins.find(id.origin, id.boot)?;
        let index = self.rumors.store.find(origin, id.sequence)?;
        Some((self.rumors.rumor_ref(now, index), self.rumors.store.payload(index)))
    }
}
