//! Section kind 48, vote: the answer of a voter to a [vote request](super::vote_request).
//!
//! ```text
//!  0  subject's node id u64
//!  8  time of sending u64, of the vote request
//! 16  milliseconds u32
//! 20  zero u32
//! ```
//! The vote counts for the given number of milliseconds from the time at which the request was sent.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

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
    subject: U64,
    sent: U64,
    millis: U32,
    zero: U32,
}

const _: () = assert!(size_of::<RawVote>() == 24);

impl RawVote {
    /// Returns the answer to a request about `subject` that was sent at the time `sent`. The vote counts for `span`
    /// from that time.
    pub(crate) fn new(subject: U64, sent: U64, span: Span) -> Self {
        // The time is rounded down, because a vote must not count for longer than the voter has promised.
        let millis = u32::try_from(span.as_millis()).unwrap_or(u32::MAX);
        Self { subject, sent, millis: millis.into(), zero: U32::ZERO }
    }

    /// Adds the vote to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the member that the vote is about.
    #[must_use]
    pub fn subject(&self) -> NodeId {
        NodeId::from_u64(self.subject.get())
    }

    /// Returns when the request was sent, by the clock of its sender.
    #[must_use]
    pub fn sent(&self) -> Instant {
        Instant::from_nanos(self.sent.get())
    }

    /// Returns the time for which the vote counts, from [`RawVote::sent`] on.
    #[must_use]
    pub fn span(&self) -> Span {
        Span::millis(self.millis.get().into())
    }
}

impl Record for RawVote {
    fn check(&self) -> bool {
        self.zero == U32::ZERO
    }
}

impl QueuedExtension for RawVote {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Immediate;
}

impl Fences {
    /// Writes a vote of this node.
    pub(crate) fn write_vote(&self, now: Instant, vote: RawVote, writer: &mut Writer<'_>) {
        // Without the agreed list of voters, the receiver would compute the majority from their number. So put the list
        // into the same datagram: a separate one could be lost.
        if self.sends_seating_with_votes() {
            self.write_seating(now, false, writer);
        }
        let written = vote.write(writer);
        debug_assert!(written, "every datagram has room for a seating and a vote");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fences::messages::vote_request::RawVoteRequest;

    #[test]
    fn votes_have_the_specified_bytes() {
        let request = RawVoteRequest::new(NodeId::from_name("carla"), Instant::from_nanos(0x0102_0304));
        assert_eq!(request.as_bytes(), b"\xfe\x9b\x56\x2b\xd6\xd5\x75\x3d\x04\x03\x02\x01\0\0\0\0");
        let vote = request.answer(Span::micros(3_000_999));
        assert_eq!(vote.as_bytes()[..16], *request.as_bytes());
        assert_eq!(vote.as_bytes()[16..], *b"\xb8\x0b\0\0\0\0\0\0");
        assert_eq!((vote.subject(), vote.sent()), (request.subject(), Instant::from_nanos(0x0102_0304)));
        assert_eq!((vote.span(), vote.check()), (Span::secs(3), true));
        assert!(!RawVote { zero: 1.into(), ..vote }.check());
    }
}
