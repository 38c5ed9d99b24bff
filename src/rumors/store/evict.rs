//! Evicts the oldest rumors from the store when new ones need room.

use super::Room;
use crate::context::Context;
use crate::events::Event;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::Step;

impl Rumors {
    /// Evicts the oldest rumors until there is room for a payload of `len` bytes, and returns this room.
    pub(in crate::rumors) fn evict_for(&mut self, cx: &mut Context, members: &Members, len: usize) -> Room {
        match self.room_after_quick_eviction(len) {
            Some(room) => room,
            None => self.evict_slowly(cx, members, len),
        }
    }

    /// The general case of [`Self::evict_for`]: several rumors must be evicted, or the oldest still waits to be sent or
    /// delivered. Each rumor takes at least a byte, so the evictions follow `len` and not the size of the store.
    fn evict_slowly(&mut self, cx: &mut Context, members: &Members, len: usize) -> Room {
        loop {
            match self.store.room_for(len) {
                Some(room) => return room,
                None => self.evict_rumor(cx, members),
            }
        }
    }

    /// Returns the room for a payload of `len` bytes, if that takes at most one eviction. Never evicts a rumor that
    /// still waits to be delivered or sent.
    pub(in crate::rumors) fn room_after_quick_eviction(&mut self, len: usize) -> Option<Room> {
        if let Some(room) = self.store.room_for(len) {
            return Some(room);
        }
        let (index, entry) = self.store.oldest()?;
        let is_queued = !self.gossip_queue.is_empty() && self.gossip_queue.status(index).is_some()
            || !self.push_queue.is_empty() && self.push_queue.oldest() == Some(index);
        if entry.held || is_queued {
            return None;
        }
        self.origins.get_mut(entry.origin).note_eviction(entry.sequence);
        self.store.pop();
        self.store.room_for(len)
    }

    /// Removes the oldest rumor from the store. If it was held back for in-order delivery, it can no longer be
    /// delivered, and is reported as lost together with all missing rumors before it.
    pub(in crate::rumors) fn evict_rumor(&mut self, cx: &mut Context, members: &Members) {
        let Some((index, entry)) = self.store.oldest() else { return };
        let (origin, sequence, held) = (entry.origin, entry.sequence, entry.held);
        if held {
            self.give_up_held(cx, members, index);
        }
        if self.gossip_queue.status(index).is_some() {
            self.gossip_queue.remove(index);
            cx.counters.rumors_evicted_early += 1;
        }
        if self.push_queue.oldest() == Some(index) {
            self.push_queue.remove_oldest();
            cx.counters.rumors_evicted_early += 1;
        }
        self.origins.get_mut(origin).note_eviction(sequence);
        self.store.pop();
    }

    /// Reports a rumor that was held back for in-order delivery as lost, together with all missing rumors before it.
    fn give_up_held(&mut self, cx: &mut Context, members: &Members, index: u32) {
        self.releases.end_hold(&mut self.origins, &mut self.store, index);
        let entry = self.store.get(index);
        let (origin, sequence) = (entry.origin, entry.sequence);
        let (record, bits) = self.origins.with_bits(origin);
        if sequence <= record.window.complete() {
            // Nothing before it is missing, but its release has not reached it.
            cx.counters.rumors_lost += 1;
            cx.emit(Event::RumorsLost { origin: record.id, boot: record.boot, from: sequence, to: sequence });
            return;
        }
        record.window.unmark(bits, sequence);
        self.give_up(cx, members, Step::towards(cx, &self.origins, origin, sequence));
    }
}
