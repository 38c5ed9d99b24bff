//! Section kind 2, ack: the answer to a ping, ping-request or leave.
//!
//! ```text
//!  0  nonce u32 of the ping, ping-request or leave that this answers
//! ```

use zerocopy::little_endian::U32;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

/// The answer to a ping, a ping-request or a leave. A ping-request gets an ack only if its target has answered.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawAck {
    /// The nonce of the message that this answers.
    pub nonce: U32,
}

impl Record for RawAck {}

const _: () = assert!(size_of::<RawAck>() == 4);
