//! Collects the rumors of a run: successive new rumors of one datagram that need no special handling.
//!
//! The rumors of a run have the same class, and each is the next rumor of a known origin that has no gaps. Under
//! load, most new rumors are in a run. `runs` processes them.

use arrayvec::ArrayVec;

use crate::class::Class;
use crate::id::{NodeId, RumorId};
use crate::node::context::Context;
use crate::node::rumors::publish::payload_max;
use crate::node::rumors::receive::stream_pause_max;
use crate::node::rumors::spread::has_fixed_links;
use crate::rumor::{FreshOrigins, Origin, Origins};
use crate::time::{Instant, Span};
use crate::wire::{RumorView, Rumors as RumorSection};

/// The maximum number of rumors in a run. A datagram of the default size holds at most 33.
pub(super) const RUN_MAX: usize = 40;
/// If the first this many rumors have the same origin, the run takes only rumors of this origin.
const ONE_ORIGIN_MIN: usize = 4;

/// A rumor of a run.
#[derive(Clone, Copy)]
pub(super) struct Accepted<'a> {
    pub rumor: &'a RumorView,
    pub sequence: u64,
    /// The estimated time of its publication.
    pub published_at: Instant,
    /// The slot of its origin.
    pub origin: u32,
    /// The number of hops that it took to this node.
    pub hops: u8,
    /// Whether its origin counted as a stream after this rumor. A later rumor of the run can change that.
    pub is_of_stream: bool,
}

/// The rumors of a run, and what they have in common.
pub(super) struct Run<'a> {
    pub rumors: ArrayVec<Accepted<'a>, RUN_MAX>,
    pub class: Class,
    /// The slot of the member that has sent the datagram.
    pub sender: u32,
    /// Whether any rumor may have another route than [`Route::FixedLinks`](super::spread::Route::FixedLinks).
    pub has_other_routes: bool,
    /// The amount that the origins added to the fingerprint of the rumors before the run. The caller must subtract it.
    pub leaves_fingerprint: u64,
    now: Instant,
    /// The estimated time at which the datagram was sent.
    sent_at: Instant,
    /// See [`stream_pause_max`].
    pause_max: Span,
    /// A rumor needs special handling if its age in the datagram is at least this.
    too_old_us: u64,
    /// The maximum length of a payload.
    len_max: usize,
    /// The id of this node. Its own rumors need special handling.
    own_id: NodeId,
}

impl<'a> Run<'a> {
    /// Creates an empty run for rumors that are younger than `age_max`. Their datagram came from the member at the slot
    /// `sender`, and took `travel_time`.
    #[inline(always)]
    pub(super) fn new(cx: &Context, class: Class, (sender, travel_time): (u32, Span), age_max: Span) -> Self {
        Self {
            rumors: ArrayVec::new_const(),
            class,
            sender,
            has_other_routes: !has_fixed_links(cx, class, true),
            leaves_fingerprint: 0,
            now: cx.now,
            sent_at: cx.now - travel_time,
            pause_max: stream_pause_max(cx),
            too_old_us: age_max.saturating_sub(travel_time).as_micros(),
            len_max: payload_max(&cx.params.limits),
            own_id: cx.me.id,
        }
    }

    /// Moves rumors into the run until one needs special handling. Marks them as received, and updates their origins.
    #[inline(always)]
    pub(super) fn accept(&mut self, rumors: &mut RumorSection<'a>, origins: &mut Origins, fresh: &mut FreshOrigins) {
        match rumors.first() {
            Some(first) if rumors.begins_with_one_origin(ONE_ORIGIN_MIN) => {
                self.accept_of_one_origin(first.id(), rumors, origins, fresh);
            }
            _ => self.accept_of_any_origin(rumors, origins, fresh),
        }
    }

    #[inline(never)]
    fn accept_of_any_origin(&mut self, rumors: &mut RumorSection<'a>, origins: &mut Origins, fresh: &mut FreshOrigins) {
        rumors.take_leading(|rumor| {
            let id = rumor.id();
            if !self.admits(rumor) || id.origin == self.own_id {
                return false;
            }
            let Some((slot, origin)) = origins.find_mut(id.origin, id.boot) else { return false };
            if !self.add_if_next(rumor, slot, origin) {
                return false;
            }
            self.note_origin(fresh, slot, origin);
            true
        });
    }

    /// Accepts only rumors of the same origin as `first`, which is looked up only once.
    #[inline(never)]
    fn accept_of_one_origin(
        &mut self,
        first: RumorId,
        rumors: &mut RumorSection<'a>,
        origins: &mut Origins,
        fresh: &mut FreshOrigins,
    ) {
        if first.origin == self.own_id {
            return;
        }
        let Some((slot, origin)) = origins.find_mut(first.origin, first.boot) else { return };
        rumors.take_leading(|rumor| {
            let is_alike = (rumor.id().origin, rumor.id().boot) == (first.origin, first.boot);
            is_alike && self.admits(rumor) && self.add_if_next(rumor, slot, origin)
        });
        if !self.rumors.is_empty() {
            self.note_origin(fresh, slot, origin);
        }
    }

    /// Whether there is room for a rumor, and its class, length, age and hops need no special handling. An empty payload
    /// is excluded: it takes one byte in the store, which the run would not count.
    #[inline(always)]
    fn admits(&self, rumor: &RumorView) -> bool {
        self.rumors.len() < RUN_MAX
            && rumor.is_of(self.class)
            && rumor.payload.len().wrapping_sub(1) < self.len_max
            && u64::from(rumor.age_us()) < self.too_old_us
            && rumor.hops() < u8::MAX
    }

    /// Adds a rumor that the run [admits](Self::admits), if it is the next one of an origin without gaps. The origin is
    /// at `slot`.
    #[inline(always)]
    fn add_if_next(&mut self, rumor: &'a RumorView, slot: u32, origin: &mut Origin) -> bool {
        let sequence = rumor.id().sequence;
        if !origin.window.is_next(sequence) {
            return false;
        }
        debug_assert!(origin.lacks_none(), "the record of a gap ends with the gap");
        origin.window.mark_next();
        let (hops, published_at) = (rumor.hops() + 1, self.sent_at.minus_micros(rumor.age_us()));
        origin.note_rumor(self.now, published_at, self.pause_max, Some((self.sender, hops)));
        let is_of_stream = origin.links.is_stream();
        self.rumors.push(Accepted { rumor, sequence, published_at, origin: slot, hops, is_of_stream });
        true
    }

    /// Notes that rumors of the origin at `slot` were added.
    #[inline(always)]
    fn note_origin(&mut self, fresh: &mut FreshOrigins, slot: u32, origin: &mut Origin) {
        self.leaves_fingerprint = self.leaves_fingerprint.wrapping_add(fresh.add(slot, origin));
        // The route is surely `FixedLinks` in two cases: for a stream with more than two eager links, and for an urgent
        // rumor of an origin that is no stream.
        if !origin.links.branches() && (origin.links.is_stream() || self.class != Class::Urgent) {
            self.has_other_routes = true;
        }
    }
}
