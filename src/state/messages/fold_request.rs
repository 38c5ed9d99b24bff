//! Section kind 74, fold-request: asks a member to confirm a proposed checkpoint.
//!
//! ```text
//!  0  id of the proposed checkpoint, 12 bytes
//! 12  id of its parent, or zeros, 12 bytes
//! 24  digest of the logs u64
//! 32  digest of the totals u64
//! 40  digest of the members that are up u64
//! 48  node id of the member for which the fold waits, or 0, u64
//! 56  number of the proposal among those of the leader u32
//! ```

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::state::store::{LogId, LogKind};
use crate::types::NodeId;
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 74;

/// A leader's request to agree to a compaction of shared keys.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawFoldRequest {
    proposal: [u8; LogId::LEN],
    parent: [u8; LogId::LEN],
    logs: U64,
    totals: U64,
    members: U64,
    waits_for: U64,
    number: U32,
}

const _: () = assert!(size_of::<RawFoldRequest>() == 60);

impl RawFoldRequest {
    pub(crate) fn new(
        (proposal, parent): (LogId, Option<LogId>),
        number: u32,
        digests: [u64; 3],
        waits_for: Option<NodeId>,
    ) -> Self {
        let [logs, totals, members] = digests.map(U64::new);
        let (proposal, parent) = (LogId::encode(Some(proposal)), LogId::encode(parent));
        Self {
            proposal,
            parent,
            logs,
            totals,
            members,
            waits_for: waits_for.map_or(0, NodeId::as_u64).into(),
            number: number.into(),
        }
    }

    pub(in crate::state) fn proposal(&self) -> Option<LogId> {
        LogId::decode(&self.proposal).filter(|id| id.kind() == LogKind::Checkpoint)
    }

    pub(in crate::state) fn parent(&self) -> Option<LogId> {
        LogId::decode(&self.parent)
    }

    pub(crate) const fn logs(&self) -> u64 {
        self.logs.get()
    }

    pub(in crate::state) const fn totals(&self) -> u64 {
        self.totals.get()
    }

    pub(crate) const fn members(&self) -> u64 {
        self.members.get()
    }

    pub(crate) const fn number(&self) -> u32 {
        self.number.get()
    }

    pub(crate) fn waits_for(&self) -> Option<NodeId> {
        (self.waits_for.get() != 0).then(|| NodeId::from_u64(self.waits_for.get()))
    }
}

impl Record for RawFoldRequest {
    fn check(&self) -> bool {
        self.proposal().is_some()
    }
}

/// A placeholder in the outbox for a fold-request, whose content is read when the datagram is written.
#[derive(IntoBytes, TryFromBytes, Immutable, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct Asking;

impl QueuedExtension for Asking {
    const CODE: u8 = CODE;
    const MODE: SendMode = SendMode::Alone;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fold_requests_have_the_specified_bytes() {
        let request =
            RawFoldRequest::new((LogId::of_checkpoint(7, 3, 9), None), 2, [4, 5, 6], Some(NodeId::from_u64(8)));
        let numbers = [4, 5, 6, 8].map(u64::to_le_bytes);
        let parts = [&b"\x07\0\0\0\x09\0\0\0\x03\xc0\x0f\0"[..], &[0; 12], numbers.as_flattened(), &[2, 0, 0, 0]];
        assert_eq!(request.as_bytes(), parts.concat());
        assert!(request.check() && !RawFoldRequest { proposal: [0; 12], ..request }.check());
    }
}
