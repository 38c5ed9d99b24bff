//! Delivers retained rumors again, if the program has asked for that. Each round of the event loop delivers a limited
//! number of them.

use arrayvec::ArrayVec;

use super::record::Marker;
use super::writer::Deliveries;
use crate::config::Limits;
use crate::node::Node;
use crate::types::{Instant, RumorId};

/// The highest number of origins whose rumors can be delivered again at the same time.
const ORIGINS_MAX: usize = 64;
/// The highest number of rumors that one round of the event loop looks up, each by its sequence number.
const LOOKUPS_PER_ROUND: usize = 256;

/// The progress of delivering the retained rumors of one origin again.
#[derive(Clone, Copy, Debug)]
struct Cursor {
    next: RumorId,
    /// The sequence number of the last rumor that was found.
    last: u64,
    /// The number of sequence numbers in a row, up to the present one, for which no retained rumor was found.
    absent: u64,
}

/// The origins whose retained rumors are being delivered again, one origin after the other.
#[derive(Debug)]
pub(crate) struct Reread {
    cursors: ArrayVec<Cursor, ORIGINS_MAX>,
    /// If more sequence numbers in a row than this have no retained rumor, the search for further rumors of an origin
    /// ends. The node cannot retain two rumors of an origin that are further apart.
    absent_max: u64,
}

impl Reread {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self { cursors: ArrayVec::new_const(), absent_max: u64::from(limits.rumors) + u64::from(limits.rumor_window) }
    }

    /// Whether any rumors are still to be delivered again.
    pub(crate) fn is_under_way(&self) -> bool {
        !self.cursors.is_empty()
    }

    /// Begins to deliver the rumors of an origin again, from the id `from` on. Replaces an earlier request for the same
    /// instance of the origin. Returns `false` if the rumors of too many origins are being delivered again already.
    pub(crate) fn begin(&mut self, from: RumorId) -> bool {
        debug_assert!(from.sequence > 0, "sequences begin at 1");
        self.cursors.retain(|cursor| cursor.next.origin != from.origin || cursor.next.boot != from.boot);
        self.cursors.try_push(Cursor { next: from, last: 0, absent: 0 }).is_ok()
    }

    /// Continues to deliver old rumors again, one origin after the other, up to the limit for one round. Pauses while
    /// more than half of the queue to the reader is in use. Returns the number of deliveries that were lost because the
    /// reader is too slow.
    pub(crate) fn go_on(&mut self, now: Instant, node: &Node, deliveries: &mut Deliveries) -> u64 {
        let mut lost = 0;
        for _ in 0..LOOKUPS_PER_ROUND {
            let Some(cursor) = self.cursors.first_mut() else { break };
            if !deliveries.may_reread() {
                break;
            }
            match node.retained(now, cursor.next) {
                Some((rumor, payload)) => {
                    lost += deliveries.rumor(&rumor, Some(payload));
                    (cursor.last, cursor.absent) = (cursor.next.sequence, 0);
                }
                None => cursor.absent += 1,
            }
            cursor.next.sequence = cursor.next.sequence.saturating_add(1);
            if cursor.absent > self.absent_max {
                lost += deliveries.marker(cursor.end());
                self.cursors.remove(0);
            }
        }
        lost
    }
}

impl Cursor {
    const fn end(&self) -> Marker {
        let RumorId { origin, boot, .. } = self.next;
        Marker::Reread { origin, boot, to: self.last }
    }
}
