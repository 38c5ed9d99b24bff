//! Processes runs of new rumors, which is faster than processing each rumor by itself.
//!
//! A *run* consists of successive rumors of one datagram that need no special handling. They have the same class, and
//! each is the next rumor of a known origin that has no gaps. Most new rumors are in a run.
//!
//! A run changes the same tables as `receive` does for a single rumor. But each table is changed for the whole run
//! in a short loop of its own, so that its bounds and the settings are read only once. The functions with these loops
//! are not inlined, because together they would need more registers than the processor has.

use arrayvec::ArrayVec;

use crate::RumorStart;
use crate::bounded::NONE;
use crate::class::Class;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::rumors::Rumors;
use crate::node::rumors::publish::{Route, payload_max};
use crate::node::rumors::receive::stream_pause_max;
use crate::node::timers::Timer;
use crate::rumor::{NewRumor, Room, RumorRef, RumorStore};
use crate::time::{Instant, Span};
use crate::wire::{RumorView, Rumors as RumorSection};

/// The maximum number of rumors in a run. A datagram of the default size holds at most 33.
const RUN_MAX: usize = 40;

/// A rumor of a run.
#[derive(Clone, Copy)]
struct Accepted<'a> {
    rumor: &'a RumorView,
    /// The slot of its origin.
    origin: u32,
    route: Route,
    /// The number of hops that it took to this node. Like `route`, it is set by [`Rumors::note_run`].
    hops: u8,
}

/// The rumors of a run, and what they have in common.
struct Run<'a> {
    rumors: ArrayVec<Accepted<'a>, RUN_MAX>,
    class: Class,
    /// The room that the payloads take in the store.
    bytes: usize,
    /// Whether each route is [`Route::FixedLinks`].
    has_fixed_links: bool,
    /// The slot of the member that has sent the datagram.
    sender: Option<u32>,
    /// The estimated time that the datagram took to this node.
    travel_time: Span,
    /// The estimated time at which the datagram was sent.
    sent_at: Instant,
}

impl Run<'_> {
    /// Returns the present age of one of the rumors. The sum is below the retention time, so it does not overflow.
    fn age(&self, rumor: &RumorView) -> Span {
        Span::nanos(u64::from(rumor.age_us()) * 1_000 + self.travel_time.as_nanos())
    }
}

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
        let Some(class) = rumors.first().map(RumorView::class) else { return false };
        let sent_at = cx.now - travel_time;
        let mut run =
            Run { rumors: ArrayVec::new_const(), class, bytes: 0, has_fixed_links: true, sender, travel_time, sent_at };
        self.accept_run(cx, rumors, &mut run);
        if run.rumors.is_empty() {
            return false;
        }
        self.note_run(cx, members, &mut run);
        let room = self.evict_for_run(cx, members, &run);
        let first = self.store.next_index();
        self.schedule_origins(cx, members, &run);
        self.deliver_run(cx, first, &run);
        self.spread_run(cx, first, &run);
        count_run(cx, &run);
        // The memory for the payloads is rarely in the cache. Writes to it would hold up all later ones, so they come
        // last.
        self.store_run(room, cx.now, &run);
        true
    }

    /// Returns the age below which a rumor is neither too old, nor from before this node joined.
    fn age_max(&self, cx: &Context) -> Span {
        let since_join = match (cx.params.rumor_start, self.joined_at) {
            (RumorStart::Retained, _) => cx.params.rumor_retention,
            (RumorStart::Now, Some(joined_at)) => (cx.now + cx.params.gossip_interval).since(joined_at),
            (RumorStart::Now, None) => Span::ZERO,
        };
        since_join.min(cx.params.rumor_retention)
    }

    /// Moves rumors into the run, and marks them as received, until one needs special handling.
    #[inline(never)]
    fn accept_run<'a>(&mut self, cx: &Context, rumors: &mut RumorSection<'a>, run: &mut Run<'a>) {
        let (count_max, bytes_max) = self.store.run_max();
        if self.starting || rumors.bytes() > bytes_max {
            return;
        }
        let too_old_us = self.age_max(cx).saturating_sub(run.travel_time).as_micros();
        let (count_max, len_max) = (count_max.min(RUN_MAX), payload_max(&cx.params.limits));
        let (class, own_id) = (run.class, cx.me.id);
        rumors.take_leading(|rumor| {
            let is_ordinary = run.rumors.len() < count_max
                && rumor.is_of(class)
                && rumor.payload.len() <= len_max
                && u64::from(rumor.age_us()) < too_old_us
                && rumor.id().origin != own_id;
            if !is_ordinary {
                return false;
            }
            let Some(origin) = self.origins.mark_if_next(rumor.id()) else { return false };
            run.rumors.push(Accepted { rumor, origin, route: Route::FixedLinks, hops: 0 });
            run.bytes += RumorStore::bytes_for(&rumor.payload);
            true
        });
    }

    /// Updates the origins, takes them out of the fingerprint, and chooses the route of each rumor.
    #[inline(never)]
    fn note_run(&mut self, cx: &Context, members: &Members, run: &mut Run<'_>) {
        let (now, pause_max) = (cx.now, stream_pause_max(cx));
        let (class, sender, sent_at) = (run.class, run.sender, run.sent_at);
        let mut root = self.root;
        for new in &mut run.rumors {
            let record = self.origins.get_mut(new.origin);
            new.hops = new.rumor.hops().saturating_add(1);
            let from = sender.map(|slot| (slot, new.hops));
            record.note_rumor(now, sent_at.minus_micros(new.rumor.age_us()), pause_max, from);
            root = root.wrapping_sub(core::mem::take(&mut record.in_fingerprint));
            let route = Route::of(cx, members, record, class, sender);
            if route != Route::FixedLinks {
                (new.route, run.has_fixed_links) = (route, false);
            }
        }
        if root != self.root {
            (self.root, self.root_changed_at) = (root, now);
        }
    }

    /// Evicts the oldest rumors until there is room for the run, and returns this room.
    #[inline(never)]
    fn evict_for_run(&mut self, cx: &mut Context, members: &Members, run: &Run<'_>) -> Room {
        let (next_pushed, is_gossiping) = (self.push_queue.oldest().unwrap_or(NONE), !self.gossip_queue.is_empty());
        self.store.pop_for(run.rumors.len(), |index, entry| {
            if entry.held || index == next_pushed || is_gossiping && self.gossip_queue.status(index).is_some() {
                return false;
            }
            self.origins.get_mut(entry.origin).note_eviction(entry.sequence);
            true
        });
        loop {
            match self.store.room_for_run(run.rumors.len(), run.bytes) {
                Some(room) => return room,
                None => self.evict_rumor(cx, members),
            }
        }
    }

    /// Queues the digests of the origins, and schedules the checks that put them into the fingerprint again.
    #[inline(never)]
    fn schedule_origins(&mut self, cx: &mut Context, members: &Members, run: &Run<'_>) {
        let origins = run.rumors.iter().map(|new| new.origin);
        if cx.params.rumor_digests {
            self.digest_queue.put_all_unsent(origins.clone(), 0);
        }
        let due = cx.now + members.settle_time();
        if self.next_checks.set_all_earlier(origins, due) {
            cx.arm_earlier(Timer::Rumors, due);
        }
    }

    /// Delivers the rumors to whose topics the embedder has subscribed. `first` is the index of the first rumor in the
    /// store.
    #[inline(never)]
    fn deliver_run(&self, cx: &mut Context, first: u32, run: &Run<'_>) {
        let rumors = run.rumors.iter().enumerate().map(|(nth, &Accepted { rumor, hops, .. })| RumorRef {
            id: rumor.id(),
            topic: rumor.topic(),
            class: run.class,
            age: run.age(rumor),
            hops,
            len: rumor.payload.len() as u16,
            index: first + nth as u32,
        });
        let is_wanted = |topic| self.subscriptions.order(topic).is_some();
        if self.subscriptions.has_all() || run.rumors.iter().all(|new| is_wanted(new.rumor.topic())) {
            cx.counters.rumors_delivered += run.rumors.len() as u64;
            cx.events.emit_rumors(rumors, &mut cx.counters);
        } else {
            for rumor in rumors.filter(|rumor| is_wanted(rumor.topic)) {
                cx.counters.rumors_delivered += 1;
                cx.events.emit_rumor(rumor, &mut cx.counters);
            }
        }
    }

    /// Queues each rumor for its route. `first` is the index of the first rumor in the store.
    #[inline(always)]
    fn spread_run(&mut self, cx: &mut Context, first: u32, run: &Run<'_>) {
        let indexes = first..first + run.rumors.len() as u32;
        if run.has_fixed_links && self.push_queue.push_all(indexes.clone()) {
            self.push_now = true;
        } else {
            for (index, new) in indexes.zip(&run.rumors) {
                self.push_now |= self.queue_rumor(index, run.class, new.route);
            }
        }
        if run.class == Class::Urgent {
            self.hurry(cx);
        }
    }

    /// Retains the rumors.
    #[inline(never)]
    fn store_run(&mut self, room: Room, now: Instant, run: &Run<'_>) {
        let drafts = run.rumors.iter().map(|&Accepted { rumor, origin, hops, .. }| NewRumor {
            sequence: rumor.id().sequence,
            origin,
            topic: rumor.topic(),
            published_at: run.sent_at.minus_micros(rumor.age_us()),
            arrived_at: now,
            sender: run.sender,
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
    for alike in run.rumors.chunk_by(|a, b| a.rumor.age_us() == b.rumor.age_us()) {
        cx.histograms.rumor_age[run.class as usize].record_many(run.age(alike[0].rumor), alike.len() as u32);
    }
}
