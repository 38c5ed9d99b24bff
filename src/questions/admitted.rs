//! Finds and counts the answerer's records, so that an offer needs no pass over them.

use super::exchange::{Exchange, Peer, Step};
use crate::bounded::{Ranking, SlotSet};
use crate::types::Topic;

/// How a record stands to the handlers of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Waiting,
    Handled,
    Done,
}

/// The asker, and the number of its record.
type Offer = (Peer, u64);
/// Orders the records of a topic and a stage by their numbers, and so by their age.
type Place = (Topic, Stage, u64);

/// The indexes of the questions that a lane is answering.
#[derive(Debug)]
pub(super) struct Admitted {
    free: SlotSet,
    by_offer: Ranking<Offer>,
    by_topic: Ranking<Place>,
    /// The records that are [`Step::Sending`].
    sending: SlotSet,
}

impl Admitted {
    pub(super) fn new(records: usize) -> Self {
        let mut free = SlotSet::new(records);
        free.insert_below(records);
        Self {
            free,
            by_offer: Ranking::new(records, (Exchange::FREE.peer, 0)),
            by_topic: Ranking::new(records, (Topic::from_u64(0), Stage::Done, 0)),
            sending: SlotSet::new(records),
        }
    }

    pub(super) const fn memory_bytes(records: usize) -> usize {
        2 * SlotSet::memory_bytes(records)
            + Ranking::<Offer>::memory_bytes(records)
            + Ranking::<Place>::memory_bytes(records)
    }

    /// Notes that a record has entered its present step.
    pub(super) fn update(&mut self, index: u32, record: &Exchange, topic: Topic) {
        self.sending.remove(index);
        let stage = match record.step {
            Step::Free => {
                self.by_offer.remove(index);
                self.by_topic.remove(index);
                return self.free.insert(index);
            }
            Step::Deferred => Stage::Waiting,
            step if step.takes_handler() => Stage::Handled,
            _ => Stage::Done,
        };
        if record.step == Step::Sending {
            self.sending.insert(index);
        }
        if self.free.contains(index) {
            self.free.remove(index);
            self.by_offer.set(index, (record.peer, record.peer_number));
        }
        if self.by_topic.get(index) != Some((topic, stage, record.number)) {
            self.by_topic.set(index, (topic, stage, record.number));
        }
    }

    pub(super) fn first_free(&self) -> Option<u32> {
        self.free.first_from(0)
    }

    /// Returns any record that is in use.
    pub(super) fn any(&self) -> Option<u32> {
        self.by_topic.nth(0).and_then(|place| self.by_topic.find(place))
    }

    /// Returns the record that an offer has created.
    pub(super) fn find(&self, asker: Peer, number: u64) -> Option<u32> {
        self.by_offer.find((asker, number))
    }

    /// Whether an answer or a receipt is on its way.
    pub(super) fn is_sending(&self) -> bool {
        !self.sending.is_empty()
    }

    /// Returns the number of the records for a topic.
    pub(super) fn count(&self, topic: Topic) -> usize {
        self.by_topic.rank((topic, Stage::Done, u64::MAX)) - self.by_topic.rank((topic, Stage::Waiting, 0))
    }

    /// Returns the number of those that [take a handler](Step::takes_handler).
    pub(super) fn count_handled(&self, topic: Topic) -> usize {
        self.by_topic.rank((topic, Stage::Done, 0)) - self.by_topic.rank((topic, Stage::Handled, 0))
    }

    /// Returns the record that has waited longest for a handler of a topic.
    pub(super) fn first_deferred(&self, topic: Topic) -> Option<u32> {
        let first = self.by_topic.nth(self.by_topic.rank((topic, Stage::Waiting, 0)))?;
        (first < (topic, Stage::Handled, 0)).then(|| self.by_topic.find(first))?
    }

    /// Checks the indexes against a pass over the records, which come with their topics.
    #[cfg(feature = "sim-hooks")]
    pub(super) fn check_invariants(&self, records: &[(Exchange, Topic)]) {
        let used = || records.iter().zip(0..).filter(|((record, _), _)| record.step != Step::Free);
        assert_eq!((self.by_offer.len(), self.by_topic.len()), (used().count(), used().count()));
        assert_eq!(self.is_sending(), used().any(|((record, _), _)| record.step == Step::Sending));
        for (&(record, topic), index) in used() {
            assert!(self.find(record.peer, record.peer_number) == Some(index) && !self.free.contains(index));
            let alike = || used().filter(|((_, other), _)| *other == topic).map(|((record, _), index)| (record, index));
            assert_eq!(self.count(topic), alike().count());
            assert_eq!(self.count_handled(topic), alike().filter(|(it, _)| it.step.takes_handler()).count());
            let deferred = alike().filter(|(it, _)| it.step == Step::Deferred).min_by_key(|(it, _)| it.number);
            assert_eq!(self.first_deferred(topic), deferred.map(|(_, index)| index));
        }
    }
}
