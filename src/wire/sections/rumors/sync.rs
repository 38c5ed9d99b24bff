//! Section kind 20, rumor sync: asks which rumors the receiver has, for all origins whose node id is at least
//! `first id`.
//!
//! ```text
//!  0  nonce u32    4  first id u64
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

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
