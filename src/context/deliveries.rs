//! The rumors that wait in the store until the driver takes them, and the reports of losses between them.

use crate::bounded::Ring;
use crate::config::Limits;
use crate::types::{Instant, NodeId, Topic};

/// The room for reports, beyond two deliveries of each batch. One step of giving up rumors makes fewer.
const REPORTS_MAX: usize = 512;

/// The rumors of a batch that are due. Each has a bit, the lowest for the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Readers {
    /// Those for the node's own subscriptions.
    pub own: u64,
    /// Those for the subscribers of the driver that take rumors in the order of their arrival, or in that of their origin.
    pub by_arrival: u64,
    pub by_origin: u64,
}

impl Readers {
    pub const fn any(self) -> u64 {
        self.own | self.by_arrival | self.by_origin
    }
}

/// An entry of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// Rumors of the batch that has this index and this serial number in the store, unless it was evicted.
    Rumors { index: u32, serial: u32, readers: Readers },
    /// Rumors that will never arrive.
    Lost { origin: NodeId, boot: u32, from: u64, to: u64 },
}

/// The number of deliveries that were dropped or evicted before they were taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Missed {
    /// Those for the node's own subscriptions.
    pub own: u64,
    /// Those for any subscriber of the driver.
    pub others: u64,
}

/// The position in the first batch of the queue, if its rumors are taken one by one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    /// The number of rumors before it, and their bytes.
    pub nth: u8,
    pub offset: u16,
    /// The topic of the rumor before it.
    pub topic: Topic,
}

/// The queue. If it is full, it drops the oldest entry, as the store does.
#[derive(Debug)]
pub(crate) struct Deliveries {
    ring: Ring<Due>,
    /// The deliveries that were lost in front of the first entry.
    missed: Missed,
    pub position: Option<Position>,
    /// The time at which an entry was last queued while the queue was empty.
    pub filled_at: Instant,
}

const fn capacity(limits: &Limits) -> usize {
    2 * limits.rumors as usize + REPORTS_MAX
}

impl Deliveries {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            ring: Ring::new(capacity(limits)),
            missed: Missed::default(),
            position: None,
            filled_at: Instant::EARLIEST,
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        Ring::<Due>::memory_bytes(capacity(limits))
    }

    pub fn is_empty(&self) -> bool {
        self.ring.is_empty() && self.missed == Missed::default()
    }

    pub fn push(&mut self, now: Instant, due: Due) {
        if self.ring.is_empty() {
            self.filled_at = now;
        }
        while !self.ring.push(due) {
            self.miss_first();
        }
    }

    pub fn first(&self) -> Option<Due> {
        self.ring.nth(0)
    }

    pub fn pop(&mut self) -> Option<Due> {
        self.position = None;
        self.ring.pop()
    }

    /// Removes the first entry, and counts what is left of it as missed.
    pub fn miss_first(&mut self) {
        let taken = self.position.map_or(0, |position| position.nth);
        let (own, others) = match self.pop() {
            Some(Due::Rumors { readers, .. }) => {
                let own = readers.own.unbounded_shr(taken.into());
                (own.count_ones().into(), (readers.by_arrival | readers.by_origin).count_ones().into())
            }
            Some(Due::Lost { from, to, .. }) => (to - from + 1, to - from + 1),
            None => return,
        };
        self.missed.own = self.missed.own.saturating_add(own);
        self.missed.others = self.missed.others.saturating_add(others);
    }

    /// Takes the report of what was lost in front of the first entry.
    pub fn take_missed(&mut self) -> Option<Missed> {
        Some(core::mem::take(&mut self.missed)).filter(|missed| *missed != Missed::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

    /// The store keeps the batches of a queue that has just been filled.
    #[test]
    fn a_report_fills_the_queue_as_rumors_do() {
        let (mut deliveries, now) = (Deliveries::new(&Limits::default()), Instant::ZERO + Span::secs(5));
        deliveries.push(now, Due::Lost { origin: NodeId::from_u64(1), boot: 1, from: 1, to: 1 });
        deliveries.push(now + Span::secs(1), Due::Rumors { index: 0, serial: 0, readers: Readers::default() });
        assert_eq!(deliveries.filled_at, now);
    }
}
