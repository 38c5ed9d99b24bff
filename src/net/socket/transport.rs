//! The way on which the datagrams of a node travel: a UDP socket, or a network in memory.

use core::fmt::Debug;
use core::net::SocketAddr;
use core::panic::{RefUnwindSafe, UnwindSafe};
use std::io;

use mio::net::UdpSocket;

use crate::net::system::counters::IoCounters;
use crate::net::system::{Arrived, Calls, Departing, ErrorQueue, Failure, Messages};
use crate::types::Instant;

/// A socket of a network in memory. It wakes the event loop as a handle does. No method allocates.
pub(crate) trait MemorySocket: Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Sends a datagram. The network always has room, but may lose it.
    fn send(&self, to: SocketAddr, datagram: &[u8]);

    /// Copies the next datagram that has arrived into `buffer`.
    fn receive(&self, buffer: &mut [u8]) -> Option<Arrived>;

    /// Returns the next address from which a datagram has come back because nobody listens there.
    fn next_closed_port(&self) -> Option<SocketAddr>;

    /// Returns the time at which the next datagram arrives, if one is on its way.
    fn next_arrival(&self) -> Option<Instant>;

    /// Blocks for as long as the node is paused.
    fn wait_while_paused(&self);

    /// Whether the node ends by a crash, and so must not write a last snapshot.
    fn has_crashed(&self) -> bool;
}

/// The socket of a node. The event loop chooses between the two kinds once for each batch.
#[derive(Debug)]
pub(crate) enum Transport {
    Udp(UdpSocket),
    Memory(Box<dyn MemorySocket>),
}

impl Transport {
    /// Returns the socket of the operating system, if this is one.
    pub(crate) const fn udp(&self) -> Option<&UdpSocket> {
        match self {
            Self::Udp(socket) => Some(socket),
            Self::Memory(_) => None,
        }
    }

    /// Returns the socket in memory, if this is one.
    pub(crate) fn memory(&self) -> Option<&dyn MemorySocket> {
        match self {
            Self::Udp(_) => None,
            Self::Memory(socket) => Some(&**socket),
        }
    }

    /// Receives at most one message for each entry of `arrived`, into buffers of `stride` bytes. Returns their number.
    pub(super) fn receive(
        &self,
        messages: &mut Messages,
        calls: Calls,
        arrived: &mut [Arrived],
        bytes: &mut [u8],
        stride: usize,
    ) -> io::Result<usize> {
        match self {
            Self::Udp(socket) => messages.receive(socket, calls, arrived, bytes, stride),
            Self::Memory(socket) => {
                let mut len = 0;
                for (entry, buffer) in arrived.iter_mut().zip(bytes.chunks_exact_mut(stride)) {
                    let Some(datagram) = socket.receive(buffer) else { break };
                    *entry = datagram;
                    len += 1;
                }
                Ok(len)
            }
        }
    }

    /// Sends datagrams whose payloads begin every `stride` bytes. Returns how many were sent.
    pub(super) fn send(
        &self,
        messages: &mut Messages,
        calls: Calls,
        datagrams: &[Departing],
        bytes: &[u8],
        stride: usize,
    ) -> io::Result<usize> {
        match self {
            Self::Udp(socket) => messages.send(socket, calls, datagrams, bytes, stride),
            Self::Memory(socket) => {
                for (datagram, bytes) in datagrams.iter().zip(bytes.chunks(stride)) {
                    socket.send(datagram.to, &bytes[..datagram.len]);
                }
                Ok(datagrams.len())
            }
        }
    }

    /// Whether the kernel permits system calls that receive or send several datagrams.
    pub(super) fn many_permitted(&self, messages: &mut Messages) -> bool {
        self.udp().is_some_and(|socket| messages.many_permitted(socket))
    }

    /// Returns the next error that was reported about a sent datagram.
    pub(crate) fn next_failure(&self, errors: &mut ErrorQueue, io: &mut IoCounters) -> Option<Failure> {
        match self {
            Self::Udp(socket) => errors.next(socket, io),
            Self::Memory(socket) => {
                let to = socket.next_closed_port()?;
                io.port_unreachable += 1;
                Some(Failure::NobodyListens(to))
            }
        }
    }
}
