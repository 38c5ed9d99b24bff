//! Passes the last sequence number of each origin to snapshots, and takes them back as ends. So a member that has missed
//! rumors learns of them even if all others restart meanwhile.

use zerocopy::IntoBytes;

use super::origin_slots;
use super::origins::{Mark, Marks, Origins, Standing};
use crate::bounded::OriginSlot;
use crate::config::Limits;
use crate::context::Context;
use crate::rumors::messages::rumor_ends::AGE_MAX;
use crate::snapshot::{Kind, RECORD_HEAD, RawLastRumor, put};
use crate::types::{Instant, NodeId, RumorId, Span};
use crate::wire::RawSequence;

/// The position of a snapshot in the origins and marks. Origins come first, since they become marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreCursor {
    Origins(OriginSlot),
    Marks(u32),
}

impl StoreCursor {
    pub(crate) const FIRST: Self = Self::Origins(OriginSlot::FIRST);
}

/// Returns an upper bound on the length of the records in a snapshot.
pub(crate) const fn len_max(limits: &Limits) -> usize {
    (origin_slots(limits) + Marks::capacity(limits)) * (RECORD_HEAD + size_of::<RawLastRumor>())
}

/// Appends the next changed record, if its slot is in use. Returns the next position, or `None` at the end.
pub(crate) fn store_next(
    origins: &mut Origins,
    marks: &mut Marks,
    now: Instant,
    wall_ms: u64,
    cursor: StoreCursor,
    out: &mut Vec<u8>,
) -> Option<StoreCursor> {
    let (found, next) = match cursor {
        StoreCursor::Origins(from) => match origins.take_unstored(from) {
            Some(slot) => {
                let found = origins.at(slot).map(|record| (record.last(), record.published_by()));
                (found, StoreCursor::Origins(slot.next()))
            }
            None => (None, StoreCursor::Marks(0)),
        },
        StoreCursor::Marks(from) => {
            let (slot, mark) = marks.take_unstored(from)?;
            (mark.map(|mark| (mark.last(), mark.published_by)), StoreCursor::Marks(slot + 1))
        }
    };
    if let Some((last, published_by)) = found {
        let record = RawLastRumor {
            origin: last.origin.as_u64().into(),
            boot: last.boot.into(),
            sequence: RawSequence::new(last.sequence.min(RawSequence::MAX)),
            wall_ms: wall_ms.saturating_sub(now.since(published_by).as_millis()).into(),
        };
        put(out, Kind::LastRumor, &[record.as_bytes()]);
    }
    Some(next)
}

/// Takes a record of an earlier process as an inherited end. `wall_ms` is the present wall clock.
pub(crate) fn restore_end(marks: &mut Marks, cx: &Context, wall_ms: u64, record: &RawLastRumor) {
    let origin = NodeId::from_u64(record.origin.get());
    let last = RumorId { origin, boot: record.boot.get(), sequence: record.sequence.get() };
    let age = Span::millis(wall_ms.saturating_sub(record.wall_ms.get()).min(AGE_MAX.as_millis()));
    if last.sequence > marks.get((origin, last.boot)).map_or(0, |mark| mark.sequence) {
        // A full table keeps the newest.
        let _is_kept = marks.put(Mark::new(last, Standing::Inherited, cx.now() - age, cx.now()), cx.now());
    }
}
