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
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::{ExtensionKind, IncomingExtension, OutgoingExtension};
use crate::id::NodeId;
use crate::node::Node;
use crate::node::messages::SendMode;
use crate::node::receive::Sender;
use crate::state::{LogId, LogKind};
use crate::wire::{Record, Writer};

/// The request of the leader of a fold.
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
    pub(in crate::node) fn new(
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

    pub(in crate::node) fn proposal(&self) -> Option<LogId> {
        LogId::decode(&self.proposal).filter(|id| id.kind() == LogKind::Checkpoint)
    }

    pub(in crate::node) fn parent(&self) -> Option<LogId> {
        LogId::decode(&self.parent)
    }

    pub(in crate::node) const fn logs(&self) -> u64 {
        self.logs.get()
    }

    pub(in crate::node) const fn totals(&self) -> u64 {
        self.totals.get()
    }

    pub(in crate::node) const fn members(&self) -> u64 {
        self.members.get()
    }

    pub(in crate::node) const fn number(&self) -> u32 {
        self.number.get()
    }

    pub(in crate::node) fn waits_for(&self) -> Option<NodeId> {
        (self.waits_for.get() != 0).then(|| NodeId::from_u64(self.waits_for.get()))
    }
}

impl Record for RawFoldRequest {
    fn check(&self) -> bool {
        self.proposal().is_some()
    }
}

impl<'a> IncomingExtension<'a> for &'a RawFoldRequest {
    fn process(&self, node: &mut Node, sender: Sender) {
        node.states.on_fold_request(&mut node.cx, &node.members, sender, self);
    }
}

/// A request that waits to be sent. Its content is taken when it is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node) struct Asking;

impl OutgoingExtension for Asking {
    const MODE: SendMode = SendMode::Alone;

    fn write(&self, node: &mut Node, writer: &mut Writer<'_>) {
        if let Some(request) = node.states.fold_request() {
            let written = writer.push_extension(ExtensionKind::FoldRequest.code(), &(), core::iter::once(request));
            debug_assert_eq!(written, 1, "the datagram is still empty");
        }
    }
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
