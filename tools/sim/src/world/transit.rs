//! Carries datagrams from one host to another. A test may drop, delay, duplicate or hold back each datagram. After
//! that, the network decides whether and when the datagram arrives. A datagram that arrives is passed to the process at
//! its address. If no process listens there, the sender may receive an error report.

use core::net::SocketAddr;

use bruit::{Input, Span};

use super::World;
use super::host::Process;
use crate::addresses::AddressOwner;
use crate::flights::{Flight, FlightKind};
use crate::link::Passage;
use crate::network::{HEADER_BYTES, Verdict};
use crate::observe::AnyObserver;
use crate::{Death, Fate, HostId, Passing};

impl World<dyn AnyObserver + '_> {
    /// Sends a datagram of a node. Adds it to the hash over all datagrams, passes it to the observer, and lets the test
    /// decide its fate. Then passes it to the network.
    pub(crate) fn send(&mut self, from: HostId, to: SocketAddr, bytes: &[u8]) {
        let from_addr = self.hosts[from.index()].addr;
        self.tally.sent += 1;
        self.tally.bytes += bytes.len() as u64;
        self.add_to_trace(from_addr, to, bytes);
        let to_host = self.addresses.get(&to).map(|p| p.host);
        let passing = Passing { at: self.now, from, to: to_host, from_addr, to_addr: to, bytes };
        self.observer.sent(&passing);
        let fate = self.fate_rule.as_mut().map_or(Fate::Pass, |fate_rule| fate_rule(&passing));
        self.tally.meddled += u64::from(fate != Fate::Pass);
        match fate {
            Fate::Pass => self.transmit(from, from_addr, to, Span::ZERO, bytes),
            Fate::Drop => {}
            Fate::Delay(span) => self.transmit(from, from_addr, to, span, bytes),
            Fate::Twice(span) => {
                self.transmit(from, from_addr, to, Span::ZERO, bytes);
                self.transmit(from, from_addr, to, span, bytes);
            }
            Fate::Hold => self.hold_back(from, from_addr, to, bytes),
            Fate::Copy => {
                self.transmit(from, from_addr, to, Span::ZERO, bytes);
                self.hold_back(from, from_addr, to, bytes);
            }
        }
    }

    /// Keeps a datagram until [`World::release`]. The datagram is lost if the maximum number,
    /// [`Bounds::in_flight`](super::Bounds::in_flight), is held back already.
    fn hold_back(&mut self, from: HostId, from_addr: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        if self.held_back.len() == self.bounds.in_flight as usize {
            self.tally.overflowed += 1;
            return;
        }
        self.held_back
            .push_back((from, Flight { from: from_addr, to, kind: FlightKind::Datagram, bytes: bytes.to_vec() }));
    }

    /// Passes a datagram to the network, which decides whether, when and how often it arrives. `delay` is added to the
    /// time of arrival.
    pub(crate) fn transmit(&mut self, from: HostId, from_addr: SocketAddr, to: SocketAddr, delay: Span, bytes: &[u8]) {
        let Some(owner) = self.addresses.get(&to) else {
            self.tally.nowhere += 1;
            return;
        };
        let passage = match self.network.verdict(from, owner.host, bytes.len(), &mut self.rng) {
            Verdict::Cut => {
                self.tally.cut += 1;
                return;
            }
            Verdict::TooLong => {
                self.tally.too_long += 1;
                return;
            }
            Verdict::Passed(passage) => passage,
        };
        let len = bytes.len() + HEADER_BYTES;
        let sent_at = self.hosts[from.index()].uplink.pass(self.now, len);
        let Some(passed_at) = sent_at.and_then(|at| self.network.pass_cables(from, owner.host, at, len)) else {
            self.tally.queue_lost += 1;
            return;
        };
        let at = passed_at + delay;
        let pushed = match passage {
            Passage::Lost => {
                self.tally.lost += 1;
                return;
            }
            Passage::Once(latency) => self.flights.push(at + latency, from_addr, to, FlightKind::Datagram, bytes),
            Passage::Twice(one, two) => {
                self.tally.duplicated += 1;
                self.flights.push(at + one, from_addr, to, FlightKind::Datagram, bytes)
                    && self.flights.push(at + two, from_addr, to, FlightKind::Datagram, bytes)
            }
        };
        self.tally.overflowed += u64::from(!pushed);
    }

    /// Delivers the datagram or error report that arrives next.
    pub(crate) fn deliver_next(&mut self) {
        let Some((_, flight)) = self.flights.pop() else {
            return;
        };
        let Some(&AddressOwner { host, death }) = self.addresses.get(&flight.to) else {
            self.tally.nowhere += 1;
            return self.flights.recycle(flight.bytes);
        };
        match (death, self.hosts[host.index()].process) {
            (None, Process::Up) => self.deliver(host, flight),
            (None, Process::Paused | Process::Blocked) => self.put_into_inbox(host, flight),
            (None, Process::Starved(delay)) => {
                self.put_into_inbox(host, flight);
                if self.hosts[host.index()].runs_at.is_none() {
                    self.schedule_run(host, delay);
                }
            }
            (Some(Death::Refusing), _) => {
                self.report_unreachable(host, &flight);
                self.flights.recycle(flight.bytes);
            }
            (Some(Death::Silent), _) | (None, Process::Down) => {
                self.tally.nowhere += 1;
                self.flights.recycle(flight.bytes);
            }
        }
    }

    /// Puts a datagram or an error report into the socket buffer of a host, or drops it if the buffer is full.
    fn put_into_inbox(&mut self, host: HostId, flight: Flight) {
        let inbox = &mut self.hosts[host.index()].inbox;
        if inbox.len() < self.bounds.inbox as usize {
            inbox.push_back(flight);
        } else {
            self.tally.inbox_lost += 1;
            self.flights.recycle(flight.bytes);
        }
    }

    /// Reports to the sender of `flight` that no process listens at the address, as the kernel of `host` would. The
    /// network may lose the report like a datagram.
    fn report_unreachable(&mut self, host: HostId, flight: &Flight) {
        if flight.kind != FlightKind::Datagram {
            return;
        }
        self.tally.refused += 1;
        // If no host has the sender's address, nobody receives the report.
        let Some(sender) = self.addresses.get(&flight.from) else { return };
        let latency = match self.network.verdict(host, sender.host, 0, &mut self.rng) {
            Verdict::Cut | Verdict::TooLong | Verdict::Passed(Passage::Lost) => return,
            Verdict::Passed(Passage::Once(latency) | Passage::Twice(latency, _)) => latency,
        };
        if !self.flights.push(self.now + latency, flight.to, flight.from, FlightKind::Unreachable, &[]) {
            self.tally.overflowed += 1;
        }
    }

    /// Passes an arrived datagram or error report to a host's process.
    pub(crate) fn deliver(&mut self, host: HostId, flight: Flight) {
        let Flight { from, to: _, kind, bytes } = flight;
        let input = match kind {
            FlightKind::Datagram => {
                self.tally.delivered += 1;
                self.observer.received(self.now, host, from, &bytes);
                Input::Datagram { from, bytes: &bytes }
            }
            FlightKind::Unreachable => Input::Unreachable { to: from },
        };
        self.drive(host, input).expect("an input from the network is never refused");
        self.flights.recycle(bytes);
    }

    /// Adds a datagram to the hash that [`World::trace`] returns.
    fn add_to_trace(&mut self, from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
        // Collect all fields that precede the payload, and hash them in one call. Many small calls cost more than the
        // hash itself.
        let mut head = arrayvec::ArrayVec::<u8, 64>::new();
        let mut put = |bytes: &[u8]| head.try_extend_from_slice(bytes).expect("two addresses, a time and a length fit");
        put(&self.now.as_nanos().to_le_bytes());
        for addr in [from, to] {
            match addr {
                SocketAddr::V4(v4) => put(&v4.ip().octets()),
                SocketAddr::V6(v6) => put(&v6.ip().octets()),
            }
            put(&addr.port().to_le_bytes());
        }
        put(&(bytes.len() as u64).to_le_bytes());
        self.trace.update(&head);
        self.trace.update(bytes);
    }
}
