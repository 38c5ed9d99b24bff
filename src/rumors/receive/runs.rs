//! The fast path for received rumors: processes them in batches, called *runs*.
//!
//! A run consists of successive new rumors of one datagram. They have the same class, and each is the next in sequence
//! of a known origin without gaps. [`Rumors::on_rumors`] lists the exceptions.
//!
//! A run changes the same tables as a single rumor does, but one table after the other, so that bounds and settings are
//! read once. A single loop over all tables is no faster, because it needs more registers than the processor has.

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, NONE, OriginSlot};
use crate::config::RumorStart;
use crate::context::Context;
use crate::events::RumorRef;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::delivery::emit_rumor;
use crate::rumors::origins::{Origin, Origins, SequenceWindow, Via};
use crate::rumors::publish::payload_max;
use crate::rumors::spread::{Route, has_fixed_links, stream_pause_max};
use crate::rumors::store::evict::may_be_renewed;
use crate::rumors::store::{NewRumor, Room};
use crate::types::{Class, Instant, NodeId, Span};
use crate::wire::{RawRumor, RumorView, Rumors as RumorSection};

/// Summarizes the Plumtree state of the origins in a batch of received rumors, to decide how to forward them.
#[derive(Clone, Copy, Default)]
struct RouteHints {
    /// Bit `n` is set if the origin of rumor `n` was not publishing steadily when that rumor arrived.
    outside_streams: u64,
    /// Whether this node may be a leaf in the tree of any of the origins.
    may_end_here: bool,
}

const _: () = assert!(RUN_MAX <= u64::BITS as usize, "`RouteHints` has a bit for each rumor");

impl RouteHints {
    /// Adds the rumor at position `nth` of the run, after [`Origin::note_rumor`]. `version` is the membership version.
    fn add(&mut self, nth: usize, origin: &Origin, version: u32) {
        debug_assert!(origin.links.is_stream() || !origin.links.branches(), "only a stream has links");
        if !origin.links.branches() {
            self.outside_streams |= u64::from(!origin.links.is_stream()) << nth;
            self.may_end_here |= origin.links.is_up_to_date(version);
        }
    }
}

impl Rumors {
    /// Processes the leading new rumors of `rumors` as one batch (a *run*). Returns `false`, and does nothing, if the
    /// first rumor does not qualify. `sender` is the slot of the member that has sent the rumors.
    pub(super) fn on_run(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Option<MemberSlot>,
        rumors: &mut RumorSection<'_>,
        travel_time: Span,
    ) -> bool {
        let (Some(sender), Some(first)) = (sender, rumors.first()) else { return false };
        // A run delivers at once, so it cannot skip rumors from before the join, or wait for a release.
        let may_deliver = !self.starting && !self.releases.is_pending();
        if !may_deliver || !self.has_room_for_run(rumors) {
            return false;
        }
        let conditions = Conditions::new(cx, first.class(), travel_time, self.age_max(cx));
        let mut run = Run::new(first.class(), sender, travel_time);
        let bytes_before = rumors.bytes();
        run.accept(&conditions, rumors, &mut self.origins);
        if run.rumors.is_empty() {
            return false;
        }
        let routes = self.update_origins(cx, members, &run);
        let payload_bytes = bytes_before - rumors.bytes() - run.rumors.len() * size_of::<RawRumor>();
        let room = self.evict_for_run(cx, members, run.rumors.len(), payload_bytes);
        let first = room.index;
        self.deliver_run(cx, first, &run);
        self.spread_run(cx, members, first, &run, routes);
        self.count_run(cx, &run);
        self.arrived += run.rumors.len() as u64;
        // Store last: writing the payloads may miss the cache, which would stall all later writes.
        self.store_run(room, cx.now(), &run);
        true
    }

    /// Returns the age below which a rumor is neither too old, nor from before this node joined.
    fn age_max(&self, cx: &Context) -> Span {
        let since_join = match (cx.params.rumor_start, self.before_join.joined_at()) {
            (RumorStart::Retained, _) => cx.params.rumor_retention,
            (RumorStart::Now, Some(joined_at)) => (cx.now() + cx.params.gossip_interval).since(joined_at),
            (RumorStart::Now, None) => Span::ZERO,
        };
        since_join.min(cx.params.rumor_retention)
    }

    /// Whether these rumors can be stored as one batch, without wrapping around either ring buffer of the store.
    /// A second chance for an old rumor would move the place of the batch, so none may be due.
    fn has_room_for_run(&self, rumors: &RumorSection<'_>) -> bool {
        let (count_max, bytes_max) = self.store.run_max();
        let (count, bytes) = (rumors.len_max().min(RUN_MAX), rumors.bytes());
        let has_candidates = self.published.is_some() || self.releases.held() > 0;
        count <= count_max
            && bytes <= bytes_max
            && !(has_candidates && self.store.displaced_by(count, bytes).any(|rumor| may_be_renewed(self, rumor)))
    }

    /// Notes the rumors in the records of their origins.
    fn update_origins(&mut self, cx: &Context, members: &Members, run: &Run<'_>) -> RouteHints {
        let (now, pause_cutoff, version) = (cx.now(), cx.now() - stream_pause_max(cx), members.graph.version());
        let (mut routes, mut to_subtract) = (RouteHints::default(), 0_u64);
        if run.has_one_origin {
            let slot = run.rumors[0].origin;
            let origin = self.origins.get_mut(slot);
            to_subtract = self.fresh_origins.add(slot, origin);
            for (nth, new) in run.rumors.iter().enumerate() {
                origin.note_rumor(
                    now,
                    new.published_at,
                    pause_cutoff,
                    Some(Via { slot: run.sender, hops: new.hops() }),
                );
                routes.add(nth, origin, version);
            }
        } else {
            for (nth, new) in run.rumors.iter().enumerate() {
                let origin = self.origins.get_mut(new.origin);
                origin.note_rumor(
                    now,
                    new.published_at,
                    pause_cutoff,
                    Some(Via { slot: run.sender, hops: new.hops() }),
                );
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

    /// Evicts the oldest rumors until there is room for `count` more with payloads of `bytes` bytes, and returns this
    /// room.
    fn evict_for_run(&mut self, cx: &mut Context, members: &Members, count: usize, bytes: usize) -> Room {
        let (next_pushed, is_gossiping) = (self.push_queue.oldest().unwrap_or(NONE), !self.gossip_queue.is_empty());
        self.store.pop_for(count, |index, entry| {
            let awaits_round = is_gossiping && self.gossip_queue.status(index).is_some();
            if index == next_pushed || awaits_round {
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

    /// Delivers the rumors with subscribed topics. `first` is the store index of the first rumor.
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

    /// Queues each rumor for eager push or gossip rounds, as needed. `first` is the store index of the first rumor.
    fn spread_run(&mut self, cx: &mut Context, members: &Members, first: u32, run: &Run<'_>, routes: RouteHints) {
        let indexes = first..first + run.rumors.len() as u32;
        let have_one_route = !routes.may_end_here && has_fixed_links(cx, run.class, routes.outside_streams == 0);
        let are_all_pushed = have_one_route && self.push_queue.admits(run.class);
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

    /// Counts the rumors and their ages. Rumors that were published together have the same age, so they share one update
    /// of the histogram.
    fn count_run(&self, cx: &mut Context, run: &Run<'_>) {
        let now = cx.now();
        cx.counters.rumors_new += run.rumors.len() as u64;
        let (ages, mut rest) = (&mut cx.histograms.rumor_age[run.class as usize], &run.rumors[..]);
        while let [first, later @ ..] = rest {
            let alike = later.iter().position(|next| next.published_at != first.published_at).unwrap_or(later.len());
            if self.was_member_at(first.published_at) {
                ages.record_many(now.since(first.published_at), 1 + alike as u32);
            }
            rest = &later[alike..];
        }
    }
}

/// The maximum number of received rumors that are processed as one batch. A datagram of the default size holds at most
/// 33.
const RUN_MAX: usize = 40;
/// If this many leading rumors have the same origin, the batch takes only rumors of that origin, to save lookups.
const ONE_ORIGIN_MIN: usize = 4;

/// A received rumor that has qualified for processing in a batch.
#[derive(Clone, Copy)]
pub(crate) struct Accepted<'a> {
    pub rumor: &'a RumorView,
    /// The estimated time of its publication.
    pub published_at: Instant,
    /// The slot of its origin.
    pub origin: OriginSlot,
}

impl Accepted<'_> {
    /// Returns the number of hops that the rumor took to this node.
    pub(crate) const fn hops(&self) -> u8 {
        self.rumor.hops() + 1
    }
}

/// The conditions under which a rumor qualifies for a [`Run`].
pub(crate) struct Conditions {
    class: Class,
    /// The estimated time at which the datagram was sent.
    sent_at: Instant,
    /// A rumor qualifies only if its age in the datagram is below this, in microseconds.
    too_old_us: u32,
    /// The maximum length of a payload.
    len_max: usize,
    /// The id of this node. Its own rumors never qualify.
    own_id: NodeId,
}

impl Conditions {
    /// Returns the conditions for rumors of a class that are younger than `age_max`. Their datagram took `travel_time`.
    pub(crate) fn new(cx: &Context, class: Class, travel_time: Span, age_max: Span) -> Self {
        Self {
            class,
            sent_at: cx.now() - travel_time,
            too_old_us: u32::try_from(age_max.saturating_sub(travel_time).as_micros()).unwrap_or(u32::MAX),
            len_max: payload_max(&cx.params.limits),
            own_id: cx.me.id,
        }
    }

    /// Marks a rumor as received if it meets the conditions, and is the next one in the `window` of its origin.
    /// `origin` is the slot of the origin.
    ///
    /// An empty payload is excluded: it takes one byte in the store, which the run would not count.
    fn mark_if_usual<'a>(
        &self,
        rumor: &'a RumorView,
        origin: OriginSlot,
        window: &mut SequenceWindow,
    ) -> Option<Accepted<'a>> {
        let is_usual = rumor.is_of(self.class)
            && rumor.hops() < u8::MAX
            && rumor.payload.len().wrapping_sub(1) < self.len_max
            && rumor.age_us() < self.too_old_us
            && window.is_next(rumor.id().sequence);
        if !is_usual {
            return None;
        }
        window.mark_next();
        Some(Accepted { rumor, published_at: self.sent_at.minus_micros(rumor.age_us()), origin })
    }
}

/// Successive new rumors of one datagram that are processed as a batch.
pub(crate) struct Run<'a> {
    pub rumors: ArrayVec<Accepted<'a>, RUN_MAX>,
    pub class: Class,
    /// The slot of the member that has sent the datagram.
    pub sender: MemberSlot,
    /// The estimated time that the datagram took to this node.
    pub travel_time: Span,
    /// If this is set, all rumors have the same origin.
    pub has_one_origin: bool,
}

impl<'a> Run<'a> {
    /// Creates an empty run for rumors from the member at the slot `sender`.
    pub(crate) const fn new(class: Class, sender: MemberSlot, travel_time: Span) -> Self {
        Self { rumors: ArrayVec::new_const(), class, sender, travel_time, has_one_origin: false }
    }

    /// Moves rumors into the run until one does not qualify, and marks them as received.
    fn accept(&mut self, conditions: &Conditions, rumors: &mut RumorSection<'a>, origins: &mut Origins) {
        self.has_one_origin = rumors.begins_with_one_origin(ONE_ORIGIN_MIN);
        if self.has_one_origin {
            self.accept_of_one_origin(conditions, rumors, origins);
        } else {
            self.accept_of_any_origin(conditions, rumors, origins);
        }
    }

    fn accept_of_any_origin(&mut self, conditions: &Conditions, rumors: &mut RumorSection<'a>, origins: &mut Origins) {
        self.fill(rumors, |rumor| {
            let id = rumor.id();
            let (slot, origin) = origins.find_mut(id.origin, id.boot)?;
            if id.origin == conditions.own_id {
                return None;
            }
            conditions.mark_if_usual(rumor, slot, &mut origin.window)
        });
    }

    /// Accepts only rumors of the same origin as the first one, which is looked up only once.
    fn accept_of_one_origin(&mut self, conditions: &Conditions, rumors: &mut RumorSection<'a>, origins: &mut Origins) {
        let Some(first) = rumors.first().map(RumorView::id).filter(|id| id.origin != conditions.own_id) else { return };
        let Some((slot, origin)) = origins.find_mut(first.origin, first.boot) else { return };
        let mut window = origin.window;
        self.fill(rumors, |rumor| {
            let is_alike = (rumor.id().origin, rumor.id().boot) == (first.origin, first.boot);
            if is_alike { conditions.mark_if_usual(rumor, slot, &mut window) } else { None }
        });
        origin.window = window;
    }

    /// Empties the run. Then moves rumors into it until it is full, or until `accept` refuses one.
    fn fill(&mut self, rumors: &mut RumorSection<'a>, mut accept: impl FnMut(&'a RumorView) -> Option<Accepted<'a>>) {
        self.rumors.clear();
        rumors.take_leading(|rumor| {
            if self.rumors.len() >= RUN_MAX {
                return false;
            }
            let Some(accepted) = accept(rumor) else { return false };
            self.rumors.push(accepted);
            true
        });
    }
}
