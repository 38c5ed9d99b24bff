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

use core::mem::offset_of;

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::sections::body::Record;
use crate::wire::sections::sequence::RawSequence;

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
