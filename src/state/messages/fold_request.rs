//! Section kind 74, fold-request: asks a member whether it has the same logs as the leader of a fold.
//!
//! ```text
//!  0  nonce u32
//!  4  highest era that the fold may cover u32
//!  8  digest of the leader's checkpoint and of its logs up to that era u64
//! 16  uptime of the leader in milliseconds u64
//! 24  node id of the member that holds up the fold, or 0, u64
//! ```

use zerocopy::little_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, TryFromBytes, Unaligned};

use crate::context::{QueuedExtension, SendMode};
use crate::types::{NodeId, Span};
use crate::wire::Record;

/// The code of the section on the wire.
pub(crate) const CODE: u8 = 74;

/// The question that a leader asks all members before it folds.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawFoldRequest {
    pub(crate) nonce: U32,
    pub(crate) era: U32,
    pub(crate) digest: U64,
    uptime_ms: U64,
    waits_for: U64,
}

const _: () = assert!(size_of::<RawFoldRequest>() == 32);

impl RawFoldRequest {
    pub(crate) fn new(nonce: u32, era: u32, digest: u64, uptime: Span, waits_for: Option<NodeId>) -> Self {
        Self {
            nonce: nonce.into(),
            era: era.into(),
            digest: digest.into(),
            uptime_ms: uptime.as_millis().into(),
            waits_for: waits_for.map_or(0, NodeId::as_u64).into(),
        }
    }

    pub(crate) fn uptime(&self) -> Span {
        // A century is enough, and cannot overflow.
        Span::millis(self.uptime_ms.get().min(1 << 42))
    }

    pub(crate) fn waits_for(&self) -> Option<NodeId> {
        (self.waits_for.get() != 0).then(|| NodeId::from_u64(self.waits_for.get()))
    }
}

impl Record for RawFoldRequest {}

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
        let request = RawFoldRequest::new(9, 7, 4, Span::millis(5), Some(NodeId::from_u64(8)));
        let numbers = [4, 5, 8].map(u64::to_le_bytes);
        assert_eq!(request.as_bytes(), [b"\x09\0\0\0\x07\0\0\0", numbers.as_flattened()].concat());
    }
}
