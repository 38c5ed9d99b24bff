//! Writes the datagrams of a node into batches and sends them. Handles backpressure from the kernel.

use mio::{Interest, Registry, Token};

use super::Endpoint;
use crate::net::socket::batch::Full;
use crate::net::socket::buffers::Buffers;
use crate::net::socket::transport::Transport;
use crate::types::Instant;

/// A round writes up to this many datagrams, and [`WRITTEN_PER_INPUT`] more for each input and publication. The budgets
/// of the node do not bound a round: without them, one request could be answered with the whole store.
pub(super) const WRITTEN_PER_ROUND: u32 = 256;
/// This is more than an input usually causes, so the node's output does not pile up.
pub(super) const WRITTEN_PER_INPUT: u32 = 8;

impl Endpoint {
    /// Lets the node write its datagrams straight into the outgoing batch. Returns the number written since the batch
    /// was last flushed.
    pub(super) fn write_datagrams(&mut self, now: Instant, buffers: &mut Buffers) -> u32 {
        let mut written = 0;
        (self.may_write, self.has_output_left) = (self.may_write + WRITTEN_PER_INPUT, false);
        loop {
            if self.may_write == 0 {
                self.has_output_left = true;
                return written;
            }
            let Some(buf) = buffers.outbound.next(self.max_datagram) else {
                self.flush(now, buffers);
                if !buffers.outbound.has_room() {
                    // The rest of the output stays in the node until the kernel takes some of this batch.
                    return written;
                }
                written = 0;
                continue;
            };
            self.limit_lead();
            let Some(transmit) = self.node.poll_transmit(now, buf) else { return written };
            buffers.outbound.push((transmit.to, self.port.family), transmit.len, &mut self.io);
            (written, self.may_write) = (written + 1, self.may_write - 1);
            if self.node.must_stay_whole() {
                self.send_whole(now, buffers);
                written = 0;
            }
        }
    }

    /// Sends the datagrams of the batch. The last one is a path MTU probe, so it is sent by itself,
    /// with fragmentation forbidden. If the others cannot all be sent now, the last one is dropped.
    fn send_whole(&mut self, now: Instant, buffers: &mut Buffers) {
        let Some(last) = buffers.outbound.set_aside() else { return };
        self.flush(now, buffers);
        if buffers.outbound.take_back(last) {
            if self.port.forbid_fragments(true).is_ok() {
                self.flush(now, buffers);
            }
            // If the datagram is still in the batch, it could only leave in fragments. Then it would prove nothing
            // about the path MTU. So drop it; the node sends another one.
            buffers.outbound.drop_first();
        }
        // Ignore the result: a socket option that could be set can also be reset.
        let _ = self.port.forbid_fragments(false);
    }

    pub(super) fn flush(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.backlog.again_at().is_some_and(|at| now < at) {
            return;
        }
        let flushed = buffers.outbound.flush(&self.port.socket, &mut self.calls, &mut self.io);
        self.pending.errors |= flushed.errors;
        if let Some(full) = flushed.full {
            self.io.send_waits += u64::from(self.backlog.full().is_none());
            self.backlog.close(now, full);
            self.node.set_congested(true);
            if full == Full::Device && self.backlog.refuse(flushed.moved) {
                buffers.outbound.drop_first();
                self.io.lost_no_buffers += 1;
            }
        } else {
            self.backlog.note_all_sent();
            self.release_lead();
        }
    }

    /// Sends the datagrams that have waited because the kernel had no room. Once all of them are sent, lets the node
    /// write datagrams of every kind again.
    pub(super) fn go_on_sending(&mut self, now: Instant, buffers: &mut Buffers) {
        let has_room = core::mem::take(&mut self.pending.room) || self.backlog.again_at().is_some_and(|at| at <= now);
        self.backlog.give_back(&mut buffers.outbound);
        if self.backlog.full().is_none() || !has_room {
            return;
        }
        self.backlog.open();
        self.flush(now, buffers);
        if self.backlog.full().is_none() {
            self.node.set_congested(false);
            self.take_output(now, buffers);
        }
    }

    /// Counts as lost the datagrams that could not be sent before the node ended.
    pub(crate) fn give_up_backlog(&mut self) {
        let lost = self.backlog.len() as u64;
        match self.backlog.full() {
            Some(Full::Socket) | None => self.io.lost_full += lost,
            Some(Full::Device) => self.io.lost_no_buffers += lost,
        }
    }

    /// Makes the selector (epoll) report when the send buffer of the socket has room, but only while the buffer is
    /// full. Otherwise the selector would wake the event loop for each datagram that leaves.
    pub(crate) fn watch_for_room(&mut self, registry: &Registry, token: Token, now: Instant) {
        let wanted = self.backlog.full() == Some(Full::Socket);
        if wanted == self.watched_for_room {
            return;
        }
        let Transport::Udp(socket) = &mut self.port.socket else { return };
        let interest = if wanted { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE };
        if registry.reregister(socket, token, interest).is_ok() {
            self.watched_for_room = wanted;
        } else if wanted {
            // The selector (epoll) refused the request, so it will not report when there is room. Try to send again
            // after a pause instead.
            self.backlog.close(now, Full::Device);
        }
    }
}
