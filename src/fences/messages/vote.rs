//! Section kind 48, vote: the answer of a voter to a [vote request](super::vote_request).
//!
//! ```text
//!  0  subject's node id u64
//!  8  time of sending u64, of the vote request
//! 16  milliseconds u32
//! 20  digest of the voter's seating u32
//! 24  voter id u64
//! ```
//! The vote counts for the given number of milliseconds from the time at which the request was sent, and only for a member
//! that holds this [seating](super::seating), or has recently held it.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::seating::VoterId;
use super::vote_request::RawVoteRequest;
use crate::context::{QueuedExtension, SendMode};
use crate::fences::Fences;
use crate::types::{Instant, NodeId, Span};
use crate::wire::{Record, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 48;

/// A vote for the [fence](crate::Params::with_fence) of the member `subject`, or a vote that the member holds none.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawVote {
    request: RawVoteRequest,
    millis: U32,
    digest: U32,
    voter: U64,
}

const _: () = assert!(size_of::<RawVote>() == 32);

impl RawVote {
    /// Returns the answer of `voter` to a request. The vote counts for `span` from the time at which that was sent.
    /// `digest` is the hash of the voter's seating.
    #[must_use]
    pub fn new(request: RawVoteRequest, span: Span, voter: VoterId, digest: u32) -> Self {
        // The time is rounded down, because a vote must not count for longer than the voter has promised.
        let millis = u32::try_from(span.as_millis()).unwrap_or(u32::MAX);
        Self { request, millis: millis.into(), digest: digest.into(), voter: voter.0.into() }
    }

    /// Adds the vote to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the member that the vote is about.
    #[must_use]
    pub fn subject(&self) -> NodeId {
        self.request.subject()
    }

    /// Returns when the request was sent, by the clock of its sender.
    #[must_use]
    pub fn sent(&self) -> Instant {
        self.request.sent()
    }

    /// Returns the time for which the vote counts, from [`RawVote::sent`] on.
    #[must_use]
    pub fn span(&self) -> Span {
        Span::millis(self.millis.get().into())
    }

    /// Returns the hash of the voter's seating.
    #[must_use]
    pub fn digest(&self) -> u32 {
        self.digest.get()
    }

    /// Returns the id of the voter.
    #[must_use]
    pub fn voter(&self) -> VoterId {
        VoterId(self.voter.get())
    }
}

impl Record for RawVote {
    fn check(&self) -> bool {
        self.voter() != VoterId::UNBOUND
    }
}

/// The outbox entry for a vote that this node has given.
#[derive(FromBytes, IntoBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct OwnVote(pub RawVoteRequest);

impl QueuedExtension for OwnVote {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Immediate;
}

impl Fences {
    /// Writes a vote of this node.
    pub(crate) fn write_vote(&self, OwnVote(request): OwnVote, writer: &mut Writer<'_>) {
        let vote = RawVote::new(request, self.ttl.unwrap_or_default(), self.voter.seat().voter, self.digests[0]);
        let written = vote.write(writer);
        debug_assert!(written, "the datagram is still empty");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn votes_have_the_specified_bytes() {
        let request = RawVoteRequest::new(NodeId::from_name("carla"), Instant::from_nanos(0x0102_0304));
        assert_eq!(request.as_bytes(), b"\xfe\x9b\x56\x2b\xd6\xd5\x75\x3d\x04\x03\x02\x01\0\0\0\0");
        let vote = RawVote::new(request, Span::micros(3_000_999), VoterId(6), 0x0a0b_0c0d);
        assert_eq!(vote.as_bytes()[..16], *request.as_bytes());
        assert_eq!(vote.as_bytes()[16..], *b"\xb8\x0b\0\0\x0d\x0c\x0b\x0a\x06\0\0\0\0\0\0\0");
        assert_eq!((vote.subject(), vote.sent()), (request.subject(), Instant::from_nanos(0x0102_0304)));
        assert_eq!((vote.span(), vote.digest(), vote.check()), (Span::secs(3), 0x0a0b_0c0d, true));
        assert!(!RawVote { voter: 0.into(), ..vote }.check());
    }
}
