//! Collects the rumors of a run: successive new rumors of one datagram that need no special handling.
//!
//! The rumors of a run have the same class, and each is the next rumor of a known origin that has no gaps. Under
//! load, most new rumors are in a run. `runs` processes them.

use arrayvec::ArrayVec;

use crate::class::Class;
use crate::id::NodeId;
use crate::node::context::Context;
use crate::node::rumors::publish::payload_max;
use crate::rumor::{Origins, SequenceWindow};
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
    /// The estimated time of its publication.
    pub published_at: Instant,
    /// The slot of its origin.
    pub origin: u32,
}

impl Accepted<'_> {
    /// Returns the number of hops that the rumor took to this node.
    pub(super) const fn hops(&self) -> u8 {
        self.rumor.hops() + 1
    }
}

/// The conditions under which a rumor needs no special handling.
pub(super) struct Conditions {
    class: Class,
    /// The estimated time at which the datagram was sent.
    sent_at: Instant,
    /// A rumor needs special handling if its age in the datagram is at least this.
    too_old_us: u32,
    /// The maximum length of a payload.
    len_max: usize,
    /// The id of this node. Its own rumors need special handling.
    own_id: NodeId,
}

impl Conditions {
    /// Returns the conditions for rumors of a class that are younger than `age_max`. Their datagram took `travel_time`.
    pub(super) fn new(cx: &Context, class: Class, travel_time: Span, age_max: Span) -> Self {
        Self {
            class,
            sent_at: cx.now - travel_time,
            too_old_us: u32::try_from(age_max.saturating_sub(travel_time).as_micros()).unwrap_or(u32::MAX),
            len_max: payload_max(&cx.params.limits),
            own_id: cx.me.id,
        }
    }

    /// Marks a rumor as received if it meets the conditions, and is the next one in the `window` of its origin. `origin`
    /// is the slot of the origin.
    ///
    /// An empty payload is excluded: it takes one byte in the store, which the run would not count.
    fn mark_if_usual<'a>(
        &self,
        rumor: &'a RumorView,
        origin: u32,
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

/// The rumors of a run, and what they have in common.
pub(super) struct Run<'a> {
    pub rumors: ArrayVec<Accepted<'a>, RUN_MAX>,
    pub class: Class,
    /// The slot of the member that has sent the datagram.
    pub sender: u32,
    /// The estimated time that the datagram took to this node.
    pub travel_time: Span,
    /// If this is set, all rumors have the same origin.
    pub has_one_origin: bool,
}

impl<'a> Run<'a> {
    /// Creates an empty run for rumors from the member at the slot `sender`.
    pub(super) const fn new(class: Class, sender: u32, travel_time: Span) -> Self {
        Self { rumors: ArrayVec::new_const(), class, sender, travel_time, has_one_origin: false }
    }

    /// Moves rumors into the run until one needs special handling, and marks them as received.
    pub(super) fn accept(&mut self, conditions: &Conditions, rumors: &mut RumorSection<'a>, origins: &mut Origins) {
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
            let (slot, origin) = origins.find_mut(id.origin, id.boot).filter(|_| id.origin != conditions.own_id)?;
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
