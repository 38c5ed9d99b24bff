//! Section kind 68, rumor-ends: how many rumors departed origins had published. Each record is
//!
//! ```text
//!  0  origin's node id u64
//!  8  low half of the origin's boot id u32
//! 12  age of its last rumor in milliseconds u32
//! 16  sequence of its last rumor u64
//! ```

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::types::{NodeId, RumorId, Span};
use crate::wire::{RawSequence, Record, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 68;

/// The last rumor of an origin that has died, left or restarted.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorEnd {
    origin: U64,
    boot: U32,
    age_ms: U32,
    sequence: U64,
}

const _: () = assert!(size_of::<RawRumorEnd>() == 24);

impl RawRumorEnd {
    /// Returns the record for the last rumor of an origin, which was published `age` ago.
    #[must_use]
    pub fn new(last: RumorId, age: Span) -> Self {
        // Round up, so that a member that joined after the publication never takes the rumor for a later one.
        let age_ms = u32::try_from(age.as_micros().div_ceil(1_000)).unwrap_or(u32::MAX);
        let (origin, boot) = (last.origin.as_u64().into(), last.boot.into());
        Self { origin, boot, age_ms: age_ms.into(), sequence: last.sequence.into() }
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

    /// Returns how long ago the last rumor was published.
    #[must_use]
    pub fn age(&self) -> Span {
        Span::millis(self.age_ms.get().into())
    }
}

impl Record for RawRumorEnd {
    fn check(&self) -> bool {
        (1..=RawSequence::MAX).contains(&self.sequence.get())
    }
}

/// The outbox entry for a rumor-ends section. The records are chosen when the datagram is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct NextEnds;

impl QueuedExtension for NextEnds {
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
        let end = RawRumorEnd::new(last, Span::micros(999_001));
        assert_eq!(end.as_bytes(), b"\xfe\x9b\x56\x2b\xd6\xd5\x75\x3d\x04\x03\x02\x01\xe8\x03\0\0\x02\x01\0\0\0\0\0\0");
        for (sequence, is_valid) in [(0, false), (1, true), (RawSequence::MAX, true), (RawSequence::MAX + 1, false)] {
            assert_eq!(RawRumorEnd::new(RumorId { sequence, ..last }, Span::ZERO).check(), is_valid, "{sequence}");
        }
    }
}
