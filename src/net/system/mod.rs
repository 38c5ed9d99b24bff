//! The parts of the event loop that differ between operating systems. Everything else in `net` is the same everywhere.
//!
//! | | Linux | other systems |
//! |---|---|---|
//! | a system call carries | many datagrams; successive ones to one peer are one message (GSO) | one datagram |
//! | a peer's closed port | is reported with its address | is not reported |
//! | a path MTU probe | can be sent | cannot, so datagrams have at most 1,200 bytes |
//! | several event loops can share a port | yes | no |
//! | datagrams can have a DSCP class | yes | on macOS and FreeBSD |
//!
//! With [`Options::mmsg`](super::Options::mmsg) off, Linux sends and receives by the same code as the other systems, so
//! that this code is tested.

pub(crate) mod address;
pub(crate) mod clock;
pub(crate) mod counters;
pub(crate) mod folders;
#[cfg(target_os = "linux")]
mod linux;
mod one_by_one;
#[cfg(not(target_os = "linux"))]
mod other;

use core::net::{IpAddr, SocketAddr};
use std::io;

#[cfg(all(test, target_os = "linux"))]
pub(crate) use linux::sandbox;
#[cfg(target_os = "linux")]
pub(crate) use linux::{
    ErrorQueue, Messages, created_at, deliver_by, forbid_fragments, knows_segments, lock_memory, pin, prepare,
    processor_time, refuses_segments, set_realtime_priority, set_traffic_class, share_port, since_boot,
};
#[cfg(not(target_os = "linux"))]
pub(crate) use other::{
    ErrorQueue, Messages, created_at, deliver_by, forbid_fragments, knows_segments, lock_memory, pin, prepare,
    processor_time, refuses_segments, set_realtime_priority, set_traffic_class, share_port, since_boot,
};

/// How datagrams are handed to the operating system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Calls {
    /// Each system call carries many datagrams. Successive datagrams to one peer are segments of one message
    /// (`UDP_SEGMENT`), which the kernel splits as late as possible (GSO). That saves most of its work. If the queue of
    /// the network device is too short for a whole message, the node falls back to [`Calls::Many`].
    Segments,
    /// Each system call carries many datagrams, and each datagram is a message of its own.
    Many,
    /// Each system call carries one datagram, because the kernel does not know or does not permit the calls that carry
    /// many.
    One,
    /// Each system call carries one datagram, and is made by functions that exist on every system.
    Portable,
}

impl Calls {
    /// Whether one call carries many datagrams.
    pub(crate) const fn are_batched(self) -> bool {
        match self {
            Self::Segments | Self::Many => true,
            Self::One | Self::Portable => false,
        }
    }
}

/// A received message: one datagram, or several of one sender that the kernel has coalesced (GRO).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrived {
    /// The sender; `None` if its address cannot be read.
    pub from: Option<SocketAddr>,
    /// The length of the message in bytes. It is at most the length of the buffer.
    pub len: usize,
    /// The length of the datagrams in the message, if there are several. The last one may be shorter.
    pub segment: Option<usize>,
    /// The number of datagrams that the kernel has dropped since the socket was made, if it reports that.
    pub drops: Option<u32>,
}

impl Arrived {
    pub(crate) const BLANK: Self = Self { from: None, len: 0, segment: None, drops: None };
}

/// A datagram to send, without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Departing {
    /// The destination, in the address family of the socket.
    pub to: SocketAddr,
    /// The length of the payload in bytes.
    pub len: usize,
    /// The event loop of the receiver that shall get the datagram. Datagrams for different ones never travel as one
    /// message.
    pub event_loop: u8,
}

/// An error that the kernel reports about a sent datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "other systems report no path limits"))]
pub(crate) enum Failure {
    /// A host reports that nobody listens at this address and port.
    NobodyListens(SocketAddr),
    /// A datagram to this address was too long. At most this many bytes of payload arrive there unfragmented.
    TooLong(IpAddr, usize),
    /// Any other error: no route, forbidden by a firewall, or raised by this host itself.
    Other,
}

#[cfg(unix)]
const NO_BUFFERS: i32 = libc::ENOBUFS;
#[cfg(unix)]
const TOO_LONG: i32 = libc::EMSGSIZE;
/// `WSAENOBUFS`.
#[cfg(windows)]
const NO_BUFFERS: i32 = 10_055;
/// `WSAEMSGSIZE`.
#[cfg(windows)]
const TOO_LONG: i32 = 10_040;

/// The reason why a datagram was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendError {
    /// The send buffer of the socket is full.
    SocketFull,
    /// The queue of the network device is full, and the device has dropped the datagram. Linux reports this only with
    /// `IP_RECVERR`.
    DeviceFull,
    /// The system does not permit the datagram, usually because of a firewall.
    Forbidden,
    /// The system has no memory for the datagram.
    NoMemory,
    /// The datagram is longer than the interface takes.
    TooLong,
    /// No route leads to the destination.
    NoRoute,
    /// No process listens on the destination port.
    NobodyListens,
    Other,
}

impl SendError {
    pub(crate) fn of(error: &io::Error) -> Self {
        match (error.kind(), error.raw_os_error()) {
            (io::ErrorKind::WouldBlock, _) => Self::SocketFull,
            (_, Some(NO_BUFFERS)) => Self::DeviceFull,
            (io::ErrorKind::PermissionDenied, _) => Self::Forbidden,
            (io::ErrorKind::OutOfMemory, _) => Self::NoMemory,
            (_, Some(TOO_LONG)) => Self::TooLong,
            (io::ErrorKind::NetworkUnreachable | io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkDown, _) => {
                Self::NoRoute
            }
            (io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset, _) => Self::NobodyListens,
            _ => Self::Other,
        }
    }
}

/// Whether the error can mean that the system does not permit calls that carry many datagrams. A firewall that forbids
/// a destination causes the same error.
pub(crate) fn refuses_calls(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported)
}
