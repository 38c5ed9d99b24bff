//! Section kind 21, rumor page: says which rumors the sender has received, for all origins in one range of node ids.
//!
//! ```text
//!  0  nonce u32    4  first id u64    12  last id u64, inclusive    20  digests (30 bytes each, as in kind 17)
//! ```
//! The section's count is the number of digests plus one, because the range counts as a record.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::digests::RawDigest;
use crate::types::NodeId;
use crate::wire::sections::body::Body;

/// The range of node ids that a page covers. It comes before the digests.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorPage {
    /// The nonce of the request that this page answers.
    nonce: U32,
    first: U64,
    last: U64,
}

const _: () = assert!(size_of::<RawRumorPage>() == 20 && offset_of!(RawRumorPage, last) == 12);

impl RawRumorPage {
    /// Returns the range in its wire form.
    #[must_use]
    pub fn new(nonce: u32, first: NodeId, last: NodeId) -> Self {
        Self { nonce: nonce.into(), first: first.as_u64().into(), last: last.as_u64().into() }
    }
}

/// Rumor digests for a range of node ids. A digest says which rumors of one origin the sender has received. If an
/// origin in this range has no digest, the sender has none of its rumors.
#[derive(Clone, Copy, Debug)]
pub struct RumorPage<'a> {
    range: RawRumorPage,
    /// One digest for each origin in the range whose rumors the sender has received.
    pub digests: &'a [RawDigest],
}

impl<'a> RumorPage<'a> {
    /// Returns the nonce of the request that this page answers.
    #[must_use]
    pub const fn nonce(&self) -> u32 {
        self.range.nonce.get()
    }

    /// Returns the first node id that the page covers.
    #[must_use]
    pub const fn first(&self) -> NodeId {
        NodeId::from_u64(self.range.first.get())
    }

    /// Returns the last node id that the page covers.
    #[must_use]
    pub const fn last(&self) -> NodeId {
        NodeId::from_u64(self.range.last.get())
    }
}

impl<'a> Body<'a> for RumorPage<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (range, rest) = RawRumorPage::read_from_prefix(body).ok()?;
        let digests = <[RawDigest]>::ref_from_bytes(rest).ok()?;
        (digests.len() + 1 == usize::from(count)).then_some(Self { range, digests })
    }

    /// Returns whether the range is valid and contains the origin of every digest.
    fn check(&self) -> bool {
        let inside = |raw: &RawDigest| (self.first()..=self.last()).contains(&raw.get().origin);
        self.first() <= self.last() && self.digests.iter().all(inside)
    }
}
