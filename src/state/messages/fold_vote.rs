//! Section kind 75, fold-vote: answers a fold-request.
//!
//! ```text
//!  0  nonce of the request u32
//!  4  milliseconds since the sender's horizon u32
//!  8  node id of the member that is absent for longest, or 0, u64
//! 16  0 if the sender has the leader's digest, 1 if it takes the lead u8
//! ```

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::types::{NodeId, Span};
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 75;

/// A member's answer to the leader of a fold.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawFoldVote {
    pub(crate) nonce: U32,
    horizon_age_ms: U32,
    absent: U64,
    takes_lead: u8,
}

const _: () = assert!(size_of::<RawFoldVote>() == 17);

impl RawFoldVote {
    pub(crate) fn confirming(nonce: u32, horizon_age: Span, absent: Option<NodeId>) -> Self {
        Self {
            nonce: nonce.into(),
            horizon_age_ms: u32::try_from(horizon_age.as_millis()).unwrap_or(u32::MAX).into(),
            absent: absent.map_or(0, NodeId::as_u64).into(),
            takes_lead: 0,
        }
    }

    pub(crate) fn taking_lead(nonce: u32, absent: Option<NodeId>) -> Self {
        Self { takes_lead: 1, ..Self::confirming(nonce, Span::ZERO, absent) }
    }

    pub(crate) const fn takes_lead(&self) -> bool {
        self.takes_lead == 1
    }

    pub(crate) fn horizon_age(&self) -> Span {
        Span::millis(self.horizon_age_ms.get().into())
    }

    pub(crate) fn absent(&self) -> Option<NodeId> {
        (self.absent.get() != 0).then(|| NodeId::from_u64(self.absent.get()))
    }
}

impl Record for RawFoldVote {
    fn check(&self) -> bool {
        self.takes_lead <= 1
    }
}

impl QueuedExtension for RawFoldVote {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fold_votes_have_the_specified_bytes() {
        let vote = RawFoldVote::confirming(9, Span::millis(7), Some(NodeId::from_u64(8)));
        assert_eq!(vote.as_bytes(), b"\x09\0\0\0\x07\0\0\0\x08\0\0\0\0\0\0\0\0");
        assert!(RawFoldVote::taking_lead(9, None).check() && !RawFoldVote { takes_lead: 2, ..vote }.check());
    }
}
