//! Section kinds 66 and 67, rumor-start-request and rumor-start: which rumors of an origin were published before the
//! requester joined.
//!
//! ```text
//!  0  origin's node id u64
//!  8  low half of the origin's boot id u32
//! 12  microseconds since the asker joined u64
//! 20  sequence u64, only in the answer
//! ```
//! The answer echoes the request. All rumors up to its sequence number were published before the join.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{QueuedExtension, SendMode};
use crate::types::{NodeId, Span};
use crate::wire::{RawSequence, Record, Writer};

/// The code of the request on the wire.
pub(crate) const REQUEST_CODE: u8 = 66;
/// The code of the answer on the wire.
pub(crate) const ANSWER_CODE: u8 = 67;

/// The maximum of `ago_us`: 71 years.
const AGO_MAX_US: u64 = (1 << 51) - 1;

/// Asks how many rumors an origin had published a certain time ago.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorStartRequest {
    origin: U64,
    boot: U32,
    ago_us: U64,
}

/// The answer to a [`RawRumorStartRequest`].
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorStart {
    request: RawRumorStartRequest,
    sequence: U64,
}

const _: () = assert!(size_of::<RawRumorStartRequest>() == 20 && size_of::<RawRumorStart>() == 28);

impl RawRumorStartRequest {
    /// Returns a request about the instance of `origin` whose boot id has the lower half `boot`.
    #[must_use]
    pub fn new(origin: NodeId, boot: u32, ago: Span) -> Self {
        Self { origin: origin.as_u64().into(), boot: boot.into(), ago_us: ago.as_micros().min(AGO_MAX_US).into() }
    }

    /// Adds the request to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(REQUEST_CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the node id of the origin, and the lower half of its boot id.
    #[must_use]
    pub fn origin(&self) -> (NodeId, u32) {
        (NodeId::from_u64(self.origin.get()), self.boot.get())
    }

    /// Returns how long ago the asker joined.
    #[must_use]
    pub fn ago(&self) -> Span {
        Span::micros(self.ago_us.get())
    }

    /// Returns the answer that the rumors up to `sequence` were published before the asker joined.
    #[must_use]
    pub fn answer(&self, sequence: u64) -> RawRumorStart {
        RawRumorStart { request: *self, sequence: sequence.into() }
    }
}

impl RawRumorStart {
    /// Adds the answer to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(ANSWER_CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the request that is answered.
    #[must_use]
    pub const fn request(&self) -> &RawRumorStartRequest {
        &self.request
    }

    /// Returns the sequence number up to which all rumors were published before the asker joined.
    #[must_use]
    pub fn sequence(&self) -> u64 {
        self.sequence.get()
    }
}

impl Record for RawRumorStartRequest {
    fn check(&self) -> bool {
        self.ago_us.get() <= AGO_MAX_US
    }
}

impl Record for RawRumorStart {
    fn check(&self) -> bool {
        self.request.check() && self.sequence() <= RawSequence::MAX
    }
}

/// The outbox entry for a [`RawRumorStartRequest`]. The time since the join is computed when the datagram is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct StartRequest {
    /// The slot of the origin.
    pub origin: OriginSlot,
    /// The slot of the receiver.
    pub receiver: MemberSlot,
}

impl QueuedExtension for StartRequest {
    const CODE: u8 = REQUEST_CODE;
    const MODE: SendMode = SendMode::Alone;
    const IS_ABOUT_RUMORS: bool = true;
}

impl QueuedExtension for RawRumorStart {
    const CODE: u8 = ANSWER_CODE;
    const MODE: SendMode = SendMode::Alone;
    const IS_ABOUT_RUMORS: bool = true;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_answers_have_the_specified_bytes() {
        let request = RawRumorStartRequest::new(NodeId::from_name("carla"), 0x0102_0304, Span::secs(1));
        assert_eq!(request.as_bytes(), b"\xfe\x9b\x56\x2b\xd6\xd5\x75\x3d\x04\x03\x02\x01\x40\x42\x0f\0\0\0\0\0");
        let answer = request.answer(258);
        assert_eq!(answer.as_bytes(), [request.as_bytes(), b"\x02\x01\0\0\0\0\0\0"].concat());
        assert!(answer.check() && !request.answer(RawSequence::MAX + 1).check());
        assert!(!RawRumorStartRequest { ago_us: (AGO_MAX_US + 1).into(), ..request }.check());
    }
}
