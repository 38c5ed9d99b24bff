//! The queue for changes of watched keys. It is apart from the events, so that a flood of changes displaces none.

use crossbeam_channel::{Receiver, Sender};

use crate::net::values::keys::Change;

/// The event loop's end of the queue.
#[derive(Debug)]
pub(crate) struct ChangeWriter {
    changes: Sender<Change>,
    /// The number of lost changes that the reader has not been told of yet.
    lost: u64,
}

/// Allocates a queue with room for `capacity` changes.
pub(crate) fn queue(capacity: usize) -> (ChangeWriter, Receiver<Change>) {
    let (changes, reader) = crossbeam_channel::bounded(capacity);
    (ChangeWriter { changes, lost: 0 }, reader)
}

impl ChangeWriter {
    /// Puts a change into the queue. If the queue is full, the change is lost and counted. As soon as there is room, a
    /// marker with the number of lost changes comes before the next change. Returns the number of changes lost.
    pub(crate) fn queue_change(&mut self, change: Change) -> u64 {
        let lost = if let Change::Resync { lost } = change { lost } else { 1 };
        if self.report_lost_items() && self.changes.try_send(change).is_ok() {
            return 0;
        }
        self.lost += lost;
        lost
    }

    /// Whether changes of watched keys wait for the reader.
    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// If the reader has lost changes of watched keys, queues a marker with their number. Returns `false` if the queue
    /// has no room for the marker yet.
    pub(crate) fn report_lost_items(&mut self) -> bool {
        if self.lost > 0 && self.changes.try_send(Change::Resync { lost: self.lost }).is_ok() {
            self.lost = 0;
        }
        self.lost == 0
    }
}
