//! The sections by which two nodes find the rumors that one of them lacks, and request them.
//!
//! Section kind 17, rumor digests: for each node that publishes rumors (the origin), which of its rumors the sender has
//! received.
//!
//! ```text
//!  0  origin's node id u64     8  origin's boot id, low half u32    12  complete, 6 bytes
//! 18  ahead u16               20  kept u16                          22  seen u64, bit 0 the first
//! ```
//! The sender misses no rumor up to the sequence number `complete`. `seen` says which of the next 64 it has received.
//! `ahead` is the distance from `complete` to the highest number that it has heard of. `kept` says how many of the
//! latest rumors up to `complete` it can still send to others.
//!
//! Two sections that name ranges of rumors: kind 18, rumor feedback, names rumors that the sender already had when they
//! arrived. Kind 19, rumor wants, names rumors that the sender asks for.
//!
//! ```text
//!  0  origin's node id u64    8  origin's boot id, low half u32    12  base, 6 bytes
//! 18  number of rumors after the base u32                            22  whether the request grafts its link u8
//! ```
//!
//! Section kind 20, rumor sync: asks which rumors the receiver has, for all origins whose node id is at least
//! `first id`.
//!
//! ```text
//!  0  nonce u32    4  first id u64
//! ```
//!
//! Section kind 21, rumor page: says which rumors the sender has received, for all origins in one range of node ids.
//!
//! ```text
//!  0  nonce u32    4  first id u64    12  last id u64, inclusive    20  digests (30 bytes each, as in kind 17)
//! ```
//! The section's count is the number of digests plus one, because the range counts as a record.

use core::mem::offset_of;

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::fields::RawSequence;
use crate::wire::sections::{Body, Record};

/// Says which rumors of one origin a node has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digest {
    /// The node that published the rumors.
    pub origin: NodeId,
    /// The low half of the boot id that the origin had when it published the rumors. Each run of a process has its own
    /// boot id.
    pub boot: u32,
    /// The sequence number up to which the sender misses no rumor: it has received each one, or has given it up as
    /// lost.
    pub complete: u64,
    /// The highest sequence number that the sender has heard of, as the distance from `complete`; saturates.
    pub ahead: u16,
    /// How many of the latest rumors up to `complete` the sender still stores and can send to others; saturates.
    pub kept: u16,
    /// A bitmap that says which of the 64 rumors after `complete` the sender has received. The lowest bit is the first
    /// rumor.
    pub seen: u64,
}

/// A rumor digest on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawDigest {
    origin: U64,
    boot: U32,
    complete: RawSequence,
    ahead: U16,
    kept: U16,
    seen: U64,
}

const _: () = {
    assert!(size_of::<RawDigest>() == 30 && align_of::<RawDigest>() == 1);
    assert!(offset_of!(RawDigest, boot) == 8 && offset_of!(RawDigest, complete) == 12);
    assert!(offset_of!(RawDigest, ahead) == 18 && offset_of!(RawDigest, seen) == 22);
};

impl RawDigest {
    /// Returns the digest in its wire form.
    #[must_use]
    pub fn new(digest: &Digest) -> Self {
        Self {
            origin: digest.origin.as_u64().into(),
            boot: digest.boot.into(),
            complete: RawSequence::new(digest.complete),
            ahead: digest.ahead.into(),
            kept: digest.kept.into(),
            seen: digest.seen.into(),
        }
    }

    /// Returns the digest.
    #[must_use]
    pub fn get(&self) -> Digest {
        Digest {
            origin: NodeId::from_u64(self.origin.get()),
            boot: self.boot.get(),
            complete: self.complete.get(),
            ahead: self.ahead.get(),
            kept: self.kept.get(),
            seen: self.seen.get(),
        }
    }
}

impl Record for RawDigest {}

/// Consecutive rumors of one origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RumorIds {
    /// The node that published the rumors.
    pub origin: NodeId,
    /// The low half of the boot id that the origin had when it published the rumors. Each run of a process has its own
    /// boot id.
    pub boot: u32,
    /// The sequence number just before the first one.
    pub base: u64,
    /// The number of rumors, at least 1.
    pub count: u32,
    /// In a request: whether the sender also wants the later rumors of the origin, if that publishes steadily.
    pub grafts: bool,
}

impl RumorIds {
    /// Returns the sequence number of the last rumor.
    #[must_use]
    pub const fn last(&self) -> u64 {
        self.base + self.count as u64
    }
}

/// A range of rumor ids on the wire.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorIds {
    origin: U64,
    boot: U32,
    base: RawSequence,
    count: U32,
    grafts: u8,
}

const _: () = {
    assert!(size_of::<RawRumorIds>() == 23 && align_of::<RawRumorIds>() == 1);
    assert!(offset_of!(RawRumorIds, base) == 12 && offset_of!(RawRumorIds, count) == 18);
};

impl RawRumorIds {
    /// Returns the range in its wire form.
    #[must_use]
    pub fn new(ids: &RumorIds) -> Self {
        Self {
            origin: ids.origin.as_u64().into(),
            boot: ids.boot.into(),
            base: RawSequence::new(ids.base),
            count: ids.count.into(),
            grafts: ids.grafts.into(),
        }
    }

    /// Returns the range of ids.
    #[must_use]
    pub fn get(&self) -> RumorIds {
        RumorIds {
            origin: NodeId::from_u64(self.origin.get()),
            boot: self.boot.get(),
            base: self.base.get(),
            count: self.count.get(),
            grafts: self.grafts != 0,
        }
    }
}

impl Record for RawRumorIds {
    fn check(&self) -> bool {
        self.count.get() != 0 && self.grafts <= 1
    }
}

/// Asks for rumor digests, which say which rumors the receiver has. An answer covers only some origins, so a node sends
/// several requests, one after the other.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawRumorSync {
    /// A number that the answer returns.
    pub nonce: U32,
    /// The lowest node id of the origins that the request asks for.
    pub from: U64,
}

impl Record for RawRumorSync {}

const _: () = assert!(size_of::<RawRumorSync>() == 12 && offset_of!(RawRumorSync, from) == 4);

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
