//! The sections of failure detection, and the farewell, which is acked like a ping.
//!
//! Section kind 1, ping: asks whether the receiver is alive.
//!
//! ```text
//!  0  nonce u32, to be given back in the ack
//! ```
//! A ping needs no further field. Only the right receiver can verify the datagram, because the receiver's boot id and
//! the cluster key are part of the checksum's seed.
//!
//! Section kind 2, ack: the answer to a ping, ping-request or leave.
//!
//! ```text
//!  0  nonce u32 of the ping, ping-request or leave that this answers
//! ```
//!
//! Section kind 3, ping-request: asks the receiver to ping another member.
//!
//! ```text
//!  0  target's node id u64    8  nonce u32    12  budget in microseconds u32    16  target's boot id, low half u32
//! 20  zero u32
//! ```
//! The budget is the time within which the receiver must report whether the target has answered.
//!
//! Section kind 4, nack: the sender was asked to ping a target for another node, and has got no answer from the target.
//!
//! ```text
//!  0  nonce u32 of the ping-request    4  reason u8    5  zero [u8; 3]
//! ```
//!
//! Section kind 7, leave: the sender leaves the cluster.
//!
//! ```text
//!  0  sender's incarnation u64    8  nonce u32, to be given back in an ack    12  zero u32
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{Incarnation, NodeId, Span};
use crate::wire::sections::Record;

/// A ping. The receiver sends an ack with the same nonce to the address from which the ping came.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPing {
    /// Identifies the probe to which the ping belongs, and the ping itself if the probe sends several.
    pub nonce: U32,
}

impl Record for RawPing {}

const _: () = assert!(size_of::<RawPing>() == 4);

/// The answer to a ping, a ping-request or a leave. A ping-request gets an ack only if its target has answered.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawAck {
    /// The nonce of the message that this answers.
    pub nonce: U32,
}

impl Record for RawAck {}

const _: () = assert!(size_of::<RawAck>() == 4);

/// A request to ping `target`, and to report within the time `budget` whether the target has answered.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawPingRequest {
    target: U64,
    /// A number that the ack or nack returns.
    pub nonce: U32,
    budget: U32,
    /// The low half of the target's boot id. If the target's process was replaced by another one with the same name, an
    /// answer of the new process does not count.
    pub target_boot: U32,
    zero: U32,
}

const _: () = {
    assert!(size_of::<RawPingRequest>() == 24);
    assert!(offset_of!(RawPingRequest, nonce) == 8 && offset_of!(RawPingRequest, target_boot) == 16);
};

impl RawPingRequest {
    /// Returns the request in its wire form.
    #[must_use]
    pub fn new(target: NodeId, target_boot: u32, nonce: u32, budget: Span) -> Self {
        let budget = u32::try_from(budget.as_micros()).unwrap_or(u32::MAX);
        Self {
            target: target.as_u64().into(),
            nonce: nonce.into(),
            budget: budget.into(),
            target_boot: target_boot.into(),
            zero: U32::ZERO,
        }
    }

    /// Returns the member to ping.
    #[must_use]
    pub fn target(&self) -> NodeId {
        NodeId::from_u64(self.target.get())
    }

    /// Returns the time for which the asking node waits for a report.
    #[must_use]
    pub fn budget(&self) -> Span {
        Span::micros(u64::from(self.budget.get()))
    }
}

impl Record for RawPingRequest {
    fn check(&self) -> bool {
        self.zero == U32::ZERO
    }
}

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
