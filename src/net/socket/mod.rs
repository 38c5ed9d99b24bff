//! The socket of a node: a UDP socket with the options that the event loop relies on and the buffers that the kernel
//! granted, or a socket of a network in memory.

pub(crate) mod batch;
pub(crate) mod buffers;

use core::fmt::Debug;
use core::net::SocketAddr;
use core::panic::{RefUnwindSafe, UnwindSafe};
use std::io;

use mio::net::UdpSocket;
use socket2::{Domain, Socket, Type};

use crate::net::channels::ending;
use crate::net::error::{StartError, os};
use crate::net::options::{Dscp, Options};
use crate::net::system::address::Family;
use crate::net::system::counters::IoCounters;
use crate::net::system::{self, Arrived, Calls, Departing, ErrorQueue, Failure, Messages};
use crate::types::Instant;
use crate::wire::EVENT_LOOP_AT;

/// The context of errors in sharing a port, for [`StartError::Os`].
const SHARING: &str = "dividing a port among several event loops, which needs Linux";

/// The smallest buffer to ask for, in bytes. It is the lower bound of the options too.
const BUFFER_MIN: usize = 4_096;

/// A bound socket.
#[derive(Debug)]
pub(crate) struct BoundSocket {
    pub socket: Transport,
    /// The address family of the socket. It decides to which addresses the socket can send.
    pub family: Family,
    /// The address to which the socket is bound.
    pub local_addr: SocketAddr,
    /// The receive buffer that the kernel granted, in bytes.
    pub recv_buffer: usize,
    /// The send buffer that the kernel granted, in bytes.
    pub send_buffer: usize,
    dscp: Dscp,
}

impl BoundSocket {
    /// Makes a socket and binds it. If another node of this process still uses the port but was told to end, waits up
    /// to two seconds until that node has closed its socket.
    pub(crate) fn open(options: &Options) -> Result<Self, StartError> {
        Self::bind(options, options.bind, |_| Ok(()))
    }

    /// Wraps a socket of a network in memory.
    pub(crate) fn in_memory(socket: Box<dyn MemorySocket>, local_addr: SocketAddr, options: &Options) -> Self {
        let Options { recv_buffer, send_buffer, .. } = *options;
        let (family, dscp) = (Family::of(local_addr), Dscp::default());
        Self { socket: Transport::Memory(socket), family, local_addr, recv_buffer, send_buffer, dscp }
    }

    /// Returns the socket whose port several event loops shall share.
    fn shareable(&self) -> Result<&UdpSocket, StartError> {
        self.socket.udp().ok_or_else(|| os(SHARING)(io::ErrorKind::Unsupported.into()))
    }

    /// Binds another socket to the same address and port, for another event loop of the same node. Datagrams without a
    /// loop index still arrive at this socket, after [`BoundSocket::deliver_by_loop`].
    pub(crate) fn open_beside(&self, options: &Options) -> Result<Self, StartError> {
        // Set `SO_REUSEPORT` only now. The first socket was bound without it, so that a port of another program is
        // refused.
        system::share_port(self.shareable()?).map_err(os(SHARING))?;
        Self::bind(options, self.local_addr, |socket| system::share_port(socket).map_err(os(SHARING)))
    }

    /// Makes the kernel deliver each datagram to the socket of the event loop whose index is in its header. The sockets
    /// are numbered in the order in which they were bound.
    pub(crate) fn deliver_by_loop(&self) -> Result<(), StartError> {
        system::deliver_by(self.shareable()?, EVENT_LOOP_AT as u32).map_err(os(SHARING))
    }

    fn bind(
        options: &Options,
        bind: SocketAddr,
        prepare: impl FnOnce(&Socket) -> Result<(), StartError>,
    ) -> Result<Self, StartError> {
        let family = Family::of(bind);
        let socket = Socket::new(Domain::for_address(bind), Type::DGRAM, None).map_err(os("creating a UDP socket"))?;
        if family == Family::V6 {
            // Bound to [::] the socket takes IPv4 too, whatever `net.ipv6.bindv6only` says.
            socket.set_only_v6(false).map_err(os("taking IPv4 on an IPv6 socket"))?;
        }
        ask_for_buffer(options.recv_buffer, |bytes| socket.set_recv_buffer_size(bytes));
        ask_for_buffer(options.send_buffer, |bytes| socket.set_send_buffer_size(bytes));
        socket.set_nonblocking(true).map_err(os("making the socket non-blocking"))?;
        system::prepare(&socket, family, options.mmsg);
        prepare(&socket)?;
        ending::bind_after(bind, || socket.bind(&bind.into()).map_err(|error| bind_error(bind, error)))?;
        let asked = "asking for the sizes of the buffers";
        let recv_buffer = socket.recv_buffer_size().map_err(os(asked))?;
        let send_buffer = socket.send_buffer_size().map_err(os(asked))?;
        let socket = UdpSocket::from_std(socket.into());
        let local_addr = socket.local_addr().map_err(os("asking for the port"))?;
        debug_assert_eq!(Family::of(local_addr), family);
        Ok(Self { socket: Transport::Udp(socket), family, local_addr, recv_buffer, send_buffer, dscp: Dscp::default() })
    }

    /// Marks all further datagrams with a DSCP class. A network in memory has none.
    pub(crate) fn set_dscp(&mut self, dscp: Dscp) -> Result<(), StartError> {
        if dscp != self.dscp
            && let Some(socket) = self.socket.udp()
        {
            system::set_traffic_class(socket, self.family, dscp.traffic_class())
                .map_err(os("setting the DSCP class"))?;
            self.dscp = dscp;
        }
        Ok(())
    }

    /// Sets whether fragmentation is forbidden for the next datagrams. The kernel then refuses those that are too long.
    pub(crate) fn forbid_fragments(&self, forbid: bool) -> io::Result<()> {
        self.socket.udp().map_or(Ok(()), |socket| system::forbid_fragments(socket, self.family, forbid))
    }
}

/// Asks for a buffer of `bytes`, and for a quarter less after each refusal. Linux shortens a buffer that is too large, but
/// the BSDs refuse it. If the system refuses every size, the socket keeps the buffer that it has.
fn ask_for_buffer(mut bytes: usize, mut ask: impl FnMut(usize) -> io::Result<()>) {
    while ask(bytes).is_err() && bytes > BUFFER_MIN {
        bytes = (bytes - bytes / 4).max(BUFFER_MIN);
    }
}

fn bind_error(at: SocketAddr, error: io::Error) -> StartError {
    match error.kind() {
        io::ErrorKind::AddrInUse => StartError::PortTaken(at),
        io::ErrorKind::PermissionDenied => StartError::NoPermission(at),
        io::ErrorKind::AddrNotAvailable => StartError::NotOurAddress(at),
        _ => StartError::Os { doing: "binding the socket", error },
    }
}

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

    /// Blocks for as long as the node is paused, unless the program drives it.
    fn wait_while_paused(&self);

    /// Whether the node is paused.
    fn is_paused(&self) -> bool;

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
    fn receive(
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
    fn send(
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
    fn many_permitted(&self, messages: &mut Messages) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn open(bind: &str) -> Result<BoundSocket, StartError> {
        BoundSocket::open(&Options { bind: bind.parse().expect("an address"), ..Options::default() })
    }

    #[test]
    fn a_taken_port_is_refused() {
        let port = open("127.0.0.1:0").expect("a free port");
        assert_ne!(port.local_addr.port(), 0);
        assert!(port.recv_buffer > 0 && port.send_buffer > 0);
        let error = open(&port.local_addr.to_string()).expect_err("the port is taken");
        assert!(matches!(error, StartError::PortTaken(at) if at == port.local_addr), "{error}");
    }

    #[test]
    fn refused_buffers_are_lowered() {
        let cases = [
            (4 << 20, Some(4 << 20), "the limit itself is granted"),
            (2 << 20, Some(1_769_472), "three steps lower"),
            (BUFFER_MIN, Some(BUFFER_MIN), "the last step"),
            (BUFFER_MIN - 1, None, "the system's own size stays"),
        ];
        for (limit, expected, why) in cases {
            let mut granted = None;
            ask_for_buffer(4 << 20, |bytes| {
                granted = (bytes <= limit).then_some(bytes);
                granted.map(drop).ok_or_else(|| io::ErrorKind::OutOfMemory.into())
            });
            assert_eq!(granted, expected, "{why}");
        }
    }

    #[test]
    fn foreign_addresses_are_refused() {
        let error = open("192.0.2.1:0").expect_err("TEST-NET-1 is on no machine");
        assert!(matches!(error, StartError::NotOurAddress(_)), "{error}");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn privileged_ports_need_permission() {
        let first_free = std::fs::read_to_string("/proc/sys/net/ipv4/ip_unprivileged_port_start");
        let first_free: u16 = first_free.ok().and_then(|text| text.trim().parse().ok()).unwrap_or(1_024);
        if first_free < 2 {
            crate::net::not_run::not_run("here everybody may listen on every port");
            return;
        }
        let at = format!("127.0.0.1:{}", first_free - 1);
        let asked = at.clone();
        let nobody = std::thread::spawn(move || {
            system::sandbox::become_nobody();
            open(&asked).expect_err("a privileged port")
        });
        let error = nobody.join().expect("no panic");
        assert!(matches!(error, StartError::NoPermission(_)), "{error}");
        let advice = "use a port above 1023, or grant CAP_NET_BIND_SERVICE";
        assert_eq!(error.to_string(), format!("this process may not listen on {at}; {advice}"));
    }

    #[test]
    fn ipv6_sockets_accept_every_option() {
        match open("[::]:0") {
            Ok(port) => assert_eq!(port.family, Family::V6),
            // A kernel without IPv6 cannot create the socket. Then the error must be about creating it, not about an
            // option.
            Err(error) => assert!(matches!(error, StartError::Os { doing: "creating a UDP socket", .. }), "{error}"),
        }
    }
}
