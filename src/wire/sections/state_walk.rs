//! Two sections that transfer the whole replicated state. Kind 26, state walk, asks for all entries after a point. Kind
//! 27, state span, says which part of the state the pages in the same datagram cover.
//!
//! ```text
//! request                                          span
//!  0  nonce u64          8  cookie u64              0  nonce u64
//! 16  owner's id u64    24  generation u32          8  owner's id u64, 16  generation u32, 20  after, 6 bytes
//! 28  after, 6 bytes    34  datagrams u8           26  owner's id u64, 34  generation u32, 38  after, 6 bytes
//! 35  zero u8                                      44  part u8         45  parts u8
//! ```
//! Entries are ordered by their owner, then by the owner's generation (`life`), then by their version. A point is a
//! position in this order: an owner, its generation, and the version of the last entry before the position (`after`). A
//! node first asks for everything after the point whose fields are all 0. Each further request begins at the second
//! point of the last span that the node has received. The transfer ends with a span whose second point has the owner id
//! 2^64 - 1.
//!
//! `datagrams` is the maximum number of datagrams in the answer. `parts` is their actual number, and `part` is the
//! number of this datagram, counted from 1.
//!
//! A member sends a cookie of 0. A node that is no member yet sends the cookie that the receiver has issued to it.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::fields::RawSequence;
use crate::wire::sections::Record;

/// A position in the replicated state, which is ordered by owner, generation and version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StatePoint {
    /// The member that wrote the entries at this position.
    pub owner: NodeId,
    /// The generation of the owner, which increases with each restart.
    pub life: u32,
    /// The version of the last entry before this position.
    pub after: u64,
}

impl StatePoint {
    /// The position before all entries of the replicated state.
    pub const START: Self = Self { owner: NodeId::from_u64(0), life: 0, after: 0 };
    /// The position after all entries of the replicated state.
    pub const END: Self = Self { owner: NodeId::from_u64(u64::MAX), life: u32::MAX, after: RawSequence::MAX };
}

#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
struct RawStatePoint {
    owner: U64,
    generation: U32,
    after: RawSequence,
}

impl RawStatePoint {
    fn new(point: StatePoint) -> Self {
        Self { owner: point.owner.as_u64().into(), generation: point.life.into(), after: RawSequence::new(point.after) }
    }

    fn get(&self) -> StatePoint {
        StatePoint { owner: NodeId::from_u64(self.owner.get()), life: self.generation.get(), after: self.after.get() }
    }
}

/// A request for the replicated state after a certain point, on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateWalk {
    nonce: U64,
    cookie: U64,
    from: RawStatePoint,
    datagrams: u8,
    zero: u8,
}

const _: () = {
    assert!(size_of::<RawStateWalk>() == 36 && align_of::<RawStateWalk>() == 1);
    assert!(offset_of!(RawStateWalk, from) == 16 && offset_of!(RawStateWalk, datagrams) == 34);
    assert!(offset_of!(RawStatePoint, generation) == 8 && offset_of!(RawStatePoint, after) == 12);
};

impl RawStateWalk {
    /// Returns a request for the replicated state after the point `from`. The answer may have up to `datagrams`
    /// datagrams.
    #[must_use]
    pub fn new(nonce: u64, cookie: u64, from: StatePoint, datagrams: u8) -> Self {
        Self { nonce: nonce.into(), cookie: cookie.into(), from: RawStatePoint::new(from), datagrams, zero: 0 }
    }

    /// Returns the nonce, which the answers repeat.
    #[must_use]
    pub const fn nonce(&self) -> u64 {
        self.nonce.get()
    }

    /// Returns the cookie, which proves that the sender receives datagrams at its address. It is 0 if the sender is a
    /// member.
    #[must_use]
    pub const fn cookie(&self) -> u64 {
        self.cookie.get()
    }

    /// Returns the point in the replicated state after which the answer begins.
    #[must_use]
    pub fn from(&self) -> StatePoint {
        self.from.get()
    }

    /// Returns the maximum number of datagrams in the answer.
    #[must_use]
    pub const fn datagrams(&self) -> u8 {
        self.datagrams
    }
}

impl Record for RawStateWalk {
    fn check(&self) -> bool {
        self.zero == 0 && self.datagrams > 0 && self.from() < StatePoint::END
    }
}

/// Says which part of the replicated state the pages in the same datagram cover.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateSpan {
    nonce: U64,
    from: RawStatePoint,
    to: RawStatePoint,
    part: u8,
    parts: u8,
}

const _: () = {
    assert!(size_of::<RawStateSpan>() == 46 && align_of::<RawStateSpan>() == 1);
    assert!(offset_of!(RawStateSpan, from) == 8 && offset_of!(RawStateSpan, to) == 26);
    assert!(offset_of!(RawStateSpan, part) == 44);
};

impl RawStateSpan {
    /// Returns the section for a datagram with all entries between the points `from` and `to`. The datagram is number
    /// `part` of the `parts` datagrams of an answer, counted from 1.
    #[must_use]
    pub fn new(nonce: u64, (from, to): (StatePoint, StatePoint), (part, parts): (u8, u8)) -> Self {
        Self { nonce: nonce.into(), from: RawStatePoint::new(from), to: RawStatePoint::new(to), part, parts }
    }

    /// Returns the nonce of the request that this answers.
    #[must_use]
    pub const fn nonce(&self) -> u64 {
        self.nonce.get()
    }

    /// Returns the point in the replicated state at which the pages of this datagram begin.
    #[must_use]
    pub fn from(&self) -> StatePoint {
        self.from.get()
    }

    /// Returns the point in the replicated state at which the pages of this datagram end.
    #[must_use]
    pub fn to(&self) -> StatePoint {
        self.to.get()
    }

    /// Returns the number of this datagram within the answer, from 1 on, and the number of datagrams in the answer.
    #[must_use]
    pub const fn part(&self) -> (u8, u8) {
        (self.part, self.parts)
    }

    /// Returns whether this is the last datagram of the answer.
    #[must_use]
    pub const fn is_last(&self) -> bool {
        self.part == self.parts
    }
}

impl Record for RawStateSpan {
    fn check(&self) -> bool {
        self.from() < self.to() && self.part > 0 && self.part <= self.parts
    }
}
