//! Section kind 10, page request: asks for the part of the receiver's member list that begins at a cursor.
//!
//! ```text
//!  0  nonce u64 of the hello    8  cookie u64    16  cursor u32    20  maximum of pages u8    21  zero [u8; 3]
//! ```
//! A cursor is a position in the member list: the upper half of a node id. The cookie is a number that the receiver has
//! sent to the sender's address. It proves that the sender receives datagrams there.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

/// A request for consecutive pages of the member list. It changes no state at the node that answers.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPageRequest {
    /// The nonce of the hello with which the sender began to request members. Each page returns it.
    pub nonce: U64,
    /// The cookie that the receiver has issued to the sender's address, as a proof that the sender receives datagrams
    /// there.
    pub cookie: U64,
    /// The point in the member list at which to begin: 0, or the `next` of the last page received.
    pub cursor: U32,
    /// The maximum number of pages in the answer.
    pub pages: u8,
    zero: [u8; 3],
}

const _: () = {
    assert!(size_of::<RawPageRequest>() == 24);
    assert!(offset_of!(RawPageRequest, cursor) == 16 && offset_of!(RawPageRequest, pages) == 20);
};

impl RawPageRequest {
    /// Returns the request in its wire form.
    #[must_use]
    pub fn new(nonce: u64, cookie: u64, cursor: u32, pages: u8) -> Self {
        Self { nonce: nonce.into(), cookie: cookie.into(), cursor: cursor.into(), pages, zero: [0; 3] }
    }
}

impl Record for RawPageRequest {
    fn check(&self) -> bool {
        self.pages > 0 && self.zero == [0; 3]
    }
}
