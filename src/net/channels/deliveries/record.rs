//! Writes a delivery, without its payload, as the words of a record in the ring, and reads it back.
//!
//! ```text
//!   word     0                          1        2          3       4
//!   rumor    kind, class, hops, boot    origin   sequence   topic   age
//!   lost     kind, boot                 origin   from       to
//!   resync   kind                                lost
//!   reread   kind, boot                 origin              to
//! ```

use core::time::Duration;

use crate::events::RumorRef;
use crate::net::lock_free::ring::Record;
use crate::net::values::{Delivery, Rumor};
use crate::types::{Class, NodeId, RumorId, Topic};

const RUMOR: u8 = 0;
const LOST: u8 = 1;
const RESYNC: u8 = 2;
const REREAD: u8 = 3;

/// A report that rumors were lost, or that all requested ones were delivered again. It has no payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    Lost { origin: NodeId, boot: u32, from: u64, to: u64 },
    Resync { lost: u64 },
    Reread { origin: NodeId, boot: u32, to: u64 },
}

impl Marker {
    /// Returns how many lost deliveries to count if this marker itself is lost, because the queue is full. A report of
    /// lost rumors counts once for each of these rumors.
    pub(super) const fn stands_for(self) -> u64 {
        match self {
            Self::Lost { from, to, .. } => to - from + 1,
            Self::Resync { lost } => lost,
            Self::Reread { .. } => 1,
        }
    }
}

/// Encodes a rumor, without its payload, for the queue to the reader.
pub(super) const fn of_rumor(rumor: &RumorRef) -> Record {
    let first = first_word(RUMOR, rumor.id.boot) | (rumor.class as u64) << 8 | (rumor.hops as u64) << 16;
    [first, rumor.id.origin.as_u64(), rumor.id.sequence, rumor.topic.as_u64(), rumor.age.as_nanos()]
}

/// Encodes a report, such as one about lost rumors, for the queue to the reader.
pub(super) const fn of_marker(marker: Marker) -> Record {
    match marker {
        Marker::Lost { origin, boot, from, to } => [first_word(LOST, boot), origin.as_u64(), from, to, 0],
        Marker::Resync { lost } => [first_word(RESYNC, 0), 0, lost, 0, 0],
        Marker::Reread { origin, boot, to } => [first_word(REREAD, boot), origin.as_u64(), 0, to, 0],
    }
}

const fn first_word(kind: u8, boot: u32) -> u64 {
    kind as u64 | (boot as u64) << 32
}

/// Decodes an item of the queue to the reader. A rumor takes `payload`, and leaves it empty.
pub(super) fn delivery(record: Record, payload: &mut Vec<u8>) -> Delivery {
    let [kind, class, hops, ..] = record[0].to_le_bytes();
    let (origin, boot) = (NodeId::from_u64(record[1]), (record[0] >> 32) as u32);
    match kind {
        RUMOR => Delivery::Rumor(Rumor {
            id: RumorId { origin, boot, sequence: record[2] },
            topic: Topic::from_u64(record[3]),
            class: Class::from_code(class).expect("`of_rumor` has written a class"),
            age: Duration::from_nanos(record[4]),
            hops,
            payload: core::mem::take(payload),
        }),
        LOST => Delivery::Lost { origin, boot, from: record[2], to: record[3] },
        RESYNC => Delivery::Resync { lost: record[2] },
        REREAD => Delivery::Reread { origin, boot, to: record[3] },
        _ => unreachable!("only this file writes records"),
    }
}
