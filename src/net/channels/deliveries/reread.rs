//! Delivers retained rumors again, for [`Handle::reread`](crate::net::Handle::reread). It pauses while the queue is high, so it
//! displaces no new rumor.

use arrayvec::ArrayVec;

use super::Deliveries;
use super::queue::{Item, Marker, Place};
use crate::node::Node;
use crate::types::{Instant, RumorId};

/// The highest number of origins whose rumors can be delivered again at the same time.
const ORIGINS_MAX: usize = 64;
/// The highest number of batches in one round of the event loop.
const BATCHES_PER_ROUND: usize = 256;

/// The progress of delivering the retained rumors of one origin again.
#[derive(Clone, Copy, Debug)]
struct Cursor {
    next: RumorId,
    /// The sequence number of the last rumor that was found.
    last: u64,
}

/// The origins whose retained rumors are being delivered again, one origin after the other.
#[derive(Debug, Default)]
pub(crate) struct Reread {
    cursors: ArrayVec<Cursor, ORIGINS_MAX>,
}

impl Reread {
    /// Begins to deliver the rumors of an origin again, from the id `from` on. Replaces an earlier request for the same
    /// instance of the origin. Returns `false` if the rumors of too many origins are being delivered again already.
    pub(crate) fn begin(&mut self, from: RumorId) -> bool {
        self.cursors.retain(|cursor| cursor.next.origin != from.origin || cursor.next.boot != from.boot);
        self.cursors.try_push(Cursor { next: from, last: 0 }).is_ok()
    }

    /// Delivers some batches. Returns whether it could deliver more at once. Otherwise the reader wakes the event loop.
    pub(crate) fn go_on(&mut self, now: Instant, node: &Node, deliveries: &mut Deliveries) -> bool {
        let Deliveries { writers, room, losses, .. } = deliveries;
        let outlet = &mut writers[0].outlet;
        for _ in 0..BATCHES_PER_ROUND {
            let Some(cursor) = self.cursors.first_mut() else { return false };
            if !outlet.is_low() {
                return false;
            }
            let item = if let Some((batch, age)) = node.retained_from(now, cursor.next) {
                cursor.last = batch.last();
                cursor.next.sequence = batch.last() + 1;
                Item::of_rumors(room, &batch, age, batch.contents.all(), 0)
            } else {
                let Cursor { next: RumorId { origin, boot, .. }, last } = self.cursors.remove(0);
                Item::of_marker(room, Marker::Reread { origin, boot, to: last })
            };
            losses.rumors += outlet.put(item, Place::Last);
        }
        true
    }
}
