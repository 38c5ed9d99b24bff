//! Processes [runs](super::run) of new rumors, which is faster than processing each rumor by itself.
//!
//! A run changes the same tables as `receive` does for a single rumor. But each table is changed for the whole run
//! in a loop of its own, so that its bounds and the settings are read only once. The functions with these loops are not
//! inlined, because together they would need more registers than the processor has.

use crate::RumorStart;
use crate::bounded::NONE;
use crate::class::Class;
use crate::id::RumorId;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::rumors::Rumors;
use crate::node::rumors::deliver::emit_rumor;
use crate::node::rumors::run::{Accepted, RUN_MAX, Run};
use crate::node::rumors::spread::{Route, has_fixed_links};
use crate::rumor::{NewRumor, Room, RumorRef};
use crate::time::{Instant, Span};
use crate::wire::{RawRumor, Rumors as RumorSection};

impl Rumors {
    /// Takes a run from the front of `rumors`, and processes it. Returns `false`, and does nothing, if the
    /// first rumor needs special handling. `sender` is the slot of the member that has sent the rumors.
    #[inline(always)]
    pub(super) fn on_run(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Option<u32>,
        rumors: &mut RumorSection<'_>,
        travel_time: Span,
    ) -> bool {
        let (Some(sender), Some(first)) = (sender, rumors.first()) else { return false };
        if self.starting || !self.has_room_for_run(rumors) {
            return false;
        }
        let mut run = Run::new(cx, first.class(), (sender, travel_time), self.age_max(cx));
        let bytes_before = rumors.bytes();
        run.accept(rumors, &mut self.origins, &mut self.fresh_origins);
        if run.rumors.is_empty() {
            return false;
        }
        self.subtract_from_fingerprint(cx.now, run.leaves_fingerprint);
        let payload_bytes = bytes_before - rumors.bytes() - run.rumors.len() * size_of::<RawRumor>();
        let room = self.evict_for_run(cx, members, run.rumors.len(), payload_bytes);
        let first = room.index;
        self.deliver_run(cx, first, &run);
        self.spread_run(cx, members, first, &run);
        count_run(cx, &run);
        // The memory for the payloads is rarely in the cache. Writes to it would hold up all later ones, so they come
        // last.
        self.store_run(room, cx.now, &run);
        true
    }

    /// Returns the age below which a rumor is neither too old, nor from before this node joined.
    #[inline(always)]
    pub(super) fn age_max(&self, cx: &Context) -> Span {
        let since_join = match (cx.params.rumor_start, self.joined_at) {
            (RumorStart::Retained, _) => cx.params.rumor_retention,
            (RumorStart::Now, Some(joined_at)) => (cx.now + cx.params.gossip_interval).since(joined_at),
            (RumorStart::Now, None) => Span::ZERO,
        };
        since_join.min(cx.params.rumor_retention)
    }

    /// Whether a run of these rumors would stop short of the ends of both rings in the store.
    #[inline(always)]
    fn has_room_for_run(&self, rumors: &RumorSection<'_>) -> bool {
        let (count_max, bytes_max) = self.store.run_max();
        rumors.len_max().min(RUN_MAX) <= count_max && rumors.bytes() <= bytes_max
    }

    /// Evicts the oldest rumors until there is room for `count` more with payloads of `bytes` bytes, and returns this room.
    #[inline(never)]
    fn evict_for_run(&mut self, cx: &mut Context, members: &Members, count: usize, bytes: usize) -> Room {
        let (next_pushed, is_gossiping) = (self.push_queue.oldest().unwrap_or(NONE), !self.gossip_queue.is_empty());
        self.store.pop_for(count, |index, entry| {
            if entry.held || index == next_pushed || is_gossiping && self.gossip_queue.status(index).is_some() {
                return false;
            }
            self.origins.get_mut(entry.origin).note_eviction(entry.sequence);
            true
        });
        loop {
            match self.store.room_for_run(count, bytes) {
                Some(room) => return room,
                None => self.evict_rumor(cx, members),
            }
        }
    }

    /// Delivers the rumors to whose topics the embedder has subscribed. `first` is the index of the first rumor in the
    /// store.
    #[inline(never)]
    fn deliver_run(&self, cx: &mut Context, first: u32, run: &Run<'_>) {
        let now = cx.now;
        let rumors = run.rumors.iter().enumerate().map(|(nth, new)| RumorRef {
            id: RumorId { sequence: new.sequence, ..new.rumor.id() },
            topic: new.rumor.topic(),
            class: run.class,
            age: now.since(new.published_at),
            hops: new.hops,
            len: new.rumor.payload.len() as u16,
            index: first + nth as u32,
        });
        let is_wanted = |topic| self.subscriptions.order(topic).is_some();
        if self.subscriptions.has_all() || run.rumors.iter().all(|new| is_wanted(new.rumor.topic())) {
            cx.counters.rumors_delivered += run.rumors.len() as u64;
            cx.events.emit_rumors(rumors, &mut cx.counters);
        } else {
            for rumor in rumors.filter(|rumor| is_wanted(rumor.topic)) {
                emit_rumor(cx, rumor);
            }
        }
    }

    /// Queues each rumor for its route. `first` is the index of the first rumor in the store.
    #[inline(always)]
    fn spread_run(&mut self, cx: &mut Context, members: &Members, first: u32, run: &Run<'_>) {
        let indexes = first..first + run.rumors.len() as u32;
        if !run.has_other_routes && self.push_queue.push_all(indexes.clone()) {
            self.push_now = true;
        } else {
            for (index, new) in indexes.zip(&run.rumors) {
                let route = if has_fixed_links(cx, run.class, new.is_of_stream) {
                    Route::of(cx, members, self.origins.get(new.origin), run.class, Some(run.sender))
                } else {
                    Route::GossipRounds
                };
                self.push_now |= self.queue_rumor(index, run.class, route);
            }
        }
        if run.class == Class::Urgent {
            self.hurry(cx);
        }
    }

    /// Retains the rumors.
    #[inline(never)]
    fn store_run(&mut self, room: Room, now: Instant, run: &Run<'_>) {
        let drafts = run.rumors.iter().map(|&Accepted { rumor, sequence, published_at, origin, hops, .. }| NewRumor {
            sequence,
            origin,
            topic: rumor.topic(),
            published_at,
            arrived_at: now,
            sender: Some(run.sender),
            class: run.class,
            hops,
            payload: &rumor.payload,
        });
        self.store.push_run(room, drafts);
    }
}

/// Counts the rumors and their ages. Rumors that were published together have the same age, so they share one update of
/// the histogram.
#[inline(always)]
fn count_run(cx: &mut Context, run: &Run<'_>) {
    cx.counters.rumors_new += run.rumors.len() as u64;
    let (ages, mut rest) = (&mut cx.histograms.rumor_age[run.class as usize], &run.rumors[..]);
    while let [first, later @ ..] = rest {
        let alike = later.iter().position(|next| next.published_at != first.published_at).unwrap_or(later.len());
        ages.record_many(cx.now.since(first.published_at), 1 + alike as u32);
        rest = &later[alike..];
    }
}
