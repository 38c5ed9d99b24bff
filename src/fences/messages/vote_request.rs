//! Section kind 47, vote request: asks a voter for a vote about a member. The votes decide whether a member may hold a
//! fence, the proof that it belongs to the majority.
//!
//! ```text
//!  0  subject's node id u64
//!  8  time of sending u64
//! ```
//! A member that asks about itself wants to hold a fence. A member that asks about another one wants to know that this
//! other member holds none. The time of sending is by the asker's own clock, and has a meaning only for the asker.

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::vote::RawVote;
use crate::context::{QueuedExtension, SendMode};
use crate::types::{Instant, NodeId, Span};
use crate::wire::{Record, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 47;

/// Asks a voter for a vote on the fence of the member `subject`. A fence is the proof that a member belongs to the
/// majority.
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

    /// Returns the answer: the vote counts for `span` from the time at which this request was sent.
    #[must_use]
    pub fn answer(&self, span: Span) -> RawVote {
        RawVote::new(self.subject, self.sent, span)
    }
}

impl Record for RawVoteRequest {}

impl QueuedExtension for RawVoteRequest {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Immediate;
}
