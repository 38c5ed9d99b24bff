//! Evicts the oldest rumors from the store when new ones need room.
//!
//! A fast stream fills the store within milliseconds, which is less than a repair takes. It must not cost other streams
//! their rumors. So two kinds get a second chance, and move to the end of the queue: this node's latest own rumors, which
//! others may still request, and rumors that are held back behind a gap. Each kind has a share of the store.

use super::{RetainedRumor, Room, RumorStore};
use crate::context::Context;
use crate::events::Event;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::Step;

/// No rumor gets a second chance once it is this many gossip intervals old.
const RENEWED_INTERVALS: u32 = 100;

fn is_recent(cx: &Context, rumor: &RetainedRumor) -> bool {
    rumor.age(cx.now()) < cx.params.gossip_interval * RENEWED_INTERVALS
}

/// Returns the number of its latest rumors that an origin keeps. That is a little more than the window of flow control.
fn own_share(store: &RumorStore) -> u64 {
    u64::from(store.len()) * 3 / 8
}

/// Whether a rumor is held back, or is among this node's latest own ones.
pub(crate) fn may_be_renewed(rumors: &Rumors, rumor: &RetainedRumor) -> bool {
    rumor.held || rumor.hops == 0 && rumors.last_own() - rumor.sequence < own_share(&rumors.store)
}

/// Evicts the oldest rumor, or gives it a second chance. The shares leave an eighth of the rumors to evict.
pub(crate) fn evict_or_renew(cx: &mut Context, members: &Members, rumors: &mut Rumors) {
    let Some((index, &oldest)) = rumors.store.oldest() else { return };
    // The window bounds the renewals in a row, however large the store is.
    let window = cx.params.limits.rumor_window;
    let is_in_share = if oldest.held {
        rumors.releases.held() <= (rumors.store.len() / 2).min(window)
    } else {
        may_be_renewed(rumors, &oldest) && rumors.last_own() - oldest.sequence <= window.into()
    };
    if !is_in_share || !is_recent(cx, &oldest) {
        return rumors.evict_rumor(cx, members);
    }
    let queued = rumors.gossip_queue.status(index);
    if queued.is_some() {
        rumors.gossip_queue.remove(index);
    }
    cancel_push(cx, rumors, index);
    let store = &mut rumors.store;
    let index = if oldest.held { rumors.releases.renew_oldest(store, index) } else { store.renew_oldest() };
    if let Some((class, sends)) = queued {
        rumors.gossip_queue.put(index, class, sends);
    }
}

/// Takes the oldest rumor, which is about to lose its index, out of the queue for eager push.
fn cancel_push(cx: &mut Context, rumors: &mut Rumors, index: u32) {
    if rumors.push_queue.oldest() == Some(index) {
        rumors.push_queue.remove_oldest();
        cx.counters.rumors_evicted_early += 1;
    }
}

impl Rumors {
    /// Evicts the oldest rumors until there is room for a payload of `len` bytes, and returns this room.
    pub(crate) fn evict_for(&mut self, cx: &mut Context, members: &Members, len: usize) -> Room {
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
                None => evict_or_renew(cx, members, self),
            }
        }
    }

    /// Returns the room for a payload of `len` bytes, if that takes at most one eviction. Never evicts a rumor that
    /// still waits to be delivered or sent.
    pub(crate) fn room_after_quick_eviction(&mut self, len: usize) -> Option<Room> {
        if let Some(room) = self.store.room_for(len) {
            return Some(room);
        }
        let (index, entry) = self.store.oldest()?;
        let is_queued = !self.gossip_queue.is_empty() && self.gossip_queue.status(index).is_some()
            || !self.push_queue.is_empty() && self.push_queue.oldest() == Some(index);
        if is_queued || may_be_renewed(self, entry) {
            return None;
        }
        self.origins.get_mut(entry.origin).note_eviction(entry.sequence);
        self.store.pop();
        self.store.room_for(len)
    }

    /// Removes the oldest rumor from the store. If it was held back for in-order delivery, it is given up.
    pub(crate) fn evict_rumor(&mut self, cx: &mut Context, members: &Members) {
        let Some((index, entry)) = self.store.oldest() else { return };
        let (origin, sequence, held) = (entry.origin, entry.sequence, entry.held);
        if held {
            self.give_up_held(cx, members, index);
        }
        if self.gossip_queue.status(index).is_some() {
            self.gossip_queue.remove(index);
            cx.counters.rumors_evicted_early += 1;
        }
        cancel_push(cx, self, index);
        self.origins.get_mut(origin).note_eviction(sequence);
        self.store.pop();
    }

    /// Gives up a rumor that was held back for in-order delivery. If its origin should still have it, it counts as missing
    /// again. Otherwise it is reported as lost, together with all missing rumors before it.
    fn give_up_held(&mut self, cx: &mut Context, members: &Members, index: u32) {
        self.releases.end_hold(&mut self.origins, &mut self.store, index);
        let entry = self.store.get(index);
        let (origin, sequence, is_recent) = (entry.origin, entry.sequence, is_recent(cx, entry));
        let (record, bits) = self.origins.with_bits(origin);
        if sequence <= record.window.complete() {
            // Nothing before it is missing, but its release has not reached it.
            cx.counters.rumors_lost += 1;
            cx.emit(Event::RumorsLost { origin: record.id, boot: record.boot, from: sequence, to: sequence });
            return;
        }
        record.window.unmark(bits, sequence);
        let is_within_share = record.window.highest() - record.window.complete() <= own_share(&self.store);
        let origin_has_it = is_recent && is_within_share && record.is_up(cx, members);
        if origin_has_it {
            self.note_origin_change(cx, members, origin);
        } else {
            self.give_up(cx, members, Step::towards(cx, &self.origins, origin, sequence));
        }
    }
}
