//! The queue of events that the embedder has not read yet.
//!
//! A closed gap can release as many rumors at once as the store holds. So these wait in a second queue of that length,
//! from which a driver can take them at the pace of its reader. Later rumors and reports of losses wait behind them.

use crate::bounded::Ring;
use crate::config::Limits;
use crate::events::{Event, RumorRef};
use crate::measure::Counters;
use crate::types::NodeId;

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

type Slot = [u32; 3];

/// Marks the first slot of a report. No store has such an index.
const REPORT: u32 = u32::MAX;
/// The greatest number of evicted rumors that one [`Event::Resync`] counts. Each has to be looked up.
const EVICTED_MAX: u32 = 4_096;

/// The rumors that wait in the store until the program has room for them, and the reports of losses between them.
///
/// The queue has a slot for each rumor of the store, so its slots are short:
///
/// ```text
///   rumor, one slot       index in the store | 32 bits of origin and boot id | low half of the sequence number
///   report, three slots   REPORT | boot | 0      origin | low half of `from`      `to` | high half of `from`
/// ```
///
/// A queue of [`Event::Rumor`] and [`Event::RumorsLost`]. If it is full, it drops the oldest, as the store does.
#[derive(Debug)]
pub(super) struct WaitingDeliveries {
    slots: Ring<Slot>,
    capacity: usize,
    /// The number of rumors that were lost in front of the first slot.
    lost: u64,
}

/// Returns the slot of a rumor. It also tells the rumor from a later one at the same index.
const fn slot_of(rumor: &RumorRef) -> Slot {
    [rumor.index, rumor.id.origin.as_u64() as u32 ^ rumor.id.boot, rumor.id.sequence as u32]
}

const fn joined(low: u32, high: u32) -> u64 {
    (high as u64) << 32 | low as u64
}

impl WaitingDeliveries {
    pub(super) fn new(rumors: usize) -> Self {
        Self { slots: Ring::new(rumors), capacity: rumors, lost: 0 }
    }

    pub(super) const fn memory_bytes(rumors: usize) -> usize {
        Ring::<Slot>::memory_bytes(rumors)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    fn push_rumor(&mut self, rumor: &RumorRef) {
        self.push([slot_of(rumor)]);
    }

    fn push_report(&mut self, origin: NodeId, boot: u32, from: u64, to: u64) {
        let [origin, from, to] = [origin.as_u64(), from, to].map(|number| (number as u32, (number >> 32) as u32));
        self.push([[REPORT, boot, 0], [origin.0, origin.1, from.0], [to.0, to.1, from.1]]);
    }

    fn push<const N: usize>(&mut self, slots: [Slot; N]) {
        while self.slots.len() + N > self.capacity {
            match self.slots.pop() {
                Some([REPORT, boot, _]) => self.lost += self.rest_of_report(boot).map_or(0, |report| weight(&report)),
                Some(_) => self.lost += 1,
                None => break,
            }
        }
        for slot in slots {
            let fits = self.slots.push(slot);
            debug_assert!(fits, "every store has more slots than a report");
        }
    }

    fn rest_of_report(&mut self, boot: u32) -> Option<Event> {
        let ([origin_low, origin_high, from_low], [to_low, to_high, from_high]) =
            (self.slots.pop()?, self.slots.pop()?);
        let origin = NodeId::from_u64(joined(origin_low, origin_high));
        Some(Event::RumorsLost { origin, boot, from: joined(from_low, from_high), to: joined(to_low, to_high) })
    }

    /// Returns the next delivery, or an [`Event::Resync`] for the rumors that were dropped or evicted in front of it.
    /// `retained` returns the rumor at an index of the store.
    pub(super) fn pop(&mut self, retained: impl Fn(u32) -> Option<RumorRef>) -> Option<Event> {
        for _ in 0..EVICTED_MAX {
            let Some(slot @ [index, boot, _]) = self.slots.nth(0) else { break };
            let rumor = if index == REPORT { None } else { retained(index).filter(|rumor| slot_of(rumor) == slot) };
            let is_evicted = index != REPORT && rumor.is_none();
            if !is_evicted && self.lost > 0 {
                break;
            }
            self.slots.pop();
            match rumor {
                Some(rumor) => return Some(Event::Rumor(rumor)),
                None if is_evicted => self.lost += 1,
                None => return self.rest_of_report(boot),
            }
        }
        (self.lost > 0).then(|| Event::Resync { lost: core::mem::take(&mut self.lost) })
    }
}

/// Returns what a dropped event counts for. A report of lost rumors counts once for each of them.
pub(super) const fn weight(event: &Event) -> u64 {
    if let Event::RumorsLost { from, to, .. } = event { *to - *from + 1 } else { 1 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Class, RumorId, Span, Topic};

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

    const ORIGIN: NodeId = NodeId::from_u64(5 << 32 | 6);

    /// Returns a rumor in a store of eight.
    fn rumor(sequence: u64) -> RumorRef {
        let (id, index) = (RumorId { origin: ORIGIN, boot: 2, sequence }, sequence as u32 % 8);
        RumorRef { id, topic: Topic::from_u64(3), class: Class::Normal, age: Span::ZERO, hops: 1, len: 0, index }
    }

    #[test]
    fn losses_are_reported_in_their_place() {
        let (mut queue, from) = (WaitingDeliveries::new(8), 7 << 32);
        queue.push_report(ORIGIN, 2, 1, 10);
        (1..=3).for_each(|sequence| queue.push_rumor(&rumor(sequence)));
        queue.push_report(ORIGIN, 2, from, from + 1);
        (4..=5).for_each(|sequence| queue.push_rumor(&rumor(sequence)));
        // The first report had no room. Rumor 9 has replaced rumor 1, and rumor 5 is evicted.
        let retained = |index: u32| (index != 5).then(|| rumor(if index == 1 { 9 } else { index.into() }));
        let [second, third, fourth] = [2, 3, 4].map(|sequence| Event::Rumor(rumor(sequence)));
        let report = Event::RumorsLost { origin: ORIGIN, boot: 2, from, to: from + 1 };
        let expected = [Event::Resync { lost: 11 }, second, third, report, fourth, Event::Resync { lost: 1 }];
        assert_eq!(core::iter::from_fn(|| queue.pop(retained)).collect::<Vec<_>>(), expected);
    }
}
