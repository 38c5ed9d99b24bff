//! The buffers with which an event loop receives and sends. The nodes of the loop use them in turn. The buffers are
//! empty when the turn passes to another node.

use super::batch::{Inbound, Outbound};
use crate::net::system::ErrorQueue;

/// The length of a receive buffer in bytes. Receive offload (GRO) coalesces the datagrams of one sender into messages
/// of up to 64 KiB.
const MESSAGE_MAX: usize = 1 << 16;

/// The buffers of one event loop. They are allocated when a node is added, and are large enough for every node of the
/// loop.
pub(crate) struct Buffers {
    pub inbound: Inbound,
    pub outbound: Outbound,
    pub errors: ErrorQueue,
    batch: usize,
    max: usize,
}

impl Buffers {
    /// Makes buffers of length zero, for an event loop without nodes.
    pub(crate) fn none() -> Self {
        Self::new(0, 0)
    }

    fn new(batch: usize, max: usize) -> Self {
        let (inbound, outbound) = (Inbound::new(batch, MESSAGE_MAX), Outbound::new(batch, max));
        Self { inbound, outbound, errors: ErrorQueue::new(), batch, max }
    }

    /// Makes room for batches of `batch` datagrams. Those to be sent have up to `max` bytes each. Received ones may
    /// have any permitted length. Returns by how many bytes the buffers have grown.
    pub(crate) fn fit(&mut self, batch: usize, max: usize) -> usize {
        let before = self.memory_bytes();
        if batch > self.batch || max > self.max {
            *self = Self::new(batch.max(self.batch), max.max(self.max));
        }
        self.memory_bytes() - before
    }

    const fn memory_bytes(&self) -> usize {
        Inbound::memory_bytes(self.batch, MESSAGE_MAX) + Outbound::memory_bytes(self.batch, self.max)
    }
}
