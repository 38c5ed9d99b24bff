//! The queue of events that the embedder has not read yet.
//!
//! A closed gap can release as many rumors at once as the store holds. So these wait in a second queue of that length,
//! from which a driver can take them at the pace of its reader. Later rumors and reports of losses wait behind them.

use super::waiting_deliveries::{WaitingDeliveries, weight};
use crate::bounded::Ring;
use crate::config::Limits;
use crate::events::{Event, RumorRef};
use crate::measure::Counters;

/// The unread events, in order. If the queue is full, later events are lost. The marker [`Event::Resync`] then reports
/// their number.
#[derive(Debug)]
pub(crate) struct Events {
    ring: Ring<Event>,
    /// The number of lost events, which the next [`Event::Resync`] reports.
    lost: u64,
    waiting: WaitingDeliveries,
    /// Whether the driver takes `waiting` at the pace of its reader, and the other events at once.
    is_paced: bool,
    /// Unless it does, released rumors are ordinary events while there are fewer than this.
    released_max: usize,
    /// Whether all deliveries take the queue `waiting`, even while it is empty.
    all_wait: bool,
    /// Whether `waiting` has grown since the driver last had the chance to read it.
    has_grown: bool,
}

impl Events {
    pub(crate) fn new(limits: &Limits, all_wait: bool) -> Self {
        let (ring, waiting) = (Ring::new(limits.events as usize), WaitingDeliveries::new(limits.rumors as usize));
        Self {
            ring,
            lost: 0,
            waiting,
            is_paced: false,
            released_max: limits.events as usize / 2,
            all_wait,
            has_grown: false,
        }
    }

    pub(crate) const fn memory_bytes(limits: &Limits) -> usize {
        Ring::<Event>::memory_bytes(limits.events as usize) + WaitingDeliveries::memory_bytes(limits.rumors as usize)
    }

    /// Returns the number of events that count against [`Limits::events`].
    pub(crate) fn len(&self) -> usize {
        self.ring.len()
    }

    /// Whether there are events that the driver could not read yet.
    pub(crate) const fn has_new(&self) -> bool {
        !self.ring.is_empty() || self.has_grown && self.has_waiting()
    }

    /// Whether [`Events::pop_waiting`] returns an event.
    pub(crate) const fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    const fn deliveries_wait(&self) -> bool {
        self.all_wait || self.has_waiting()
    }

    /// Does the same as [`Events::emit`] for each of the `rumors`.
    pub(crate) fn emit_rumors(&mut self, rumors: impl ExactSizeIterator<Item = RumorRef>, counters: &mut Counters) {
        if self.deliveries_wait() {
            return rumors.for_each(|rumor| self.wait(&rumor));
        }
        let appended = if self.lost == 0 { self.ring.append(rumors.len()) } else { None };
        match appended {
            Some(events) => events.iter_mut().zip(rumors).for_each(|(event, rumor)| *event = Event::Rumor(rumor)),
            None => rumors.for_each(|rumor| self.emit(Event::Rumor(rumor), counters)),
        }
    }

    pub(crate) fn emit(&mut self, event: Event, counters: &mut Counters) {
        if self.deliveries_wait() {
            if let Event::Rumor(rumor) = event {
                return self.wait(&rumor);
            }
            if let Event::RumorsLost { origin, boot, from, to } = event {
                self.has_grown = true;
                return self.waiting.push_report(origin, boot, from, to);
            }
        }
        // After an overflow, drop all events until the embedder has read `Event::Resync`. So that marker precedes all
        // events that came after the loss.
        if self.lost > 0 || !self.ring.push(event) {
            self.lost += weight(&event);
            counters.events_lost += 1;
        }
    }

    /// Delivers a rumor that was held back for its order.
    pub(crate) fn release(&mut self, rumor: RumorRef, counters: &mut Counters) {
        if self.is_paced || self.ring.len() >= self.released_max {
            self.wait(&rumor);
        } else {
            self.emit(Event::Rumor(rumor), counters);
        }
    }

    fn wait(&mut self, rumor: &RumorRef) {
        self.has_grown = true;
        self.waiting.push_rumor(rumor);
    }

    /// Returns the next event, except for the deliveries that wait.
    pub(crate) fn pop(&mut self) -> Option<Event> {
        self.has_grown &= !self.is_paced;
        self.ring.pop().or_else(|| (self.lost > 0).then(|| Event::Resync { lost: core::mem::take(&mut self.lost) }))
    }

    /// Returns the next delivery that waits. An [`Event::Resync`] from here counts only rumors. `retained` returns the
    /// rumor at an index of the store.
    pub(crate) fn pop_waiting(&mut self, retained: impl Fn(u32) -> Option<RumorRef>) -> Option<Event> {
        self.waiting.pop(retained)
    }

    /// Notes that the driver calls [`Events::pop_waiting`] only as its reader has room.
    #[cfg(feature = "net")]
    pub(crate) const fn set_paced(&mut self) {
        self.is_paced = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    #[test]
    fn dropped_loss_reports_still_count() {
        let (mut events, mut counters) =
            (Events::new(&Limits { events: 1, ..Limits::default() }, false), Counters::default());
        let lost = |from, to| Event::RumorsLost { origin: NodeId::from_u64(1), boot: 2, from, to };
        events.emit(lost(1, 1), &mut counters);
        events.emit(lost(2, 11), &mut counters);
        events.emit(Event::LeaveDone { told: 1 }, &mut counters);
        assert_eq!(events.pop(), Some(lost(1, 1)));
        assert_eq!((events.pop(), events.pop()), (Some(Event::Resync { lost: 11 }), None));
    }
}
