//! The queue for changes of watched keys. It is apart from the events, so that a flood of changes displaces none.

use crate::net::values::keys::Change;
use crate::net::wakeups::mailbox::{Receiver, Sender, from_loop};

/// The event loop's end of the queue.
#[derive(Debug)]
pub(crate) struct ChangeWriter {
    changes: Sender<Change>,
    /// The number of lost changes that the reader has not been told of yet.
    lost: u64,
}

/// Allocates a queue with room for `capacity` changes.
pub(crate) fn queue(capacity: usize) -> (ChangeWriter, Receiver<Change>) {
    let (changes, reader) = from_loop(capacity);
    (ChangeWriter { changes, lost: 0 }, reader)
}

impl ChangeWriter {
    /// Puts a change into the queue. If the queue is full, the change is lost and counted. As soon as there is room, a
    /// marker with the number of lost changes comes before the next change. Returns the number of changes lost.
    pub(crate) fn queue_change(&mut self, change: Change) -> u64 {
        let lost = if let Change::Resync { lost } = change { lost } else { 1 };
        if self.report_lost_items() && self.changes.put(change) {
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
        if self.lost > 0 && self.changes.put(Change::Resync { lost: self.lost }) {
            self.lost = 0;
        }
        self.lost == 0
    }
}
