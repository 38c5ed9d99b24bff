//! Section kind 75, fold-vote: says that the sender has pledged a proposed checkpoint.
//!
//! ```text
//!  0  id of the proposed checkpoint, 12 bytes
//! 12  node id of an absent member for which the sender waits, or 0 if it confirms, u64
//! ```

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::state::store::LogId;
use crate::types::NodeId;
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 75;

/// A member's answer to a proposed compaction of shared keys.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawFoldVote {
    proposal: [u8; LogId::LEN],
    waits_for: U64,
}

const _: () = assert!(size_of::<RawFoldVote>() == 20);

impl RawFoldVote {
    pub(crate) fn new(proposal: LogId, waits_for: Option<NodeId>) -> Self {
        Self { proposal: LogId::encode(Some(proposal)), waits_for: waits_for.map_or(0, NodeId::as_u64).into() }
    }

    pub(in crate::state) fn proposal(&self) -> Option<LogId> {
        LogId::decode(&self.proposal)
    }

    pub(crate) fn waits_for(&self) -> Option<NodeId> {
        (self.waits_for.get() != 0).then(|| NodeId::from_u64(self.waits_for.get()))
    }
}

impl Record for RawFoldVote {}

impl QueuedExtension for RawFoldVote {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fold_votes_have_the_specified_bytes() {
        let vote = RawFoldVote::new(LogId::of_checkpoint(7, 3, 9), Some(NodeId::from_u64(8)));
        assert_eq!(vote.as_bytes(), b"\x07\0\0\0\x09\0\0\0\x03\xc0\x0f\0\x08\0\0\0\0\0\0\0");
    }
}
