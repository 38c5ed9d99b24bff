//! Section kind 1, ping: asks whether the receiver is alive.
//!
//! ```text
//!  0  nonce u32, to be given back in the ack
//! ```
//! A ping needs no further field. Only the right receiver can verify the datagram, because the receiver's boot id and
//! the cluster key are part of the checksum's seed.

use zerocopy::little_endian::U32;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

/// A ping. The receiver sends an ack with the same nonce to the address from which the ping came.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPing {
    /// Identifies the probe to which the ping belongs, and the ping itself if the probe sends several.
    pub nonce: U32,
}

impl Record for RawPing {}

const _: () = assert!(size_of::<RawPing>() == 4);
