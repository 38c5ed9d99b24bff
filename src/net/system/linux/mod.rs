//! Sockets and clocks on Linux. `calls` has all system calls, `control` reads and writes the control messages that
//! accompany datagrams, `name` has the kernel's form of addresses, and `error_queue` reads what ICMP reports.

mod calls;
mod control;
mod error_queue;
mod name;

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use mio::net::UdpSocket;
use socket2::Socket;

use super::{Arrived, Calls, Departing, Failure};
use crate::net::system::address::Family;

#[cfg(test)]
pub(crate) use calls::sandbox;
pub(crate) use calls::{Messages, deliver_by, lock_memory, pin, processor_time, set_realtime_priority, since_boot};
pub(crate) use error_queue::ErrorQueue;

/// Sets the options that the event loop relies on, before the socket is bound. `joins` says whether the kernel may join
/// datagrams.
///
/// - `SO_RXQ_OVFL`: each received datagram reports how many the kernel dropped before it.
/// - `UDP_GRO`: the kernel joins successive datagrams of one sender to one message. Kernels before 5.0 do not know this
///   option, and deliver each datagram by itself.
/// - `IP_RECVERR`: the kernel puts ICMP errors about sent datagrams on the error queue, with the destination of the
///   datagram. An IPv6 socket gets the option for both families, since errors about its datagrams to IPv4 addresses
///   come by the ICMP of IPv4.
pub(crate) fn prepare(socket: &Socket, family: Family, joins: bool) -> io::Result<()> {
    let socket = socket.as_fd();
    calls::set_option(socket, libc::SOL_SOCKET, control::SO_RXQ_OVFL, 1)?;
    if joins {
        let _is_known = calls::set_option(socket, libc::SOL_UDP, libc::UDP_GRO, 1);
    }
    calls::set_option(socket, libc::SOL_IP, libc::IP_RECVERR, 1)?;
    if family == Family::V6 {
        calls::set_option(socket, libc::SOL_IPV6, libc::IPV6_RECVERR, 1)?;
    }
    discover_mtu(socket, family, false)
}

/// Sets the traffic class of all further datagrams. An IPv6 socket gets the option for both families, since its
/// datagrams to IPv4 addresses have the header of IPv4.
pub(crate) fn set_traffic_class(socket: &UdpSocket, family: Family, class: u8) -> io::Result<()> {
    calls::set_option(socket.as_fd(), libc::SOL_IP, libc::IP_TOS, class.into())?;
    if family == Family::V6 {
        calls::set_option(socket.as_fd(), libc::SOL_IPV6, libc::IPV6_TCLASS, class.into())?;
    }
    Ok(())
}

/// Lets several sockets of this user share the port of a socket (`SO_REUSEPORT`).
pub(crate) fn share_port(socket: &impl AsFd) -> io::Result<()> {
    calls::set_option(socket.as_fd(), libc::SOL_SOCKET, libc::SO_REUSEPORT, 1)
}

/// Whether the kernel can divide a message into datagrams. Kernels before 4.18 cannot, and would send the whole message
/// as one long datagram without an error.
pub(crate) fn knows_segments(socket: &UdpSocket) -> bool {
    // Length 0 is the default: the kernel divides only the messages that contain a length of their own.
    calls::set_option(socket.as_fd(), libc::SOL_UDP, libc::UDP_SEGMENT, 0).is_ok()
}

/// Sets whether fragmentation is forbidden for the next datagrams. The kernel then refuses those that are too long.
pub(crate) fn forbid_fragments(socket: &UdpSocket, family: Family, forbid: bool) -> io::Result<()> {
    discover_mtu(socket.as_fd(), family, forbid)
}

/// Sets whether datagrams may be fragmented.
///
/// Usually datagrams may be fragmented. The node sends no datagram of more than 1,200 bytes unless it knows that the
/// length arrives, and nearly every path takes 1,200 bytes in one piece. On the other paths, fragments are better than
/// a loss.
///
/// For IPv4, routers make the fragments (`OMIT`). So a forged report of a tiny path MTU cannot make this host send
/// fragments, which is why DNS servers choose this option too. For IPv6, routers make none. So this host makes them
/// (`WANT`). They are as long as the path takes according to ICMP, but at least 1,280 bytes.
///
/// A padded ping must not be fragmented (`PROBE`), since it finds out which length arrives in one piece.
fn discover_mtu(socket: BorrowedFd<'_>, family: Family, forbid_fragments: bool) -> io::Result<()> {
    let (v4, v6) = if forbid_fragments {
        (libc::IP_PMTUDISC_PROBE, libc::IPV6_PMTUDISC_PROBE)
    } else {
        (libc::IP_PMTUDISC_OMIT, libc::IPV6_PMTUDISC_WANT)
    };
    calls::set_option(socket, libc::SOL_IP, libc::IP_MTU_DISCOVER, v4)?;
    if family == Family::V6 {
        calls::set_option(socket, libc::SOL_IPV6, libc::IPV6_MTU_DISCOVER, v6)?;
    }
    Ok(())
}

/// Whether the error can mean that the kernel or the network device cannot divide a message into datagrams
/// (`UDP_SEGMENT`).
pub(crate) fn refuses_segments(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EIO | libc::EMSGSIZE | libc::EOPNOTSUPP))
}
