//! Delivers rumors to the program.

pub(super) mod releases;
pub(crate) mod subscriptions;

use super::Rumors;
use super::origins::Origins;
use super::store::{NewRumor, RumorStore};
use crate::config::RumorStart;
use crate::context::Context;
use crate::events::{Event, RumorRef};
use crate::members::Members;
use crate::types::{Instant, RumorId, Span};
use subscriptions::Order;

/// Emits the event that delivers a rumor.
pub(super) fn emit_rumor(cx: &mut Context, rumor: RumorRef) {
    cx.counters.rumors_delivered += 1;
    cx.emit(Event::Rumor(rumor));
}

impl Rumors {
    /// Delivers a new rumor if the program has subscribed to its topic. With [`Order::Origin`], the rumor is held back
    /// while an earlier one is missing. A rumor from before this node joined is delivered only with
    /// [`RumorStart::Retained`].
    pub(super) fn deliver_rumor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        index: u32,
        entry: &NewRumor<'_>,
        age: Span,
    ) {
        let (origin, sequence) = (entry.origin, entry.sequence);
        let complete = self.origins.get(origin).window.complete();
        let is_too_early =
            cx.params.rumor_start == RumorStart::Now && self.before_join.is_before_join(cx, entry.published_at);
        let order = if is_too_early { None } else { self.subscriptions.order(entry.topic) };
        let is_releasing = self.releases.has(origin);
        match order {
            Some(Order::Origin) if sequence > complete || is_releasing => {
                self.releases.hold(&mut self.origins, &mut self.store, index)
            }
            Some(Order::Arrival | Order::Origin) => emit_rumor(cx, self.new_rumor_ref(index, entry, age)),
            None => {}
        }
        if is_too_early {
            // All earlier rumors of this origin were published before this node joined, too.
            self.skip_earlier_rumors(cx, origin, sequence);
            self.note_origin_change(cx, members, origin);
        }
        if (sequence < complete || is_releasing && sequence == complete) && self.origins.get(origin).held > 0 {
            // This rumor has closed a gap, so the rumors that were held behind the gap can be delivered.
            self.deliver_held(cx, origin, complete);
        }
        let record = self.origins.get(origin);
        debug_assert!(
            record.held == 0 || record.window.has_gap() || self.releases.has(origin),
            "a held rumor waits for a missing one"
        );
    }

    /// Returns the [`RumorRef`] for a rumor that has just been stored at `index`.
    fn new_rumor_ref(&self, index: u32, rumor: &NewRumor<'_>, age: Span) -> RumorRef {
        let (&NewRumor { sequence, topic, class, hops, .. }, origin) = (rumor, self.origins.get(rumor.origin));
        let id = RumorId { origin: origin.id, boot: origin.boot, sequence };
        RumorRef { id, topic, class, age, hops, len: rumor.payload.len() as u16, index }
    }

    /// Returns the next of the deliveries that wait in the store.
    pub(crate) fn next_waiting(&self, cx: &mut Context) -> Option<Event> {
        let now = cx.now();
        cx.events
            .pop_waiting(|index| self.store.holds(index).then(|| rumor_ref(&self.origins, &self.store, now, index)))
    }
}

/// Returns a reference to a retained rumor, with its present age.
pub(crate) fn rumor_ref(origins: &Origins, store: &RumorStore, now: Instant, index: u32) -> RumorRef {
    let entry = store.get(index);
    let origin = origins.get(entry.origin);
    RumorRef {
        id: RumorId { origin: origin.id, boot: origin.boot, sequence: entry.sequence },
        topic: entry.topic,
        class: entry.class,
        age: entry.age(now),
        hops: entry.hops,
        len: entry.len(),
        index,
    }
}
