//! The buffers with which an event loop receives and sends. The nodes of the loop use them in turn. The buffers are
//! empty when the turn passes to another node.
//!
//! Datagrams that could not be sent by then, because a slow link has filled the socket's buffer, wait in the [`Backlog`] of
//! their node. Meanwhile the node writes only probes, answers to probes, and announcements that it leaves the cluster.

use core::net::SocketAddr;

use super::batch::{Full, Inbound, Outbound};
use crate::net::system::ErrorQueue;
use crate::types::{Instant, Span};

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

/// The pause after which a datagram is sent again if the queue of the network device was full. The kernel does not
/// report when this queue has room.
const PAUSE: Span = Span::millis(10);
/// After this many refusals by the network device, a datagram is dropped. Otherwise, a datagram that is longer than the
/// device's queue would block all later ones for ever.
const REFUSALS_MAX: u8 = 20;

/// The waiting datagrams of one node, in the order in which they were written. There is room for one batch of
/// datagrams.
#[derive(Debug)]
pub(crate) struct Backlog {
    /// The destinations and lengths of the waiting datagrams, whose payloads are in `bytes`. Neither `headers` nor
    /// `bytes` ever grows beyond its first capacity.
    headers: Vec<Waiting>,
    bytes: Vec<u8>,
    full: Option<Full>,
    again_at: Option<Instant>,
    /// The number of times in a row that the network device has refused the first datagram.
    refusals: u8,
}

#[derive(Clone, Copy, Debug)]
struct Waiting {
    to: SocketAddr,
    len: usize,
}

impl Backlog {
    /// Reserves room for `batch` datagrams of `max` bytes. The operating system only provides physical memory for it
    /// when the first datagram is stored here.
    pub(crate) fn new(batch: usize, max: usize) -> Self {
        let (headers, bytes) = (Vec::with_capacity(batch), Vec::with_capacity(batch * max));
        Self { headers, bytes, full: None, again_at: None, refusals: 0 }
    }

    pub(crate) const fn memory_bytes(batch: usize, max: usize) -> usize {
        batch * (size_of::<Waiting>() + max)
    }

    /// Returns the buffer or queue that was full at the last attempt to send, if any.
    pub(crate) const fn full(&self) -> Option<Full> {
        self.full
    }

    /// Returns the time at which to try again, if the queue of the network device was full. Returns `None` if a
    /// socket's buffer was full, because the selector (epoll) reports when it has room.
    pub(crate) const fn again_at(&self) -> Option<Instant> {
        self.again_at
    }

    /// Returns the number of datagrams that wait.
    pub(crate) fn len(&self) -> usize {
        self.headers.len()
    }

    /// Notes that the kernel takes no more datagrams for now.
    pub(crate) fn close(&mut self, now: Instant, full: Full) {
        self.full = Some(full);
        self.again_at = match full {
            Full::Socket => None,
            Full::Device => Some(now + PAUSE),
        };
    }

    /// Counts that the network device has refused the first datagram in the queue. Returns whether to drop this
    /// datagram. `others_left` says whether the device has taken earlier datagrams in the same attempt. If so, the
    /// count begins anew, because the device has not refused this datagram before.
    pub(crate) fn refuse(&mut self, others_left: bool) -> bool {
        debug_assert_eq!(self.full, Some(Full::Device));
        self.refusals = if others_left { 1 } else { self.refusals + 1 };
        let given_up = self.refusals >= REFUSALS_MAX;
        if given_up {
            self.refusals = 0;
        }
        given_up
    }

    /// Notes that the kernel has taken all datagrams, so that refusals are counted from zero again.
    pub(crate) fn note_all_sent(&mut self) {
        self.refusals = 0;
    }

    /// Notes that the kernel takes datagrams again.
    pub(crate) fn open(&mut self) {
        (self.full, self.again_at) = (None, None);
    }

    /// Moves the datagrams that are left in the batch, because they could not be sent, into this queue.
    pub(crate) fn keep(&mut self, outbound: &mut Outbound) {
        debug_assert!(self.headers.is_empty(), "what waited was given back first");
        for (to, bytes) in outbound.drain() {
            let fits =
                self.headers.len() < self.headers.capacity() && bytes.len() <= self.bytes.capacity() - self.bytes.len();
            debug_assert!(fits, "a batch of this node");
            if fits {
                self.headers.push(Waiting { to, len: bytes.len() });
                self.bytes.extend_from_slice(bytes);
            }
        }
    }

    /// Moves the waiting datagrams back into an empty batch, so that they are sent before any new datagram.
    pub(crate) fn give_back(&mut self, outbound: &mut Outbound) {
        debug_assert!(outbound.is_empty(), "waiting datagrams leave before new ones");
        let mut bytes = self.bytes.as_slice();
        for Waiting { to, len } in self.headers.drain(..) {
            let (datagram, rest) = bytes.split_at(len);
            outbound.put_back(to, datagram);
            bytes = rest;
        }
        debug_assert!(bytes.is_empty(), "each byte belongs to a datagram");
        self.bytes.clear();
    }
}
