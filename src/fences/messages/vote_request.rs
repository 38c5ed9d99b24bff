//! Section kind 47, vote request: asks a voter for a vote on a member's [fence](crate::Params::with_fence).
//!
//! ```text
//!  0  subject's node id u64
//!  8  time of sending u64
//! ```
//! If the subject is the sender, it asks for a fence. Otherwise it asks for the subject's release: the confirmation
//! that the subject holds no fence. The time is by the sender's own clock, and the voter only echoes it.

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::types::{Instant, NodeId};
use crate::wire::{Record, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 47;

/// Asks a voter for a vote on the [fence](crate::Params::with_fence) of the member `subject`.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawVoteRequest {
    subject: U64,
    sent: U64,
}

const _: () = assert!(size_of::<RawVoteRequest>() == 16);

impl RawVoteRequest {
    /// Returns the request in its wire form. `sent` is the present time of the sender.
    #[must_use]
    pub fn new(subject: NodeId, sent: Instant) -> Self {
        Self { subject: subject.as_u64().into(), sent: sent.as_nanos().into() }
    }

    /// Adds the request to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the member about which a vote is requested.
    #[must_use]
    pub fn subject(&self) -> NodeId {
        NodeId::from_u64(self.subject.get())
    }

    /// Returns when the request was sent, by the clock of its sender.
    #[must_use]
    pub fn sent(&self) -> Instant {
        Instant::from_nanos(self.sent.get())
    }
}

impl Record for RawVoteRequest {}

impl QueuedExtension for RawVoteRequest {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Immediate;
}
