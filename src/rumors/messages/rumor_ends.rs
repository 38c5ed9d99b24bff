//! Section kinds 68 and 69, rumor-ends and rumor-ends-request: the last rumors of origins of which the sender has none.
//!
//! ```text
//!  0  origin's node id u64
//!  8  low half of the origin's boot id u32
//! 12  sequence of its last rumor u48, only in rumor-ends
//! 18  least age of that rumor in milliseconds u48, only in rumor-ends
//! ```

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::types::{NodeId, RumorId, Span};
use crate::wire::{RawSequence, Record, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 68;
/// The code of the request on the wire.
pub(crate) const REQUEST_CODE: u8 = 69;
/// The highest age: about 30 years.
pub(crate) const AGE_MAX: Span = Span::secs(1_000_000_000);

/// The last rumor of an origin that has died, left or restarted.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorEnd {
    origin: U64,
    boot: U32,
    sequence: RawSequence,
    age_ms: RawSequence,
}

const _: () = assert!(size_of::<RawRumorEnd>() == 24);

impl RawRumorEnd {
    /// Returns the record for the last rumor of an origin, which was published at least `age` ago.
    #[must_use]
    pub fn new(last: RumorId, age: Span) -> Self {
        let (origin, boot) = (last.origin.as_u64().into(), last.boot.into());
        let (sequence, age_ms) = (last.sequence.min(RawSequence::MAX), age.min(AGE_MAX).as_millis());
        Self { origin, boot, sequence: RawSequence::new(sequence), age_ms: RawSequence::new(age_ms) }
    }

    /// Adds a section with as many of the records as fit. Returns their number.
    #[must_use]
    pub fn write(writer: &mut Writer<'_>, ends: impl Iterator<Item = Self>) -> usize {
        writer.push_extension(CODE, &(), ends)
    }

    /// Returns the id of the last rumor.
    #[must_use]
    pub fn last(&self) -> RumorId {
        RumorId { origin: NodeId::from_u64(self.origin.get()), boot: self.boot.get(), sequence: self.sequence.get() }
    }

    /// Returns how long ago the last rumor was published, at least.
    #[must_use]
    pub fn age(&self) -> Span {
        Span::millis(self.age_ms.get())
    }
}

impl Record for RawRumorEnd {
    fn check(&self) -> bool {
        self.sequence.get() > 0 && self.age_ms.get() <= AGE_MAX.as_millis()
    }
}

/// Requests the ends that the receiver has, the newest first, from that of one origin on.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawEndsRequest {
    origin: U64,
    boot: U32,
}

impl RawEndsRequest {
    /// Returns the request for the ends from that of `first` on, or from the newest on.
    #[must_use]
    pub fn new(first: Option<(NodeId, u32)>) -> Self {
        let (origin, boot) = first.map_or((0, 0), |(id, boot)| (id.as_u64(), boot));
        Self { origin: origin.into(), boot: boot.into() }
    }

    /// Adds the request to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(REQUEST_CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the node id of the first origin and the lower half of its boot id, or `None` for the newest end.
    #[must_use]
    pub fn instance(&self) -> Option<(NodeId, u32)> {
        (*self != Self::new(None)).then(|| (NodeId::from_u64(self.origin.get()), self.boot.get()))
    }
}

impl Record for RawEndsRequest {
    fn check(&self) -> bool {
        true
    }
}

impl QueuedExtension for RawEndsRequest {
    const CODE: u8 = REQUEST_CODE;
    const MODE: SendMode = SendMode::Alone;
    const IS_ABOUT_RUMORS: bool = true;
}

/// The outbox entry for a rumor-ends section. The records are read when the datagram is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct Ends {
    pub first: RawEndsRequest,
    /// Whether only the mark of `first` is sent, as the answer to a request for its rumors.
    pub is_alone: bool,
}

impl QueuedExtension for Ends {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
    const IS_ABOUT_RUMORS: bool = true;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_have_the_specified_bytes() {
        let last = RumorId { origin: NodeId::from_name("carla"), boot: 0x0102_0304, sequence: 258 };
        let end = RawRumorEnd::new(last, Span::micros(1_000_999));
        assert_eq!(end.as_bytes(), b"\xfe\x9b\x56\x2b\xd6\xd5\x75\x3d\x04\x03\x02\x01\x02\x01\0\0\0\0\xe8\x03\0\0\0\0");
        assert_eq!(RawEndsRequest::new(Some((last.origin, last.boot))).as_bytes(), &end.as_bytes()[..12]);
        assert!(RawRumorEnd::new(last, AGE_MAX).check());
        assert!(!RawRumorEnd { age_ms: RawSequence::new(AGE_MAX.as_millis() + 1), ..end }.check());
        assert!(!RawRumorEnd::new(RumorId { sequence: 0, ..last }, Span::ZERO).check());
    }
}
