//! The queue of events that the embedder has not read yet. Rumors and the reports of their loss have a
//! [queue of their own](super::deliveries), so that a flood displaces no event.

use crate::bounded::Ring;
use crate::config::Limits;
use crate::events::Event;
use crate::measure::Counters;

/// The unread events, in order. If the queue is full, later events are lost. The marker [`Event::Resync`] then reports
/// their number.
#[derive(Debug)]
pub(crate) struct Events {
    ring: Ring<Event>,
    /// The number of lost events, which the next [`Event::Resync`] reports.
    lost: u64,
}

impl Events {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self { ring: Ring::new(limits.events as usize), lost: 0 }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        Ring::<Event>::memory_bytes(limits.events as usize)
    }

    /// Returns the number of events that count against [`Limits::events`].
    pub(crate) fn len(&self) -> usize {
        self.ring.len()
    }

    pub(crate) fn emit(&mut self, event: Event, counters: &mut Counters) {
        // After an overflow, drop all events until the embedder has read `Event::Resync`. So that marker precedes all
        // events that came after the loss.
        if self.lost > 0 || !self.ring.push(event) {
            self.lost += 1;
            counters.events_lost += 1;
        }
    }

    pub(crate) fn pop(&mut self) -> Option<Event> {
        self.ring.pop().or_else(|| (self.lost > 0).then(|| Event::Resync { lost: core::mem::take(&mut self.lost) }))
    }
}
