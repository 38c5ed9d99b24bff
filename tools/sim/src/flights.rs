//! The datagrams that are under way on the network, ordered by their time of arrival. Their number is limited.

use core::cmp::Reverse;
use core::net::SocketAddr;
use std::collections::BinaryHeap;

use bruit::Instant;

/// The kind of a [`Flight`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlightKind {
    /// A datagram.
    Datagram,
    /// An error report that no process listens at an address, like ICMP's "port unreachable".
    Unreachable,
}

/// A datagram or an error report that is under way. For [`FlightKind::Unreachable`], `from` is the address at which no
/// process listens.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    pub from: SocketAddr,
    pub to: SocketAddr,
    pub kind: FlightKind,
    pub bytes: Vec<u8>,
}

/// All datagrams and error reports that are under way. Those that arrive at the same time arrive in the order in which
/// they were sent.
#[derive(Debug)]
pub(super) struct Flights {
    /// The time of arrival, the sequence number and the index in `slots` of each flight. The earliest comes first.
    due: BinaryHeap<Reverse<(Instant, u64, usize)>>,
    slots: Vec<Option<Flight>>,
    /// The indices in `slots` that are free.
    free: Vec<usize>,
    /// The buffers of datagrams that have arrived, for reuse.
    spare: Vec<Vec<u8>>,
    /// The largest number of datagrams and error reports that may be under way at the same time.
    max: usize,
    /// The number of datagrams and error reports sent so far. Each new one gets its sequence number from it.
    count: u64,
}

impl Flights {
    /// Creates an empty collection with room for `max` datagrams and error reports.
    pub fn new(max: u32) -> Self {
        Self {
            due: BinaryHeap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            spare: Vec::new(),
            max: max as usize,
            count: 0,
        }
    }

    /// Returns the time of the next arrival.
    pub fn next_arrival(&self) -> Option<Instant> {
        self.due.peek().map(|Reverse((at, _, _))| *at)
    }

    /// Returns the number of datagrams and error reports that are under way.
    pub fn len(&self) -> usize {
        self.due.len()
    }

    /// Adds a datagram or report that arrives at the time `at`, with a copy of `bytes`. Returns false if the largest
    /// allowed number is already under way.
    pub fn push(&mut self, at: Instant, from: SocketAddr, to: SocketAddr, kind: FlightKind, bytes: &[u8]) -> bool {
        if self.due.len() == self.max {
            return false;
        }
        let mut copy = self.spare.pop().unwrap_or_default();
        copy.extend_from_slice(bytes);
        let flight = Some(Flight { from, to, kind, bytes: copy });
        let slot = match self.free.pop() {
            Some(slot) => {
                self.slots[slot] = flight;
                slot
            }
            None => {
                self.slots.push(flight);
                self.slots.len() - 1
            }
        };
        self.count += 1;
        self.due.push(Reverse((at, self.count, slot)));
        true
    }

    /// Removes the datagram or report that arrives next. Pass its buffer to [`Flights::recycle`] after use.
    pub fn pop(&mut self) -> Option<(Instant, Flight)> {
        let Reverse((at, _, slot)) = self.due.pop()?;
        self.free.push(slot);
        self.slots[slot].take().map(|flight| (at, flight))
    }

    /// Keeps the buffer of a datagram that has arrived, for a later one.
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        buffer.clear();
        self.spare.push(buffer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_nanos(millis * 1_000_000)
    }

    #[test]
    fn datagrams_arrive_in_time_order() {
        let addr: SocketAddr = ([10, 0, 0, 1], 1).into();
        let mut flights = Flights::new(8);
        for (time, byte) in [(5, 1_u8), (3, 2), (5, 3), (3, 4)] {
            assert!(flights.push(at(time), addr, addr, FlightKind::Datagram, &[byte]));
        }
        let order: Vec<u8> = std::iter::from_fn(|| flights.pop()).map(|(_, f)| f.bytes[0]).collect();
        assert_eq!(order, [2, 4, 1, 3]);
    }

    #[test]
    fn full_network_refuses_datagrams() {
        let addr: SocketAddr = ([10, 0, 0, 1], 1).into();
        let mut flights = Flights::new(1);
        assert!(flights.push(at(1), addr, addr, FlightKind::Datagram, &[1]));
        assert!(!flights.push(at(1), addr, addr, FlightKind::Datagram, &[2]));
        let (_, first) = flights.pop().expect("one is under way");
        flights.recycle(first.bytes);
        assert!(flights.push(at(1), addr, addr, FlightKind::Datagram, &[3]));
        assert_eq!(flights.pop().map(|(_, f)| f.bytes), Some(vec![3]), "a buffer that is used again is empty");
    }
}
