//! The datagrams that are on their way to one node, or wait for it. All memory is allocated when the node starts.

use core::net::SocketAddr;
use std::collections::VecDeque;

use crate::net::Arrived;
use crate::types::Instant;

/// An inbox has room for one datagram for each this many of its bytes. The kernel has a similar overhead.
const BYTES_PER_DATAGRAM: usize = 512;
/// The number of reports of closed ports that may wait. Further ones are lost.
const CLOSED_PORTS_MAX: usize = 64;

/// A datagram without its payload.
#[derive(Debug)]
struct Envelope {
    from: SocketAddr,
    arrives_at: Instant,
    len: usize,
}

/// The receive buffer of a node.
#[derive(Debug)]
pub(super) struct Inbox {
    /// The datagrams in the order in which they were sent.
    envelopes: VecDeque<Envelope>,
    /// Their payloads, in the same order.
    bytes: VecDeque<u8>,
    /// The number of datagrams that found no room.
    drops: u32,
    closed_ports: VecDeque<SocketAddr>,
}

impl Inbox {
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            envelopes: VecDeque::with_capacity(bytes / BYTES_PER_DATAGRAM),
            bytes: VecDeque::with_capacity(bytes),
            drops: 0,
            closed_ports: VecDeque::with_capacity(CLOSED_PORTS_MAX),
        }
    }

    /// Adds a datagram, or counts it as dropped if there is no room.
    pub(super) fn push(&mut self, from: SocketAddr, arrives_at: Instant, datagram: &[u8]) {
        let is_full = self.envelopes.len() == self.envelopes.capacity();
        if is_full || self.bytes.len() + datagram.len() > self.bytes.capacity() {
            self.drops = self.drops.saturating_add(1);
            return;
        }
        self.envelopes.push_back(Envelope { from, arrives_at, len: datagram.len() });
        self.bytes.extend(datagram);
    }

    /// Moves the first datagram that has arrived by `now` into `buffer`. Bytes that do not fit are cut off.
    pub(super) fn pop(&mut self, now: Instant, buffer: &mut [u8]) -> Option<Arrived> {
        let nth = self.envelopes.iter().position(|envelope| envelope.arrives_at <= now)?;
        let start: usize = self.envelopes.range(..nth).map(|envelope| envelope.len).sum();
        let Envelope { from, len, .. } = self.envelopes.remove(nth)?;
        for (to, byte) in buffer.iter_mut().zip(self.bytes.drain(start..start + len)) {
            *to = byte;
        }
        if self.envelopes.is_empty() {
            // Begin at the front again, so that an idle node touches only the first page of its buffers.
            self.envelopes.clear();
            self.bytes.clear();
        }
        Some(Arrived { from: Some(from), len: len.min(buffer.len()), segment: None, drops: Some(self.drops) })
    }

    /// Returns the earliest time of arrival.
    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.envelopes.iter().map(|envelope| envelope.arrives_at).min()
    }

    /// Adds the report that nobody listens at an address, if there is room.
    pub(super) fn push_closed_port(&mut self, addr: SocketAddr) {
        if self.closed_ports.len() < CLOSED_PORTS_MAX {
            self.closed_ports.push_back(addr);
        }
    }

    pub(super) fn pop_closed_port(&mut self) -> Option<SocketAddr> {
        self.closed_ports.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from() -> SocketAddr {
        ([198, 18, 0, 1], 9).into()
    }

    fn pop(inbox: &mut Inbox, now: u64) -> Option<(Vec<u8>, Option<u32>)> {
        let mut buffer = [0; 2_000];
        let arrived = inbox.pop(Instant::from_nanos(now), &mut buffer)?;
        Some((buffer[..arrived.len].to_vec(), arrived.drops))
    }

    #[test]
    fn a_fast_datagram_overtakes_a_slow_one() {
        let mut inbox = Inbox::new(4_096);
        for (at, datagram) in [(20, "slow"), (10, "quick"), (10, ""), (20, "last")] {
            inbox.push(from(), Instant::from_nanos(at), datagram.as_bytes());
        }
        assert_eq!(inbox.next_arrival(), Some(Instant::from_nanos(10)));
        let popped = [9, 10, 10, 19, 20, 20, 20].map(|now| pop(&mut inbox, now).map(|(datagram, _)| datagram));
        let expected = [None, Some("quick"), Some(""), None, Some("slow"), Some("last"), None];
        assert_eq!(popped, expected.map(|text| text.map(Vec::from)));
    }

    #[test]
    fn a_full_inbox_drops_and_counts() {
        for (len, kept, why) in [(1_024, 4, "the bytes are used up"), (1, 8, "the envelopes are used up")] {
            let mut inbox = Inbox::new(4_096);
            (0..10).for_each(|nth| inbox.push(from(), Instant::ZERO, &vec![nth; len]));
            let popped: Vec<_> = (0..10).map_while(|_| pop(&mut inbox, 0)).collect();
            let expected: Vec<_> = (0..kept).map(|nth| (vec![nth; len], Some(10 - u32::from(kept)))).collect();
            assert_eq!(popped, expected, "{why}");
        }
    }
}
