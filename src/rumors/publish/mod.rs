//! Accepts the rumors that the program publishes.

pub(crate) mod own_history;
#[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only an event loop waits"))]
pub(crate) mod pacing;
pub(super) mod unsent;

use super::Rumors;
use super::delivery::rumor_ref;
use super::delivery::subscriptions::Order;
use super::origins::SequenceWindow;
use super::store::evict::evict_or_renew;
use super::store::{NewRumor, Room};
use crate::config::Limits;
use crate::context::Context;
use crate::events::RumorRef;
use crate::members::Members;
use crate::types::{Class, Instant, Phase, Refusal, RumorId, Topic, debug_with_excerpt};
use crate::wire::RawSequence;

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
            if (is_queued || self.awaits_sending(cx, members, index)) && members.reachable_count() > 1 {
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
