//! Section kind 4, nack: the sender was asked to ping a target for another node, and has got no answer from the target.
//!
//! ```text
//!  0  nonce u32 of the ping-request    4  reason u8    5  zero [u8; 3]
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::U32;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::wire::sections::body::Record;

/// The reason for a nack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NackReason {
    /// The target has not answered within the time that the ping-request permits.
    Silent = 0,
    /// The kernel has reported that no process listens on the target's port.
    Refused = 1,
    /// The node that was asked to ping the target does not know the target, or knows its name only with another boot
    /// id.
    Unknown = 2,
}

/// A nack. It shows the asking node that its own connection works, even if the target is unreachable (Lifeguard
/// §III.A).
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawNack {
    /// The nonce of the ping-request that this answers.
    pub nonce: U32,
    reason: u8,
    zero: [u8; 3],
}

const _: () = assert!(size_of::<RawNack>() == 8 && offset_of!(RawNack, reason) == 4);

impl RawNack {
    /// Returns the nack in its wire form.
    #[must_use]
    pub fn new(nonce: u32, reason: NackReason) -> Self {
        Self { nonce: nonce.into(), reason: reason as u8, zero: [0; 3] }
    }

    /// Returns the reason, or `None` if the code is invalid.
    #[must_use]
    pub fn reason(&self) -> Option<NackReason> {
        match self.reason {
            0 => Some(NackReason::Silent),
            1 => Some(NackReason::Refused),
            2 => Some(NackReason::Unknown),
            3.. => None,
        }
    }
}

impl Record for RawNack {
    fn check(&self) -> bool {
        self.reason().is_some() && self.zero == [0; 3]
    }
}
