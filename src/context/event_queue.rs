//! The queue of events that the embedder has not read yet.

use crate::bounded::Ring;
use crate::events::{Event, RumorRef};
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
    pub(crate) fn new(events: usize) -> Self {
        Self { ring: Ring::new(events), lost: 0 }
    }

    pub(crate) const fn memory_bytes(events: usize) -> usize {
        Ring::<Event>::memory_bytes(events)
    }

    pub(crate) fn len(&self) -> usize {
        self.ring.len()
    }

    /// Does the same as [`Events::emit`] for each of the `rumors`.
    pub(crate) fn emit_rumors(&mut self, rumors: impl ExactSizeIterator<Item = RumorRef>, counters: &mut Counters) {
        let appended = if self.lost == 0 { self.ring.append(rumors.len()) } else { None };
        match appended {
            Some(events) => events.iter_mut().zip(rumors).for_each(|(event, rumor)| *event = Event::Rumor(rumor)),
            None => rumors.for_each(|rumor| self.emit(Event::Rumor(rumor), counters)),
        }
    }

    pub(crate) fn emit(&mut self, event: Event, counters: &mut Counters) {
        // After an overflow, drop all events until the embedder has read `Event::Resync`. So that marker precedes all
        // events that came after the loss.
        if self.lost > 0 || !self.ring.push(event) {
            // A dropped `RumorsLost` counts as the number of rumors that it reports.
            self.lost += if let Event::RumorsLost { from, to, .. } = event { to - from + 1 } else { 1 };
            counters.events_lost += 1;
        }
    }

    pub(crate) fn pop(&mut self) -> Option<Event> {
        self.ring.pop().or_else(|| (self.lost > 0).then(|| Event::Resync { lost: core::mem::take(&mut self.lost) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    #[test]
    fn dropped_loss_reports_still_count() {
        let (mut events, mut counters) = (Events::new(1), Counters::default());
        let lost = |from, to| Event::RumorsLost { origin: NodeId::from_u64(1), boot: 2, from, to };
        events.emit(lost(1, 1), &mut counters);
        events.emit(lost(2, 11), &mut counters);
        events.emit(Event::LeaveDone { told: 1 }, &mut counters);
        assert_eq!(events.pop(), Some(lost(1, 1)));
        assert_eq!((events.pop(), events.pop()), (Some(Event::Resync { lost: 11 }), None));
    }
}
