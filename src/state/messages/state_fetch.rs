//! Section kind 40, state fetch: asks for a part of the replicated state. The answer has a limited number of datagrams.
//!
//! ```text
//!  0  nonce u32      4  datagrams u8      5  zero, 3 bytes
//!  8  ranges of 24 bytes each:
//!      0  owner's node id u64       8  its generation u32
//!     12  after, 6 bytes           18  upto, 6 bytes
//! ```
//! The section's count is the number of ranges. A range asks for all entries of one generation of an owner with
//! versions above `after` and up to `upto`.
//!
//! The answer consists of state pages. A page that is too long for one datagram is sent in pieces. Pages need no nonce,
//! because each page names the versions that it covers. A node sends its next request when it has processed the last
//! answer, so it never receives more datagrams than it can process. A repeated request has the same nonce.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::types::NodeId;
use crate::wire::{Body, RawSequence, Writer, head_and_records};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 40;

/// The fixed part of the request, in front of the ranges.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawStateFetch {
    nonce: U32,
    datagrams: u8,
    zero: [u8; 3],
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug)]
#[repr(C)]
struct RawStateRange {
    owner: U64,
    generation: U32,
    after: RawSequence,
    upto: RawSequence,
}

const _: () = {
    assert!(size_of::<RawStateFetch>() == 8 && size_of::<RawStateRange>() == 24);
    assert!(offset_of!(RawStateFetch, datagrams) == 4 && offset_of!(RawStateRange, generation) == 8);
    assert!(offset_of!(RawStateRange, after) == 12 && offset_of!(RawStateRange, upto) == 18);
};

/// Selects the entries of the replicated state that an owner has written in one generation, by a range of versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateRange {
    /// The member that wrote the entries.
    pub owner: NodeId,
    /// The generation of the owner, which increases with each restart.
    pub life: u32,
    /// The version before the first requested one.
    pub after: u64,
    /// The last requested version.
    pub upto: u64,
}

/// A request for a part of the replicated state, as a view into the datagram.
#[derive(Clone, Copy, Debug)]
pub struct StateFetch<'a> {
    head: &'a RawStateFetch,
    ranges: &'a [RawStateRange],
}

impl<'a> StateFetch<'a> {
    /// Writes a request with as many of the ranges as fit. The answer may have up to `datagrams` datagrams. Returns the
    /// number of ranges written.
    #[must_use]
    pub fn write(
        writer: &mut Writer<'_>,
        (nonce, datagrams): (u32, u8),
        ranges: impl Iterator<Item = StateRange>,
    ) -> usize {
        let head = RawStateFetch { nonce: nonce.into(), datagrams, zero: [0; 3] };
        let raw = |range: StateRange| RawStateRange {
            owner: range.owner.as_u64().into(),
            generation: range.life.into(),
            after: RawSequence::new(range.after),
            upto: RawSequence::new(range.upto),
        };
        writer.push_extension(CODE, &head, ranges.map(raw))
    }

    /// Returns the nonce, which distinguishes a repeated request from the next one.
    #[must_use]
    pub const fn nonce(&self) -> u32 {
        self.head.nonce.get()
    }

    /// Returns the maximum number of datagrams in the answer.
    #[must_use]
    pub const fn datagrams(&self) -> u8 {
        self.head.datagrams
    }

    /// Returns the requested ranges of versions.
    pub fn ranges(&self) -> impl Iterator<Item = StateRange> + use<'a> {
        self.ranges.iter().map(|raw| StateRange {
            owner: NodeId::from_u64(raw.owner.get()),
            life: raw.generation.get(),
            after: raw.after.get(),
            upto: raw.upto.get(),
        })
    }
}

impl<'a> Body<'a> for StateFetch<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (head, ranges) = head_and_records(count, body)?;
        (!ranges.is_empty()).then_some(Self { head, ranges })
    }

    fn check(&self) -> bool {
        self.head.zero == [0; 3]
            && self.head.datagrams > 0
            && self.ranges.iter().all(|range| range.after.get() < range.upto.get())
    }
}

/// A placeholder in the outbox for a state fetch. The missing ranges are chosen when the datagram is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct MissingState;

impl QueuedExtension for MissingState {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}
