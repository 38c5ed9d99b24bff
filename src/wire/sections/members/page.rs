//! Section kind 11, page: a part of the sender's list of members. The profiles of these members follow in the same
//! datagram.
//!
//! A joining node requests the list page by page. The cursor of a member is the upper half of its node id, so the
//! joining node can request the next page from another member.
//!
//! ```text
//!  0  nonce u64 of the request    8  cursor u32    12  next cursor u32    16  end u32    20  zero u32
//! ```
//! The page covers the members from `cursor` up to but not including `next cursor`. The whole list ends at `end`.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

/// Says which part of the member list the following profiles cover: all members that are up according to the sender,
/// from `cursor` up to but not including `next`. The receiver has the whole list when its pages cover `0..end`.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPage {
    /// The nonce of the request.
    pub nonce: U64,
    /// The position in the member list at which the page begins. The position of a member is the upper half of its node
    /// id.
    pub cursor: U32,
    /// The position in the member list at which the next page begins.
    pub next: U32,
    /// The position at which the member list ends.
    pub end: U32,
    zero: U32,
}

const _: () = {
    assert!(size_of::<RawPage>() == 24);
    assert!(offset_of!(RawPage, cursor) == 8 && offset_of!(RawPage, next) == 12 && offset_of!(RawPage, end) == 16);
};

impl RawPage {
    /// Returns the page in its wire form.
    #[must_use]
    pub fn new(nonce: u64, cursor: u32, next: u32, end: u32) -> Self {
        Self { nonce: nonce.into(), cursor: cursor.into(), next: next.into(), end: end.into(), zero: U32::ZERO }
    }
}

impl Record for RawPage {
    fn check(&self) -> bool {
        let (cursor, next, end) = (self.cursor.get(), self.next.get(), self.end.get());
        (cursor < next || cursor == end) && next <= end && self.zero == U32::ZERO
    }
}
