//! Processes [runs](super::run) of new rumors, which is faster than processing each rumor by itself.
//!
//! A run changes the same tables as `receive` does for a single rumor. But each table is changed for the whole run
//! in a loop of its own, so that its bounds and the settings are read only once.

use crate::RumorStart;
use crate::bounded::NONE;
use crate::class::Class;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::rumors::Rumors;
use crate::node::rumors::deliver::emit_rumor;
use crate::node::rumors::receive::stream_pause_max;
use crate::node::rumors::run::{Conditions, RUN_MAX, Run};
use crate::node::rumors::spread::{Route, has_fixed_links};
use crate::rumor::{NewRumor, Origin, Room, RumorRef};
use crate::time::{Instant, Span};
use crate::wire::{RawRumor, Rumors as RumorSection};

/// The state of the origins that decides how the rumors of a run are forwarded.
#[derive(Clone, Copy, Default)]
struct RouteHints {
    /// Bit `n` is set if rumor `n` is not part of a stream. A later rumor of the run can still make its origin a stream.
    outside_streams: u64,
    /// Whether this node may be a leaf in the tree of any of the streams.
    may_end_here: bool,
}

const _: () = assert!(RUN_MAX <= u64::BITS as usize, "`RouteHints` has a bit for each rumor");

impl RouteHints {
    /// Adds the rumor at position `nth` of the run, which `origin` has just noted. `version` is the membership version.
    fn add(&mut self, nth: usize, origin: &Origin, version: u32) {
        debug_assert!(origin.links.is_stream() || !origin.links.branches(), "only a stream has links");
        if !origin.links.branches() {
            self.outside_streams |= u64::from(!origin.links.is_stream()) << nth;
            self.may_end_here |= origin.links.is_up_to_date(version);
        }
    }
}

impl Rumors {
    /// Takes a run from the front of `rumors`, and processes it. Returns `false`, and does nothing, if the
    /// first rumor needs special handling. `sender` is the slot of the member that has sent the rumors.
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
        let conditions = Conditions::new(cx, first.class(), travel_time, self.age_max(cx));
        let mut run = Run::new(first.class(), sender, travel_time);
        let bytes_before = rumors.bytes();
        run.accept(&conditions, rumors, &mut self.origins);
        if run.rumors.is_empty() {
            return false;
        }
        let routes = self.update_origins(cx, &run);
        let payload_bytes = bytes_before - rumors.bytes() - run.rumors.len() * size_of::<RawRumor>();
        let room = self.evict_for_run(cx, members, run.rumors.len(), payload_bytes);
        let first = room.index;
        self.deliver_run(cx, first, &run);
        self.spread_run(cx, members, first, &run, routes);
        count_run(cx, &run);
        // The memory for the payloads may not be in the cache. Writes to it would hold up all later ones, so they come
        // last.
        self.store_run(room, cx.now, &run);
        true
    }

    /// Returns the age below which a rumor is neither too old, nor from before this node joined.
    pub(super) fn age_max(&self, cx: &Context) -> Span {
        let since_join = match (cx.params.rumor_start, self.joined_at) {
            (RumorStart::Retained, _) => cx.params.rumor_retention,
            (RumorStart::Now, Some(joined_at)) => (cx.now + cx.params.gossip_interval).since(joined_at),
            (RumorStart::Now, None) => Span::ZERO,
        };
        since_join.min(cx.params.rumor_retention)
    }

    /// Whether a run of these rumors would stop short of the ends of both rings in the store.
    fn has_room_for_run(&self, rumors: &RumorSection<'_>) -> bool {
        let (count_max, bytes_max) = self.store.run_max();
        rumors.len_max().min(RUN_MAX) <= count_max && rumors.bytes() <= bytes_max
    }

    /// Notes the rumors in the records of their origins.
    fn update_origins(&mut self, cx: &Context, run: &Run<'_>) -> RouteHints {
        let (now, pause_cutoff, version) = (cx.now, cx.now - stream_pause_max(cx), cx.eager.version());
        let (mut routes, mut to_subtract) = (RouteHints::default(), 0_u64);
        if run.has_one_origin {
            let slot = run.rumors[0].origin;
            let origin = self.origins.get_mut(slot);
            to_subtract = self.fresh_origins.add(slot, origin);
            for (nth, new) in run.rumors.iter().enumerate() {
                origin.note_rumor(now, new.published_at, pause_cutoff, Some((run.sender, new.hops())));
                routes.add(nth, origin, version);
            }
        } else {
            for (nth, new) in run.rumors.iter().enumerate() {
                let origin = self.origins.get_mut(new.origin);
                origin.note_rumor(now, new.published_at, pause_cutoff, Some((run.sender, new.hops())));
                routes.add(nth, origin, version);
                to_subtract = to_subtract.wrapping_add(self.fresh_origins.add(new.origin, origin));
            }
        }
        debug_assert!(
            run.rumors.iter().all(|new| self.origins.get(new.origin).lacks_none()),
            "the record of a gap ends with the gap"
        );
        self.subtract_from_fingerprint(now, to_subtract);
        routes
    }

    /// Evicts the oldest rumors until there is room for `count` more with payloads of `bytes` bytes, and returns this room.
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
    fn deliver_run(&self, cx: &mut Context, first: u32, run: &Run<'_>) {
        let rumors = run.rumors.iter().enumerate().map(|(nth, new)| RumorRef {
            id: new.rumor.id(),
            topic: new.rumor.topic(),
            class: run.class,
            age: Span::nanos(u64::from(new.rumor.age_us()) * 1_000 + run.travel_time.as_nanos()),
            hops: new.hops(),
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
    fn spread_run(&mut self, cx: &mut Context, members: &Members, first: u32, run: &Run<'_>, routes: RouteHints) {
        let indexes = first..first + run.rumors.len() as u32;
        let are_all_pushed = !routes.may_end_here && has_fixed_links(cx, run.class, routes.outside_streams == 0);
        if are_all_pushed && self.push_queue.push_all(indexes.clone()) {
            self.push_now = true;
        } else {
            for (index, new) in indexes.zip(&run.rumors) {
                let is_of_stream = routes.outside_streams >> (index - first) & 1 == 0;
                let route = if has_fixed_links(cx, run.class, is_of_stream) {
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
    fn store_run(&mut self, room: Room, now: Instant, run: &Run<'_>) {
        let drafts = run.rumors.iter().map(|new| NewRumor {
            sequence: new.rumor.id().sequence,
            origin: new.origin,
            topic: new.rumor.topic(),
            published_at: new.published_at,
            arrived_at: now,
            sender: Some(run.sender),
            class: run.class,
            hops: new.hops(),
            payload: &new.rumor.payload,
        });
        self.store.push_run(room, drafts);
    }
}

/// Counts the rumors and their ages. Rumors that were published together have the same age, so they share one update of
/// the histogram.
fn count_run(cx: &mut Context, run: &Run<'_>) {
    cx.counters.rumors_new += run.rumors.len() as u64;
    let (ages, mut rest) = (&mut cx.histograms.rumor_age[run.class as usize], &run.rumors[..]);
    while let [first, later @ ..] = rest {
        let alike = later.iter().position(|next| next.published_at != first.published_at).unwrap_or(later.len());
        ages.record_many(cx.now.since(first.published_at), 1 + alike as u32);
        rest = &later[alike..];
    }
}
