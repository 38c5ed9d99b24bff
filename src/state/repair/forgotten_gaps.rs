//! Finds gaps in the logs of attributes for which no request is planned any more.
//!
//! A node gives a gap up if no member answers. Usually the next comparison finds it again. But if the missing writes are
//! superseded or expire meanwhile, the fingerprints are equal, and no comparison follows. The watermark would then stay
//! below entries that the node holds, and views would wait for ever before they show them.
//!
//! A comparison also misses the gap if the peer has none of these versions either. If only the owner has them, the node may
//! not compare with it for minutes. So the search goes on with equal fingerprints, and after fruitless comparisons.

use super::missing_versions::Gaps;
use crate::bounded::{LogSlot, MemberSlot};
use crate::context::Context;
use crate::state::store::{LogKind, Store};
use crate::types::Instant;

/// The number of logs that one step of the search looks at.
const LOGS_PER_STEP: usize = 256;
/// After a gap was found, the next step waits so many times as long. The owner may be out of reach for long.
const PAUSE_FACTOR: u32 = 8;

/// A search that goes round all logs, a few at a time.
#[derive(Debug)]
pub(in crate::state) struct GapSearch {
    next_at: Instant,
    next_log: LogSlot,
}

impl GapSearch {
    pub const fn new(now: Instant) -> Self {
        Self { next_at: now, next_log: LogSlot::FIRST }
    }

    /// Whether the next step is due.
    pub fn is_due(&self, now: Instant) -> bool {
        now >= self.next_at
    }

    /// Looks at the next logs of other members that are up, and adds the gaps that `gaps` lacks, to be requested
    /// from `supplier`. Returns whether it has added any.
    pub fn step(&mut self, cx: &Context, store: &Store, supplier: MemberSlot, gaps: &mut Gaps) -> bool {
        let mut has_added = false;
        for _ in 0..LOGS_PER_STEP {
            let Some(slot) = store.first_log_from(self.next_log) else {
                self.next_log = LogSlot::FIRST;
                break;
            };
            self.next_log = slot.next();
            let log = store.log(slot);
            if !log.owner_is_up || log.owner == cx.me.id || log.id().kind() != LogKind::Named {
                continue;
            }
            has_added |= gaps.add_gap_of(store, slot, supplier);
        }
        self.next_at = cx.now() + cx.params.probe_interval * if has_added { PAUSE_FACTOR } else { 1 };
        has_added
    }
}
