//! Reads the errors that operating systems return for datagrams.

use std::io;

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
