//! Delivers batches to the readers that want them: at once, or when all earlier rumors of their origin have arrived.

use super::Rumors;
use super::store::evict::is_within;
use super::store::{RumorStore, Stored};
use super::subscriptions::Audience;
use crate::bounded::{OriginSlot, Tree, boxed_slice};
use crate::context::Context;
use crate::context::deliveries::{Due, Missed, Position, Readers};
use crate::events::{Event, RumorRef};
use crate::types::{Instant, NodeId, RumorId, Span};
use crate::wire::{Batch, Contents};

/// Held batches may take this many eighths of the store. Further ones are left for a later request.
const HELD_EIGHTHS: u32 = 4;
/// The most evicted batches that one call passes over.
const EVICTED_MAX: usize = 1_024;

/// The batches whose delivery in order waits for an earlier rumor.
#[derive(Debug)]
pub(crate) struct Held {
    /// Their indexes in the store, ordered by origin and sequence number.
    tree: Tree,
    /// By the index, the rumors that the node's own subscriptions still get. These may change their order meanwhile.
    own: Box<[u64]>,
    pub batches: u64,
    pub bytes: u64,
}

impl Held {
    pub fn new(batches: usize) -> Self {
        Self { tree: Tree::new(batches), own: boxed_slice(batches, 0), batches: 0, bytes: 0 }
    }

    pub const fn memory_bytes(batches: usize) -> usize {
        Tree::memory_bytes(batches) + batches * size_of::<u64>()
    }

    /// Whether a further batch with `len` bytes may be held.
    pub fn has_room(&self, cx: &Context, len: usize) -> bool {
        is_within(&cx.params.limits, HELD_EIGHTHS, self.batches + 1, self.bytes + len as u64)
    }
}

fn place(store: &RumorStore, index: u32) -> (OriginSlot, u64) {
    (store.get(index).origin, store.get(index).first)
}

/// The next thing for the readers of a node.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(feature = "net"), expect(dead_code, reason = "only an event loop takes whole batches"))]
pub(crate) enum Delivery<'a> {
    Rumors { batch: Batch<'a>, age: Span, readers: Readers },
    Lost { origin: NodeId, boot: u32, from: u64, to: u64 },
}

impl Rumors {
    /// Delivers the new batch at `index`, or holds it for the readers that wait for an earlier rumor. Then delivers those
    /// that have waited for this one.
    pub(super) fn deliver(&mut self, cx: &mut Context, index: u32, audience: Audience) {
        let batch = *self.store.get(index);
        let record = self.origins.get_mut(batch.origin);
        let complete = record.window.complete();
        if batch.last() <= complete {
            let has_held = record.held > 0;
            self.queue_delivery(cx, index, audience.all());
            if has_held {
                self.deliver_held(cx, batch.origin, complete);
            }
            return;
        }
        if audience.in_order.any() != 0 {
            record.held += 1;
            self.store.get_mut(index).held = true;
            self.held.tree.insert(index, |other| place(&self.store, other) < (batch.origin, batch.first));
            self.held.own[index as usize] = audience.in_order.own;
            self.held.batches += 1;
            self.held.bytes += batch.len() as u64;
        }
        self.queue_delivery(cx, index, audience.at_once);
    }

    fn queue_delivery(&mut self, cx: &mut Context, index: u32, readers: Readers) {
        if readers.any() != 0 {
            let batch = self.store.get_mut(index);
            batch.unread += 1;
            cx.counters.rumors_delivered += u64::from(readers.any().count_ones());
            cx.deliveries.push(cx.now(), Due::Rumors { index, serial: batch.serial, readers });
        }
    }

    /// Delivers the held batches of an origin up to a sequence number.
    pub(super) fn deliver_held(&mut self, cx: &mut Context, origin: OriginSlot, to: u64) {
        let first = self.held.tree.partition_point(|index| self.store.get(index).origin < origin);
        let mut next = first;
        while let Some(index) = next.filter(|index| place(&self.store, *index) <= (origin, to)) {
            next = self.held.tree.next(index);
            self.held.tree.remove(index);
            self.held.batches -= 1;
            self.held.bytes -= self.store.get(index).len() as u64;
            self.store.get_mut(index).held = false;
            self.origins.get_mut(origin).held -= 1;
            // The program may have unsubscribed meanwhile.
            let wanted = self.subscriptions.audience(self.store.contents(index)).all();
            let readers = Readers { own: wanted.own & self.held.own[index as usize], by_arrival: 0, ..wanted };
            self.queue_delivery(cx, index, readers);
        }
    }

    /// Takes the number of deliveries that were lost in front of the next one, because they were not taken in time.
    pub(crate) fn take_missed(&self, cx: &mut Context) -> Option<Missed> {
        for _ in 0..EVICTED_MAX {
            match cx.deliveries.first() {
                Some(Due::Rumors { index, serial, .. })
                    if self.store.at(index).is_none_or(|it| it.serial != serial) =>
                {
                    cx.deliveries.miss_first();
                }
                Some(Due::Rumors { .. } | Due::Lost { .. }) | None => break,
            }
        }
        cx.deliveries.take_missed()
    }

    /// Returns the next delivery. Call this only if [`Self::take_missed`] has just returned `None`.
    #[cfg(feature = "net")]
    pub(crate) fn next_delivery(&self, cx: &Context) -> Option<Delivery<'_>> {
        Some(match cx.deliveries.first()? {
            Due::Rumors { index, readers, .. } => {
                let age = self.store.get(index).age(cx.now());
                Delivery::Rumors { batch: self.wire_batch(cx.now(), index, false), age, readers }
            }
            Due::Lost { origin, boot, from, to } => Delivery::Lost { origin, boot, from, to },
        })
    }

    /// Removes what [`Self::next_delivery`] has returned.
    pub(crate) fn finish_delivery(&mut self, cx: &mut Context) {
        if let Some(Due::Rumors { index, .. }) = cx.deliveries.pop() {
            self.store.get_mut(index).unread -= 1;
        }
    }

    /// Takes the next single rumor or report for the node's own subscriptions.
    pub(crate) fn next_event(&mut self, cx: &mut Context) -> Option<Event> {
        loop {
            if let Some(Missed { own: lost @ 1.., .. }) = self.take_missed(cx) {
                return Some(Event::Resync { lost });
            }
            let event = match cx.deliveries.first()? {
                Due::Lost { origin, boot, from, to } => Some(Event::RumorsLost { origin, boot, from, to }),
                Due::Rumors { index, readers, .. } => {
                    let rumor = self.next_of_batch(cx.now(), index, readers.own, &mut cx.deliveries.position);
                    if cx.deliveries.position.is_some_and(|at| readers.own.unbounded_shr(at.nth.into()) != 0) {
                        return rumor.map(Event::Rumor);
                    }
                    rumor.map(Event::Rumor)
                }
            };
            self.finish_delivery(cx);
            if event.is_some() {
                return event;
            }
        }
    }

    /// Returns the next wanted rumor of the batch at `index`, and moves the position past it.
    fn next_of_batch(
        &self,
        now: Instant,
        index: u32,
        wanted: u64,
        position: &mut Option<Position>,
    ) -> Option<RumorRef> {
        let all = self.store.contents(index);
        let mut at = position.unwrap_or(Position { nth: 0, offset: 0, topic: all.topic });
        let mut rest = Contents { topic: at.topic, bytes: &all.bytes[usize::from(at.offset)..], ..all };
        while let Some((topic, payload)) = rest.next() {
            let nth = at.nth;
            at = Position { nth: nth + 1, offset: (all.bytes.len() - rest.bytes.len()) as u16, topic };
            if wanted >> nth & 1 == 1 {
                *position = Some(at);
                let batch @ &Stored { class, hops, .. } = self.store.get(index);
                let (origin, len) = (self.origins.get(batch.origin), payload.len() as u16);
                let id = RumorId { origin: origin.id, boot: origin.boot, sequence: batch.first + u64::from(nth) };
                return Some(RumorRef {
                    id,
                    topic,
                    class,
                    age: batch.age(now),
                    hops,
                    len,
                    index,
                    offset: at.offset - len,
                });
            }
        }
        None
    }

    /// Returns a retained batch in its wire form. With `asks`, the receiver sends feedback if it already had the rumors.
    pub(crate) fn wire_batch(&self, now: Instant, index: u32, asks: bool) -> Batch<'_> {
        let batch = self.store.get(index);
        let origin = self.origins.get(batch.origin);
        Batch {
            id: RumorId { origin: origin.id, boot: origin.boot, sequence: batch.first },
            class: batch.class,
            age_us: u32::try_from(batch.age(now).as_micros()).unwrap_or(u32::MAX),
            hops: batch.hops,
            asks,
            contents: self.store.contents(index),
        }
    }

    /// Returns a retained rumor and its payload.
    pub(crate) fn retained(&self, now: Instant, id: RumorId) -> Option<(RumorRef, &[u8])> {
        let index = self.store.find(self.origins.find(id.origin, id.boot)?, id.sequence)?;
        let rumor = self.next_of_batch(now, index, 1 << (id.sequence - self.store.get(index).first), &mut None)?;
        Some((rumor, self.payload(&rumor)?))
    }

    /// Returns the payload of a rumor, as long as it is retained.
    pub(crate) fn payload(&self, rumor: &RumorRef) -> Option<&[u8]> {
        let batch = self.store.at(rumor.index)?;
        let origin = self.origins.get(batch.origin);
        // Since this rumor was delivered, its index may have been reused for another batch.
        let is_same = (origin.id, origin.boot) == (rumor.id.origin, rumor.id.boot)
            && (batch.first..=batch.last()).contains(&rumor.id.sequence);
        let bytes = self.store.contents(rumor.index).bytes.get(rumor.offset.into()..)?;
        bytes.get(..rumor.len.into()).filter(|_| is_same)
    }

    /// Returns the first retained rumors of an origin from an id on, and their age.
    #[cfg(feature = "net")]
    pub(crate) fn retained_from(&self, now: Instant, id: RumorId) -> Option<(Batch<'_>, Span)> {
        let index = self.store.from(self.origins.find(id.origin, id.boot)?, id.sequence).next()?;
        let batch = self.wire_batch(now, index, false);
        Some((batch.part(id.sequence.max(batch.id.sequence), batch.last()), self.store.get(index).age(now)))
    }
}
