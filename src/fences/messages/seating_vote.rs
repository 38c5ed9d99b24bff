//! Section kind 59, seating vote: a [vote](super::vote) that also names the voter's [seating](super::seating).
//!
//! ```text
//!  0  subject's node id u64
//!  8  time of sending u64, of the vote request
//! 16  milliseconds u32
//! 20  digest of the seating u32
//! ```
//! The vote counts only for a member that holds this seating, or has recently held it. The digest uses the spare bytes
//! of a plain vote, so a quiet cluster sends nothing extra for the seats.

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::vote::RawVote;
use crate::context::{QueuedExtension, SendMode};
use crate::types::Span;
use crate::wire::{Record, Writer};

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 59;

/// A vote with a hash of the voter's [`Seating`](super::seating::Seating). Sent by voters that know the agreed list of
/// voters.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawSeatingVote {
    subject: U64,
    sent: U64,
    millis: U32,
    digest: U32,
}

const _: () = assert!(size_of::<RawSeatingVote>() == size_of::<RawVote>());

impl RawSeatingVote {
    /// Returns `vote` with the hash of the list of voters that the voter holds.
    #[must_use]
    pub fn new(vote: RawVote, digest: u32) -> Self {
        let (subject, sent) = (vote.subject().as_u64().into(), vote.sent().as_nanos().into());
        Self { subject, sent, millis: (vote.span().as_millis() as u32).into(), digest: digest.into() }
    }

    /// Adds the vote to a datagram. Returns whether there was room.
    #[must_use]
    pub fn write(&self, writer: &mut Writer<'_>) -> bool {
        writer.push_extension(CODE, &(), core::iter::once(*self)) == 1
    }

    /// Returns the vote without the hash of the list of voters.
    #[must_use]
    pub fn vote(&self) -> RawVote {
        RawVote::new(self.subject, self.sent, Span::millis(self.millis.get().into()))
    }

    /// Returns the hash of the list of voters that the voter holds.
    #[must_use]
    pub fn digest(&self) -> u32 {
        self.digest.get()
    }
}

impl Record for RawSeatingVote {}

impl QueuedExtension for RawSeatingVote {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Immediate;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seating_votes_have_the_specified_bytes() {
        let vote = RawVote::new(7.into(), 9.into(), Span::secs(3));
        let named = RawSeatingVote::new(vote, 0x0102_0304);
        assert_eq!(named.as_bytes(), [&vote.as_bytes()[..20], b"\x04\x03\x02\x01"].concat());
        assert_eq!((named.vote(), named.digest()), (vote, 0x0102_0304));
    }
}
