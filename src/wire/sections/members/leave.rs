//! Section kind 7, leave: the sender leaves the cluster.
//!
//! ```text
//!  0  sender's incarnation u64    8  nonce u32, to be given back in an ack    12  zero u32
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::Incarnation;
use crate::wire::sections::body::Record;

/// Announces that the sender leaves. The receiver sends an ack and tells the other members, so the sender can stop as
/// soon as it has the ack.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawLeave {
    incarnation: U64,
    /// A number that the ack returns.
    pub nonce: U32,
    zero: U32,
}

const _: () = assert!(size_of::<RawLeave>() == 16 && offset_of!(RawLeave, nonce) == 8);

impl RawLeave {
    /// Returns the announcement in its wire form.
    #[must_use]
    pub fn new(incarnation: Incarnation, nonce: u32) -> Self {
        Self { incarnation: incarnation.as_u64().into(), nonce: nonce.into(), zero: U32::ZERO }
    }

    /// Returns the last incarnation of the sender.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        Incarnation::from_u64(self.incarnation.get())
    }
}

impl Record for RawLeave {
    fn check(&self) -> bool {
        self.zero == U32::ZERO
    }
}
