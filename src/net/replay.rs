//! Delivers retained rumors again, if the embedder has asked for that. Each round of the event loop delivers a limited
//! number of them.

use arrayvec::ArrayVec;

use super::deliveries::{Deliveries, Marker};
use crate::id::NodeId;
use crate::id::RumorId;
use crate::limits::Limits;
use crate::node::Node;
use crate::time::Instant;

/// The highest number of origins whose rumors can be delivered again at the same time.
const RUNS_MAX: usize = 64;
/// The highest number of rumors that one round of the event loop looks up, each by its sequence number.
const LOOKED_FOR_PER_ROUND: usize = 256;

/// The progress of delivering the retained rumors of one origin again.
#[derive(Clone, Copy, Debug)]
struct Run {
    next: RumorId,
    /// The sequence number of the last rumor that was found.
    last: u64,
    /// The number of sequence numbers in a row, up to the present one, for which no retained rumor was found.
    absent: u64,
}

/// The origins whose retained rumors are being delivered again, one origin after the other.
#[derive(Debug)]
pub(super) struct Replay {
    runs: ArrayVec<Run, RUNS_MAX>,
    /// If more sequence numbers in a row than this have no retained rumor, the search for further rumors of an origin
    /// ends. The node cannot retain two rumors of an origin that are further apart.
    absent_max: u64,
}

impl Replay {
    pub(super) fn new(limits: &Limits) -> Self {
        Self { runs: ArrayVec::new_const(), absent_max: u64::from(limits.rumors) + u64::from(limits.rumor_window) }
    }

    /// Whether any rumors are still to be delivered again.
    pub(super) fn is_under_way(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Begins to deliver the rumors of an origin again, from the id `from` on. Replaces an earlier request for the same
    /// instance of the origin. Returns `false` if the rumors of too many origins are being delivered again already.
    pub(super) fn begin(&mut self, from: RumorId) -> bool {
        debug_assert!(from.sequence > 0, "sequences begin at 1");
        self.runs.retain(|run| run.next.origin != from.origin || run.next.boot != from.boot);
        self.runs.try_push(Run { next: from, last: 0, absent: 0 }).is_ok()
    }

    /// Continues to deliver old rumors again, one origin after the other, up to the limit for one round. Pauses while
    /// more than half of the queue to the reader is in use. Returns the number of deliveries that were lost because the
    /// reader is too slow.
    pub(super) fn go_on(&mut self, now: Instant, node: &Node, deliveries: &mut Deliveries) -> u64 {
        let mut lost = 0;
        for _ in 0..LOOKED_FOR_PER_ROUND {
            let Some(run) = self.runs.first_mut().filter(|_| deliveries.may_reread()) else { break };
            match node.retained(now, run.next) {
                Some((rumor, payload)) => {
                    lost += deliveries.rumor(&rumor, Some(payload));
                    (run.last, run.absent) = (run.next.sequence, 0);
                }
                None => run.absent += 1,
            }
            run.next.sequence = run.next.sequence.saturating_add(1);
            if run.absent > self.absent_max {
                lost += deliveries.marker(run.end());
                self.runs.remove(0);
            }
        }
        lost
    }
}

impl Run {
    const fn end(&self) -> Marker {
        let RumorId { origin, boot, .. } = self.next;
        Marker::Reread { origin, boot, to: self.last }
    }
}

/// Returns the id of the first rumor to read again. Sequences begin at 1.
pub(super) const fn first(origin: NodeId, boot: u32, from: u64) -> RumorId {
    RumorId { origin, boot, sequence: if from == 0 { 1 } else { from } }
}
