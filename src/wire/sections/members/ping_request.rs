//! Section kind 3, ping-request: asks the receiver to ping another member.
//!
//! ```text
//!  0  target's node id u64    8  nonce u32    12  budget in microseconds u32    16  target's boot id, low half u32
//! 20  zero u32
//! ```
//! The budget is the time within which the receiver must report whether the target has answered.

use core::mem::offset_of;

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::{NodeId, Span};
use crate::wire::sections::body::Record;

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
