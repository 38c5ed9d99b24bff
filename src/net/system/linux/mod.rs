//! Sockets and clocks on Linux: the options of a socket, and its error queue, where the kernel puts what ICMP reports about
//! sent datagrams. `calls` has all system calls, `control` reads and writes the control messages that accompany
//! datagrams, and `name` has the kernel's form of addresses.

mod calls;
mod control;
mod name;

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use mio::net::UdpSocket;
use socket2::Socket;

use self::control::ErrorControl;
use self::name::RawName;
use super::{Arrived, Calls, Departing, Failure};
use crate::net::system::address::Family;
use crate::net::system::counters::IoCounters;

#[cfg(test)]
pub(crate) use calls::sandbox;
pub(crate) use calls::{
    Messages, created_at, deliver_by, lock_memory, pin, processor_time, set_realtime_priority, since_boot,
};

/// Sets the options that the event loop profits from, before the socket is bound. `joins` says whether the kernel may join
/// datagrams. A node works without any of them, and sandboxes and emulators refuse some, so no refusal is an error.
///
/// - `SO_RXQ_OVFL`: each received datagram reports how many the kernel dropped before it.
/// - `UDP_GRO`: the kernel joins successive datagrams of one sender to one message. Kernels before 5.0 do not know this
///   option, and deliver each datagram by itself.
/// - `IP_RECVERR`: the kernel puts ICMP errors about sent datagrams on the error queue, with the destination of the
///   datagram. An IPv6 socket gets the option for both families, since errors about its datagrams to IPv4 addresses
///   come by the ICMP of IPv4.
pub(crate) fn prepare(socket: &Socket, family: Family, joins: bool) {
    let options = [
        (libc::SOL_SOCKET, control::SO_RXQ_OVFL, true),
        (libc::SOL_UDP, libc::UDP_GRO, joins),
        (libc::SOL_IP, libc::IP_RECVERR, true),
        (libc::SOL_IPV6, libc::IPV6_RECVERR, family == Family::V6),
    ];
    for (level, option, _) in options.into_iter().filter(|(.., is_wanted)| *is_wanted) {
        let _is_known = calls::set_option(socket.as_fd(), level, option, 1);
    }
    let _is_known = discover_mtu(socket.as_fd(), family, false);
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
///
/// A system may know `PROBE`, but not `OMIT`. `DONT` then permits fragments again.
fn discover_mtu(socket: BorrowedFd<'_>, family: Family, forbid_fragments: bool) -> io::Result<()> {
    let (v4, v6) = if forbid_fragments {
        (libc::IP_PMTUDISC_PROBE, libc::IPV6_PMTUDISC_PROBE)
    } else {
        (libc::IP_PMTUDISC_OMIT, libc::IPV6_PMTUDISC_WANT)
    };
    match calls::set_option(socket, libc::SOL_IP, libc::IP_MTU_DISCOVER, v4) {
        Err(_) if !forbid_fragments => {
            calls::set_option(socket, libc::SOL_IP, libc::IP_MTU_DISCOVER, libc::IP_PMTUDISC_DONT)?;
        }
        set => set?,
    }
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

/// The buffers for one entry of the error queue.
pub(crate) struct ErrorQueue {
    name: RawName,
    control: ErrorControl,
}

impl ErrorQueue {
    pub(crate) const fn new() -> Self {
        Self { name: RawName::BLANK, control: [0; 32] }
    }

    /// Takes one entry off the error queue of the socket. Returns `None` when the queue is empty.
    pub(crate) fn next(&mut self, socket: &UdpSocket, io: &mut IoCounters) -> Option<Failure> {
        match calls::receive_error(socket.as_fd(), &mut self.name, &mut self.control) {
            Ok((name_len, control_len)) => {
                let failure = control::failure(&self.name, name_len, &self.control, control_len);
                match failure {
                    Failure::NobodyListens(_) => io.port_unreachable += 1,
                    Failure::TooLong(..) => io.path_limits += 1,
                    Failure::Other => io.errors_other += 1,
                }
                Some(failure)
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => None,
            Err(_) => {
                io.errors_other += 1;
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;

    use super::*;
    use crate::net::options::Options;
    use crate::net::socket::BoundSocket;
    use crate::net::socket::batch::Outbound;

    fn port(bind: &str) -> BoundSocket {
        BoundSocket::open(&Options { bind: bind.parse().expect("an address"), ..Options::default() })
            .expect("a free port")
    }

    fn nobody_listens_at(bind: &str, calls: Calls) {
        // No other test uses this address. A port that was just free could belong to another test by now.
        let closed: SocketAddr = "127.0.13.1:9".parse().expect("an address");
        let port = port(bind);
        let mut io = IoCounters::default();
        let mut calls = calls;
        let mut outbound = Outbound::new(2, 100);
        // The second send fails with the error that the first datagram has caused. The node then repeats the second
        // send, which succeeds.
        for _ in 0..2 {
            assert!(outbound.next(100).is_some());
            outbound.push(closed, port.family, 10, &mut io);
            outbound.flush(&port.socket, &mut calls, &mut io);
        }
        assert_eq!((io.sent, io.send_repeated, io.lost_refused), (2, 1, 0), "{bind} {calls:?}");
        let mut queue = ErrorQueue::new();
        let mut found = [None; 3];
        found.fill_with(|| port.socket.next_failure(&mut queue, &mut io));
        let nobody = Some(Failure::NobodyListens(closed));
        assert_eq!(found, [nobody, nobody, None], "{bind} {calls:?}");
        assert_eq!((io.port_unreachable, io.errors_other), (2, 0));
    }

    #[test]
    fn closed_loopback_ports_are_reported() {
        for calls in [Calls::Segments, Calls::Many, Calls::One, Calls::Portable] {
            nobody_listens_at("127.0.0.1:0", calls);
            if BoundSocket::open(&Options { bind: "[::]:0".parse().expect("an address"), ..Options::default() }).is_ok()
            {
                nobody_listens_at("[::]:0", calls);
            }
        }
    }
}
