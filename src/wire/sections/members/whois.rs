//! Section kind 12, whois: the sender could not read a datagram, because it does not know the node that sent it. It
//! asks that node to introduce itself.
//!
//! ```text
//!  0  packet counter u32 of the datagram that the sender could not read
//! ```

use zerocopy::little_endian::U32;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

/// Asks the receiver to introduce itself: its next datagram to the sender shall contain its full boot id, which
/// identifies this instance of the node.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawWhois {
    /// The packet counter in the header of the datagram that the sender could not read.
    pub counter: U32,
}

impl Record for RawWhois {}

const _: () = assert!(size_of::<RawWhois>() == 4);
